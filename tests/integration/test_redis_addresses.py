"""Addresses that no longer lead to the server that a slot map or a list of shards names."""
import re
import socket
import threading

import pytest

from harness.electctl import Electctl
from harness.ports import free_port
from harness.redis_setup import PATIENT, make_cluster, on, servers  # noqa: F401
from harness.replicated import Endpoint
from harness.rest_calls import campaign, extend, says
from test_redis_cluster import fail_over, on_clusters
from test_redis_cluster_faults import elections_on, electctl

TERM = 60000
FORMER_IP = "127.0.0.2"


class FormerAddress(Endpoint):
    """Makes `target` listen at the former address of `node`."""

    def __init__(self, node, target, ip=FORMER_IP):
        self.target, self.sockets, self.flowing = target, [], threading.Event()
        self.flowing.set()
        self.listener = socket.create_server((ip, node.port))
        threading.Thread(target=self.accept, daemon=True).start()


def restart_with_a_new_address(clock, nodes, node):
    """The other servers learn the new address, but the server keeps its former one in nodes.conf."""
    node.shut_down()
    conf = node.directory / "nodes.conf"
    conf.write_text(re.sub(r" [\d.]*(:\S+ myself)", rf" {FORMER_IP}\1", conf.read_text()))
    node.start()
    clock.wait_for(lambda: "loading:0" in node.call("INFO", "persistence").split(), "the data")
    clock.wait_for(lambda: all("cluster_state:ok" in one.call("CLUSTER", "INFO") for one in nodes), "the cluster")


def keeps_renewing(clock, agent, tokens):
    for _ in range(12):
        clock.advance(1)
        for name, token in tokens.items():
            status, response = extend(agent, name, "a", TERM, token=token)
            assert status == 200, response["message"]


def lead(agent, nodes, primaries):
    return {name: campaign(agent, name, "a", TERM)[1]["token"] for name in (next(elections_on(nodes, node)) for node in primaries)}


@pytest.mark.parametrize("is_reused", [False, pytest.param(True, marks=pytest.mark.thorough)], ids=["unused", "reused"])
def test_primaries_that_list_their_former_addresses(agents, servers, clock, request, is_reused):  # noqa: F811
    nodes = make_cluster(servers, 3, "--appendonly", "yes")
    agent = agents(**on_clusters([nodes[:1]], **PATIENT)).start()
    tokens = lead(agent, nodes, nodes)
    for node, neighbor in zip(nodes, nodes[1:] + nodes[:1]):
        if is_reused:
            request.addfinalizer(FormerAddress(node, neighbor).stop)
        restart_with_a_new_address(clock, nodes, node)
    for process in agent, agents("new", **on_clusters([nodes[:1]], **PATIENT)).start(clock=clock):
        clock.advance(12)  # the operation timeout, for a read that a starting server has rejected
        keeps_renewing(clock, process, tokens)
        assert process.ready()


@pytest.mark.thorough
def test_a_replica_takes_the_address_of_a_primary(agents, servers, clock, request):  # noqa: F811
    nodes = make_cluster(servers, 3, "--appendonly", "yes", spares=1)
    moved, replica = nodes[1], nodes[3]
    agent = agents(**on_clusters([nodes[:1]], **PATIENT)).start()
    tokens = lead(agent, nodes, [moved])
    (election, token), = tokens.items()
    moved.shut_down()
    # Only the client port leads to the replica. Otherwise the cluster may drop the address before the agent connects.
    request.addfinalizer(FormerAddress(moved, replica, "127.0.0.1").stop)
    moved.port = moved.pick_port()
    clock.wait_for(lambda: says(agent, "server is a replica"), "the connection to the replica")
    clock.advance(2)
    moved.start()
    clock.wait_for(lambda: clock.call(extend, agent, election, "a", TERM, token=token)[0] == 200, "a renewal", 40)


def test_a_primary_without_an_address_affects_only_its_slots(agents, servers, clock):  # noqa: F811
    nodes = make_cluster(servers, 3)
    agent = agents(**on_clusters([nodes[:1]], **PATIENT)).start()
    tokens, orphan = lead(agent, nodes, nodes[::2]), next(elections_on(nodes, nodes[1]))
    job = next(name for name in elections_on(nodes, nodes[2]) if name not in tokens)
    nodes[1].kill()
    (nodes[1].directory / "nodes.conf").unlink()
    nodes[1].start()
    clock.wait_for(lambda: all("noaddr" in node.call("CLUSTER", "NODES") for node in nodes[::2]), "the loss of the address")
    keeps_renewing(clock, agent, tokens)
    assert clock.call(electctl, "run", nodes[:1], job, "--", "echo", "ran") == (0, "ran\n")
    assert not says(agent, "protocol error")
    assert clock.call(campaign, agent, orphan, "a")[0] == 412


