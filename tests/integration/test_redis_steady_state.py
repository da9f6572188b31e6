"""Redis faults that arrive when the agents have left their startup phase, in which they probe the servers more often.

Several mechanisms protect a lease that Redis has lost. Each test leaves only one of them in place, and checks that a rival is refused.
"""
import pytest

from harness.rest_calls import campaign, extend, says
from harness.program import wait_for
from harness.redis_setup import all_count, managed, on, servers  # noqa: F401
from harness.replicated import FAST_SYNC, Endpoint, synchronize

SETTLED_S = 12
TERM = 30000
VOLATILE = ("--maxmemory", "20mb", "--maxmemory-policy", "volatile-lru")


class Lease:
    """Alice's lease of "job", with the deadline that she computes."""

    def __init__(self, clock, agent, term=TERM):
        self.clock, self.agent, self.term = clock, agent, term
        sent = clock.monotonic()
        _, won = campaign(agent, "job", "alice", term)
        assert won["elected"], won
        self.token, self.deadline = won["token"], sent + won["expires_in"] / 1000

    def renew(self):
        sent = self.clock.monotonic()
        status, answer = self.clock.call(extend, self.agent, "job", "alice", self.term, token=self.token)
        if status == 200:
            self.deadline = sent + answer["expires_in"] / 1000
        return status == 200

    def is_taken(self, agent):
        """Bob campaigns once. He may win only after the deadline, and with a higher token."""
        _, answer = self.clock.call(campaign, agent, "job", "bob", self.term)
        if answer.get("elected"):
            assert self.clock.monotonic() > self.deadline, f"two leaders for {self.deadline - self.clock.monotonic():.1f} s"
            assert int(answer["token"]) > int(self.token)
        return answer.get("elected", False)

    def wait_for_successor(self, agent):
        self.clock.wait_for(lambda: self.is_taken(agent) or self.clock.advance(1.6), "a successor", 20)


def flush(node):
    node.call("FLUSHALL")


def evict(node):
    node.call("SETRANGE", "large", 30000000, "x")
    wait_for(lambda: not node.call("EXISTS", "ela/job"), "the eviction")
    node.call("DEL", "large")


def restart_empty(node):
    node.kill()
    (node.directory / "dump.rdb").unlink()
    node.start()


def restart_from_snapshot(node):
    node.kill()
    node.start()
    wait_for(lambda: "\nloading:0" in node.call("INFO", "persistence"), "the snapshot")


LOSSES = [flush, evict, restart_empty, restart_from_snapshot]


def settled_pair(agents, servers, clock, loss):
    """One server with a snapshot that lacks the lease, and two agents."""
    [node] = servers(1, *(VOLATILE if loss is evict else ()))
    hers, his = (agents(name, **on([node])).start() for name in ("hers", "his"))
    clock.advance(SETTLED_S)
    node.call("SAVE")
    return node, hers, his


# A new process cannot tell an empty server from a new deployment; see "Split brain" in docs/stores/redis-hosted.md.
@pytest.mark.parametrize("loss, rival_agent", [*((loss, "settled") for loss in LOSSES), (evict, "new"), (restart_from_snapshot, "new")])
@pytest.mark.repetition(quick="flush-settled")
def test_the_holdoff_alone_protects_a_lost_lease(agents, servers, clock, loss, rival_agent):
    """The leader's agent is gone, so nothing restores the lease."""
    node, hers, his = settled_pair(agents, servers, clock, loss)
    if rival_agent == "new":
        his.kill()
    lease = Lease(clock, hers)
    hers.kill()
    loss(node)
    if rival_agent == "new":
        his.start()
    lease.wait_for_successor(his)
    assert says(his, "warning", "hold-off in effect"), his.output


# The test above shows that each loss is detected. The lease is then restored either on the same connection or on a new one.
@pytest.mark.parametrize("loss", [flush, restart_from_snapshot])
@pytest.mark.repetition(quick="flush")
def test_the_restored_lease_alone_protects_its_leader_after_the_holdoff(agents, servers, clock, loss):
    node, hers, his = settled_pair(agents, servers, clock, loss)
    lease = Lease(clock, hers)
    loss(node)
    clock.wait_for(lease.renew, "a renewal", 10)
    for _ in range(8):
        assert not lease.is_taken(his)
        clock.advance(5)
        assert lease.renew()
    assert campaign(his, "job", "bob", TERM)[1]["leader"] == "alice"
    assert campaign(his, "other", "bob", TERM)[1]["elected"], "the hold-off must have ended"


@pytest.mark.parametrize("agent_moves", [True, False], ids=["the agent follows the endpoint", "the former primary is fenced late"])
def test_a_former_primary_that_keeps_its_connections_does_not_renew_beside_a_successor(agents, servers, managed, clock, agent_moves):
    """An agent that can reach the new primary must find it with a test connection. For any other, the doubled hold-off must cover the
    renewals that the former primary still accepts."""
    term = 10000
    [primary] = servers(1, *FAST_SYNC)
    link = managed(Endpoint(primary))
    [replica] = servers(1, *FAST_SYNC, "--replicaof", "127.0.0.1", str(link.port))
    synchronize(primary, replica)
    endpoint = managed(Endpoint(primary))
    hers = agents("hers", **on([endpoint])).start()
    clock.advance(SETTLED_S)
    synchronize(primary, replica)
    connections = len(endpoint.sockets)
    clock.wait_for(lambda: len(endpoint.sockets) > connections, "a test connection, so that the next one is a full interval away")
    link.flowing.clear()
    lease = Lease(clock, hers, term)
    replica.call("REPLICAOF", "NO", "ONE")
    promoted = clock.monotonic()
    if agent_moves:
        endpoint.target = replica
    his = agents("his", **on([replica])).start()
    while clock.monotonic() < promoted + (25 if agent_moves else 6):
        lease.renew()
        lease.is_taken(his)
        clock.advance(0.8)
    primary.kill()
    lease.wait_for_successor(his)
    assert says(his, "warning", "hold-off in effect"), his.output


@pytest.mark.parametrize("loss", [pytest.param(flush, marks=pytest.mark.thorough), restart_from_snapshot])
def test_a_node_that_lost_a_lease_forms_no_quorum_with_one_that_never_had_it(agents, servers, managed, clock, loss):
    """The only node that still has the lease is unreachable, and the leader's agent is gone."""
    keeper, loser, outsider = servers(3)
    to_keeper, to_outsider = managed(Endpoint(keeper)), managed(Endpoint(outsider))
    hers = agents("hers", **on([keeper, loser, to_outsider])).start()
    his = agents("his", **on([to_keeper, loser, outsider])).start()
    all_count(hers, [keeper, loser, to_outsider])
    clock.advance(SETTLED_S)
    loser.call("SAVE")
    for endpoint in to_keeper, to_outsider:
        endpoint.target = None
        endpoint.disconnect(*endpoint.sockets)
    lease = Lease(clock, hers, 45000)
    hers.kill()
    assert not outsider.call("EXISTS", "ela/job")
    loss(loser)
    while clock.monotonic() < lease.deadline - 10:
        assert not lease.is_taken(his)
        clock.advance(2)
    assert says(his, f":{loser.port}", "may have lost data"), his.output
    to_keeper.target = keeper
    lease.wait_for_successor(his)
