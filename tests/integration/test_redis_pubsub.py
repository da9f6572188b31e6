"""Pub/sub that is denied, or that another database of the same server also uses."""
import pytest

from harness.electctl import NO, YES, Electctl
from harness.events import Events
from harness.holders import Holder
from harness.program import wait_for
from harness.redis_setup import PATIENT, allow, make_cluster, on, servers  # noqa: F401
from harness.rest_calls import campaign, extend, resign, says
from test_redis_cluster import on_clusters

TERM = 60000
FAILING, RESUMED = "Redis pub/sub fails", "Redis pub/sub works again"
POLLING_ONLY = "election_agent_store_polling_only"
EVENTS = "/election/default/job/events"


def as_ela(url):
    return url.replace("redis://", "redis://ela:pw@")


def leader_in(events):
    """The leader according to the stream."""
    changes = [event for event in list(events.told) if event["action"] != "lagged"]
    return changes[-1]["leader"] if changes and changes[-1]["action"] in ("leads", "elected") else None


@pytest.mark.parametrize("denial, command", [
    ("resetchannels", "subscribe"), ("-publish", "publish"), pytest.param("-subscribe", "subscribe", marks=pytest.mark.thorough)])
def test_observers_poll_while_pubsub_is_denied(agents, servers, clock, denial, command):  # noqa: F811
    node, = servers()
    allow(node, denial)
    one, two = (agents(name, **on([as_ela(node.url)], **PATIENT)).start(clock=clock) for name in ("one", "two"))
    code, out, _ = clock.call(Electctl().run, "doctor", "--store", as_ela(node.url))
    assert code == NO and f"cannot {command}" in out and "observers poll" in out and "no quorum" not in out
    with Events(two, EVENTS) as events:
        for count, candidate in enumerate("ab", 1):
            clock.wait_for(lambda: two.output.count(FAILING) == count and two.metric(POLLING_ONLY) == 1, "the warning")
            assert campaign(one, "job", candidate, TERM)[1]["elected"]
            assert [row["name"] for row in clock.call(two.json, "GET", "/elections/default")[1]["leaders"]] == [candidate]
            clock.wait_for(lambda: leader_in(events) == candidate, "the leader", 10)
            assert resign(one, "job", candidate)[0] == 200
            clock.wait_for(lambda: leader_in(events) is None, "the vacancy", 10)

            allow(node)
            clock.wait_for(lambda: two.output.count(RESUMED) == count and two.metric(POLLING_ONLY) == 0, "pub/sub")
            allow(node, denial)
            node.call("CLIENT", "KILL", "USER", "ela")
    assert says(two, FAILING, "NOPERM")


@pytest.mark.thorough
def test_a_cluster_that_denies_publish_is_polled(agents, servers, clock):  # noqa: F811
    nodes = make_cluster(servers, 2)
    agent = agents(**on_clusters([nodes], **PATIENT)).start()
    for node in nodes:
        node.call("ACL", "SETUSER", "default", "-publish")
        node.call("CLIENT", "KILL", "TYPE", "normal")
    clock.wait_for(lambda: says(agent, FAILING), "the warning")
    with Events(agent, EVENTS) as events:
        events.wait("vacant job")
        assert campaign(agent, "job", "a", TERM)[1]["elected"]
        clock.wait_for(lambda: leader_in(events) == "a", "the leader", 10)


@pytest.mark.thorough
def test_a_minority_or_an_outage_does_not_start_polling(agents, servers, clock):  # noqa: F811
    nodes = servers(3)
    for node in nodes:
        allow(node, *["resetchannels"] * (node is nodes[0]))
    agent = agents(**on([as_ela(node.url) for node in nodes])).start(clock=clock)
    clock.advance(15)
    for node in nodes[1:]:
        node.kill()
    clock.advance(15)
    assert not says(agent, FAILING) and agent.metric(POLLING_ONLY) == 0


@pytest.fixture(params=[(0, 1), pytest.param((1, 0), marks=pytest.mark.thorough), pytest.param((1, 2), marks=pytest.mark.thorough)], ids=str)
def neighbors(request, agents, servers):  # noqa: F811
    """Two agents in one database, and an agent in another."""
    node, = servers()
    own, other = request.param
    return [agents(f"agent-{i}", **on([f"{node.url}/{database}"], **PATIENT)).start() for i, database in enumerate((own, own, other))]


def test_observers_see_only_their_own_database(neighbors):
    one, two, other = neighbors
    with Events(two, EVENTS) as events:
        events.wait("vacant job")
        assert campaign(one, "job", "a", TERM)[1]["elected"]
        assert campaign(other, "job", "stranger", TERM)[1]["elected"] and resign(other, "job", "stranger")[0] == 200
        assert resign(one, "job", "a")[0] == 200
        events.wait("vacant job", "elected job a", "resigned job a")


def test_a_handover_in_another_database_stops_no_leader(clock, neighbors):
    one, two, other = neighbors
    token = campaign(one, "job", "a", TERM, priority=5)[1]["token"]
    stranger = Holder(other, "stranger", TERM, priority=5)
    stranger.wait("elected")
    handover = clock.background(Electctl(other).run, "elect", "step-down", "job")
    stranger.wait("drain")
    for _ in range(3):
        clock.advance(1)
        status, response = extend(one, "job", "a", TERM, token=token, priority=5)
        assert status == 200 and not response.get("successor")
    stranger.end()
    clock.wait_for(handover.done, "the step-down")
    assert handover.result()[0] == YES

    better = Holder(two, "better", TERM, priority=1)
    wait_for(lambda: extend(one, "job", "a", TERM, token=token, priority=5)[1].get("successor") == "better", "a message from the same database")
    better.end()
