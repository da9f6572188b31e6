"""Failovers, scaling and partial outages of a single Redis Cluster."""
import itertools
import signal

import pytest
from harness.electctl import NO, YES, Electctl
from harness.redis_setup import allow, make_cluster, servers  # noqa: F401
from harness.rest_calls import campaign, extend, resign, says
from test_redis_cluster import TERM, Leader, calls_of, fail_over, is_master, on_clusters, owner_of, slot_of, urls_of

HOLD_OFF = "hold-off in effect"


def elections_on(nodes, primary):
    return (name for name in (f"job-{i}" for i in itertools.count()) if owner_of(nodes, slot_of(nodes[0], name)) is primary)


def electctl(command, nodes, *words, credentials="", **options):
    url = urls_of([nodes])[0].replace("redis://", f"redis://{credentials}")
    code, out, err = Electctl().run(*command.split(), "--store", url, "--redis-mode", "cluster", *words, **options)
    return code, out + err


def promote(clock, replica):
    replica.call("CLUSTER", "FAILOVER", "TAKEOVER")
    clock.wait_for(lambda: is_master(replica) and "cluster_state:ok" in replica.call("CLUSTER", "INFO"), "the promotion")


def wait_until_rejected(clock, leader):
    """The rival must not be elected, and is eventually rejected because of the hold-off."""
    def is_rejected():
        status, response = clock.call(campaign, leader.agent, leader.election, "y", TERM)
        assert not response.get("elected"), f"elected with {leader.deadline - clock.monotonic():.1f} s left on the first lease"
        return status == 412 and "this slot's first lease" in response["message"]

    clock.wait_for(is_rejected, "the hold-off")
    leader.agent.wait_for(lambda: says(leader.agent, HOLD_OFF, "this slot's first lease"), "the warning")


# --- the first use of a slot ---

@pytest.mark.parametrize("rival", ["new", pytest.param("running", marks=pytest.mark.thorough)])
def test_a_failover_that_loses_the_first_grant_of_a_slot_gives_one_leader(agents, servers, clock, rival):  # noqa: F811
    primary, replica = nodes = make_cluster(servers, 1, spares=1)
    settings = on_clusters([nodes], THREADS=2)
    first, second = agents("first", **settings).start(), agents("second", **settings)
    if rival == "running":
        second.start()
    clock.wait_for(lambda: replica.call("DBSIZE") == primary.call("DBSIZE"), "replication")
    replica.pause()
    primary.call("CLIENT", "KILL", "TYPE", "replica")
    leader = Leader(clock, first, "job")  # a new cluster elects immediately
    assert not says(first, HOLD_OFF)
    first.kill()
    primary.kill()
    replica.go_on()
    promote(clock, replica)
    assert replica.call("CLUSTER", "COUNTKEYSINSLOT", slot_of(replica, "job")) == 0
    leader.agent = second if rival == "running" else second.start(clock=clock)
    wait_until_rejected(clock, leader)
    leader.wait_for_successor()

    # The time of the failover is stored, so a process that starts later does not wait again.
    third = agents("third", **settings).start(clock=clock)
    assert campaign(third, "unused", "x", TERM)[1].get("elected")
    assert not says(third, HOLD_OFF)


def test_a_primary_that_loses_its_data_holds_off_slots_that_the_agent_never_used(agents, servers, clock):  # noqa: F811
    primary, = nodes = make_cluster(servers, 1)
    second = agents("second", **on_clusters([nodes], THREADS=1)).start()

    def restart():
        primary.kill()
        for path in primary.directory.glob("*.rdb"):
            path.unlink()
        primary.start()

    for name, lose_data in {"restart": restart, "flush": lambda: primary.call("FLUSHALL")}.items():
        first = agents(name, **on_clusters([nodes])).start(clock=clock)
        leader = Leader(clock, first, name)
        first.kill()
        lose_data()
        leader.agent = second
        wait_until_rejected(clock, leader)
        leader.wait_for_successor()


