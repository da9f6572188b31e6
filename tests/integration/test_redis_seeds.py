"""Seeds that lead to another Redis Cluster."""
import socket
import types

import pytest

from harness.electctl import NO
from harness.election import Node
from harness.ports import free_port
from harness.redis_setup import PATIENT, make_cluster, managed, servers  # noqa: F401
from harness.replicated import Endpoint
from harness.rest_calls import campaign, extend, says
from test_redis_addresses import TERM, keeps_renewing, lead
from test_redis_cluster import on_clusters, urls_of
from test_redis_cluster_faults import elections_on, electctl

NOT_ELECTED = 73
OTHER_CLUSTER, TIE = "belongs to another Redis Cluster", "different Redis Clusters"
DOUBTED = "no longer lead to this Redis Cluster"


class Seed(Endpoint):
    """The address of a server. Unlike the server, it can pass to another cluster."""

    def lead_to(self, target):
        self.target = target
        self.disconnect(*self.sockets)


def is_elected(clock, agent, election):
    return bool(clock.call(campaign, agent, election, "b", TERM)[1].get("elected"))


def elects_nobody(clock, agent, election, seconds=15):
    for _ in range(seconds):
        clock.advance(1)
        assert not is_elected(clock, agent, election)


def layouts_on(server):
    return [layout for key in server.call("KEYS", "ela/info/node*") if (layout := server.call("HGET", key, "layout"))]


# --- a new process ---

@pytest.mark.parametrize("layout", ["kind", pytest.param("auto", marks=pytest.mark.thorough)])
@pytest.mark.parametrize("delay", ["slow", "unreachable"])
def test_a_new_process_follows_the_majority_of_its_seeds(agents, servers, managed, clock, layout, delay):  # noqa: F811
    (node,), (stranger,) = make_cluster(servers, 1), make_cluster(servers, 1)
    assert campaign(agents("old", **on_clusters([[node]], REDIS_KEY_LAYOUT=layout, **PATIENT)).start(), "job", "a", TERM)[1]["elected"]
    stranger.call("CONFIG", "RESETSTAT")
    first, *others = seeds = [managed(Seed(None)) for _ in range(3)]
    if delay == "slow":
        first.target = stranger
        for seed in others:
            seed.flowing.clear()
            seed.target = node
    agent = agents(**on_clusters([seeds], THREADS=2, **PATIENT)).spawn()
    if delay == "unreachable":  # After an outage, any seed can be the first to be connected again.
        clock.wait_for(lambda: all(len(seed.sockets) > 8 for seed in seeds), "failed attempts")
        first.target = stranger
    clock.wait_for(lambda: "cmdstat_cluster" in stranger.call("INFO", "commandstats"), "the first slot map", step=0.01)
    for seed in others:
        seed.target = node
        seed.flowing.set()
    clock.wait_for(agent.ready, "the agent")
    assert clock.call(campaign, agent, "job", "b", TERM)[1]["leader"] == "a"
    code, output = clock.call(electctl, "run", seeds, "--wait", "0", "job", "--", "true")
    assert code == NOT_ELECTED, output
    assert stranger.call("KEYS", "*") == []


def test_libelection_follows_the_majority_of_its_seeds(servers, clock, request):  # noqa: F811
    nodes, (stranger,) = make_cluster(servers, 2), make_cluster(servers, 1)
    candidate = Node(urls_of([[stranger, *nodes]])[0], "a", mode=2, layout=1, ttl=TERM)
    request.addfinalizer(candidate.end)
    candidate.advance_to("start")
    assert any(node.call("KEYS", "*/lease/*") for node in nodes) and stranger.call("KEYS", "*") == []


def test_a_new_process_does_not_read_the_layout_from_a_redirect_to_another_cluster(agents, servers, clock):  # noqa: F811
    nodes, (stranger,) = make_cluster(servers, 3), make_cluster(servers, 1)
    old = agents("old", **on_clusters([nodes], REDIS_KEY_LAYOUT="kind", **PATIENT)).start()
    election = next(name for name in elections_on(nodes, nodes[1])
                    if campaign(old, name, "a", TERM)[1]["elected"] and nodes[0].call("KEYS", f"*/{name}") == [])
    old.stop()
    nodes[0].shut_down()
    stranger.shut_down()
    stranger.port = nodes[0].port
    stranger.options += ("--cluster-port", str(free_port()))
    stranger.start()
    clock.wait_for(lambda: "cluster_state:ok" in stranger.call("CLUSTER", "INFO"), "the other cluster")
    code, output = clock.call(electctl, "run", nodes[1:2], "--wait", "0", election, "--", "echo", "second leader")
    assert (code, layouts_on(stranger)) == (NOT_ELECTED, []), output


