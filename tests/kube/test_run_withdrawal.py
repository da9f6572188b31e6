"""`electctl run` on the Kubernetes store, where a real lease can have fencing token 1."""
import signal

import pytest

from harness.faulty_proxy import FaultyProxy
from harness.previous import PREVIOUS, released
from harness.rest_calls import campaign, extend
from harness.run import Run
from lease_agents import agents  # noqa: F401

COMPLETED = "election_agent_request_duration_seconds_count"


@pytest.mark.parametrize("release", [None, pytest.param(PREVIOUS, marks=pytest.mark.thorough)])
def test_a_withdrawal_does_not_end_the_lease_of_a_process_with_the_same_name(agents, kube, release):  # noqa: F811
    kube.put({"kind": "Lease", "metadata": {"name": "job"}, "spec": {}})  # as from a manifest
    agent = agents(kube)
    if release:
        agent.program = released("election-agent", release)
    agent.start()
    proxy = FaultyProxy(agent)
    outage = proxy.fail("POST /election/")  # the follower must find the election vacant, or it never campaigns
    follower = Run(proxy, "--candidate=billing", term="10m")
    try:
        follower.wait_for(lambda: outage.hits, "the first campaign")
        assert campaign(agent, "job", "billing", 600000)[1]["token"] == "1"
        outage.end()
        follower.wait_for(lambda: agent.metric(COMPLETED, action="campaign") >= 2, "the first, short campaign")
        follower.wait_for(lambda: agent.metric("election_agent_requests_in_flight", action="campaign") == 1, "a waiting campaign")
        follower.signal(signal.SIGTERM)
        assert follower.ended() == 128 + signal.SIGTERM
    finally:
        follower.end()
        proxy.stop()
    assert agent.metric(COMPLETED, action="resign") == 1
    assert extend(agent, "job", "billing", 600000, token=1)[0] == 200
