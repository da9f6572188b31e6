"""The scenarios that take only `pair`, on the in-memory store and on sharded and clustered Redis."""
import inspect

import pytest

import test_api_contract
import test_hold
import test_observe
import test_scheduler
import test_strategies
import test_wait
from harness.pairs import on_redis
from harness.redis_setup import make_cluster, servers  # noqa: F401

SCENARIOS = [function for module in (test_api_contract, test_hold, test_observe, test_scheduler, test_strategies, test_wait)
             for name, function in vars(module).items() if name.startswith("test_") and list(inspect.signature(function).parameters) == ["pair"]]


def test_the_memory_store_keeps_its_name_and_creates_no_file(agents):
    agent = agents(DRIVER="memory", THREADS=2, EMBEDDED_SYNC="power").start()
    assert agent.metric("election_agent_store_info", store="memory") == 1
    assert agent.metric("election_agent_store_node_state", node="memory", state="up") == 1
    agent.stop()
    assert not agent.settings["EMBEDDED_PATH"].exists()
    assert not list(agent.directory.glob("*memory*"))


@pytest.mark.thorough
def test_the_memory_store(agents, clock):
    assert len(SCENARIOS) > 15
    for scenario in SCENARIOS:
        agent = agents(scenario.__name__, DRIVER="memory", THREADS=3).start()
        scenario((agent, agent))
        agent.stop()


@pytest.mark.thorough
@pytest.mark.parametrize("mode", ["sharding", "cluster"])
def test_redis(servers, agents, clock, mode):  # noqa: F811
    """The servers cost more to set up than a scenario to run, so the scenarios share them, each under its own key prefix."""
    if mode == "cluster":
        urls = [make_cluster(servers, 3, "--cluster-node-timeout", "600000")[0].url]
    else:
        urls = [f"{first.url}?addr=127.0.0.1:{second.port}" for first, second in (servers(2) for _ in range(3))]
    for number, scenario in enumerate(SCENARIOS):
        pair = [agents(f"{number}-{i}", **on_redis(urls, REDIS_MODE=mode, KEY_PREFIX=f"s{number}", THREADS=2)).start() for i in range(2)]
        scenario(pair)
        for agent in pair:
            agent.stop()
