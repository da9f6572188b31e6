"""The writes of one Lease fail during a multi-step operation, while its holder's lease stays valid and other elections work."""
import pytest

from harness.events import Events
from harness.rest_calls import campaign, extend, leader_of
from harness.shards import Member, settle
from lease_agents import agents  # noqa: F401

LONG = 60000
CHECKPOINT = "/elections/default/job/checkpoint"


@pytest.fixture
def agent(agents, kube):  # noqa: F811
    return agents(kube).start()


def fail_writes(kube, name, status=500):
    return kube.fault(verb="update", resource="leases", name=name, status=status)


def test_a_failed_checkpoint_or_handover_changes_nothing_and_can_be_repeated(agent, kube, clock):
    token = campaign(agent, "job", "a", LONG)[1]["token"]
    requests = [(CHECKPOINT, {"leader": "a", "token": token, "value": "new"}), ("/election/job", {"leader": "b", "term": LONG, "from": "a"})]
    assert agent.json("PUT", CHECKPOINT, {"leader": "a", "value": "old"})[0] == 200
    for failure, cause in (403, "forbidden"), (500, "etcdserver"):
        kube.heal()
        fault = fail_writes(kube, "job", failure)
        for path, body in requests:
            status, error = clock.call(agent.json, "PUT", path, body)
            assert status == 412 and cause in error["message"], error
        assert fault.hits
    assert campaign(agent, "other", "b", LONG)[1]["elected"]
    kube.heal()
    assert extend(agent, "job", "a", LONG, token=token)[0] == 200 and agent.json("GET", CHECKPOINT)[1]["value"] == "old"
    assert [agent.json("PUT", path, body)[0] for path, body in requests] == [200, 200]
    assert (leader_of(agent, "job"), agent.json("GET", CHECKPOINT)[1]["value"]) == ("b", "new")


def test_a_drained_lease_reaches_the_successor_after_a_failed_write(agent, kube, clock):
    def hold(candidate):
        return Events(agent, "/election/default/job/hold", "-d", f'{{"candidate": "{candidate}", "term": {LONG}}}')

    with hold("a") as leader:
        clock.wait_for(lambda: "elected a" in leader.words(), "the leader")
        handover = clock.background(agent.json, "PUT", "/election/job", {"leader": "b", "term": LONG, "drain": 30000})
        clock.wait_for(lambda: any(event["action"] == "drain" for event in leader.told), "the drain")
        assert leader_of(agent, "job") == "a"
        fault = kube.fault(verb="update", resource="leases", name="job", status=403, times=1)  # the store itself would retry a 500
    clock.wait_for(handover.done, "the handover")
    assert fault.hits and handover.result()[0] == 200 and leader_of(agent, "job") == "b"


def test_a_member_keeps_its_slot_and_shards_after_a_failed_renewal(agent, kube, clock):
    ann, bob = (Member(agent, name, shards=2) for name in ("ann", "bob"))
    settle([ann, bob])
    before = [(member.last["slot"], member.last["token"], member.assigned) for member in (ann, bob)]
    clock.advance(21, step=0.9)  # a renewal is due after a third of the term
    fail_writes(kube, ann.last["slot"])
    assert clock.call(ann.error) == (412, "UNAVAILABLE")
    assert bob.assign() == before[1][2]
    kube.heal()
    ann.assign()
    assert [(member.last["slot"], member.last["token"], member.assigned) for member in (ann, bob)] == before
