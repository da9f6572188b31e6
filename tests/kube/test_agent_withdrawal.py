"""Withdrawal of campaigns on the Kubernetes store."""
from lease_agents import agents  # noqa: F401


def test_a_withdrawal_does_not_end_a_lease_with_token_1(agents, kube):  # noqa: F811
    kube.put({"kind": "Lease", "metadata": {"name": "job"}, "spec": {}})  # as from a manifest
    agent = agents(kube).start()
    granted = agent.json("POST", "/election/job", {"candidate": "billing", "term": 600_000, "wait": 30_000, "exclusive": True, "campaign_id": 7})[1]
    assert granted["elected"] and granted["token"] == "1"

    status, error = agent.json("DELETE", "/election/job", {"leader": "billing", "withdraw": 8, "token": 2**53 - 1})
    assert (status, error["code"]) == (404, "NOT_FOUND")
    assert agent.json("PATCH", "/election/job", {"leader": "billing", "term": 600_000, "token": 1})[0] == 200
    assert agent.json("DELETE", "/election/job", {"leader": "billing", "token": 1})[0] == 200
