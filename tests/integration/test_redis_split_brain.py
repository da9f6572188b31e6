"""Sequences of faults on three Redis servers that must not elect a second leader. At most one server loses data.

tests/sim/quorum checks the same rules on a model.
"""
import contextlib
import http.client
import json

import pytest

from harness.faulty_link import FaultyLink
from harness.program import wait_for
from harness.redis_setup import PATIENT, is_in_quorum, managed, on, servers  # noqa: F401
from harness.rest_calls import campaign, extend, resign, says

TERM = 600_000  # longer than any test
GRANT = "ela/tenure/default/job"


@pytest.fixture
def nodes(servers):  # noqa: F811
    return servers(3)


@pytest.fixture
def links(nodes, managed):  # noqa: F811
    return [managed(FaultyLink(node)) for node in nodes]


def wait_until_up(clock, agent, nodes):
    clock.wait_for(lambda: all(is_in_quorum(agent, node) for node in nodes), "all nodes to be up")


@pytest.fixture
def start_agent(agents, clock):
    def start(name, nodes, **settings):
        agent = agents(name, **on(nodes, LEASE_MAX_TERM="10m", **PATIENT | settings)).start()
        wait_until_up(clock, agent, nodes)
        elect(agent, "anyone", election=name)  # the first use of a term takes additional round trips
        return agent

    return start


def elect(agent, candidate, stored_on=(), election="job", term=TERM):
    """Returns the fencing token. The response needs only a majority, so this also waits for the nodes in `stored_on`."""
    status, lease = campaign(agent, election, candidate, term)
    assert status == 200 and lease["elected"], lease
    wait_for(lambda: all((node.call("GET", GRANT) or "").startswith(lease["token"]) for node in stored_on), "the nodes to store the token")
    return lease["token"]


def start_from_snapshot(node):
    node.start()
    wait_for(lambda: "\nloading:0" in node.call("INFO", "persistence"), "the snapshot to be loaded")


def assert_never_elected(clock, agent, candidate, seconds):
    """Campaigns repeatedly. A campaign may lose or find the store unavailable."""
    end = clock.monotonic() + seconds
    while clock.monotonic() < end:
        status, result = clock.call(campaign, agent, "job", candidate, TERM)
        assert status in (200, 412), result
        assert not result.get("elected"), f"split brain: {candidate} was elected during another candidate's lease"
        clock.advance(0.8)


def test_an_abandoned_campaign_does_not_release_a_lease_that_another_agent_delivered(nodes, links, start_agent, clock):
    first, second = start_agent("first", links), start_agent("second", nodes)
    for link in links[1:]:
        link.stall_replies("EVAL", "/meta/default/job", "alice")  # the command that writes the token
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", first.http_port, timeout=60)) as client:
        client.request("POST", "/election/job", json.dumps({"candidate": "alice", "term": TERM, "wait": 60_000}))
        wait_for(lambda: all(link.stalled for link in links[1:]), "the replies to stall")
        wait_for(lambda: all(node.call("GET", GRANT) for node in nodes), "the nodes to store the token")
    clock.settle()
    elect(second, "alice")

    # The first agent retries on a majority, and finds its own token there.
    for link in links[1:]:
        link.partition()
    links[1].heal()
    wait_until_up(clock, first, links[:2])
    assert_never_elected(clock, second, "bob", 6)


def test_a_snapshot_does_not_revive_a_resigned_lease(nodes, links, start_agent, clock):
    first, second = start_agent("first", [nodes[0], links[1], nodes[2]]), start_agent("second", nodes)
    token = elect(first, "alice", stored_on=nodes)
    nodes[2].call("SAVE")
    links[1].partition()
    assert resign(first, "job", "alice", token=token)[0] == 200
    elect(first, "bob")

    # Node 1 has missed the resignation, so Alice's lease is on a majority again.
    nodes[2].kill()
    start_from_snapshot(nodes[2])
    assert_never_elected(clock, second, "alice", 15)


def test_recovery_does_not_delete_the_valid_lease(nodes, links, start_agent, clock):
    first, second = start_agent("first", [nodes[0], nodes[1], links[2]]), start_agent("second", nodes)
    token = elect(first, "alice", stored_on=nodes, term=30_000)
    nodes[0].call("SAVE")
    links[2].partition()
    assert resign(first, "job", "alice", token=token)[0] == 200
    elect(first, "bob")
    first.stop()

    # Only node 1 keeps Bob's lease. Its restart makes it a recovering node, although it has lost nothing.
    nodes[1].call("SAVE")
    for node in nodes[:2]:
        node.kill()
    for node in nodes[:2]:
        start_from_snapshot(node)
    assert_never_elected(clock, second, "carol", 45)  # Alice's old lease blocks Carol for the first 30 s


