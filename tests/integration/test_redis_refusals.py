"""A request that Redis cannot decide reports each server's reply, and a lock delay that cannot be checked is not skipped."""
import threading

import pytest

from harness.agent import wait_for
from harness.redis_setup import all_count, lead_everywhere, managed, on, servers  # noqa: F401
from harness.replicated import Endpoint
from harness.rest_calls import campaign, extend, leader_of, resign, says

TERM = 60000
WARNING = "request failed without a quorum decision"


def warnings(agent):
    return [event for event in agent.events() if event["message"] == WARNING]


def lease_key(node):
    [key] = [key for key in node.call("KEYS", "*job") if node.call("TYPE", key) == "string" and node.call("GET", key) == "alice"]
    return key


def replies(nodes, *texts):
    return "(" + "; ".join(f"127.0.0.1:{node.port}: {text}" for node, text in zip(nodes, texts, strict=True)) + ")"


def test_an_error_and_a_rate_limited_warning_report_each_reply(agents, servers, clock):  # noqa: F811
    nodes = servers(3)
    agent = agents(**on(nodes, REDIS_OPERATION_TIMEOUT="3s")).start()
    # A request for the metrics would start periodic reads, whose failures would be among the warnings.
    wait_for(lambda: all(says(agent, "node is ready", f"127.0.0.1:{node.port}") for node in nodes), "every node")
    assert campaign(agent, "job", "alice", TERM)[1]["elected"]
    wait_for(lambda: all(node.call("GET", "ela/tenure/default/job") for node in nodes), "the lease on every node")
    assert campaign(agent, "job", "bob")[1]["leader"] == "alice" and extend(agent, "job", "bob")[0] == 409
    nodes[2].kill()
    wait_for(lambda: says(agent, "excluded from the quorum", f":{nodes[2].port}"), "the outage")
    nodes[1].call("SET", lease_key(nodes[1]), "mallory", "PX", 10 * TERM)
    assert warnings(agent) == []

    split = replies(nodes, "has this lease", "has another lease", "down")
    status, error = extend(agent, "job", "alice", TERM)
    assert status == 412 and error["message"].endswith("cannot confirm the lease on a majority of Redis nodes " + split), error
    status, error = agent.json("GET", "/election/job")
    assert status == 412 and replies(nodes, "has a lease of candidate A", "has a lease of candidate B", "down") in error["message"], error
    [first] = wait_for(lambda: warnings(agent), "the warning")
    assert (first["operation"], first["election"]) == ("renewal", "job") and split in first["why"]

    clock.advance(11, step=1)
    status, error = agent.json("PUT", "/election/job", {"leader": "bob", "from": "alice", "term": TERM})
    assert status == 412 and "handover rolled back" in error["message"], error
    assert replies(nodes, "accepted", "has another lease", "down") in error["message"], error
    wait_for(lambda: len(warnings(agent)) == 2, "the next warning")
    assert warnings(agent)[1]["suppressed"] == 1

    status, error = clock.call(campaign, agent, "job", "bob", TERM)
    assert status == 412 and all(f":{node.port}: has another lease" in error["message"] for node in nodes[:2]), error


@pytest.mark.parametrize("request_, done", [
    (lambda agent: campaign(agent, "other", "bob", TERM), "accepted"),
    (lambda agent: extend(agent, "job", "alice", TERM), "has this lease"),
    (lambda agent: agent.json("GET", "/election/job"), "has a lease"),
    (lambda agent: resign(agent, "job", "alice"), "released the lease"),
    (lambda agent: agent.json("PUT", "/election/job", {"leader": "bob", "from": "alice", "term": TERM}), "accepted"),
    # Without `from`, the agent reads the leader first, so that read times out.
    (lambda agent: agent.json("PUT", "/election/job", {"leader": "bob", "term": TERM}), "has a lease"),
], ids=["campaign", "renewal", "read", "resignation", "handover", "handover-from-any"])
@pytest.mark.repetition(quick="campaign")
def test_a_timeout_reports_the_silent_servers(agents, servers, clock, request_, done):  # noqa: F811
    nodes = servers(3)
    agent = agents(**on(nodes, REDIS_OPERATION_TIMEOUT="3s")).start()
    lead_everywhere(agent, nodes, "job", "alice", TERM)
    clock.advance(12, step=1)
    for node in nodes[1:]:
        node.pause()
    status, error = clock.call(request_, agent)
    assert status == 412 and f"(127.0.0.1:{nodes[0].port}: {done}" in error["message"], error
    for node in nodes[1:]:  # the connection can time out before the request does
        assert any(f":{node.port}: {text}" in error["message"] for text in ("no reply yet", "connection lost", "down")), error


