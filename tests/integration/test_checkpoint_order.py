"""The order of checkpoint writes, through an agent. tests/conformance covers the rule on each store."""
import contextlib
import pathlib
import time
from collections.abc import Callable

import pytest

from harness.agent import Agent
from harness.checkpoints import read
from harness.pairs import LONG
from harness.program import wait_for
from harness.redis import Server
from harness.redis_setup import on
from harness.rest_calls import campaign

Agents = Callable[..., Agent]


def write(agent: Agent, value: str, sequence: int | str) -> int:
    status: int = agent.json("PUT", "/elections/default/job/checkpoint", {"leader": "a", "value": value, "sequence": sequence})[0]
    return status


def test_the_order_survives_a_crash_and_an_invalid_number_changes_nothing(agents: Agents) -> None:
    agent = agents(DRIVER="embedded").start()
    assert campaign(agent, "job", "a", LONG)[1]["elected"]
    assert write(agent, "second", 2) == 200
    assert [write(agent, "invalid", sequence) for sequence in (-1, 2**52, str(2**64 - 1), "x")] == [400] * 4
    agent.kill()
    agent.start()
    assert write(agent, "first", 1) == 200 and read(agent, "default/job") == "second"
    assert write(agent, "last", 2**52 - 1) == 200 and read(agent, "default/job") == "last"


@pytest.mark.parametrize("is_numbered", [True, False], ids=["numbered", "unnumbered"])
def test_a_failed_write_on_one_redis_server_does_not_replace_a_later_one(agents: Agents, tmp_path: pathlib.Path, is_numbered: bool) -> None:
    """The test sets the key as two partitions would leave it: only the first server gets the failed write, and only the others the next."""
    key = "ela/info/checkpoint/default/job"
    with contextlib.ExitStack() as stack:
        nodes = [Server(tmp_path / f"node-{i}") for i in range(3)]
        for node in nodes:
            stack.callback(node.stop)
            node.start()
        agent = agents(**on([node.url for node in nodes])).start()
        stack.callback(agent.stop)
        wait_for(lambda: campaign(agent, "job", "a", LONG)[1].get("elected"), "the lease")

        def store(value: str, sequence: int) -> str:
            time.sleep(0.003)  # longer than the random part of a version
            assert write(agent, value, sequence * is_numbered) == 200 and read(agent, "default/job") == value
            wait_for(lambda: all((node.call("GET", key) or "").endswith(value) for node in nodes), "the value on every server")
            stored: str = nodes[0].call("GET", key)
            return stored

        previous = store("first", 1)
        for sequence in range(2, 42, 2):
            failed = store("failed", sequence)
            for node in nodes:
                node.call("SET", key, previous)
            previous = store("acknowledged", sequence + 1)
            nodes[0].call("SET", key, failed)
            assert read(agent, "default/job") == "acknowledged"