def count_connections(server):
    return int(server.call("INFO", "stats").partition("total_connections_received:")[2].split()[0])


def test_a_server_of_another_cluster_is_not_used(agents, servers, clock):  # noqa: F811
    nodes, (stranger,) = make_cluster(servers, 3, "--appendonly", "yes"), make_cluster(servers, 1)
    agent = agents(**on_clusters([nodes[:1]], **PATIENT)).start()
    tokens = lead(agent, nodes, nodes)
    moved = list(tokens)[1]
    nodes[1].shut_down()
    stranger.shut_down()
    stranger.port, nodes[1].port = nodes[1].port, free_port()
    stranger.options += ("--cluster-port", str(free_port()))
    stranger.start()
    clock.wait_for(lambda: says(agent, "belongs to another Redis Cluster"), "the warning")
    clock.advance(5)
    before, began = count_connections(stranger), clock.monotonic()
    clock.advance(5, step=0.05)
    assert count_connections(stranger) - before < 5 * (clock.monotonic() - began)
    assert clock.call(extend, agent, moved, "a", TERM, token=tokens.pop(moved))[0] == 412
    keeps_renewing(clock, agent, tokens)
    assert stranger.call("KEYS", "*job*") == [] and agent.output.count("belongs to another Redis Cluster") < 10


@pytest.mark.thorough
def test_a_seed_leads_to_a_rebuilt_cluster(agents, servers, clock):  # noqa: F811
    nodes = make_cluster(servers, 2)
    agent = agents(**on_clusters([nodes[:1]], **PATIENT)).start()
    election = next(elections_on(nodes, nodes[1]))
    for node in nodes:
        node.kill()
        (node.directory / "nodes.conf").unlink()
        node.start()
    make_cluster(lambda *_: nodes, 2)
    clock.wait_for(lambda: clock.call(campaign, agent, election, "a")[1].get("elected"), "a leader", 90)


def test_doctor_reports_the_hold_off_of_any_primary(agents, servers, clock):  # noqa: F811
    nodes = make_cluster(servers, 2)
    replica, = servers(1, *nodes[0].options)
    replica.call("CLUSTER", "MEET", "127.0.0.1", nodes[1].port)
    primary_id = nodes[1].call("CLUSTER", "MYID")
    clock.wait_for(lambda: all(primary_id in node.call("CLUSTER", "NODES") and str(replica.port) in node.call("CLUSTER", "NODES") for node in (replica, nodes[0])), "the replica")
    replica.call("CLUSTER", "REPLICATE", primary_id)
    names = elections_on(nodes, nodes[1])
    used, idle = next(names), next(names)
    before = agents("before", **on_clusters([nodes], **PATIENT)).start()
    assert campaign(before, used, "a", TERM)[1]["elected"] and campaign(before, idle, "a", TERM)[1]["elected"]
    before.stop()
    assert "hash slots" not in clock.call(electctl, "doctor", nodes)[1]

    fail_over(clock, [*nodes, replica], replica)
    agent = agents(**on_clusters([nodes], **PATIENT)).start(clock=clock)
    clock.wait_for(lambda: "hold-off" in clock.call(campaign, agent, used, "b", TERM)[1].get("message", ""), "the hold-off")
    clock.advance(2)
    report = clock.call(electctl, "doctor", nodes)[1]
    assert re.search(rf"{replica.port} +recovering: hold-off for another \d+ s in 1 hash slots", report), report
    assert re.search(rf"{replica.port} +\d hash slots have been idle", report) and "all elections" not in report, report


def sharded(nodes):
    return nodes[0].url + "?" + "&".join(f"addr=127.0.0.1:{node.port}" for node in nodes[1:])


def runs(url, election):
    return "ran" in Electctl().run("run", "--store", url, "--redis-mode", "sharding", "--wait", "0", election, "--", "echo", "ran")[1]


@pytest.mark.timed
def test_a_client_with_an_added_shard_elects_nobody(agents, servers):  # noqa: F811
    nodes = servers(3)
    agent = agents(**on([sharded(nodes[:2])], REDIS_MODE="sharding", **PATIENT)).start()
    assert runs(sharded(nodes[:2]), "control")
    for election in "job-0", "job-1", "job-2", "job-3", "job-4", "job-5":
        assert campaign(agent, election, "a", TERM)[1]["elected"] and not runs(sharded(nodes), election)
    assert nodes[2].call("KEYS", "*job*") == []