def test_a_stalled_server_is_not_reported_as_a_wrong_port(agents, servers, clock):  # noqa: F811
    nodes = servers(3)
    agent = agents(**on(nodes)).start()
    all_count(agent, nodes)
    nodes[0].pause()
    clock.wait_for(lambda: says(agent, "handshake timed out"), "a reconnect")
    assert says(agent, "the server is stalled") and not says(agent, "Redis port")


def test_a_rejected_command_is_reported_with_its_code(agents, servers, clock):  # noqa: F811
    nodes = servers(3)
    agent = agents(**on(nodes)).start()
    lead_everywhere(agent, nodes, "job", "alice", TERM)
    for node in nodes[1:]:
        node.call("ACL", "SETUSER", "default", "-evalsha")
    for _ in range(2):  # before and after the agent's own probes have met the error
        status, error = clock.call(extend, agent, "job", "alice", TERM)
        assert status == 412 and all(f":{node.port}: returned an error NOPERM" in error["message"] for node in nodes[1:]), error
        clock.advance(12, step=1)


@pytest.mark.parametrize("knows_the_delay", [True, False], ids=["before the campaign", "after the grant"])
def test_a_lock_delay_that_cannot_be_checked_is_not_skipped(agents, servers, clock, knows_the_delay):  # noqa: F811
    nodes = servers(3)
    first = agents("first", **on(nodes, REDIS_OPERATION_TIMEOUT="3s")).start()
    all_count(first, nodes)
    assert campaign(first, "job", "alice", 5000, lock_delay=TERM)[1]["elected"]
    clock.advance(7, step=1)
    agent = first if knows_the_delay else agents("second", **on(nodes, REDIS_OPERATION_TIMEOUT="3s")).start()
    all_count(agent, nodes)
    for node in nodes:
        node.call("ACL", "SETUSER", "default", "-hgetall")
    for _ in range(2):
        status, error = campaign(agent, "job", "bob", TERM)
        assert status == 412 and "cannot check the lock delay" in error["message"], error
        assert leader_of(agent, "job") is None
    assert campaign(agent, "without-delay", "bob", TERM)[1]["elected"]

    for node in nodes[1:]:  # a majority is enough
        node.call("ACL", "SETUSER", "default", "+hgetall")
    assert campaign(agent, "job", "bob", TERM)[1]["blocked"] == "lock_delay"
    clock.advance(TERM / 1000, step=1)
    assert campaign(agent, "job", "bob", TERM, lock_delay=TERM)[1]["elected"]

    for node in nodes:  # a lease that is held needs no history
        node.call("ACL", "SETUSER", "default", "-hgetall")
    assert campaign(agent, "job", "bob", TERM)[1].get("elected")


def test_a_grant_is_resigned_if_the_history_arrives_too_late(agents, servers, managed, clock):  # noqa: F811
    [node] = servers()
    assert campaign(agents("first", **on([node])).start(), "job", "alice", 5000, lock_delay=TERM)[1]["elected"]
    clock.advance(7, step=1)
    endpoint = managed(Endpoint(node))
    agent = agents("second", **on([endpoint], REDIS_OPERATION_TIMEOUT="30s")).start()
    reading, released = threading.Event(), threading.Event()
    endpoint.hold = lambda data: b"ZREVRANGE" in data and (reading.set(), released.wait(60))
    call = clock.background(campaign, agent, "job", "bob", TERM)
    wait_for(reading.is_set, "the history read")
    clock.advance(1.5)
    released.set()
    status, error = call.result()
    assert status == 412 and "cannot check the lock delay" in error["message"], error
    assert leader_of(agent, "job") is None
