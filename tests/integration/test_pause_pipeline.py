"""`electctl pause` in a deployment pipeline: stopped services, brief work, long jobs and canceled commands."""
import itertools
import json
import os
import pathlib
import re
import signal
import threading
import types
from collections.abc import Callable

import pytest

from harness import clock as clocks
from harness.agent import Agent
from harness.callers import Callers
from harness.electctl import Electctl
from harness.faulty_link import FaultyLink
from harness.pairs import LONG, postgres_for
from harness.postgres import PgBouncer
from harness.program import BUILD, Program, wait_for
from harness.redis import Server
from harness.rest_calls import campaign, extend, leader_of, resign
from test_pause import MIGRATE, REJECTED, WORK_RAN, Start, finish, is_paused, pause, shows, site, start, wait_for_drain  # noqa: F401

ELECTCTL = BUILD / "electctl"


def store_of(request: pytest.FixtureRequest, store: str) -> str:
    if store == "redis":
        return request.getfixturevalue("redis").url
    if store == "pooler":
        pooler = PgBouncer(postgres_for(request))
        request.addfinalizer(pooler.stop)
        return pooler.start().url()
    return postgres_for(request).url()


def shared_agent(agents: Callable[..., Agent], url: str, name: str = "here") -> Agent:
    return agents(name, DRIVER=None, EMBEDDED_PATH=None, STORE=url).start()


def pause_all(start: Start, route: str, address: str, *words: object) -> Program:  # noqa: F811
    return start(ELECTCTL, "pause", "--all", route, address, *words)


def lead_briefly(agent: Agent, election: str) -> None:
    assert campaign(agent, election, "ann", LONG)[1]["elected"] and resign(agent, election, "ann")[0] == 200


def run_job(agent: Agent, election: str = "report") -> None:
    token = campaign(agent, election, "ann", LONG)[1]["token"]
    record = json.dumps({"job": {"runner": "service", "due_at": "2040-01-01T00:00:00Z"}})
    assert agent.json("PUT", f"/elections/default/{election}/checkpoint", {"leader": "ann", "token": token, "value": record})[0] == 200


def until_command(program: Program, clock: clocks.Clock, text: str = "migrating") -> Program:
    clock.wait_for(lambda: text in program.output or not program.running(), "the command", 60)
    return shows(program, text)


def status_of(program: Program, clock: clocks.Clock) -> int:
    clock.wait_for(lambda: not program.running(), "electctl to exit", 120)
    return program.ended()


# --- a stopped service


def test_pauses_of_a_stopped_service_run_in_turn(site: Agent, start: Start, clock: clocks.Clock) -> None:  # noqa: F811
    step = ("--all", "--", ELECTCTL, "run", "--host", site.url, "--term=10m", "migrate", *MIGRATE)
    first = until_command(pause(start, site, *step), clock)
    assert "warning: nothing to pause" in first.output and is_paused(site, "electctl-pause")
    second = shows(pause(start, site, *step), "waiting for the pause")
    clock.advance(3)
    first.write_line(0)
    assert status_of(first, clock) == 0, first.output
    until_command(second, clock).write_line(0)
    assert status_of(second, clock) == 0, second.output


@pytest.mark.repetition
def test_names_beside_all_are_held_while_vacant(site: Agent, start: Start, clock: clocks.Clock) -> None:  # noqa: F811
    command = until_command(pause(start, site, "idle", "new", "--all", *MIGRATE), clock)
    assert is_paused(site, "idle") and is_paused(site, "new")
    assert len(command.log) == 2 and 'warning: pausing "new"' in command.log[0]
    command.write_line(0)
    assert status_of(command, clock) == 0


