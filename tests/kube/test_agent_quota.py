"""A full ResourceQuota on Leases rejects only new elections."""
from harness.agent import Agent, wait_for
from harness.rest_calls import campaign, extend, resign, says
from lease_agents import agents  # noqa: F401

TERM = 600000
FULL = "Lease quota is full"
RECOVERED = "Lease quota permits new elections again"


def test_existing_elections_continue_and_each_episode_is_logged_once(agents, kube, clock):
    agent = agents(kube).start()
    assert campaign(agent, "job", "a", TERM)[1]["elected"] and not says(agent, "quota")
    for episode in 1, 2:
        kube.lease_quota = 1
        status, error = clock.call(campaign, agent, f"new-{episode}", "a", TERM)
        assert status == 412 and "exceeded quota" in error["message"]
        for _ in range(5):
            assert agent.ready() and extend(agent, "job", "a", TERM)[0] == 200
            clock.advance(1)
        assert resign(agent, "job", "a")[0] == 200 and campaign(agent, "job", "a", TERM)[1]["elected"]
        kube.lease_quota = None
        assert campaign(agent, f"new-{episode}", "a", TERM)[1]["elected"]
        wait_for(lambda: agent.output.count(RECOVERED) == episode, "the recovery in the log")
        assert agent.output.count(FULL) == episode


def test_an_agent_that_starts_with_a_full_quota_is_ready(agents, kube):
    kube.put({"kind": "Lease", "metadata": {"name": "job"}, "spec": {}})
    kube.lease_quota = 1
    agent = Agent.start(agents(kube))  # The Lease of the store ID cannot be created either.
    wait_for(lambda: agent.ready() and says(agent, FULL, "raise the ResourceQuota"), "readiness and the warning")
    assert campaign(agent, "job", "a", TERM)[1]["elected"]
