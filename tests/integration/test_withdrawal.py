"""libelection and `electctl run` leave nothing behind that keeps others from leading: no abandoned campaign, and no unresigned lease."""
import contextlib
import os
import signal
import subprocess

import pytest

from harness.election import Node
from harness.faulty_proxy import LingeringProxy
from harness.postgres import Postgres
from harness.program import BUILD, Program, wait_for
from harness.rest_calls import campaign
from harness.run import ELECTCTL, Run

PATH = "/election/default/job"


@pytest.fixture
def proxy(agent):
    proxy = LingeringProxy(agent)
    yield proxy
    proxy.stop()


@pytest.fixture
def keep():
    with contextlib.ExitStack() as stack:
        def keep(program):
            stack.callback(program.end)
            return program
        yield keep


def waiting(agent):
    return agent.metric("election_agent_requests_in_flight", action="campaign")


def completed(agent, action):
    return agent.metric("election_agent_request_duration_seconds_count", action=action) or 0


def wait_for_long_poll(agent, follower):
    """Waits for the follower's second campaign, because its first one is short."""
    follower.wait_for(lambda: completed(agent, "campaign") >= 2 and waiting(agent) == 1, "a waiting campaign")


def resign(agent, name):
    assert agent.json("DELETE", PATH, {"leader": name})[0] == 200


@pytest.mark.parametrize("options", [[], ["--candidate=bob"]], ids=["unique", "fixed"])
def test_a_stopped_follower_is_not_elected(agent, proxy, keep, options):
    assert campaign(agent, "job", "alice", 600000)[1]["elected"]
    follower = keep(Run(proxy, *options, term="10m"))
    wait_for_long_poll(agent, follower)
    follower.signal(signal.SIGTERM)
    assert follower.ended() == 128 + signal.SIGTERM
    resign(agent, "alice")
    assert campaign(agent, "job", "carol", 600000, wait=5000)[1]["elected"]


def test_a_campaign_is_withdrawn_when_its_connection_fails(agent, proxy, keep):
    assert campaign(agent, "job", "alice", 600000)[1]["elected"]
    node = keep(Node(f"{proxy.url},{agent.url}", "bob", "job", by="agent", ttl=600000))
    wait_for_long_poll(agent, node)
    proxy.target = None
    proxy.drop_clients()
    wait_for(lambda: completed(agent, "resign"), "the withdrawal")
    resign(agent, "alice")
    node.wait("start")


def test_a_follower_stops_while_its_agent_is_silent(agent, keep):
    assert campaign(agent, "job", "alice", 3600000)[1]["elected"]
    follower = keep(Run(agent, term="1h"))  # an ordinary request times out after 30 minutes
    wait_for_long_poll(agent, follower)
    agent.pause()
    follower.signal(signal.SIGTERM)
    try:
        assert follower.ended() == 128 + signal.SIGTERM
    finally:
        agent.go_on()


def test_work_resumes_after_a_failed_resignation(agent, proxy, keep):
    node = keep(Node(proxy.url, "alice", "job", by="agent", ttl=600000))
    node.wait("start")
    outage = proxy.fail("DELETE", times=3)
    node.tell("down")
    assert campaign(agent, "job", "bob", 600000, wait=9000)[1]["elected"] and outage.hits == 3


@pytest.mark.repetition
def test_a_command_restarts_after_a_failed_resignation(agent, proxy, keep, tmp_path):
    outage = proxy.fail("DELETE", times=2)
    run = keep(Run(proxy, "--restart", "--candidate=alice", term="10m", command="mkdir failed 2>/dev/null && exit 1; echo resumed; sleep 1000", cwd=tmp_path))
    run.says("resumed")
    assert outage.hits == 2


@pytest.mark.thorough
@pytest.mark.parametrize("through", ["store", "agent"])
def test_a_command_that_fails_with_its_database_resumes_with_it(agents, keep, tmp_path, through):
    with Postgres() as postgres:
        postgres.start()
        agent = agents(DRIVER=None, STORE=postgres.url()).start()
        where = {"ELECTCTL_HOST": "", "ELECTCTL_STORE": postgres.url()} if through == "store" else {}
        command = "echo started; until rm fail 2>/dev/null; do sleep 0.05; done; exit 1"
        run = keep(Run(agent, "--restart", "--verbose", "--candidate=alice", term="10m", command=command, cwd=tmp_path, env=where))
        for outage in 1, 2:
            run.wait_for(lambda: run.output.count("started\n") == outage, "the command")
            postgres.shut_down()
            (tmp_path / "fail").touch()
            run.wait_for(lambda: run.output.count("store unavailable, retrying") == outage, "the outage to be reported", 30)
            postgres.start()
        run.wait_for(lambda: run.output.count("started\n") == 3, "the command")


def test_a_command_starts_after_the_response_to_its_campaign_was_lost(agent, proxy, keep):
    lost = proxy.fail(f"POST {PATH} ", times=1, applied=True)
    keep(Run(proxy, term="10m")).says("leads")
    assert lost.hits == 1


def test_an_orphan_of_exec_resigns_after_its_command_has_stopped(agents, redis, tmp_path):
    agent = agents(DRIVER="redis", REDIS_URLS=redis.url).start()
    worker = f"'{ELECTCTL}' run job --priority=5 --min-tenure=1h --term=10m -- sh -c 'echo leads; sleep 1000'"
    launcher = Program()
    launcher.run(BUILD / "election-agent", "exec", f"--store={redis.url}", "--", "sh", "-c", f"{worker} & echo $! >pid; read line",
                 stdin=subprocess.PIPE, cwd=tmp_path)
    try:
        launcher.wait_for(lambda: "leads" in launcher.output, "the command")
        launcher.write_line("")
        assert campaign(agent, "job", "next", 600000, wait=9000)[1]["elected"]
        wait_for(lambda: "handing over leadership" in launcher.output, "the report")
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(int((tmp_path / "pid").read_text()), signal.SIGTERM)
    assert launcher.ended() == 0