@pytest.mark.repetition
def test_a_selection_that_may_be_wrong_starts_no_command(request: pytest.FixtureRequest, agents: Callable[..., Agent], tmp_path: pathlib.Path) -> None:
    callers = Callers(tmp_path / "tokens", ops="admin *", team="admin billing")
    agent = agents(AUTH_TOKENS_FILE=callers.path).start()
    for words, token, message in [(f"--store {store_of(request, 'postgres')} scheduler", "ops", "before the first deployment"),
                                  (f"--store {store_of(request, 'redis')}", "ops", "before the first deployment"),
                                  ("--kind other scheduler", "ops", "check --kind"), ("", "team", "permission denied")]:
        code, out, err = Electctl(agent).run("pause", "--all", *words.split(), "--", "echo", ELECTCTL_BEARER=callers.tokens[token])
        assert (code, out) == (REJECTED, "") and message in err, err


# --- work beside the command


def test_brief_work_is_reported(site: Agent, start: Start, clock: clocks.Clock) -> None:  # noqa: F811
    command = until_command(pause(start, site, "idle", "--all", *MIGRATE), clock)
    for election in "sweep", "orders.member-0", "electctl-doctor":
        lead_briefly(site, election)
    run_job(site)  # only registers it
    resign(site, "report", "ann")
    command.write_line(3)
    assert status_of(command, clock) == WORK_RAN
    assert command.log[-2:] == ["electctl: work may have run during the pause: sweep", "electctl: the command exited with status 3"]


@pytest.mark.timed
@pytest.mark.thorough
@pytest.mark.parametrize("route", ["--store", "--host"])
@pytest.mark.parametrize("store", ["postgres", "pooler", "redis"])
def test_work_in_the_last_moment_is_reported(request: pytest.FixtureRequest, agents: Callable[..., Agent], store: str, route: str) -> None:
    url = store_of(request, store)
    here, there = shared_agent(agents, url), shared_agent(agents, url, "there")
    command = shows(pause_all(request.getfixturevalue("start"), route, url if route == "--store" else here.url, *MIGRATE), "migrating")
    lead_briefly(there, "billing/sweep")
    assert finish(command) == WORK_RAN and "work may have run during the pause: billing/sweep\n" in command.output


@pytest.mark.timed
@pytest.mark.thorough
def test_short_locks_do_not_keep_the_command_from_starting(agent: Agent, start: Start) -> None:  # noqa: F811
    def take_locks() -> None:
        for i in itertools.takewhile(lambda _: not done.wait(0.03), itertools.count()):
            campaign(agent, f"order-{i}", "ann", LONG)
            resign(agent, f"order-{i - 5}", "ann")

    done = threading.Event()
    (thread := threading.Thread(target=take_locks)).start()
    try:
        wait_for(lambda: agent.json("GET", "/elections/default")[1].get("leaders"), "the first lock")
        command = shows(pause(start, agent, "--all", "--wait=30s", *MIGRATE), "migrating")
        assert finish(command) == WORK_RAN and re.search(r"may have run during the pause: order-\d+", command.output)
    finally:
        done.set()
        thread.join()


@pytest.mark.timed
@pytest.mark.thorough
@pytest.mark.parametrize("hosts, status", [(1, WORK_RAN), (2, 0)])
def test_one_agent_must_report_all_changes(redis: Server, agents: Callable[..., Agent], start: Start, hosts: int, status: int) -> None:  # noqa: F811
    running = [shared_agent(agents, redis.url, f"agent-{i}") for i in range(hosts)]
    command = shows(pause_all(start, "--host", ",".join(agent.url for agent in running), "--term=1m", *MIGRATE), "migrating")
    running[0].stop()
    running[0].start()
    assert finish(command) == status and ("was interrupted" in command.output) == (status == WORK_RAN), command.output


@pytest.mark.timed
@pytest.mark.thorough
def test_a_stream_that_a_proxy_closes_resumes(request: pytest.FixtureRequest, redis: Server, agents: Callable[..., Agent], start: Start) -> None:  # noqa: F811
    proxy = FaultyLink(types.SimpleNamespace(port=shared_agent(agents, redis.url).http_port))
    request.addfinalizer(proxy.stop)
    command = shows(pause_all(start, "--host", f"127.0.0.1:{proxy.port}", *MIGRATE), "migrating")
    proxy.partition()
    proxy.heal()
    assert finish(command) == 0, command.output


