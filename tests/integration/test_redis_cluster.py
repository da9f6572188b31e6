"""Redis Clusters as nodes of the quorum: what happens inside of one of them must not be noticed by candidates."""
import contextlib
import time

import pytest
from harness.agent import wait_for
from harness.clock import advance_until
from harness.contenders import Contenders
from harness.redis import RedisError
from test_redis import allow, campaign, extend, make_cluster, names_of, on, resign, says, servers, walk_through  # noqa: F401

TERM = 15000


def urls_of(clusters):
    """Every cluster by all of its servers."""
    rest = [[f"addr=127.0.0.1:{node.port}" for node in nodes[1:]] for nodes in clusters]
    return [nodes[0].url + ("?" + "&".join(more) if more else "") for nodes, more in zip(clusters, rest)]


def on_clusters(clusters, **settings):
    return on(urls_of(clusters), REDIS_MODE="cluster", **settings)


def is_master(node):
    return "role:master" in node.call("INFO", "replication")


def slot_of(node, election):
    return node.call("CLUSTER", "KEYSLOT", f"ela/{{{election}}}")


def owner_of(nodes, slot):
    """The master that owns the slot, as the first one of them sees it."""
    for first, last, master, *_ in nodes[0].call("CLUSTER", "SLOTS"):
        if first <= slot <= last:
            return next(node for node in nodes if node.port == master[1])
    return None


def agreed_owner(nodes, slot):
    """The same when all servers see it so."""
    def agree():
        owners = {owner_of([node, *nodes], slot) for node in nodes}
        return owners.pop() if len(owners) == 1 else None

    return advance_until(agree, f"all servers to agree on slot {slot}")


def move_slot(nodes, slot, source, target):
    """As redis-cli --cluster reshard does it."""
    ids = {node: node.call("CLUSTER", "MYID") for node in (source, target)}
    target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", ids[source])
    source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", ids[target])
    while keys := source.call("CLUSTER", "GETKEYSINSLOT", slot, 100):
        source.call("MIGRATE", "127.0.0.1", target.port, "", 0, 5000, "KEYS", *keys)
    for node in [target, source, *(n for n in nodes if n not in (source, target))]:
        node.call("CLUSTER", "SETSLOT", slot, "NODE", ids[target])


def fail_over(clock, nodes, replica):
    """A primary ignores the request of a replica that it does not know yet, so the request is repeated."""
    asked = 0.0

    def takes_over():
        nonlocal asked
        # Redis uses Nagle's algorithm on its outgoing cluster links, so a vote or its request can wait 40 ms of real time for a
        # delayed TCP acknowledgment. Without this pause, the clock would pass the timeout of Redis's vote meanwhile.
        time.sleep(0.05)
        if not is_master(replica) and clock.monotonic() > asked + 2:
            with contextlib.suppress(RedisError):  # it has just become the master
                replica.call("CLUSTER", "FAILOVER")
            asked = clock.monotonic()
        return all(replica.port in [row[2][1] for row in node.call("CLUSTER", "SLOTS")] for node in nodes)

    clock.wait_for(lambda: "master_link_status:up" in replica.call("INFO", "replication"), "the replica to follow")
    clock.wait_for(takes_over, "the replica to take over")


class Leader:
    """Leads "x" under a token and tracks its lease deadline."""

    def __init__(self, clock, agent, election):
        self.clock, self.agent, self.election = clock, agent, election
        sent = clock.monotonic()
        _, won = campaign(agent, election, "x", TERM)
        assert won["elected"], won
        self.token, self.deadline = won["token"], sent + won["expires_in"] / 1000
        self.statuses = set()

    def renew(self):
        sent = self.clock.monotonic()
        status, answer = extend(self.agent, self.election, "x", TERM, token=self.token)
        self.statuses.add(status)
        if status == 200:
            self.deadline = sent + answer["expires_in"] / 1000
        return status == 200

    def rival_token(self):
        """Campaigns once as a rival, which must lose until the deadline."""
        answer = self.clock.call(campaign, self.agent, self.election, "y", TERM)[1]
        if answer.get("elected"):
            assert self.clock.monotonic() > self.deadline and int(answer["token"]) > int(self.token), answer
            return answer["token"]
        return None

    def wait_for_successor(self):
        self.clock.wait_for(self.rival_token, "a successor", 120)


