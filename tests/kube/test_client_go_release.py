"""With ReleaseOnCancel, a client-go process that has lost its lease clears its successor's. The successor keeps that lease."""
import pytest

from clientgo import LeaderElector
from elector import Subscriber, leading, wait_for
from harness.previous import PREVIOUS, released
from lease_agents import agents  # noqa: F401
from test_elector import holder
from test_redis import campaign, extend, resign

NAME = "the-election"
TERM = 30000


@pytest.fixture
def client_go(kube):
    """A client-go process whose last observed record names itself as the leader."""
    process = LeaderElector(kube, NAME, "go", began=None, ended=None, lease_duration=3600, renew_deadline=30)
    process.observe({"holderIdentity": "go"})
    return process


def release(kube, client_go):
    client_go.release()
    assert holder(kube) == ""


def is_elected(agent, name):
    return campaign(agent, NAME, name, TERM)[1]["elected"]


def test_a_candidate_keeps_a_cleared_lease_until_it_expires(agents, kube, client_go, clock):  # noqa: F811
    agent = agents(kube).start()
    token = campaign(agent, NAME, "alice smith", TERM)[1]["token"]
    release(kube, client_go)
    late = agents(kube).start()
    assert not is_elected(agent, "bob") and not is_elected(late, "bob")
    renewed = clock.monotonic()
    assert extend(late, NAME, "alice smith", TERM, token=token)[0] == 200 and holder(kube) == "alice smith"
    release(kube, client_go)
    clock.wait_for(lambda: is_elected(agent, "bob"), "the lease to expire", 35, step=1)
    assert clock.monotonic() - renewed > TERM / 1000


@pytest.mark.parametrize("strategy", ["owner", "renew"])
def test_a_sidecar_keeps_a_cleared_lease(agents, electors, kube, client_go, clock, strategy):  # noqa: F811
    agent = agents(kube).start()
    leader = electors(kube, "pod-0", strategy=strategy)
    wait_for(leader.leads, "the first pod to lead")
    follower = electors(kube, "pod-1", strategy=strategy)
    subscriber = Subscriber(leader)
    client_go.release()
    assert not is_elected(agent, "bob")
    clock.advance(20, step=1)
    assert leading([leader, follower]) == [leader] and subscriber.names == ["pod-0"] and follower.leader == "pod-0"
    subscriber.close()


@pytest.mark.parametrize("version", [None, pytest.param(PREVIOUS, marks=pytest.mark.thorough)])
def test_a_resigned_lease_is_not_restored(agents, kube, client_go, version):  # noqa: F811
    agent, other = agents(kube).start(), agents(kube)
    if version:
        other.program = released("election-agent", version)
    assert is_elected(agent, "alice") and resign(other.start(), NAME, "alice")[0] == 200
    release(kube, client_go)
    assert is_elected(agent, "bob")


def test_client_go_releases_its_own_lease_immediately(agents, kube, client_go):  # noqa: F811
    agent = agents(kube).start()
    assert is_elected(agent, "alice")
    expired = client_go.lock.get(30)
    client_go.lock.write({**expired, "holderIdentity": "go", "leaseTransitions": expired["leaseTransitions"] + 1}, 30)
    assert not is_elected(agent, "bob")
    assert agent.json("PUT", f"/elections/default/{NAME}/options", {"min_tenure": 1000})[0] == 200  # the agent rewrites the Lease
    release(kube, client_go)
    assert is_elected(agent, "bob")
