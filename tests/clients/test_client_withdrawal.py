"""A withdrawn campaign is never elected, although a proxy keeps its connection open."""
import concurrent.futures
import contextlib
import json

import pytest

from fault_proxy import hang, linger
from harness.program import wait_for
from harness.shard_workers import Group
from test_client_shard_faults import embedded, kubernetes, postgres, redis

PATH = "/election/default/job"


def waiting(agent):
    return agent.metric("election_agent_requests_in_flight", action="campaign")


@pytest.mark.parametrize("options", [{}, pytest.param({"name": "worker", "exact_name": 1}, marks=pytest.mark.thorough)], ids=["unique", "exact"])
@pytest.mark.repetition(quick="python")
def test_close_withdraws_a_waiting_campaign(rig, options):
    rig.proxy.default = linger
    rig.rival_wins()
    candidate = rig.candidate(mode="supervise", **options)
    wait_for(lambda: len(rig.proxy.sent("POST")) > 1 and waiting(rig.agent) == 1, "the candidate to wait")
    rig.rival_resigns()
    candidate.expect("started")
    assert rig.agent.json("PUT", PATH, {"leader": "rival", "term": 600000, "token": rig.lease()["token"]})[0] == 200
    candidate.advance(250000)
    wait_for(lambda: waiting(rig.agent) == 1, "the candidate to wait again")
    candidate.close()
    rig.rival_resigns()
    wait_for(lambda: waiting(rig.agent) == 0, "the campaign to end")
    wait_for(lambda: not rig.lease(), "a vacant election")


@pytest.mark.thorough
def test_close_withdraws_a_campaign_that_has_not_reached_the_agent(rig):
    rig.proxy.faults["POST"] = [hang]
    candidate = rig.candidate(mode="idle")
    campaign, = wait_for(lambda: rig.proxy.sent("POST"), "the campaign")
    candidate.close()
    assert not rig.agent.json("POST", PATH, campaign.body)[1]["elected"] and not rig.lease()


@pytest.mark.thorough
def test_a_rolling_update_leaves_no_shard_to_a_member_that_has_closed(bare_rig):
    bare_rig.proxy.default = linger
    with Group([bare_rig.proxy.url], count=4, term=600000, fail_back_delay=None) as group:
        owner, waiter = group.worker("python"), group.worker("python")
        group.balanced(owner.join())
        waiter.join()
        wait_for(lambda: waiting(bare_rig.agent) == 2, "the new member to wait for its shards")
        waiter.leave()
        owner.leave()
        group.balanced(waiter.join("new"))


@pytest.mark.parametrize("store", [embedded, *(pytest.param(one, marks=pytest.mark.thorough) for one in (redis, postgres, kubernetes))])
def test_a_withdrawal_reaches_every_agent(bare_rig, store, tmp_path):
    def campaign(agent, name, campaign_id=0, **fields):
        body = {"candidate": name, "term": 60000, "campaign_id": campaign_id, **fields}
        return json.loads(agent.http("POST", PATH, body, timeout=60)[2])["elected"]

    def withdraw(campaign_id):
        """The token matches no lease, so only the withdrawal can have an effect."""
        assert other.json("DELETE", PATH, {"leader": "b", "token": 1, "withdraw": campaign_id})[0] == 404

    with contextlib.ExitStack() as stack:
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor())
        settings, shared = store(tmp_path, stack)
        agents = [bare_rig.new_agent(THREADS=2, **settings).start() for _ in range(2 if shared else 1)]
        for one in agents:
            stack.callback(one.stop)
        agent, other = agents[0], agents[-1]
        wait_for(lambda: campaign(agent, "a", wait=5000), "a leader")

        withdrawn, namesake = (pool.submit(campaign, agent, "b", campaign_id, wait=50000, exclusive=True) for campaign_id in (7, 8))
        wait_for(lambda: waiting(agent) == 2, "both campaigns to wait")
        wait_for(lambda: withdraw(7) or concurrent.futures.wait([withdrawn], 0.5).done, "the withdrawal")  # the subscription takes a moment
        assert not withdrawn.result() and not namesake.done()
        assert agent.json("DELETE", PATH, {"leader": "a"})[0] == 200
        assert namesake.result()

        withdraw(8)  # the client has missed the response
        wait_for(lambda: other.json("GET", PATH)[0] == 404, "the lease to be released")
        assert not any(campaign(one, "b", campaign_id) for one in agents for campaign_id in (7, 8))
        assert campaign(agent, "b", 9)
        assert other.json("DELETE", PATH, {"leader": "b", "withdraw": 2**53})[0] == 400
