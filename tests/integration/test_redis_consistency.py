"""What the Redis store reports must be true: key layouts, outages, stalled nodes and the first event of a stream."""
import threading

import pytest

from harness.agent import wait_for
from harness.electctl import Electctl
from harness.events import Events
from harness.replicated import Endpoint
from test_redis import all_count, campaign, extend, make_cluster, on, resign, says, servers  # noqa: F401
from test_redis_hosted import elect, managed, renews  # noqa: F401

MODES = ["single", pytest.param("cluster", marks=pytest.mark.thorough)]


def deployment(make, mode):
    return (make_cluster(make, 1) if mode == "cluster" else make())[0]


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("stored, configured", [("flat", "kind"), ("kind", "flat")])
def test_another_key_layout_is_rejected(agents, servers, mode, stored, configured, clock):  # noqa: F811
    node = deployment(servers, mode)
    elect(agents("first", **on([node], REDIS_MODE=mode, REDIS_KEY_LAYOUT=stored)).start(), "alice")
    other = agents("other", **on([node], REDIS_MODE=mode, REDIS_KEY_LAYOUT=configured))
    other.spawn()
    wait_for(lambda: says(other, "key layout mismatch", f"redis.key_layout to {stored}"), "the mismatch in the log")
    assert not other.ready()


@pytest.mark.parametrize("mode", MODES)
def test_the_library_and_the_agent_agree_on_layout_kind(agents, servers, mode, clock):  # noqa: F811
    node = deployment(servers, mode)
    agent = agents(**on([node], REDIS_MODE=mode, REDIS_KEY_LAYOUT="kind")).start()
    code, out, err = Electctl().run("run", "--redis", node.url, "--redis-mode", mode, "--redis-layout", "kind",
                                    "--candidate", "bob", "job", "--", "curl", "-s", f"{agent.url}/election/job", **clock.environment())
    assert code == 0 and '"leader":"bob"' in out, (out, err)


def test_metadata_of_a_failed_claim_with_the_leaders_token_is_ignored(agents, servers):  # noqa: F811
    [node] = servers(1)
    agent = agents(**on([node])).start()
    for author, shown in ("alice", "address"), ("bob", None):
        token = agent.json("POST", f"/election/{author}", {"candidate": "alice", "term": 60000})[1]["token"]
        [key] = node.call("KEYS", f"*/meta/*/{author}")
        node.call("HSET", key, "metadata", f"{token} {author}\taddress")
        reader = agents(f"reader-{author}", **on([node])).start()
        assert reader.json("GET", f"/election/{author}")[1].get("metadata") == shown


def test_an_outage_is_reported_with_its_cause(agents, servers, clock):  # noqa: F811
    nodes = servers(3)
    agent = agents(**on(nodes)).start()
    elect(agent, "alice")
    all_count(agent, nodes)
    for node in nodes[1:]:
        node.kill()
    clock.wait_for(lambda: not agent.ready(), "the outage")
    for status, answer in clock.call(campaign, agent, "other", "bob"), clock.call(extend, agent, "job", "alice"), clock.call(resign, agent, "job", "alice"):
        assert status == 412 and "1 of 3 Redis nodes ready, 2 required" in answer["message"], answer
        assert f"{nodes[1].port} down" in answer["message"]


def test_the_next_fault_is_safe_when_no_election_is_thin(agents, servers):  # noqa: F811
    nodes = servers(3)
    agent = agents(**on(nodes, REDIS_OPERATION_TIMEOUT="30s")).start()
    all_count(agent, nodes)
    nodes[0].pause()
    token = elect(agent, "alice")
    wait_for(lambda: agent.metric("election_agent_under_replicated_leases") == 1, "the stalled node to be reported")
    assert agent.metric("election_agent_store_node_state", state="up") == 3
    nodes[0].go_on()
    wait_for(lambda: agent.metric("election_agent_under_replicated_leases") == 0, "the lease on every node")
    assert nodes[0].call("GET", "ela/tenure/default/job").startswith(token)
    nodes[1].kill()
    renews(agent, "alice", token)


@pytest.mark.timed
def test_the_first_observer_misses_no_event_while_the_agent_subscribes(agents, servers, managed):  # noqa: F811
    elected = threading.Event()
    endpoint = managed(Endpoint(servers()[0]))
    endpoint.hold = lambda data: b"SUBSCRIBE" in data and elected.wait(0.3)
    agent = agents(**on([endpoint])).start()
    with Events(agent, "/election/default/job/events") as events:
        events.wait("vacant job")
        elect(agent, "alice")
        elected.set()
        wait_for(lambda: "elected job alice" in events.words(), "the event")