def test_a_new_process_waits_while_its_seeds_disagree(agents, servers, managed, clock):  # noqa: F811
    (node,), (stranger,) = make_cluster(servers, 1), make_cluster(servers, 1)
    seeds = [managed(Seed(stranger)), node]
    agent = agents(**on_clusters([seeds], **PATIENT)).spawn()
    clock.wait_for(lambda: says(agent, TIE), "the warning")
    clock.advance(10)
    assert not agent.ready() and node.call("KEYS", "*") == stranger.call("KEYS", "*") == []
    code, report = clock.call(electctl, "doctor", seeds)
    assert code == NO and TIE in report, report
    seeds[0].lead_to(node)
    clock.wait_for(agent.ready, "the agent")


def test_one_reachable_seed_is_enough(agents, servers, clock):  # noqa: F811
    (node,) = make_cluster(servers, 1)
    with socket.create_server(("127.0.0.1", 0)) as silent, socket.socket() as stopped:
        stopped.bind(("127.0.0.1", 0))
        seeds = [node, *(types.SimpleNamespace(port=one.getsockname()[1]) for one in (silent, stopped))]
        agent = agents(**on_clusters([seeds], REDIS_OPERATION_TIMEOUT="60s")).spawn()
        clock.wait_for(agent.ready, "the agent", 30)


@pytest.mark.parametrize("cause", ["no slots assigned", "NOPERM"])
def test_a_new_process_reports_why_no_seed_has_a_slot_map(agents, servers, clock, cause):  # noqa: F811
    nodes = servers(2, "--cluster-enabled", "yes")
    for node in nodes if cause == "NOPERM" else []:
        node.call("ACL", "SETUSER", "default", "-cluster")
    agent = agents(**on_clusters([nodes], **PATIENT)).spawn()
    clock.wait_for(lambda: says(agent, cause), "the warning")
    for node in nodes:
        node.call("ACL", "SETUSER", "default", "+@all")
    make_cluster(lambda *_: nodes, 2)
    clock.wait_for(agent.ready, "the agent")


@pytest.mark.parametrize("fault", ["tie", "no slots"])
def test_a_new_quorum_starts_without_a_cluster_that_has_no_vote(agents, servers, clock, fault):  # noqa: F811
    first, second = make_cluster(servers, 1), make_cluster(servers, 1)
    third = make_cluster(servers, 1) + make_cluster(servers, 1) if fault == "tie" else servers(2, "--cluster-enabled", "yes")
    agent = agents(**on_clusters([first, second, third], **PATIENT)).spawn()
    clock.wait_for(lambda: layouts_on(first[0]) and layouts_on(second[0]), "the layout")
    clock.advance(5)
    assert agent.running() and all(node.call("KEYS", "*") == [] for node in third)


# --- a running process ---

@pytest.mark.parametrize("n_seeds, is_new", [(1, False), (1, True), (3, False)], ids=["one seed", "one seed, at first without slots", "three seeds"])
def test_a_running_process_does_not_follow_one_seed(agents, servers, managed, clock, n_seeds, is_new):  # noqa: F811
    nodes, (stranger,) = make_cluster(servers, 3), servers(1, "--cluster-enabled", "yes")
    seed = managed(Seed(nodes[0]))
    agent = agents(**on_clusters([[seed, *nodes[1:n_seeds]]], **PATIENT)).start()
    tokens = lead(agent, nodes, nodes[1:2])
    nodes[0].kill()
    if is_new:
        seed.lead_to(stranger)
        clock.advance(5)
    make_cluster(lambda *_: [stranger], 1)
    if not is_new:
        seed.lead_to(stranger)
    elects_nobody(clock, agent, *tokens)
    for node in nodes[1:]:  # The seed may be the first to be connected again.
        node.call("CLIENT", "KILL", "TYPE", "normal")
    clock.advance(5)
    if n_seeds == 1:  # A new process would use the other cluster.
        assert says(agent, DOUBTED) and not agent.ready()
        assert clock.call(extend, agent, *tokens, "a", TERM)[0] == 412
        seed.lead_to(nodes[1])
        clock.wait_for(lambda: clock.call(campaign, agent, *tokens, "a", TERM)[1].get("elected"), "a leader", 180)
    else:
        keeps_renewing(clock, agent, tokens)
    assert stranger.call("KEYS", "*") == []


def test_a_running_process_uses_neither_cluster_while_only_one_of_three_seeds_is_its_own(agents, servers, managed, clock):  # noqa: F811
    (node,), (stranger,) = make_cluster(servers, 1), make_cluster(servers, 1)
    seeds = [managed(Seed(node)) for _ in range(2)]
    agent = agents(**on_clusters([[*seeds, node]], **PATIENT)).start()
    clock.advance(2)  # One seed is enough for the agent to be ready.
    for seed in seeds:
        seed.lead_to(stranger)
    clock.wait_for(lambda: says(agent, DOUBTED), "the warning")
    clock.advance(15)
    assert not agent.ready() and stranger.call("KEYS", "*") == []


