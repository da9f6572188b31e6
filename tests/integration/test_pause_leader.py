"""The length of a leader's pause, and the hold-offs after it. test_runbooks.py runs the recipe as a whole."""
import os
import re
import signal
import sys
from collections.abc import Callable

import pytest

from harness import sdk
from harness.agent import Agent
from harness.electctl import Electctl
from harness.pairs import postgres_for
from harness.previous import PREVIOUS, released
from harness.program import BUILD, Program, wait_for
from harness.redis import Server
from harness.redis_setup import PATIENT, on, servers  # noqa: F401
from harness.rest_calls import campaign, extend, resign
from harness.transcript import steps
from test_docs import ROOT

REPLICA = """
import signal, sys
from election_agent import Election

def work(lease):
    print("started", flush=True)
    lease.wait()
    print("stopped", flush=True)

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
election = Election("scheduler", priority=int(sys.argv[1]))
election.supervise(work)
signal.sigwait([signal.SIGTERM])
election.close()
"""
PAUSE, EXTEND, RESUME = (step.command for step in steps("docs/reference/electctl.md", "Pausing a leader with a handover"))
PAUSE_MS = 600000
TERM_MS = 30000


def run_line(line, url):
    sdk.execute("bash", "-c", line, cwd=ROOT, PATH=f"{BUILD}:/usr/bin:/bin", ELECTCTL_STORE=url, ELECTCTL_HOST="none")


