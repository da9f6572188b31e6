"""A single Redis primary acknowledges a checkpoint only after a connected replica has confirmed it."""
import concurrent.futures
import time

import pytest

from harness.checkpoints import read
from harness.pairs import LONG
from harness.program import wait_for
from harness.redis_setup import make_cluster, on, servers  # noqa: F401
from harness.replicated import synchronize
from harness.rest_calls import campaign, extend

UNCONFIRMED = "no Redis replica has confirmed the checkpoint"


def write(agent, value):
    return agent.json("PUT", "/elections/default/feed/checkpoint", {"leader": "a", "value": value})


def is_waiting(primary):
    return "blocked_clients:1" in primary.call("INFO", "clients")


def add_replica(primary, replica):
    primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    replica.call("REPLICAOF", "127.0.0.1", primary.port)
    synchronize(primary, replica)


@pytest.fixture
def setup(agents, servers):  # noqa: F811
    """An agent with one thread, whose client "a" leads, and its primary and replica."""
    def make(timeout):
        primary, replica = servers(2)
        add_replica(primary, replica)
        agent = agents(**on([primary], THREADS=1, REDIS_OPERATION_TIMEOUT=timeout)).start()
        wait_for(lambda: campaign(agent, "feed", "a", LONG)[1].get("elected"), "the lease")
        return agent, primary, replica
    return make


def test_a_write_fails_beside_a_frozen_replica_unless_wait_is_forbidden(setup):
    agent, primary, replica = setup("1s")
    replica.pause()
    status, error = write(agent, "1")
    assert status == 412 and UNCONFIRMED in error["message"]
    primary.call("ACL", "SETUSER", "default", "-wait")
    wait_for(lambda: write(agent, "2")[0] == 200, "a write without WAIT")
    replica.go_on()


@pytest.mark.parametrize("event, min_replicas, status", [("go_on", 0, 200), ("kill", 0, 200), ("kill", 1, 412)])
def test_renewals_pass_a_waiting_write(setup, event, min_replicas, status):
    agent, primary, replica = setup("8s")
    primary.call("CONFIG", "SET", "min-replicas-max-lag", 600)
    primary.call("CONFIG", "SET", "min-replicas-to-write", min_replicas)
    replica.pause()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        pending = pool.submit(write, agent, "1")
        wait_for(lambda: is_waiting(primary), "WAIT")
        assert extend(agent, "feed", "a", LONG)[0] == 200 and not pending.done()
        getattr(replica, event)()
        assert pending.result()[0] == status
    if event == "go_on":
        assert replica.call("GET", "ela/info/checkpoint/default/feed").endswith(" 1")


def test_a_shutdown_ends_a_waiting_write(setup):
    agent, primary, replica = setup("3s")
    replica.pause()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        pending = pool.submit(write, agent, "1")
        wait_for(lambda: is_waiting(primary), "WAIT")
        agent.stop()
        assert pending.exception() or pending.result()[0] != 200
    replica.go_on()


@pytest.mark.parametrize("n_nodes", [1, 3])
def test_only_a_single_node_with_a_replica_gets_wait(agents, servers, n_nodes):  # noqa: F811
    *nodes, replica = servers(n_nodes + 1)
    agent = agents(**on(nodes)).start()
    wait_for(lambda: campaign(agent, "feed", "a", LONG)[1].get("elected"), "the lease")
    assert write(agent, "1")[0] == 200 and "cmdstat_wait" not in nodes[0].call("INFO", "commandstats")
    add_replica(nodes[0], replica)
    time.sleep(0.1)  # a write uses an INFO reply up to this age
    assert write(agent, "2")[0] == 200 and read(agent, "default/feed") == "2"
    assert ("cmdstat_wait" in nodes[0].call("INFO", "commandstats")) == (n_nodes == 1)


@pytest.mark.thorough
def test_a_cluster_primary_waits_for_its_replica(agents, servers):  # noqa: F811
    primary, replica = make_cluster(servers, 1, spares=1)
    primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    primary_id = primary.call("CLUSTER", "MYID")
    wait_for(lambda: primary_id in replica.call("CLUSTER", "NODES"), "the spare to know the primary")
    replica.call("CLUSTER", "REPLICATE", primary_id)
    wait_for(lambda: "state=online" in primary.call("INFO", "replication"), "the replica")
    agent = agents(**on([primary], REDIS_MODE="cluster")).start()
    wait_for(lambda: campaign(agent, "feed", "a", 5000)[1].get("elected") and write(agent, "1")[0] == 200, "a write")
    assert "cmdstat_wait" in primary.call("INFO", "commandstats") and replica.call("KEYS", "ela/info/checkpoint/*")