def test_a_leader_survives_a_failover_and_back(agents, servers, clock):  # noqa: F811
    """The former primary stays reachable as a replica, and keeps its connections."""
    nodes = make_cluster(servers, 1, spares=1)
    agent = agents(**on_clusters([nodes], LEASE_MAX_TERM="1h")).start()
    won = campaign(agent, "job", "x", 600000)[1]
    for new in reversed(nodes):
        fail_over(clock, nodes, new)
        clock.wait_for(lambda: clock.call(extend, agent, "job", "x", 600000, token=won["token"])[0] == 200, "a renewal on the new primary")
        assert not clock.call(campaign, agent, "job", "y", TERM)[1].get("elected")


# --- one cluster of three ---

@pytest.mark.thorough
def test_every_promise_holds_while_one_cluster_fails_over_is_resharded_and_loses_its_memory(agents, servers, clock):  # noqa: F811
    nodes = make_cluster(servers, 3, spares=3)
    masters, spares = nodes[:3], nodes[3:]
    clusters = [nodes, make_cluster(servers, 1), make_cluster(servers, 1)]
    settings = on_clusters(clusters, THREADS=2)
    two = [agents("one", **settings).start(), agents("two", **settings).start()]
    with Contenders(clock, two, TERM) as contenders:
        for master, spare in zip(masters, spares):
            master.call("CLIENT", "PAUSE", 1500, "WRITE")  # exceeds redis.operation_timeout (1 s), as a slow failover can
            clock.advance(1.2)
            fail_over(clock, nodes, spare)
            clock.advance(2)  # lets the contenders send requests to the new topology
        for slot in (slot_of(nodes[0], election) for election in contenders.ELECTIONS):
            source = agreed_owner(nodes, slot)
            move_slot(spares, slot, source, next(n for n in spares if n is not source))
            agreed_owner(nodes, slot)
            clock.advance(2)
        for master in masters:
            fail_over(clock, nodes, master)  # back: to servers that the agents know as something else
            clock.advance(2)
        victim = masters[0]
        victim.kill()
        clock.wait_for(lambda: is_master(spares[0]), "its replica to be promoted")
        victim.start()
        for node in nodes:
            with contextlib.suppress(RedisError):  # a replica
                node.call("FLUSHALL")
        contenders.wait_for_leaders()
        assert contenders.steady_tokens() == 1

    def all_are_up():
        return all(agent.metric("election_agent_store_node_state", state="up") == 3 for agent in two)

    # The cluster also rejoins the quorum, and then another one can fail. Agents reload the slot map every 10 s.
    clock.advance(12)
    clock.wait_for(all_are_up, "all clusters to be in the quorum")
    clusters[1][0].kill()
    for agent in two:
        for i in range(12):
            clock.wait_for(lambda i=i: clock.call(campaign, agent, f"after-{i}", "x", TERM)[1].get("elected"), f"election {i}")


def take_out(nodes, gone):
    """The slots of `gone` go to the others' first, those with keys one by one; then it is forgotten, and forgets."""
    heir, *others = [node for node in nodes if node is not gone]
    for slot in {gone.call("CLUSTER", "KEYSLOT", key) for key in gone.call("KEYS", "*")}:
        move_slot(nodes, slot, gone, heir)
    left = [(first, last) for first, last, master, *_ in gone.call("CLUSTER", "SLOTS") if master[1] == gone.port]
    for node in nodes:
        for first, last in left:
            node.call("CLUSTER", "DELSLOTS", *range(first, last + 1))
    for first, last in left:
        heir.call("CLUSTER", "ADDSLOTS", *range(first, last + 1))
    heir.call("CLUSTER", "BUMPEPOCH")
    advance_until(lambda: all(owner_of([node, *nodes], left[0][0]) is heir for node in others), "the slots' new owner")
    identity = gone.call("CLUSTER", "MYID")
    for node in [heir, *others]:
        node.call("CLUSTER", "FORGET", identity)
    gone.call("FLUSHALL")
    gone.call("CLUSTER", "RESET", "HARD")