@pytest.mark.thorough
@pytest.mark.timed
def test_a_preferred_candidate_does_not_preempt_the_pause(request):
    def replica(priority):
        program = Program().run(BUILD / "election-agent", "exec", f"--store={url}", "--", sys.executable, "-Bc", REPLICA, priority,
                                env={"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "clients/python/src")})
        request.addfinalizer(lambda: program.interrupt(signal.SIGTERM))
        return program

    def electctl(*words):
        status, out, err = Electctl().run(*words, "--store", url, host="none")
        assert status == 0, out + err
        return out

    def starts():
        return (first.log + preferred.log).count("started")

    url = postgres_for(request).url()
    first = replica(5)
    first.wait_for(lambda: "started" in first.log, "the leader", 30)
    run_line(PAUSE, url)
    first.wait_for(lambda: "stopped" in first.log, "the work to stop")
    preferred = replica(2)
    wait_for(lambda: '"priority":2' in electctl("elect", "info", "scheduler", "-o", "json"), "the preferred candidate", 30)
    assert electctl("elect", "leader", "scheduler").split()[0] == "maintenance" and starts() == 1
    run_line(RESUME, url)
    wait_for(lambda: starts() > 1, "the work to resume", 30)


def succeeds(*words: str) -> str:
    status, out, err = Electctl().run(*words, host="none")
    assert status == 0, out + err
    return out


def left_ms(agent: Agent) -> int:
    status, lease = agent.json("GET", "/election/scheduler")
    return lease["expires_in"] if status == 200 and lease["leader"] == "maintenance" else 0


def start_agent(request: pytest.FixtureRequest, agents: Callable[..., Agent], store: str) -> tuple[Agent, str]:
    if store == "redis":
        url = request.getfixturevalue("servers")()[0].url
        return agents(**on([url], LEASE_MAX_TERM="1h", **PATIENT)).start(), url
    url = postgres_for(request).url()
    return agents(DRIVER=None, STORE=url).start(), url


@pytest.mark.parametrize("store, route, release", [
    ("postgres", "--store", None), ("redis", "--host", None),
    pytest.param("postgres", "--host", None, marks=pytest.mark.repetition), pytest.param("redis", "--store", None, marks=pytest.mark.repetition),
    pytest.param("postgres", "--store", PREVIOUS, marks=pytest.mark.thorough, id="released leader")])
def test_the_pause_of_a_direct_leader_lasts_as_requested(request: pytest.FixtureRequest, agents: Callable[..., Agent], store: str, route: str,
                                                         release: str | None) -> None:
    def pause() -> None:
        if route == "--host":  # without electctl, which would renew a pause that came out short
            body = {"leader": "maintenance", "term": PAUSE_MS, "drain": 10000}
            assert agent.json("PUT", "/election/scheduler", body)[0] == 200
        else:
            run_line(PAUSE, url)

    electctl = released("electctl", release) if release else BUILD / "electctl"
    agent, url = start_agent(request, agents, store)
    worker = Program().run(electctl, "run", "--store", url, "--term", "30s", "--restart", "scheduler", "--",
                           "sh", "-c", "echo started; exec sleep 600")
    request.addfinalizer(worker.kill)
    worker.wait_for(lambda: "started" in worker.log, "the leader", 30)
    pause()
    assert PAUSE_MS / 2 < left_ms(agent) <= PAUSE_MS
    run_line(EXTEND, url)
    assert left_ms(agent) > 2 * PAUSE_MS and worker.log.count("started") == 1
    run_line(RESUME, url)
    assert not left_ms(agent)


def run_history(agent: Agent, url: str, history: str) -> None:
    """A leader with an ordinary term is followed by a pause, which is extended once."""
    wait_for(lambda: campaign(agent, "scheduler", "ann", TERM_MS)[1].get("elected"), "the first leader", 30)
    assert resign(agent, "scheduler", "ann")[0] == 200
    run_line(PAUSE, url)
    run_line(EXTEND.replace("30m", "10m"), url)
    if history == "used":
        assert extend(agent, "scheduler", "maintenance", PAUSE_MS)[0] == 200
    if history != "running":
        run_line(RESUME, url)


@pytest.mark.parametrize("history", ["resumed", "used", pytest.param("running", marks=pytest.mark.repetition)])
def test_only_a_used_or_running_pause_lengthens_the_hold_off_on_postgres(request: pytest.FixtureRequest, agents: Callable[..., Agent],
                                                                         history: str) -> None:
    def hold_off_ms() -> int:
        campaign(agent, "scheduler", "ann", TERM_MS)
        return int(agent.json("GET", "/elections/default/scheduler")[1].get("blocked_for", 0))

    def reported_ms(*options: str) -> int:
        found = re.search(r"hold-off blocks election default/scheduler for another (\d+) s", succeeds("doctor", "--store", server.url(), *options))
        return int(found[1]) * 1000 if found else 0

    server = postgres_for(request)
    agent = agents(DRIVER=None, STORE=server.url()).start()
    run_history(agent, server.url(), history)
    assert not reported_ms()
    agent.stop()
    server.crash()
    expected_ms = TERM_MS if history == "resumed" else PAUSE_MS
    assert reported_ms() == expected_ms  # the hold-off begins with the next client
    agent = agents("restarted", DRIVER=None, STORE=server.url()).start()
    blocked_ms = wait_for(hold_off_ms, "the hold-off", 30)
    assert (blocked_ms > TERM_MS) == (history != "resumed")
    assert expected_ms - TERM_MS <= reported_ms() <= blocked_ms + 1000
    assert reported_ms("--store-holdoff", "1h") > PAUSE_MS


@pytest.mark.repetition(quick="resumed")
@pytest.mark.parametrize("history", ["resumed", "used", "running"])
def test_only_a_used_or_running_pause_lengthens_the_hold_off_on_redis(agents: Callable[..., Agent], servers: Callable[..., list[Server]],  # noqa: F811
                                                                      history: str) -> None:
    [node] = servers()
    settings = on([node], LEASE_MAX_TERM="1h", **PATIENT)
    agent = agents(**settings).start()
    run_history(agent, node.url, history)
    agent.stop()
    node.call("HSET", "ela/info/node", "marker", "0" * 40 + node.call("HGET", "ela/info/node", "marker")[40:])  # as after a restart
    agent = agents("restarted", **settings).start()
    shared_term_ms = int(wait_for(lambda: node.call("HGET", "ela/info/node", "holdoff"), "the hold-off").split()[3])
    assert shared_term_ms == (TERM_MS if history == "resumed" else 60000)
    blocked = wait_for(lambda: re.search(r"retry in (\d+) s", campaign(agent, "scheduler", "ann", TERM_MS)[1].get("message", "")), "the rejection")
    assert history == "used" or (int(blocked[1]) > 120) == (history == "running")
    assert ("a pause for up to" in succeeds("doctor", "--store", node.url)) == (history != "resumed")