@pytest.mark.thorough
def test_a_flush_is_detected_while_a_slot_waits_for_its_first_use(agents, servers, clock):  # noqa: F811
    """The rival's agent starts to use the slot before the flush, but can read it only afterward."""
    primary, = nodes = make_cluster(servers, 1)
    first, second = (agents(name, **on_clusters([nodes], THREADS=1)).start() for name in ("first", "second"))
    leader = Leader(clock, first, "job")
    first.kill()
    primary.call("ACL", "SETUSER", "default", "-eval")  # like CLUSTERDOWN, but without a refresh of the slot map
    assert not clock.call(campaign, second, "job", "y", TERM)[1].get("elected")
    primary.call("FLUSHALL")
    primary.call("ACL", "SETUSER", "default", "+eval")
    leader.agent = second
    leader.wait_for_successor()


# --- the slot map ---

def subscribers(node):
    return node.call("PUBSUB", "NUMSUB", "ela/events")[1]


@pytest.mark.thorough
def test_the_subscription_leaves_a_server_that_is_removed_from_the_cluster(agents, servers, clock):  # noqa: F811
    nodes = make_cluster(servers, 1, spares=1)
    settings = on_clusters([nodes], THREADS=1)
    first, second = agents("first", **settings).start(), agents("second", **settings).start()

    def replace(old, new):
        clock.wait_for(lambda: subscribers(old) == 2, "both subscriptions")
        fail_over(clock, nodes, new)
        new.call("CLUSTER", "FORGET", old.call("CLUSTER", "MYID"))
        old.call("CLUSTER", "RESET", "HARD")
        clock.wait_for(lambda: (subscribers(old), subscribers(new)) == (0, 2), "the subscriptions to move")

    replace(*nodes)
    identity = nodes[1].call("CLUSTER", "MYID")
    nodes[1].call("CLUSTER", "MEET", "127.0.0.1", nodes[0].port)
    clock.wait_for(lambda: identity in nodes[0].call("CLUSTER", "NODES"), "the server to rejoin")
    nodes[0].call("CLUSTER", "REPLICATE", identity)
    replace(*reversed(nodes))
    won = clock.wait_for(lambda: (response := clock.call(campaign, first, "job", "x", TERM)[1]).get("elected") and response, "a leader")
    waiting = clock.background(campaign, second, "job", "y", TERM, wait=60000)
    assert resign(first, "job", "x", token=won["token"])[0] == 200
    assert waiting.result()[1]["elected"]


@pytest.mark.thorough
def test_a_closed_connection_refreshes_the_slot_map(agents, servers, clock):  # noqa: F811
    """The former primary exits before it has redirected the agent, as with Valkey's SHUTDOWN FAILOVER."""
    nodes = make_cluster(servers, 3, spares=2)
    stable = nodes[2]
    agent = agents(**on_clusters([[stable]], THREADS=1)).start()

    def refreshes():
        return sum(calls_of(node, "cluster|slots") + calls_of(node, "cluster") for node in nodes)

    for primary, replica in zip(nodes[:2], nodes[3:]):
        election = next(elections_on(nodes, primary))
        won = campaign(agent, election, "x", 60000)[1]
        clock.advance(2)
        before = refreshes()
        clock.wait_for(lambda count=before: refreshes() > count, "a periodic refresh")
        next_refresh = clock.monotonic() + 9
        agent.signal(signal.SIGSTOP)
        primary.kill()
        nodes.remove(primary)
        replica.call("CLUSTER", "FAILOVER", "TAKEOVER")
        agent.signal(signal.SIGCONT)
        clock.wait_for(lambda name=election, token=won["token"]: clock.call(extend, agent, name, "x", 60000, token=token)[0] == 200, "a renewal")
        assert clock.monotonic() < next_refresh


# --- a shard that cannot be used ---