class StreamLink(FaultyLink):
    """Stalls only the event streams that are open, like a load balancer in front of one frozen agent."""

    def __init__(self, agent: Agent) -> None:
        self.streams, self.frozen = [], []
        super().__init__(types.SimpleNamespace(port=agent.http_port))

    def freeze(self) -> None:
        self.flowing.clear()
        self.frozen = list(self.streams)

    def relay(self, data: bytes, source: object, sink: object) -> None:
        if b"/events" in data:
            self.streams.append(sink)
        if source in self.frozen:
            self.flowing.wait()
        sink.sendall(data)


@pytest.mark.thorough
@pytest.mark.parametrize("recovers, message", [(True, "during the pause: sweep"), (False, "was interrupted")])
def test_a_stalled_stream_hides_no_work(request: pytest.FixtureRequest, redis: Server, agents: Callable[..., Agent], start: Start,  # noqa: F811
                                        recovers: bool, message: str) -> None:
    link = StreamLink(agent := shared_agent(agents, redis.url))
    request.addfinalizer(link.stop)
    command = shows(pause_all(start, "--host", f"127.0.0.1:{link.port}", *MIGRATE), "migrating")
    link.freeze()
    lead_briefly(agent, "sweep")
    command.write_line(0)
    wait_for(lambda: not leader_of(agent, "electctl-pause"), "the release")
    if recovers:
        link.resume()
    assert command.ended(60) == WORK_RAN and message in command.output, command.output


@pytest.mark.thorough
@pytest.mark.parametrize("route, rule", [("--store", "resetchannels"), ("--host", "resetchannels"), ("--host", "-publish")])
def test_redis_without_pubsub_hides_no_work(redis: Server, agents: Callable[..., Agent], start: Start, route: str, rule: str) -> None:  # noqa: F811
    redis.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all", rule)
    agent = shared_agent(agents, url := redis.url.replace("//", "//app:secret@"))
    command = shows(pause_all(start, route, url if route == "--store" else agent.url, *MIGRATE), "migrating")
    lead_briefly(agent, "sweep")
    command.write_line(0)
    assert command.ended(60) == WORK_RAN and "Redis pub/sub fails" in command.output, command.output


@pytest.mark.timed
@pytest.mark.thorough
@pytest.mark.parametrize("route", ["--store", "--host"])
def test_a_lost_subscription_is_reported(redis: Server, agents: Callable[..., Agent], start: Start, route: str) -> None:  # noqa: F811
    agent = shared_agent(agents, redis.url)
    command = shows(pause_all(start, route, redis.url if route == "--store" else agent.url, *MIGRATE), "migrating")
    redis.call("CLIENT", "KILL", "TYPE", "pubsub")
    assert finish(command) == WORK_RAN and "was interrupted" in command.output


@pytest.mark.timed
@pytest.mark.thorough
def test_one_agent_may_lose_its_subscription(request: pytest.FixtureRequest, redis: Server, agents: Callable[..., Agent], start: Start) -> None:  # noqa: F811
    link = FaultyLink(redis)
    request.addfinalizer(link.stop)
    hosts = shared_agent(agents, redis.url).url, shared_agent(agents, link.url, "there").url
    command = shows(pause_all(start, "--host", ",".join(hosts), *MIGRATE), "migrating")
    link.partition()
    link.heal()
    assert finish(command) == 0, command.output


@pytest.mark.timed
@pytest.mark.thorough
@pytest.mark.parametrize("route", ["--store", "--host"])
def test_the_command_may_end_by_restarting_redis(request: pytest.FixtureRequest, agents: Callable[..., Agent], start: Start,  # noqa: F811
                                                 tmp_path: pathlib.Path, route: str) -> None:
    server = Server(tmp_path / "redis", "--appendonly", "yes").start()
    request.addfinalizer(server.stop)
    agent = shared_agent(agents, server.url)
    command = shows(pause_all(start, route, server.url if route == "--store" else agent.url, "--term=1m", *MIGRATE), "migrating")
    server.shut_down()
    server.start()
    assert finish(command) == 0, command.output