def test_a_process_that_started_with_a_minority_of_its_seeds_stops_at_a_tie(agents, servers, managed, clock):  # noqa: F811
    (node,), (stranger,) = make_cluster(servers, 1), make_cluster(servers, 1)
    seed = managed(Seed(None))
    agent = agents(**on_clusters([[stranger, seed]], **PATIENT)).spawn()
    clock.wait_for(agent.ready, "the agent")
    seed.lead_to(node)
    clock.wait_for(lambda: says(agent, DOUBTED), "the warning")
    elects_nobody(clock, agent, "job", seconds=5)


@pytest.mark.parametrize("is_running", [False, True], ids=["new", "running"])
def test_a_seed_with_a_partial_map_does_not_block_the_cluster(agents, servers, managed, clock, is_running):  # noqa: F811
    """A server that has lost its nodes.conf claims the slots of its keys under a new ID."""
    (node,), (lost,) = make_cluster(servers, 1), servers(1, "--cluster-enabled", "yes")
    lost.call("CLUSTER", "ADDSLOTS", 0, 1)
    seed = managed(Seed(node if is_running else lost))
    agent = agents(**on_clusters([[seed] if is_running else [seed, node]], **PATIENT)).start()
    seed.lead_to(lost)
    clock.advance(10)
    assert is_elected(clock, agent, "job") and lost.call("KEYS", "*") == []


def test_a_seed_that_is_a_primary_is_not_used_in_another_cluster(agents, servers, clock):  # noqa: F811
    nodes, (stranger,) = make_cluster(servers, 3), servers(1, "--cluster-enabled", "yes", start=False)
    agent = agents(**on_clusters([nodes], **PATIENT)).start()
    tokens = lead(agent, nodes, nodes[:1])
    nodes[0].kill()
    stranger.port = nodes[0].port
    stranger.options += ("--cluster-port", str(free_port()))
    stranger.start()
    clock.advance(5)
    make_cluster(lambda *_: [stranger], 1)
    clock.wait_for(lambda: says(agent, OTHER_CLUSTER), "the warning")
    clock.advance(2 * TERM / 1000)
    elects_nobody(clock, agent, *tokens, seconds=3)


def test_an_outage_does_not_lead_to_a_cluster_that_ran_beside_the_own(agents, servers, managed, clock):  # noqa: F811
    (node,), (stranger,) = make_cluster(servers, 1), make_cluster(servers, 1)
    seed = managed(Seed(node))
    agent = agents(**on_clusters([[seed, node]], **PATIENT)).start()
    assert campaign(agent, "job", "a", TERM)[1]["elected"]
    seed.lead_to(stranger)
    clock.advance(5)
    assert agent.output.count("seed leads to another Redis Cluster") == 1
    node.kill()
    elects_nobody(clock, agent, "job")
    assert stranger.call("KEYS", "*") == []


@pytest.mark.thorough
@pytest.mark.parametrize("n_seeds, n_left", [(1, 0), (2, 0), (2, 2)])
def test_the_seeds_lead_to_a_replacement_cluster(agents, servers, managed, clock, n_seeds, n_left):  # noqa: F811
    old, new = make_cluster(servers, 2), make_cluster(servers, 2)
    seeds = [managed(Seed(node)) for node in old[:n_seeds]]
    agent = agents(**on_clusters([seeds], **PATIENT)).start()
    for seed, node in zip(seeds, new):
        seed.lead_to(node)
    clock.wait_for(lambda: says(agent, DOUBTED), "the warning")
    for node in old[n_left:]:
        node.kill()
    election = next(elections_on(new, new[0]))
    clock.wait_for(lambda: is_elected(clock, agent, election) and new[0].call("KEYS", f"*{election}*"), "a leader", 180)


@pytest.mark.thorough
def test_a_cluster_is_rebuilt_without_a_restart(agents, servers, clock):  # noqa: F811
    nodes = make_cluster(servers, 2)
    agent = agents(**on_clusters([[*nodes, *(types.SimpleNamespace(port=free_port()) for _ in range(2))]], **PATIENT)).start(clock=clock)
    for node in nodes:
        node.call("FLUSHALL")
        node.call("CLUSTER", "RESET", "HARD")
    make_cluster(lambda *_: nodes, 2)
    clock.wait_for(lambda: says(agent, "a new Redis Cluster") and is_elected(clock, agent, "job"), "a leader", 180)
