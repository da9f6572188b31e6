"""Addresses that no longer lead to the server that a slot map or a list of shards names."""
import itertools
import re
import socket
import threading

import pytest

from harness.electctl import Electctl
from harness.ports import free_port
from harness.redis_setup import PATIENT, make_cluster, on, servers  # noqa: F401
from harness.replicated import Endpoint
from harness.rest_calls import campaign, extend, says
from test_redis_cluster import fail_over, move_slot, on_clusters, slot_of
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


class SlowMap(Endpoint):
    """A proxy for a server of a cluster with three shards."""

    is_armed = False

    def hold_next_map(self, clock):
        """Waits for a slot map, and holds it until `flowing` is set."""
        self.is_armed = True
        clock.wait_for(lambda: not self.flowing.is_set(), "a slot map from this seed")

    def hold(self, data):
        if self.is_armed and b":5460\r\n" in data:
            self.is_armed = False
            self.flowing.clear()
        self.flowing.wait()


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


def count_redirects(server):
    match = re.search(r"errorstat_MOVED:count=(\d+)", server.call("INFO", "errorstats"))
    return int(match[1]) if match else 0


def add_primary(servers, clock, nodes):  # noqa: F811
    """Adds a primary without slots to the cluster and to `nodes`."""
    nodes += servers(1, *nodes[0].options)
    for node in nodes[:-1]:
        nodes[-1].call("CLUSTER", "MEET", "127.0.0.1", node.port)
    ids = [node.call("CLUSTER", "MYID") for node in nodes]
    clock.wait_for(lambda: all(one in node.call("CLUSTER", "NODES") for node in nodes for one in ids), "the new primary")
    clock.wait_for(lambda: {"cluster_state:ok", "cluster_slots_assigned:16384"} <= set(nodes[-1].call("CLUSTER", "INFO").split()), "its map")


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


@pytest.mark.parametrize("seed, successor", [(0, 3), pytest.param(1, 2, marks=pytest.mark.thorough)], ids=["without_slots", "with_slots"])
def test_another_primary_takes_the_former_address_of_the_seed(agents, servers, clock, request, seed, successor):  # noqa: F811
    nodes = make_cluster(servers, 3, "--appendonly", "yes")
    settings = on_clusters([[nodes[seed]]], **PATIENT)
    before = agents("before", **settings).start()
    tokens = lead(before, nodes, nodes)
    before.stop()
    add_primary(servers, clock, nodes)
    request.addfinalizer(FormerAddress(nodes[seed], nodes[successor]).stop)
    restart_with_a_new_address(clock, nodes, nodes[seed])
    agent = agents(**settings).start(clock=clock)
    for _ in range(12):  # these renewals may fail until the agent has followed a redirect
        clock.advance(1)
        for name, token in tokens.items():
            clock.call(extend, agent, name, "a", TERM, token=token)
    redirects = count_redirects(nodes[successor])
    assert redirects > 0
    keeps_renewing(clock, agent, tokens)
    assert count_redirects(nodes[successor]) == redirects
    assert agent.ready()


@pytest.mark.parametrize("destination", [2, pytest.param(3, marks=pytest.mark.thorough)], ids=["listed", "new"])
def test_resharding_does_not_lead_to_a_seed_of_another_cluster(agents, servers, clock, request, destination):  # noqa: F811
    nodes, (stranger,) = make_cluster(servers, 3, "--appendonly", "yes"), make_cluster(servers, 1)
    add_primary(servers, clock, nodes)
    seed, former_seed = SlowMap(nodes[0]), FormerAddress(nodes[1], None)
    request.addfinalizer(seed.stop)
    request.addfinalizer(former_seed.stop)
    restart_with_a_new_address(clock, nodes, nodes[1])
    # The new primary is a seed too, because the map's source changes while an owner has no connection.
    nodes[3].shut_down()
    url = f"{seed.url}?addr={FORMER_IP}:{nodes[1].port}&addr=127.0.0.1:{nodes[3].port}"
    agent = agents(**on([url], REDIS_MODE="cluster", **PATIENT)).start()
    first, second, kept = itertools.islice(elections_on(nodes[:3], nodes[1]), 3)
    tokens = {name: campaign(agent, name, "a", TERM)[1]["token"] for name in (first, second, kept)}
    clock.advance(2)
    former_seed.target = stranger
    nodes[3].start()
    clock.wait_for(lambda: all("cmdstat_script|load" in node.call("INFO", "commandstats") for node in (stranger, nodes[3])), "the connections")
    clock.wait_for(lambda: all("cluster_state:ok" in node.call("CLUSTER", "INFO") for node in nodes), "the cluster")

    for name, owner in (first, nodes[destination]), (second, nodes[2]):
        seed.hold_next_map(clock)
        move_slot(nodes, slot_of(nodes[0], name), nodes[1], owner)
        clock.call(extend, agent, name, "a", TERM, token=tokens[name])
        seed.flowing.set()
        clock.advance(2)
    keeps_renewing(clock, agent, tokens)
    assert stranger.call("KEYS", "*") == []
    seed.hold_next_map(clock)  # a change of the source could select the other cluster later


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
