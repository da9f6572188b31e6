"""Fixtures and settings for agents on Redis."""
import pytest

from harness.agent import Agent
from harness.rest_calls import campaign
from harness.clock import advance_until
from harness.program import NotYet, wait_for
from harness.redis import Server


@pytest.fixture
def servers(tmp_path):
    """Makes servers; those that still run at the end are ended."""
    made = []

    def make(count=1, *options, start=True):
        fresh = [Server(tmp_path / f"redis-{len(made) + i}", *options) for i in range(count)]
        made.extend(fresh)
        return [server.start() if start else server for server in fresh]

    yield make
    for server in made:
        server.stop()


@pytest.fixture
def managed(request):
    """Stops its argument at the end of the test."""
    def manage(thing):
        request.addfinalizer(thing.stop)
        return thing
    return manage


def on(nodes, **settings):
    """Settings of an agent on these nodes: servers, or whole URLs."""
    urls = ",".join(node if isinstance(node, str) else node.url for node in nodes)
    return {"DRIVER": "redis", "REDIS_URLS": urls, "LEASE_MAX_TERM": "60s", "REDIS_OPERATION_TIMEOUT": "1s", **settings}


# For a test in which every request must succeed and no server hangs. A busy machine can stall a process for longer than 1 s.
PATIENT = {"REDIS_OPERATION_TIMEOUT": "10s"}


def has_node_state(agent: Agent, port: int, state: str) -> bool:
    """`state` is "up", "recovering" or "down"."""
    return agent.metric("election_agent_store_node_state", node=f"127.0.0.1:{port}", state=state) == 1


def is_in_quorum(agent: Agent, node: Server) -> bool:
    return has_node_state(agent, node.port, "up")


def all_count(agent, nodes):
    """Every node is ready. An agent needs a majority alone; of that one may be about to fail."""
    wait_for(lambda: all(is_in_quorum(agent, node) for node in nodes), "every node")


def lead_everywhere(agent, nodes, election, candidate, term):
    """A leader whom every node knows, not only the majority that an answer needs."""
    all_count(agent, nodes)
    status, won = campaign(agent, election, candidate, term)
    assert status == 200 and won["elected"], won
    wait_for(lambda: all(node.call("GET", f"ela/tenure/default/{election}") for node in nodes), "the node that no answer waited for")
    return won


def make_cluster(servers, count=3, *options, spares=0):
    """A Redis Cluster of `count` masters; each of the first `spares` of them has a replica. Masters first."""
    nodes = servers(count + spares, "--cluster-enabled", "yes", "--cluster-node-timeout", "2000", "--cluster-replica-validity-factor", "0",
                    "--repl-diskless-sync-delay", "0", "--cluster-require-full-coverage", "no", *options)
    share = 16384 // count
    for i, node in enumerate(nodes[:count]):
        last = 16383 if i == count - 1 else (i + 1) * share - 1
        node.call("CLUSTER", "ADDSLOTS", *range(i * share, last + 1))
        node.call("CLUSTER", "SET-CONFIG-EPOCH", i + 1)

    def introduce(node, other):
        """A server abandons a handshake after cluster-node-timeout, which a stall can exceed."""
        if f":{other.port}@" not in node.call("CLUSTER", "NODES"):
            node.call("CLUSTER", "MEET", "127.0.0.1", other.port)

    def has_joined(node):
        """Without full coverage, the state is `ok` before a server has learned the slots of the others."""
        expected = {"cluster_state:ok", f"cluster_known_nodes:{len(nodes)}", "cluster_slots_assigned:16384"}
        return expected <= set(node.call("CLUSTER", "INFO").split()) and "handshake" not in node.call("CLUSTER", "NODES")

    def is_formed():
        for node in nodes[1:]:
            introduce(nodes[0], node)
            introduce(node, nodes[0])
        return all(map(has_joined, nodes)) or NotYet("\n".join(node.call("CLUSTER", "NODES") for node in nodes))

    # A server learns another's slots only from a direct ping, which is certain only after half of cluster-node-timeout.
    timeout = nodes[0].call("CONFIG", "GET", "cluster-node-timeout")[1]
    for node in nodes:
        node.call("CONFIG", "SET", "cluster-node-timeout", min(int(timeout), 2000))
    advance_until(is_formed, "the cluster", 30)
    for node in nodes:
        node.call("CONFIG", "SET", "cluster-node-timeout", timeout)
    for master, spare in zip(nodes, nodes[count:]):
        spare.call("CLUSTER", "REPLICATE", master.call("CLUSTER", "MYID"))
    advance_until(lambda: all("master_link_status:up" in spare.call("INFO", "replication") for spare in nodes[count:]), "the replicas", 30)
    return nodes


ACL = ("+hello +auth +select +info +ping +client|kill +client|setname +script|load +evalsha +eval +get +set +mget +del +pttl "
       "+pexpiretime +pexpire +pexpireat +persist +time +hget +hmget +hset +hgetall +zadd +zrevrange +zrevrangebyscore "
       "+zremrangebyscore +zremrangebyrank +scan +publish +subscribe").split()


def allow(node, *more, prefix="ela"):
    """The user ela, with the rights that docs/stores/redis.md lists, and no more; of a command that is not there (before 7.0) there are none."""
    rights = [right for right in ACL if right != "+pexpiretime" or node.knows("pexpiretime")]
    node.call("ACL", "SETUSER", "ela", "on", ">pw", "resetkeys", f"~{prefix}/*", "resetchannels", f"&{prefix}/events", "-@all", *rights,
              *(right for right in more if right != "-pexpiretime" or node.knows("pexpiretime")))
