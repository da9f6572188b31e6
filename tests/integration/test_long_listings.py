"""Lists of jobs and checkpoints on Redis, where any number of other keys can precede the next entry."""
import pathlib
import subprocess
from collections.abc import Callable
from typing import Any

import pytest

from harness import checkpoints
from harness.agent import Agent
from harness.bulk import JOB_RECORD
from harness.callers import Callers
from harness.clock import Clock
from harness.electctl import YES, Electctl
from harness.previous import PREVIOUS, released
from harness.program import SLOW
from harness.redis import Server
from harness.redis_setup import PATIENT, on, servers  # noqa: F401
from harness.slow_link import SlowLink
from test_redis_recovered_data import deploy, start

Agents = Callable[..., Agent]
Servers = Callable[..., list[Server]]
COPY = "local value = redis.call('GET', KEYS[1]) for i = 1, tonumber(ARGV[1]) do redis.call('SET', KEYS[1] .. i, value) end"


def fill(agent: Agent, nodes: list[Server], count: int) -> None:
    """Stores `count` deleted checkpoints and as many of an application. The job "report" sorts after them."""
    checkpoints.store(agent, {"default/deleted": "1", "default/position": '{"offset":1}', "default/report": JOB_RECORD})
    assert checkpoints.delete(agent, "default/deleted")[0] == 200
    checkpoints.listed(agent)  # A write waits only for a majority, and a read repairs the rest.
    for node in nodes:
        for name in "deleted", "position":
            node.call("EVAL", COPY, 1, f"ela/info/checkpoint/default/{name}", count)


def keys_read_by(action: Callable[[], object], node: Server) -> set[str]:
    node.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
    node.call("CONFIG", "SET", "slowlog-max-len", 100000)
    node.call("SLOWLOG", "RESET")
    action()
    return {word for entry in node.call("SLOWLOG", "GET", 100000) for word in entry[3] if str(word).startswith("ela/")}


@pytest.mark.parametrize("route", ["--host", "--store"])
def test_a_list_of_jobs_reads_only_the_leases_of_jobs(agents: Agents, redis: Server, route: str) -> None:
    agent = agents(**on([redis], **PATIENT)).start()
    fill(agent, [redis], 300)

    def list_jobs() -> None:
        code, body = Electctl().json("jobs", route, agent.url if route == "--host" else redis.url, host="none")
        assert (code, [job["election"] for job in body["jobs"]]) == (YES, ["report"])

    keys = {key for key in keys_read_by(list_jobs, redis) if not key.startswith("ela/info/")}
    assert any(key.endswith("/report") for key in keys) and not any(key.endswith("7") for key in keys), keys


@pytest.mark.parametrize("mode", ["flat", *(pytest.param(mode, marks=pytest.mark.repetition) for mode in ("sharding", "cluster"))])
def test_a_job_is_listed_although_one_node_has_an_older_value(agents: Agents, servers: Servers, clock: Clock, mode: str) -> None:  # noqa: F811
    nodes, settings = deploy(servers, mode)
    agent = start(agents, clock, {**settings, **PATIENT}, 3)
    jobs = [f"job-{i}" for i in range(6)]
    clock.call(checkpoints.store, agent, {f"default/{name}": JOB_RECORD if name in jobs else "1" for name in [*jobs, *"abcxyz"]})
    for node in nodes:
        clock.call(checkpoints.listed, agent)
        for server in node:
            for key in server.call("KEYS", "ela/info/checkpoint/*job-*"):
                server.call("SET", key, "1 1 not a job")
        assert [job["election"] for job in clock.call(agent.json, "GET", "/jobs")[1]["jobs"]] == jobs


def test_the_rows_that_a_token_does_not_cover_are_not_read(agents: Agents, redis: Server, tmp_path: pathlib.Path) -> None:
    """A page cannot end at such a row, because its token would reveal the name."""
    fill(agents("writer", **on([redis], **PATIENT)).start(), [redis], 600)
    callers = Callers(tmp_path / "tokens", team="observer default report")
    electctl = Electctl(agents(**on([redis], **PATIENT), AUTH_TOKENS_FILE=callers.path).start())

    def list_both() -> None:
        for command in "jobs", "checkpoints":
            assert "report" in electctl.run(command, ELECTCTL_BEARER=callers.tokens["team"])[1]

    assert not any(key.endswith("7") for key in keys_read_by(list_both, redis))


def test_a_slow_page_ends_early_and_electctl_continues(agents: Agents, redis: Server, clock: Clock) -> None:
    with SlowLink(redis.port) as link:
        agent = agents(**on([link.reroute(redis.url)], **PATIENT)).start(clock=clock)
        fill(agent, [redis], 3000)
        link.round_trip_s = 0.4  # Either list takes longer than electctl's timeout.

        def call(function: Callable[..., Any], *arguments: str) -> Any:
            result = clock.background(function, *arguments)
            clock.wait_for(result.done, "the list", 300, step=0.05)
            return result.result()

        status, page = call(agent.json, "GET", "/jobs")
        assert status == 200 and page["jobs"] == [] and page["next_page_token"], page
        code, body = call(Electctl(agent).json, "jobs")
        assert (code, [job["election"] for job in body["jobs"]]) == (YES, ["report"])
        code, body = call(Electctl(agent).json, "checkpoints")
        assert (code, len(body["checkpoints"])) == (YES, 3002)


@pytest.mark.thorough
@pytest.mark.timed
@pytest.mark.parametrize("release", [PREVIOUS])
def test_electctl_of_the_previous_release_continues_after_an_empty_page(agents: Agents, redis: Server, release: str) -> None:
    with SlowLink(redis.port) as link:
        agent = agents(**on([link.reroute(redis.url)], **PATIENT)).start()
        fill(agent, [redis], 4000)
        link.round_trip_s = 0.2
        for command in "jobs", "checkpoints":
            assert "report" in subprocess.check_output([released("electctl", release), command, "--host", agent.url], text=True, timeout=120 * SLOW)
