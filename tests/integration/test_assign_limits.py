"""Limits reject new members of a shard group, but not the renewal of a slot."""
import concurrent.futures

import pytest

from harness.agent import Agent
from harness.program import wait_for

GROUP = "/groups/default/orders"
JOIN = {"member": "a", "shards": 4, "term": 600000}


@pytest.fixture
def limited(tmp_path):
    agents = []

    def start(**limits):
        agents.append(Agent(tmp_path, DRIVER="memory", **limits).start())
        status, body = agents[-1].json("POST", GROUP, JOIN)
        assert status == 200
        return agents[-1], {**JOIN, **{key: body[key] for key in ("slot", "token", "version")}}

    yield start
    for agent in agents:
        agent.stop()


@pytest.mark.parametrize("limit", ["LIMIT_CALLER_RATE", "LIMIT_RATE"])
def test_slot_renewals_use_the_rate_budget_of_renewals(limited, limit):
    agent, renewal = limited(**{limit: 3})
    for _ in range(2):
        wait_for(lambda: agent.json("POST", GROUP, JOIN)[0] == 429, "new work to be rejected")
        assert agent.json("POST", GROUP, renewal)[0] == 200
    wait_for(lambda: agent.json("POST", GROUP, renewal)[0] == 429, "renewals to exceed their own budget")


def test_a_slot_is_renewed_without_waiting_at_the_stream_limit(limited):
    agent, renewal = limited(LIMIT_CALLER_STREAMS=1)
    assert agent.json("POST", "/election/default/job", {"candidate": "leader", "term": 600000})[1]["elected"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(agent.http, "POST", "/election/default/job", {"candidate": "next", "term": 600000, "wait": 60000}, timeout=70)
        wait_for(lambda: agent.metric("election_agent_requests_in_flight", action="campaign") == 1, "the only stream to be in use")
        joined = agent.json("POST", GROUP, {**JOIN, "member": "b", "wait": 200000})[0]
        status, body = agent.json("POST", GROUP, {**renewal, "wait": 200000})
        agent.json("DELETE", "/election/default/job", {"leader": "leader"})
    assert (joined, status) == (429, 200) and (body["token"], body["assigned"]) == (renewal["token"], [0, 1, 2, 3])