def test_a_late_reservation_does_not_stand_in_for_a_lost_lease(nodes, links, start_agent, clock):
    first, second = start_agent("first", nodes), start_agent("second", links)
    token = elect(first, "alice", stored_on=nodes)
    for link in links[:2]:
        link.partition()
    assert clock.call(resign, second, "job", "alice", token=token)[0] == 412
    wait_for(lambda: nodes[2].call("GET", "ela/job") is None, "the resignation to reach node 2")
    for link in links[:2]:
        link.heal()
    wait_until_up(clock, second, links)
    elect(first, "alice")
    first.stop()  # so that it does not remember the lease
    wait_until_up(clock, first.start(), nodes)

    # A reservation lasts one operation timeout. This one arrives after the recovery has begun, so it still exists when leases are restored.
    links[0].stall_requests("SET", "ela/job", "alice")
    late_campaign = clock.background(campaign, second, "job", "alice", TERM)
    wait_for(lambda: links[0].stalled, "the reservation to stall")
    nodes[0].call("FLUSHALL")
    clock.wait_for(lambda: nodes[0].call("HGET", "ela/info/node", "marker"), "the recovery to begin")
    clock.advance(3)
    links[0].resume()
    wait_for(lambda: nodes[0].call("GET", "ela/job") == "alice", "the reservation to arrive")
    clock.advance(11)
    assert_never_elected(clock, first, "bob", 12)
    clock.wait_for(late_campaign.done, "the late campaign to end")


def test_a_node_waits_for_an_unverified_lease_and_the_log_gives_the_reason(nodes, links, start_agent, clock):
    first, second = start_agent("first", nodes), start_agent("second", links)
    token = elect(first, "alice", stored_on=nodes)
    first.stop()  # so that no agent remembers the lease
    nodes[1].call("DEL", "ela/job", GRANT)
    links[2].partition()
    nodes[0].call("FLUSHALL")
    clock.wait_for(lambda: says(second, "cannot rejoin yet: too few nodes are reachable"), "the first reason")
    links[2].heal()
    clock.wait_for(lambda: says(second, "cannot rejoin yet: a lease is on too few ready nodes"), "the second reason")
    clock.wait_for(lambda: says(second, "recovery waits until an unverified lease", '"election":"job"', '"holder":"alice"'), "its election")
    assert not is_in_quorum(second, links[0]) and nodes[0].call("GET", "ela/job") is None
    clock.wait_for(lambda: clock.call(extend, second, "job", "alice", TERM, token=token)[0] == 200, "a renewal")
    wait_until_up(clock, second, links)
    assert nodes[0].call("GET", GRANT).startswith(token)


def test_a_node_waits_for_an_unreadable_lease_and_the_log_gives_the_reason(nodes, start_agent, clock):
    agent = start_agent("first", nodes)
    token = elect(agent, "alice", stored_on=nodes)
    nodes[1].call("ACL", "SETUSER", "default", "resetkeys", "~ela/info/*")
    nodes[0].call("FLUSHALL")
    clock.wait_for(lambda: says(agent, "cannot rejoin yet: too few ready nodes returned a valid reply"), "the reason")
    assert not is_in_quorum(agent, nodes[0])
    nodes[1].call("ACL", "SETUSER", "default", "allkeys")
    wait_until_up(clock, agent, nodes)
    assert nodes[0].call("GET", GRANT).startswith(token)


def test_an_agent_takes_over_a_recovery_and_the_log_explains_the_wait(nodes, start_agent, clock):
    first = start_agent("first", nodes)
    token = elect(first, "alice", stored_on=nodes)
    nodes[0].call("FLUSHALL")
    clock.wait_for(lambda: nodes[0].call("HGET", "ela/info/node", "marker"), "the recovery to begin")
    first.stop()
    # The reason is logged after two timeouts. That must precede the earliest takeover, which is 10 s after the first.
    second = start_agent("second", nodes, REDIS_OPERATION_TIMEOUT="7s")
    assert says(second, "cannot rejoin yet: another thread or process started its recovery")
    assert nodes[0].call("GET", GRANT).startswith(token)