@pytest.mark.thorough
def test_a_direct_client_needs_only_the_shard_of_its_election(servers, clock):  # noqa: F811
    nodes = make_cluster(servers, 3)
    healthy, affected = next(elections_on(nodes, nodes[1])), next(elections_on(nodes, nodes[0]))
    assert electctl("run", nodes, healthy, "--", "true") == (0, "")
    nodes[0].kill()
    for seeds in nodes, nodes[2:]:
        code, output = electctl("run", seeds, healthy, "--wait", "30s", "--", "echo", "elected")
        assert code == 0 and "elected" in output, output
    code, output = electctl("run", nodes[1:], affected, "--wait", "0", "--", "echo", "elected", advance=60)
    assert code == 69 and f"127.0.0.1:{nodes[0].port}" in output, output


@pytest.mark.thorough
def test_errors_name_a_migrating_slot_and_an_evicting_primary(agents, servers, clock):  # noqa: F811
    nodes = make_cluster(servers, 2)
    agent = agents(**on_clusters([nodes], THREADS=1)).start()
    migrating, healthy = itertools.islice(elections_on(nodes, nodes[0]), 2)
    evicting = next(elections_on(nodes, nodes[1]))

    def fails_with(election, text):
        return text in clock.call(campaign, agent, election, "x", TERM)[1].get("message", "")

    assert campaign(agent, migrating, "x", TERM)[1]["elected"]
    assert resign(agent, migrating, "x")[0] == 200
    slot = slot_of(nodes[0], migrating)
    nodes[1].call("CLUSTER", "SETSLOT", slot, "IMPORTING", nodes[0].call("CLUSTER", "MYID"))
    nodes[0].call("CLUSTER", "SETSLOT", slot, "MIGRATING", nodes[1].call("CLUSTER", "MYID"))
    clock.wait_for(lambda: fails_with(migrating, f"slot {slot} is unavailable: cluster server 127.0.0.1:{nodes[0].port}: slot migration"), "the cause")

    nodes[1].call("CONFIG", "SET", "maxmemory", "1gb")
    nodes[1].call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    clock.wait_for(lambda: fails_with(evicting, "maxmemory-policy evicts"), "the policy to be detected")
    assert campaign(agent, healthy, "x", TERM)[1]["elected"]  # the cluster's latest state is now "ready"
    clock.wait_for(lambda: fails_with(evicting, f"127.0.0.1:{nodes[1].port}: maxmemory-policy evicts"), "the cause")


# --- doctor ---

@pytest.mark.thorough
def test_doctor_examines_every_primary(servers, clock):  # noqa: F811
    *primaries, replica = nodes = make_cluster(servers, 3, spares=1)
    last = primaries[2]
    for node in nodes:
        allow(node, "+asking", "+cluster|slots", "+cluster|getkeysinslot")

    def doctor(*seeds):
        return electctl("doctor", seeds, credentials="ela:pw@")

    def reports(output, node, text):
        return any(f"127.0.0.1:{node.port}" in line and text in line for line in output.splitlines())

    replica.kill()
    code, output = doctor(replica, primaries[0])
    assert code == YES and reports(output, replica, "seed is unusable") and "no quorum" not in output, output
    assert all(reports(output, primary, "latency") for primary in primaries), output

    code, output = doctor(replica)
    assert code == NO and reports(output, replica, "seed is unusable") and "no quorum" in output, output

    primaries[1].call("CONFIG", "SET", "maxmemory", "1gb")
    primaries[1].call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    last.call("ACL", "DELUSER", "ela")
    code, output = doctor(primaries[0])
    assert code == NO and reports(output, primaries[1], "maxmemory-policy") and reports(output, last, "WRONGPASS"), output

    primaries[0].call("CONFIG", "SET", "cluster-require-full-coverage", "yes")
    last.kill()
    clock.wait_for(lambda: "cluster_state:fail" in primaries[0].call("CLUSTER", "INFO"), "the cluster to fail")
    code, output = doctor(primaries[0])
    assert code == NO and reports(output, primaries[0], "CLUSTERDOWN") and reports(output, last, "refused"), output
