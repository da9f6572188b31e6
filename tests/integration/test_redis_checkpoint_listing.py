"""A listing writes a checkpoint back to Redis unless every node has returned the same value.

/checkpoints reads every checkpoint once, and /jobs reads those of jobs and those on which the nodes differ. A request for /metrics
would start periodic listings.
"""
from collections.abc import Callable

import pytest
from harness.agent import Agent
from harness.clock import Clock
from harness.redis import Server
from harness.redis_setup import on, servers  # noqa: F401
from test_redis_recovered_data import deploy, start, store_data

PATH = "/elections/default/job/checkpoint"


def store_everywhere(agent: Agent, clock: Clock, nodes: list[list[Server]]) -> tuple[str, list[Server]]:
    """Returns the key of a new checkpoint, and the server that has it on each node."""
    def find() -> list[tuple[str, Server]]:
        clock.call(agent.json, "GET", PATH)  # A write waits only for a majority, and a read repairs the rest.
        found = [(key, server) for node in nodes for server in node for key in server.call("KEYS", "ela/info/checkpoint/*")]
        return found if len(found) == len(nodes) else []

    store_data(agent, "job")
    found = clock.wait_for(find, "the checkpoint on every node")
    return found[0][0], [server for _, server in found]


def writes_back(agent: Agent, clock: Clock, path: str, key: str, holders: list[Server]) -> bool:
    """Returns whether a successful request for `path` has run a script on the key."""
    for server in holders:
        server.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
        server.call("CONFIG", "SET", "slowlog-max-len", 100000)
        server.call("SLOWLOG", "RESET")
    status, body = clock.call(agent.json, "GET", path)
    assert status == 200, body
    commands = [entry[3] for server in holders for entry in server.call("SLOWLOG", "GET", 100000)]
    assert ["GET", key] in commands
    return any(command[0].startswith("EVAL") and key in command for command in commands)


@pytest.mark.parametrize("mode", ["one server", "flat", pytest.param("cluster", marks=pytest.mark.repetition)])
def test_a_listing_writes_only_to_repair_a_node(agents: Callable[..., Agent], servers: Callable[..., list[Server]],  # noqa: F811
                                                clock: Clock, mode: str) -> None:
    if mode == "one server":
        nodes = [servers(1)]
        settings = on(nodes[0])
    else:
        nodes, settings = deploy(servers, mode)
    agent = start(agents, clock, {**settings, "REDIS_OPERATION_TIMEOUT": "10s"}, len(nodes))
    key, holders = store_everywhere(agent, clock, nodes)
    # On a busy machine, a node can reply too late to be compared.
    clock.wait_for(lambda: not writes_back(agent, clock, "/checkpoints", key, holders), "a listing without a write")
    assert writes_back(agent, clock, PATH, key, holders)
    if len(holders) == 1:
        return
    value = holders[0].call("GET", key)
    older = "1 1 " + value.split(" ", 2)[2]
    for server, damage in zip(holders, (["DEL", key], ["SET", key, older], ["SET", key, "no version"])):
        server.call(*damage)
        assert clock.call(agent.json, "GET", "/jobs")[0] == 200
        clock.wait_for(lambda: server.call("GET", key) == value, f"the repair after {damage}")


def test_a_listing_succeeds_and_writes_back_while_a_node_is_frozen(agents: Callable[..., Agent], servers: Callable[..., list[Server]],  # noqa: F811
                                                                   clock: Clock) -> None:
    nodes, settings = deploy(servers, "flat")
    agent = start(agents, clock, {**settings, "REDIS_OPERATION_TIMEOUT": "3s"}, 3)
    key, holders = store_everywhere(agent, clock, nodes)
    holders[2].pause()
    clock.wait_for(lambda: clock.call(agent.json, "GET", "/jobs")[0] == 200, "a listing from two nodes")
    assert writes_back(agent, clock, "/checkpoints", key, holders[:2])
    holders[2].go_on()