@pytest.mark.timed
@pytest.mark.thorough
@pytest.mark.parametrize("route", ["--store", "--host"])
def test_the_command_may_end_by_restarting_the_database(request: pytest.FixtureRequest, agents: Callable[..., Agent], route: str) -> None:
    database = postgres_for(request)
    agent = shared_agent(agents, database.url())
    address = database.url() if route == "--store" else agent.url
    command = shows(pause_all(request.getfixturevalue("start"), route, address, "--term=1m", *MIGRATE), "migrating")
    database.shut_down()
    shows(command, "warning: cannot check")
    database.start()
    assert finish(command) == 0, command.output


# --- leaders stop last


def test_leaders_work_until_the_jobs_have_finished(site: Agent, start: Start, clock: clocks.Clock) -> None:  # noqa: F811
    run_job(site)
    campaign(site, "scheduler", "ann", LONG)
    command = pause(start, site, "idle", "report", "scheduler", *MIGRATE)
    wait_for(lambda: is_paused(site, "idle"), "the pause to begin")
    clock.advance(2)
    assert extend(site, "scheduler", "ann", LONG)[0] == 200
    resign(site, "report", "ann")
    wait_for_drain(site, "scheduler")
    resign(site, "scheduler", "ann")
    assert finish(shows(command, "migrating")) == 0


@pytest.mark.timed
@pytest.mark.thorough
@pytest.mark.parametrize("route", ["--store", "--host"])
def test_the_backoff_of_a_failing_command_does_not_block(redis: Server, agents: Callable[..., Agent], start: Start, tmp_path: pathlib.Path,  # noqa: F811
                                                         route: str) -> None:
    def record() -> dict:
        return json.loads(agent.json("GET", "/elections/default/backup/checkpoint")[1].get("value") or '{"job":{}}')["job"]

    agent = shared_agent(agents, redis.url)
    target = (route, redis.url if route == "--store" else agent.url)
    job = (ELECTCTL, "run", *target, "--once-per=7d", "--term=3s", "backup")
    assert start(*job, "false").ended() == 1
    # The next attempt is the tenth, and its backoff lasts 512 s.
    tenth = {**record(), "attempt": {**record()["attempt"], "number": 9, "started_at": "2020-01-01T00:00:00Z"}}
    token = campaign(agent, "backup", "ann", LONG)[1]["token"]
    agent.json("PUT", "/elections/default/backup/checkpoint", {"leader": "ann", "token": token, "value": json.dumps({"job": tenth})})
    resign(agent, "backup", "ann")
    host = shows(start(*job, "--restart", "--verbose", "false"), "attempt 10 of")
    wait_for(lambda: host.output.count("attempt 11") and leader_of(agent, "backup"), "the backoff", 30)
    assert finish(shows(start(ELECTCTL, "pause", *target, "backup", *MIGRATE), "migrating")) == 0
    wait_for(lambda: "pause@" not in (leader_of(agent, "backup") or "pause@"), "the host to wait for its retry again", 30)
    assert host.running() and record()["attempt"]["number"] == 10


@pytest.mark.timed
@pytest.mark.thorough
@pytest.mark.parametrize("route", ["--store", "--host"])
def test_hosts_that_retry_in_turn_do_not_block(redis: Server, agents: Callable[..., Agent], start: Start, tmp_path: pathlib.Path,  # noqa: F811
                                               route: str) -> None:
    target = (route, redis.url if route == "--store" else shared_agent(agents, redis.url).url)
    (attempts := tmp_path / "attempts").touch()
    for _ in range(3):  # With this term, no backoff is long enough for a drain.
        start(ELECTCTL, "run", *target, "--once-per=7d", "--term=1h", "--restart", "backup", "--", "sh", "-c", f"echo >>{attempts}; exit 1")
    wait_for(lambda: len(attempts.read_text()) >= 2, "two attempts", 30)
    assert finish(shows(start(ELECTCTL, "pause", *target, "backup", *MIGRATE), "migrating")) == 0


# --- the command's own processes


