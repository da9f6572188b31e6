"""libelection and `electctl run` leave nothing behind that keeps others from leading: no abandoned campaign, and no unresigned lease."""
import contextlib
import signal

import pytest

from harness.election import Node
from harness.faulty_proxy import LingeringProxy
from harness.program import wait_for
from harness.rest_calls import campaign
from harness.run import Run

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


def test_a_command_restarts_after_a_failed_resignation(agent, proxy, keep, tmp_path):
    outage = proxy.fail("DELETE", times=2)
    run = keep(Run(proxy, "--restart", "--candidate=alice", term="10m", command="mkdir failed 2>/dev/null && exit 1; echo resumed; sleep 1000", cwd=tmp_path))
    run.says("resumed")
    assert outage.hits == 2


def test_a_command_starts_after_the_response_to_its_campaign_was_lost(agent, proxy, keep):
    lost = proxy.fail(f"POST {PATH} ", times=1, applied=True)
    keep(Run(proxy, term="10m")).says("leads")
    assert lost.hits == 1
