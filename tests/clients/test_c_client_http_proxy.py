"""A proxy that picks an agent for each request, while one of two agents is silent or has no store."""
import itertools
import os
import statistics

import pytest

from c_clients import faulty_host_environment
from harness.agent import Agent
from harness.clock import STEP_S, Clock
from harness.faulty_proxy import CAUSE, FaultyProxy
from test_c_client_store_outages import Deployment, Leader, deployment, outage  # noqa: F401
from test_c_clients import Start, candidate, stack  # noqa: F401

TERM_S = 15


def lead_through_nginx(deployment: Deployment, candidate: Start, client: str, *agents: Agent) -> Leader:  # noqa: F811
    """The leader is the only client of the round robin, so its requests can keep in step with it."""
    balancer = deployment.balancer(deployment.nginx(*agents))
    leader = Leader(deployment.clock, candidate(client, balancer.url, term_ms=TERM_S * 1000), balancer)
    leader.wait_for(leader.client.works, "the work")
    leader.wait_for_renewal()
    return leader


def keep_leading(leader: Leader, renewals: int, step: float = STEP_S) -> None:
    """Each renewal gets a wait of its own, because twenty that first time out take about as long as one wait allows."""
    since = len(leader.balancer.renewals)
    for count in range(1, renewals + 1):
        leader.wait_for(lambda: leader.balancer.statuses(since).count(200) >= count, f"{count} successful renewals", step)


@pytest.mark.parametrize("client", ["libelection", "electctl"])
@pytest.mark.repetition(quick="electctl")
def test_a_lone_leader_renews_at_the_agent_that_has_a_store(deployment: Deployment, candidate: Start, client: str) -> None:  # noqa: F811
    redis = deployment.redis()
    links = [deployment.link(redis) for _ in range(2)]
    agents = [deployment.agent(link.url) for link in links]
    leader = lead_through_nginx(deployment, candidate, client, *agents)
    deployment.clock.advance(12)  # An agent that has not yet read the term from Redis delays its errors for 3 s.
    for link, agent in zip(links, agents):
        with outage(link):
            leader.wait_for(lambda: not agent.ready(), "the loss of the store")
            keep_leading(leader, 12)
        leader.wait_for(agent.ready, "the agent's recovery")
    # A retry does not wait for the clock. A whole call can still fail, if other requests take the working agent's turns.
    delays = [retry.sent - failed.sent for failed, retry in itertools.pairwise(leader.balancer.renewals) if failed.status not in (None, 200)]
    assert not delays or statistics.median(delays) < STEP_S


@pytest.mark.parametrize("client", ["libelection", "electctl"])
@pytest.mark.repetition(quick="libelection")
def test_a_leader_outlasts_a_silent_agent(deployment: Deployment, candidate: Start, client: str) -> None:  # noqa: F811
    url = deployment.redis().url
    agents = [deployment.agent(url) for _ in range(2)]
    leader = lead_through_nginx(deployment, candidate, client, *agents)
    assert "request to agent failed" not in leader.client.output
    for agent in agents:
        agent.pause()
        keep_leading(leader, 20, step=0.05)  # Each timer fires up to a step late, so long steps leave too little time for copies.
        agent.go_on()
        keep_leading(leader, 2)


@pytest.mark.parametrize("client", ["libelection", "electctl"])
@pytest.mark.parametrize("is_private", [False, True])
@pytest.mark.repetition(quick="electctl")
def test_a_renewal_is_not_repeated_at_a_private_agent(deployment: Deployment, candidate: Start, clock: Clock, client: str, is_private: bool) -> None:  # noqa: F811
    """Only the failure of a whole call is reported."""
    deployment.exits.callback((proxy := FaultyProxy(deployment.rig.agent)).stop)
    balancer = deployment.balancer(proxy.port)
    env = {**os.environ, **faulty_host_environment(), "ELECTION_PRIVATE_ENDPOINT": balancer.url if is_private else proxy.url}
    leader = Leader(clock, candidate(client, balancer.url, term_ms=600_000, env=env), balancer)
    leader.wait_for(leader.client.works, "the work")
    fault = proxy.fail("PATCH ", 1)
    leader.wait_for(lambda: fault.hits, "a failed renewal")
    keep_leading(leader, 2)
    leader.client.close()
    assert (CAUSE in leader.client.output) == is_private, leader.client.output