@pytest.mark.repetition
@pytest.mark.parametrize("options, runs", [("--candidate=ci", 2), ("--once", 1), ("--once-per=7d --candidate=ci", 1)])
def test_the_command_may_use_run_in_each_deployment(site: Agent, start: Start, clock: clocks.Clock, options: str, runs: int) -> None:  # noqa: F811
    for deployment in range(2):
        command = pause(start, site, "idle", "--all", "--", ELECTCTL, "run", "--host", site.url, "--term=10m", *options.split(), "migrate", *MIGRATE)
        if deployment < runs:
            until_command(command, clock)
            clock.advance(5)
            command.write_line(0)
        assert (status_of(command, clock), len(command.log)) == (0, int(deployment < runs)), command.output


@pytest.mark.repetition
@pytest.mark.parametrize("script, message", [
    ("$RUN worker -- sh -c 'echo leads >&3; exec sleep 600 3>&-'", "has left work running: worker"),
    ("$RUN worker -- true; echo leads >&3; exec sleep 600", "has left work running: worker"),
    ("$RUN idle -- true", None)])
def test_work_that_the_command_leaves_running_is_reported(site: Agent, start: Start, clock: clocks.Clock, tmp_path: pathlib.Path,  # noqa: F811
                                                          script: str, message: str | None) -> None:
    command = start(ELECTCTL, "pause", "--host", site.url, "--term=10m", "idle", "--all", "--", "sh", "-c",
                    f"({script}) 3>{tmp_path}/log >/dev/null 2>&1 & echo migrating $!; read line", RUN=f"{ELECTCTL} run --host {site.url}")
    pid = int(re.search(r"migrating (\d+)", until_command(command, clock).output)[1])
    try:
        command.wait_for(lambda: "cannot lead" in command.output or (tmp_path / "log").exists() and (tmp_path / "log").read_text(), "the run", 30)
        assert is_paused(site, "idle")
        command.write_line("")
        assert status_of(command, clock) == (WORK_RAN if message else 0) and (message or "") in command.output, command.output
    finally:
        if message:
            os.kill(pid, signal.SIGTERM)


@pytest.mark.parametrize("ending, status", [
    ("signal", WORK_RAN), *(pytest.param(*row, marks=pytest.mark.repetition) for row in [("trap", WORK_RAN), ("124", WORK_RAN), ("0", 0), ("1", 1)])])
def test_only_a_canceled_command_is_awaited_and_not_forever(site: Agent, start: Start, clock: clocks.Clock, ending: str, status: int) -> None:  # noqa: F811
    script = "setsid sleep 600 >/dev/null 2>&1 & echo migrating $!; read status; exit $status"
    command = shows(pause(start, site, "idle", "--", "sh", "-c", "trap 'exit 1' TERM; " * (ending == "trap") + script), "migrating")
    helper = int(command.log[0].split()[-1])
    try:
        command.write_line(ending) if ending.isdigit() else command.signal(signal.SIGTERM)
        if status == WORK_RAN:
            until_command(command, clock, f"waiting up to 1 min 0 s for its processes to exit: sleep (PID {helper})")
            assert is_paused(site, "idle")
            clock.jump(60)
        assert command.ended() == status and not leader_of(site, "idle")
    finally:
        os.kill(helper, signal.SIGKILL)


# --- drains


@pytest.mark.parametrize("words", ["step-down job", pytest.param("handover job bob 1m --drain 10s", marks=pytest.mark.repetition)])
def test_an_interrupted_drain_continues_at_the_agent(agent: Agent, start: Start, words: str) -> None:  # noqa: F811
    campaign(agent, "job", "ann", LONG)
    command = start(ELECTCTL, "elect", *words.split(), "--host", agent.url)
    wait_for_drain(agent, "job")
    command.signal(signal.SIGTERM)
    assert command.ended() == -signal.SIGTERM and "interrupted; the handover continues at the agent" in command.output
    resign(agent, "job", "ann")
    wait_for(lambda: leader_of(agent, "job") in ("bob", "electctl/step-down"), "the handover")