def calls_of(node, command):
    """How often it has carried out a command."""
    stats = [line for line in node.call("INFO", "commandstats").split("\r\n") if line.startswith(f"cmdstat_{command}:calls=")]
    return int(stats[0].split("=")[1].split(",")[0]) if stats else 0


@pytest.mark.thorough
def test_a_server_that_is_taken_out_of_its_cluster_does_not_draw_the_map(agents, servers, clock):  # noqa: F811
    nodes = make_cluster(servers, 3)
    settings = on_clusters([nodes])  # the one that is taken out is the first seed
    before = agents("before", **settings).start()
    for i in range(20):
        assert campaign(before, f"e{i}", "x", TERM)[1]["elected"]
    take_out(nodes, nodes[0])
    after = agents("after", **settings).start()
    for agent in (before, after):
        for i in range(20):
            clock.wait_for(lambda i=i: clock.call(campaign, agent, f"e{i}", "x", TERM)[1].get("elected"), f"election {i}")
    assert before.ready() and after.ready()


@pytest.mark.thorough
def test_an_agent_is_ready_when_every_slot_can_be_decided(agents, servers, clock):  # noqa: F811
    nodes = make_cluster(servers, 3)
    agents("first", **on([nodes[0]], REDIS_MODE="cluster")).start().stop()  # of a fresh deployment every server would be searched for keys
    nodes[2].pause()  # owns a third of the slots, but not the first, and accepts connections all the same
    agent = agents(**on([nodes[0]], REDIS_MODE="cluster", REDIS_OPERATION_TIMEOUT="60s")).spawn()
    wait_for(lambda: says(agent, "node is ready"), "the first slot's server")
    # The operation timeout ends both a list request and the wait for the paused server, so an agent with a short one is asked.
    status, answer = agents("impatient", **on([nodes[0]], REDIS_MODE="cluster")).start().json("GET", "/elections")
    assert status == 412 and "still scanning Redis" in answer["message"]
    assert not agent.ready()
    nodes[2].go_on()
    wait_for(agent.ready, "the agent")
    assert names_of(agent)["leaders"] == []
    # One that can't be reached at all is not waited for.
    nodes[2].kill()
    agents("other", **on([nodes[0]], REDIS_MODE="cluster")).start()


@pytest.mark.thorough
def test_nodes_are_told_of_when_they_change_and_not_when_slots_are_used(agents, servers, clock):  # noqa: F811
    nodes = make_cluster(servers, 3, spares=1)
    idle = make_cluster(servers, 3)
    settings = on_clusters([nodes, idle, make_cluster(servers, 1)])
    busy = agents("busy", **settings).start()
    clock.wait_for(lambda: sum("node is ready" in line for line in list(busy.log)) >= 3, "every node")
    for i in range(40):
        assert campaign(busy, f"e{i}", "x", 2000)[1]["elected"]
    assert len([line for line in busy.log if "node is ready" in line]) == 3
    agent = agents("idle", **settings).start()
    nodes[3].kill()  # a replica: nothing depends on it
    victim = next(node for node in idle if node is not owner_of(idle, 0))  # nor do its slots: they are not in use
    victim.kill()
    clock.wait_for(lambda: agent.metric("election_agent_disconnected_redis_backends") == 1, "the node to be missed")
    victim.start()
    clock.wait_for(lambda: agent.metric("election_agent_disconnected_redis_backends") == 0, "the node to be back")
    assert not says(agent, "the quorum", f"127.0.0.1:{nodes[3].port}")


# --- a majority ---

