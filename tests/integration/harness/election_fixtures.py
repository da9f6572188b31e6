"""Fixtures for nodes of libelection and the stores that they use."""
import pytest

from harness.agent import Agent
from harness.election import Agents, Node, check_succession
from harness.redis import Server

LONG_TTL = 600000  # the default: no lease expires during a test
TTL = 20000  # for tests that advance the clock

# How nodes reach what elects them. `embedded`: an agent that is the store itself stands where the servers do.
WAYS = ["directly", "agent", pytest.param("embedded", marks=pytest.mark.thorough)]
directly = pytest.mark.parametrize("way", WAYS[:1])
on_redis = pytest.mark.parametrize("way", WAYS[:2])
# Behind an agent, it is the agent that handles a fault of Redis, and its own tests cover that.
redis_fault = pytest.mark.parametrize("way", ["directly", pytest.param("agent", marks=pytest.mark.thorough)])


@pytest.fixture(params=WAYS)
def way(request):
    return request.param


@pytest.fixture
def servers(tmp_path, way):
    made = []

    def make(count=1, *options):
        if way == "embedded":
            fresh = [Agent(tmp_path / f"store-{len(made)}", LEASE_MIN_TERM="100ms").start()]
        else:
            fresh = [Server(tmp_path / f"redis-{len(made) + i}", *options).start() for i in range(count)]
        made.extend(fresh)
        return fresh

    yield make
    for server in made:
        server.stop()


@pytest.fixture
def node(tmp_path, way):
    made = []
    agents = Agents(tmp_path)

    def make(servers, name, **settings):
        servers = servers if isinstance(servers, str) else ",".join(server.url for server in servers)
        if way == "agent":
            servers, settings = agents.way(servers, settings)
        elif way == "embedded":
            settings["by"] = "agent"
        fresh = Node(servers, name, **{"ttl": LONG_TTL, **settings})
        made.append(fresh)
        return fresh

    yield make
    for one in made:
        one.end()
    agents.stop()
    check_succession(made)


def pair(servers, node, count=1, **settings):
    """The first leads, the second follows and knows it."""
    nodes = servers(count)
    a = node(nodes, "a", **settings)
    a.wait("start")
    b = node(nodes, "b", **settings)
    b.wait("change a ")
    return nodes, a, b
