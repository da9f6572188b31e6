"""A lease that has ended must not return when Redis recovers. Scenario 26 of tests/sim/quorum has more combinations, on a model."""
import pytest

from harness.program import wait_for
from harness.redis_setup import all_count, lead_everywhere, on, servers  # noqa: F401
from harness.rest_calls import campaign, extend, leader_of, resign

TERM = 60000
SHORT_TERM = 15000


def hand_over(agent, election, **conditions):
    return agent.json("PUT", f"/election/{election}", {"leader": "bob", "term": TERM, **conditions})


def step_down(agent, election, token):
    status, placeholder = hand_over(agent, election, leader="electctl/step-down", token=token)
    assert status == 200, placeholder
    return resign(agent, election, "electctl/step-down", token=placeholder["token"])


# By election name: the request that ends Alice's lease, and her successor.
ENDINGS = {
    "resign": (lambda agent, election, token: resign(agent, election, "alice", token=token), None),
    "resign-without-token": (lambda agent, election, token: resign(agent, election, "alice"), None),
    "handover": (lambda agent, election, token: hand_over(agent, election, token=token, **{"from": "alice"}), "bob"),
    "override": (lambda agent, election, token: hand_over(agent, election), "bob"),
    "step-down": (step_down, None),
    "past": (lambda agent, election, token: campaign(agent, election, "alice", TERM, past=token), "alice"),
    "expiry": (None, None),
}


def restart(node):
    node.kill()
    node.start()
    wait_for(lambda: "\nloading:0" in node.call("INFO", "persistence"), "the snapshot")


def restart_one_from_an_old_snapshot(nodes):
    restart(nodes[0])


def restart_all_with_their_data(nodes):
    for node in nodes:
        node.call("SAVE")
    for node in nodes:
        restart(node)


def flush_two(nodes):
    for node in nodes[:2]:
        node.call("FLUSHALL")


def marker(node):
    """The run ID and the recovery's nonce, which is 0 once the node is ready."""
    return (node.call("HGET", "ela/info/node", "marker") or "").split()[0:3:2]


def has_rejoined(node):
    fields = marker(node)
    return fields[1:] == ["0"] and f"run_id:{fields[0]}" in node.call("INFO", "server")


@pytest.mark.parametrize("losses", [(restart_one_from_an_old_snapshot, flush_two), (restart_all_with_their_data, restart_one_from_an_old_snapshot)],
                         ids=["snapshot, then flush", "restart, then snapshot"])
@pytest.mark.repetition(quick="then flush")
def test_an_ended_lease_stays_ended_through_two_recoveries(agents, servers, clock, losses):  # noqa: F811
    """Another agent ends the leases, so the one that granted them still remembers them."""
    nodes = servers(3)
    granting, ending = (agents(name, **on(nodes, REDIS_OPERATION_TIMEOUT="5s")).start() for name in ("granting", "ending"))
    for loss in losses:
        all_count(ending, nodes)
        tokens = {name: lead_everywhere(granting, nodes, name, "alice", TERM if end else SHORT_TERM)["token"] for name, (end, _) in ENDINGS.items()}
        nodes[0].call("SAVE")
        clock.advance(SHORT_TERM / 1000 + 1)
        for name, (end, _) in ENDINGS.items():
            assert end is None or end(ending, name, tokens[name])[0] == 200, name
        wait_for(lambda tokens=tokens: not any((node.call("GET", f"ela/tenure/default/{name}") or "").startswith(token)
                                               for node in nodes for name, token in tokens.items()), "the end of the leases on every node")
        loss(nodes)
        clock.wait_for(lambda: all(map(has_rejoined, nodes)), "the recovery", 40)
        for agent in granting, ending:
            clock.wait_for(lambda agent=agent: agent.metric("election_agent_store_wait_seconds") == 0 and agent.ready(), "a ready agent", 10)
            all_count(agent, nodes)
        for name, (_, successor) in ENDINGS.items():
            assert extend(granting, name, "alice", TERM, token=tokens[name])[0] == (409 if successor else 404), name
            assert leader_of(granting, name) == successor, name
            status, answer = clock.call(campaign, ending, name, "carol", TERM)
            assert (status, answer["leader"]) == (200, successor or "carol") and int(answer["token"]) > int(tokens[name]), name
            if not successor:  # A node that replied only after the resignation would keep this grant for a term.
                wait_for(lambda name=name: all(node.call("GET", f"ela/tenure/default/{name}") for node in nodes), "the grant on every node")
            assert resign(ending, name, answer["leader"], token=answer["token"])[0] == 200, name
        wait_for(lambda: not any(node.call("KEYS", "ela/tenure/*") for node in nodes), "vacant elections on every node")