@pytest.mark.thorough
def test_a_replica_that_lacks_the_last_writes_elects_nobody_before_the_longest_term_is_over(agents, servers, clock):  # noqa: F811
    """A quorum of one cluster: whatever its replica has not seen is lost with the master."""
    nodes = make_cluster(servers, 3, spares=1)
    master, spare = nodes[0], nodes[3]
    agent = agents(**on_clusters([nodes], THREADS=2)).start()
    election = next(f"e{i}" for i in range(100) if owner_of(nodes, slot_of(master, f"e{i}")) is master)
    assert campaign(agent, election, "first", TERM)[1]["elected"]
    assert resign(agent, election, "first")[0] == 200
    clock.advance(12)
    wait_for(lambda: spare.call("DBSIZE") == master.call("DBSIZE"), "the replica to follow")
    spare.pause()
    assert master.call("CLIENT", "KILL", "TYPE", "replica") == 1
    leader = Leader(clock, agent, election)
    master.kill()
    spare.go_on()
    assert spare.call("DBSIZE") and not spare.call("KEYS", f"ela/{{{election}}}"), "the replica must lack the lease"
    leader.wait_for_successor()
    assert is_master(spare)


@pytest.mark.thorough
def test_a_slot_that_moves_in_two_clusters_of_three_never_has_two_leaders(agents, servers, clock):  # noqa: F811
    clusters = [make_cluster(servers, 3), make_cluster(servers, 3), make_cluster(servers, 1)]
    leader = Leader(clock, agents(**on_clusters(clusters, THREADS=2)).start(), "e0")
    slot = slot_of(clusters[0][0], "e0")
    for nodes in clusters[:2]:
        source = owner_of(nodes, slot)
        move_slot(nodes, slot, source, nodes[(nodes.index(source) + 1) % 3])
        leader.rival_token()
    for _ in range(20):
        if not leader.renew():
            break  # MIGRATE may have parted the expiries of lease and tenure, in both clusters
        leader.rival_token()
    leader.wait_for_successor()
    assert leader.statuses <= {200, 412}


# --- rights ---

@pytest.mark.thorough
def test_the_documented_rights_are_enough_for_clusters_too(agents, servers, clock):  # noqa: F811
    """Also for a slot that moves, and after it."""
    clusters = [make_cluster(servers, 3), make_cluster(servers, 1), make_cluster(servers, 1)]
    for node in sum(clusters, []):
        allow(node, "+asking", "+cluster|slots", "+cluster|getkeysinslot")
    urls = [url.replace("redis://", "redis://ela:pw@") for url in urls_of(clusters)]
    agent = agents("agent", **on(urls, REDIS_MODE="cluster")).start()
    walk_through(agent)
    nodes = clusters[0]
    slot = slot_of(nodes[0], "e0")
    source = owner_of(nodes, slot)
    target = nodes[(nodes.index(source) + 1) % 3]
    assert campaign(agent, "e0", "x", 60000)[1]["elected"]
    target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.call("CLUSTER", "MYID"))
    source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.call("CLUSTER", "MYID"))
    for key in source.call("CLUSTER", "GETKEYSINSLOT", slot, 100):
        source.call("MIGRATE", "127.0.0.1", target.port, key, 0, 5000)
    asked = calls_of(target, "asking")
    wait_for(lambda: extend(agent, "e0", "x", 60000)[0] == 200 and calls_of(target, "asking") > asked, "an extension by ASK")
    move_slot(nodes, slot, source, target)
    assert extend(agent, "e0", "x", 60000)[0] == 200
    assert names_of(agent)["leaders"]
    assert not says(agent, "NOPERM"), [line for line in agent.log if "NOPERM" in line]
    for node in nodes:
        node.call("ACL", "SETUSER", "ela", "-cluster")
    other = agents("other", **on([urls[0]], REDIS_MODE="cluster")).spawn()
    wait_for(lambda: says(other, "NOPERM", "docs/stores/redis.md"), "the missing right to be named")
    assert not other.ready()
