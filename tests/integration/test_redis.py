"""The agent on real Redis servers: every mode, and every way in which servers go wrong."""
import contextlib
import socket
import threading
import time
import urllib.parse

import pytest

from harness.agent import SLOW, wait_for
from harness.rest_calls import campaign, extend, leader_of, names_of, resign, says, walk_through
from harness.redis_setup import ACL, PATIENT, all_count, allow, lead_everywhere, make_cluster, on, is_in_quorum, servers  # noqa: F401

# --- every mode ---

@pytest.mark.parametrize("count, threads", [(1, 1), (3, 3), (5, 1)])
@pytest.mark.repetition(quick="3-3")
def test_an_election_lives_on_1_3_and_5_nodes(agents, servers, count, threads):
    agent = agents(**on(servers(count), THREADS=threads)).start()
    for i in range(threads):
        walk_through(agent, f"job-{i}")
    assert says(agent, "only one Redis node") == (count == 1)


def test_servers_before_7_are_spoken_to_by_scripts_alone(agents, servers):
    nodes = servers(3)
    agent = agents(**on(nodes))
    agent.rig("old-redis").start()
    walk_through(agent)
    stats = nodes[0].call("INFO", "commandstats")
    assert "cmdstat_pttl" in stats and "cmdstat_pexpiretime" not in stats


def test_sharding_spreads_elections_and_keeps_to_its_order(agents, servers):
    nodes = servers(6)
    groups = [f"{a.url}?addr=127.0.0.1:{b.port}" for a, b in zip(nodes[::2], nodes[1::2])]
    agent = agents("first", **on(groups, REDIS_MODE="sharding", THREADS=2)).start()
    walk_through(agent)
    for i in range(20):
        assert campaign(agent, f"e{i}", "x", 50000)[1]["elected"]

    def counts():
        return [len([key for key in node.call("KEYS", "ela/e*") if "/" not in key[4:]]) for node in nodes]

    wait_for(lambda: sum(counts()) == 3 * 20, "the group that no answer waited for")
    first, second, *others = counts()
    assert others == [first, second] * 2 and min(first, second) >= 3
    assert [row["election"] for row in names_of(agent)["leaders"]] == sorted([f"e{i}" for i in range(20)] + ["job"])
    for node in nodes:
        wait_for(lambda node=node: agent.metric("election_agent_store_operation_duration_seconds_count", node=f"127.0.0.1:{node.port}"),
                 "each server's operations to be reported under its own name")
    agent.stop()
    swapped = [f"redis://127.0.0.1:{b.port}?addr=127.0.0.1:{a.port}" for a, b in zip(nodes[::2], nodes[1::2])]
    wrong = agents("second", **on(swapped, REDIS_MODE="sharding")).spawn()
    wait_for(lambda: says(wrong, "was shard 2 of 2", "1 of 2", "shard mismatch"), "the refusal")
    assert not wrong.ready()


@pytest.mark.thorough
def test_real_clusters_hold_elections_while_a_slot_moves(agents, servers, clock):
    clusters = [make_cluster(servers) for _ in range(3)]
    agent = agents(**on([cluster[0].url for cluster in clusters], REDIS_MODE="cluster")).start()
    walk_through(agent)
    for i in range(10):
        assert campaign(agent, f"e{i}", "x", 50000)[1]["elected"], agent.log[-5:]
    wait_for(lambda: sum(len(node.call("KEYS", "ela/{e*")) for node in clusters[0]) == 10, "the cluster that no answer waited for")
    assert len(names_of(agent)["leaders"]) == 11
    fresh = agents("fresh", **on([cluster[1].url for cluster in clusters], REDIS_MODE="cluster")).start()
    assert leader_of(fresh, "e5") == "x"  # the first question about that slot waits until its nodes were looked at
    wait_for(lambda: len(names_of(fresh).get("leaders", [])) == 11, "the names of the slot that has moved")
    fresh.stop()
    assert campaign(agent, "%7Dx", "a")[0] == 400  # an empty hash tag
    # The slot of e0 moves to another master in one cluster; the other two decide meanwhile.
    nodes = clusters[0]
    slot = nodes[0].call("CLUSTER", "KEYSLOT", "ela/{e0}")
    ids = [node.call("CLUSTER", "MYID") for node in nodes]
    source = min(slot // (16384 // 3), 2)
    target = (source + 1) % 3
    nodes[target].call("CLUSTER", "SETSLOT", slot, "IMPORTING", ids[source])
    nodes[source].call("CLUSTER", "SETSLOT", slot, "MIGRATING", ids[target])
    for key in nodes[source].call("CLUSTER", "GETKEYSINSLOT", slot, 100):
        nodes[source].call("MIGRATE", "127.0.0.1", nodes[target].port, key, 0, 5000)
        assert extend(agent, "e0", "x", 50000)[0] == 200
    for node in (nodes[target], nodes[source], nodes[3 - source - target]):
        node.call("CLUSTER", "SETSLOT", slot, "NODE", ids[target])
    for _ in range(5):
        assert extend(agent, "e0", "x", 50000)[0] == 200
    # A whole cluster goes.
    for node in clusters[1]:
        node.kill()
    assert leader_of(agent, "e1") == "x"
    wait_for(lambda: campaign(agent, "fresh", "a")[1].get("elected"), "a slot that nobody has used yet", 20)


def same_expiry(node, lease, tenure):
    """MIGRATE hands remaining times on, key by key: what expired together may differ by a millisecond, and is no tenure then."""
    client = node.client()
    client.call("ASKING")
    at = client.expiry(lease)
    client.call("ASKING")
    client.call("PEXPIREAT", tenure, at)
    client.close()


@pytest.mark.thorough
@pytest.mark.parametrize("pace", ["at rest", "in a hurry"])
def test_a_slot_moves_under_a_leader_and_nothing_is_lost(agents, servers, pace, clock):
    """One cluster alone decides: whatever is lost on the way would be seen."""
    nodes = make_cluster(servers)
    agent = agents(**on([nodes[0].url], REDIS_MODE="cluster")).start()
    _, won = campaign(agent, "e0", "x", 30000)
    assert won["elected"]
    slot = nodes[0].call("CLUSTER", "KEYSLOT", "ela/{e0}")
    ids = [node.call("CLUSTER", "MYID") for node in nodes]
    source = min(slot // (16384 // 3), 2)
    target = (source + 1) % 3
    stop = threading.Event()
    answers = []

    def lead():
        while not stop.is_set():
            answers.append(extend(agent, "e0", "x", 30000))

    leader = threading.Thread(target=lead)
    leader.start()
    try:
        nodes[target].call("CLUSTER", "SETSLOT", slot, "IMPORTING", ids[source])
        nodes[source].call("CLUSTER", "SETSLOT", slot, "MIGRATING", ids[target])
        # The node's facts come last: until then every script is refused (TRYAGAIN), on both sides.
        keys = sorted(nodes[source].call("CLUSTER", "GETKEYSINSLOT", slot, 100), key=lambda key: "/info/" in key)
        for key in keys:
            if "/info/" in key:
                same_expiry(nodes[target], "ela/{e0}", "ela/tenure/default/{e0}")
            nodes[source].call("MIGRATE", "127.0.0.1", nodes[target].port, key, 0, 5000)
            if pace == "at rest":
                time.sleep(0.02)  # commands meet every state in between
        seen = len(answers)
        wait_for(lambda: len(answers) > seen + 10, "extensions by ASK")
    finally:
        stop.set()
        leader.join()
    assert {(status, answer.get("token")) for status, answer in answers} == {(200, won["token"])}, answers[-20:]
    for node in (nodes[target], nodes[source], nodes[3 - source - target]):
        node.call("CLUSTER", "SETSLOT", slot, "NODE", ids[target])
    # The command that meets MOVED is executed by the new owner. If that was the agent's own question, which it asks once a second, an
    # extension must wait as the next campaign does.
    status, moved = extend(agent, "e0", "x", 30000)
    assert (status, moved.get("token")) in [(200, won["token"]), (412, None)]
    # Whether that owner has all of the slot's memory can't be seen, and no other node can vouch for it: time must.
    clock.wait_for(lambda: campaign(agent, "e0", "y", 30000)[1].get("elected"), "the slot to elect again", 120)
    assert int(campaign(agent, "e0", "y", 30000)[1]["token"]) > int(won["token"])


def test_the_mode_must_be_that_of_the_servers(agents, servers):
    [alone] = servers(1)
    agent = agents("a", **on([alone], REDIS_MODE="cluster")).spawn()
    wait_for(lambda: says(agent, "is not part of a Redis Cluster"), "the refusal")
    [member] = servers(1, "--cluster-enabled", "yes")
    other = agents("b", **on([member])).spawn()
    wait_for(lambda: says(other, "is part of a Redis Cluster", "set redis.mode to cluster"), "the refusal")


# --- the rest of the API ---

def test_names_that_collide_with_internal_keys_are_rejected(agents, redis):
    agent = agents(**on([redis])).start()
    for name in ("lease%2Fx", "info%2Fnode"):
        status, answer = campaign(agent, name, "a")
        assert status == 400 and "must not begin with" in str(answer)


# --- news of others ---

def changes(agent, kind="default"):
    lines = [line for line in agent.http("GET", "/metrics")[2].splitlines()
             if line.startswith("election_agent_leader_changes_total{") and f'kind="{kind}"' in line]
    words = ("elected", "resigned", "handed_over", "expired")
    return {word: sum(int(line.split()[-1]) for line in lines if f'reason="{word}"' in line) for word in words}


@pytest.mark.parametrize("mode", ["single", pytest.param("sharding", marks=pytest.mark.thorough), "cluster"])
@pytest.mark.repetition(quick="single")
def test_who_watches_learns_what_others_do_and_when_tenures_expire(agents, servers, mode, clock):
    if mode == "cluster":
        nodes = [make_cluster(servers)[0].url]
    elif mode == "sharding":
        pairs = servers(6)
        nodes = [f"{a.url}?addr=127.0.0.1:{b.port}" for a, b in zip(pairs[::2], pairs[1::2])]
    else:
        nodes = servers(3)
    settings = on(nodes, REDIS_MODE=mode, **PATIENT)
    doer = agents("doer", **settings).start()
    observer = agents("observer", **settings, THREADS=2).start()

    def subscribed():
        """The probes have a kind of their own, because a cluster can forward their notices late."""
        assert campaign(doer, "probe/job", "p", 60000)[1]["elected"] and resign(doer, "probe/job", "p")[0] == 200
        return changes(observer, "probe")["resigned"] > 0

    def wait_for_changes(elected, handed_over, resigned, expired, wait=wait_for):
        def reported():
            seen = changes(observer)
            if mode != "cluster":
                return seen == {"elected": elected, "handed_over": handed_over, "resigned": resigned, "expired": expired}
            # A read can overtake a late notice. The lease then ends as `expired`, and its successor starts as `elected`.
            started, ended = seen["elected"] + seen["handed_over"], seen["handed_over"] + seen["resigned"] + seen["expired"]
            return (started, ended) == (elected + handed_over, handed_over + resigned + expired)

        wait(reported, f"{elected} grants, {handed_over} handovers, {resigned} resignations and {expired} expiries")

    wait_for(subscribed, "the observer to subscribe")
    clock.advance(2)  # past the reads that follow a subscription
    for i in range(5):
        _, won = campaign(doer, f"e{i}", "a", 15000)
        assert won["elected"]
        wait_for_changes(i + 1, i, 0, 0)
        status, _ = doer.json("PUT", f"/election/e{i}", {"leader": "b", "term": 15000, "from": "a", "token": won["token"]})
        assert status == 200
        wait_for_changes(i + 1, i + 1, 0, 0)
    assert resign(doer, "e0", "b")[0] == 200
    assert extend(doer, "e1", "b", 20000)[0] == 200
    wait_for_changes(5, 5, 1, 0)
    clock.advance(20)
    wait_for_changes(5, 5, 1, 4, clock.wait_for)


# --- servers that go wrong ---

def test_one_dead_node_of_three_is_not_noticed_two_are(agents, servers):
    nodes = servers(3)
    agent = agents(**on(nodes)).start()
    lead_everywhere(agent, nodes, "job", "a", 60000)
    nodes[0].kill()
    for _ in range(5):
        assert extend(agent, "job", "a", 60000)[0] == 200
    states = [agent.metric("election_agent_store_node_state", node=f"127.0.0.1:{node.port}", state="down") for node in nodes]
    assert states == [1, 0, 0]
    assert agent.metric("election_agent_disconnected_redis_backends") == 1
    walk_through(agent, "second")
    nodes[1].kill()
    wait_for(lambda: not agent.ready(), "readiness to go")
    status, answer = extend(agent, "job", "a", 60000)
    assert status == 412, answer
    assert says(agent, f"127.0.0.1:{nodes[1].port}", "the quorum")
    nodes[1].start()
    assert leader_of(agent, "job") in (None, "a")


def test_claims_made_again_and_undos_that_wait_are_counted(agents, servers, clock):
    nodes = servers(3)
    agent = agents(**on(nodes)).start()
    assert agent.metric("election_agent_claim_retries_total") == 0
    won = lead_everywhere(agent, nodes, "job", "a", 60000)
    ahead = int(won["token"]) + 20_000_000
    for node in nodes:  # as an agent leaves it whose clock is ahead
        node.call("SET", "ela/fence/default/job", str(ahead))
    status, heir = agent.json("PUT", "/election/job", {"leader": "b", "term": 60000, "from": "a", "token": won["token"]})
    assert status == 200 and int(heir["token"]) > ahead
    wait_for(lambda: agent.metric("election_agent_claim_retries_total") == 1, "the count of this turn of the loop")
    assert agent.metric("election_agent_undo_pending") == 0
    for node in nodes[1:]:
        node.pause()
    assert clock.call(campaign, agent, "other", "a")[0] == 412
    wait_for(lambda: agent.metric("election_agent_undo_pending") == 1, "the undo to wait for nodes that do not answer")
    for node in nodes[1:]:
        node.go_on()
    wait_for(lambda: agent.metric("election_agent_undo_pending") == 0, "the undos to be answered", 10)


def test_a_paused_node_is_dropped_and_comes_back(agents, servers, clock):
    nodes = servers(3)
    agent = agents(**on(nodes)).start()
    all_count(agent, nodes)
    nodes[2].pause()
    for i in range(10):
        status, won = campaign(agent, f"e{i}", "a")
        assert status == 200 and won["elected"], f"{won}\n{agent.output}"
    clock.wait_for(lambda: says(agent, str(nodes[2].port), "no response for"), "the silent node to be dropped", 10)
    nodes[2].go_on()
    clock.wait_for(lambda: is_in_quorum(agent, nodes[2]), "its return")
    for subscriptions, limit in (0, 1), (1, 2):  # one connection for commands, one for events, and one for the list in the metrics
        wait_for(lambda: sum("name=election-agent" in line and f" sub={subscriptions} " in line
                             for line in nodes[2].call("CLIENT", "LIST").splitlines()) <= limit, "the old connections to be closed")


def test_the_agent_starts_without_its_servers_and_says_so(agents, servers):
    nodes = servers(3, start=False)
    agent = agents(**on(nodes)).spawn()
    wait_for(lambda: says(agent, str(nodes[0].port), "the quorum", "refused"), "the log line")
    wait_for(lambda: _answers(agent), "the listener")
    assert not agent.ready()
    assert campaign(agent, "job", "a")[0] == 412
    for node in nodes:
        node.start()
    wait_for(agent.ready, "the agent to be ready")
    walk_through(agent)


def _answers(agent):
    try:
        return agent.http("GET", "/livez")[0] == 200
    except OSError:
        return False


def test_a_password_is_used_and_a_wrong_one_is_named_but_never_shown(agents, servers):
    nodes = servers(3, "--requirepass", "sec/ret")
    urls = [f"redis://:sec%2Fret@127.0.0.1:{node.port}/2" for node in nodes]
    agent = agents("right", **on(urls)).start()
    walk_through(agent)
    client = nodes[0].client()
    client.call("AUTH", "sec/ret")
    assert "db2:" in client.call("INFO", "keyspace")
    client.close()
    wrong = agents("wrong", **on([url.replace("sec%2Fret", "falsehood") for url in urls])).spawn()
    wait_for(lambda: says(wrong, "WRONGPASS", "invalid user or password"), "the refusal")
    none = agents("none", **on(nodes)).spawn()
    wait_for(lambda: says(none, "NOAUTH", "password is required"), "the refusal")
    assert not says(wrong, "falsehood") and not says(agent, "ret@") and not says(agent, "sec/ret")


def test_the_documented_rights_are_enough_and_a_missing_one_is_named(agents, servers):
    nodes = servers(3)
    for node in nodes:
        allow(node)
    urls = [f"redis://ela:pw@127.0.0.1:{node.port}" for node in nodes]
    agent = agents("agent", **on(urls)).start()
    walk_through(agent)
    wait_for(lambda: walk_through(agent, f"job-{time.monotonic()}") or changes(agent)["handed_over"] > 0, "the news")
    assert not says(agent, "NOPERM")
    for node in nodes:
        node.call("ACL", "SETUSER", "ela", "-set")
    status, _ = campaign(agent, "next", "a")
    assert status == 412
    wait_for(lambda: says(agent, "NOPERM", "docs/stores/redis.md"), "the news of the log")
    for node in nodes:
        node.call("ACL", "SETUSER", "ela", "+set")
    assert campaign(agent, "next", "a")[1]["elected"]
    wait_for(lambda: says(agent, "accepts commands again"), "the news of the log")


def test_a_server_that_kept_its_rights_of_before_7_is_spoken_to_by_scripts(agents, servers):
    nodes = servers(3)
    for node in nodes:
        allow(node, "-pexpiretime")
    agent = agents(**on([f"redis://ela:pw@127.0.0.1:{node.port}" for node in nodes], THREADS=2)).start()
    walk_through(agent)
    all_count(agent, nodes)
    assert not says(agent, "rejects commands")


@pytest.mark.parametrize("right", ["eval", "time", "hset"])
def test_a_right_that_keeps_a_fresh_deployment_from_its_start_is_named_with_node_and_cure(agents, servers, right, clock):
    """What is asked about a node itself is refused: directly, or what a script runs."""
    [node] = servers(1)
    allow(node, f"-{right}")
    agent = agents(**on([f"redis://ela:pw@127.0.0.1:{node.port}"])).spawn()
    wait_for(lambda: says(agent, "node rejects commands", f"127.0.0.1:{node.port}", "NOPERM", "docs/stores/redis.md"), "the log")
    wait_for(lambda: _answers(agent), "the listener")
    status, _, why = agent.http("GET", "/readyz")
    assert status != 200 and f"127.0.0.1:{node.port}" in why and "lists the required permissions" in why, why
    assert not says(agent, "node is ready"), "who upgrades servers waits for that word"
    node.call("ACL", "SETUSER", "ela", f"+{right}")
    clock.wait_for(agent.ready, "the agent to be ready")
    wait_for(lambda: says(agent, "node is ready", f"127.0.0.1:{node.port}"), "the log line")
    walk_through(agent)


def test_a_replica_and_one_that_evicts_do_not_count(agents, servers, clock):
    nodes = servers(3)
    [master] = servers(1)
    nodes[0].call("REPLICAOF", "127.0.0.1", master.port)
    nodes[1].call("CONFIG", "SET", "maxmemory", "100mb")
    nodes[1].call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    agent = agents(**on(nodes)).spawn()
    clock.wait_for(lambda: says(agent, str(nodes[0].port), "down", "replica"), "the replica to be named")
    clock.wait_for(lambda: says(agent, str(nodes[1].port), "unfit", "evict"), "the eviction to be named")
    assert not agent.ready()


def test_one_server_under_two_names_is_one_node(agents, servers, clock):
    nodes = servers(2)
    agent = agents(**on([nodes[0], f"redis://localhost:{nodes[0].port}", nodes[1]])).start(clock=clock)
    clock.wait_for(lambda: says(agent, "is the same server as", "duplicate node"), "the complaint")
    walk_through(agent)
    nodes[1].kill()
    clock.wait_for(lambda: not agent.ready(), "readiness to go: the server that is left is no majority")
    assert clock.call(campaign, agent, "next", "a")[0] == 412


def test_what_is_no_redis_is_named(agents, servers, clock):
    listener = socket.create_server(("127.0.0.1", 0))

    def serve():
        while True:
            try:
                connection, _ = listener.accept()
            except OSError:
                return
            with connection, contextlib.suppress(ConnectionError):
                connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")

    threading.Thread(target=serve, daemon=True).start()
    agent = agents(**on([f"redis://127.0.0.1:{listener.getsockname()[1]}", *servers(2)])).start(clock=clock)
    clock.wait_for(lambda: says(agent, "protocol error"), "the complaint")
    walk_through(agent)
    listener.close()


@pytest.mark.parametrize("urls, words", [
    ("redis://a,redis://b", ["got 2", "must be odd"]),
    ("redis://a,redis://b,redis://a:6379", ["a:6379 is listed twice"]),
    ("http://a", ["http://a", "start with redis://"]),
    ("redis://u:secret@a:x", ["redis://u:***@a:***", "port"]),
])
def test_urls_that_make_no_quorum_are_refused_at_the_start(agents, urls, words):
    agent = agents(DRIVER="redis", REDIS_URLS=urls).spawn()
    assert agent.process.wait(20 * SLOW) == 78
    agent.reader.join()
    assert says(agent, *words), agent.log
    assert not says(agent, "secret")
    agent.process = None


# --- others on the same servers ---

COMPARE_EXPIRE = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('PEXPIRE', KEYS[1], ARGV[2]) else return 0 end"


def test_a_foreign_agent_and_we_respect_each_other_in_layout_kind(agents, servers):
    nodes = servers(3)
    agent = agents(**on(nodes, REDIS_KEY_LAYOUT="kind")).start()
    key = "ela/lease/default/job"
    for node in nodes:
        assert node.call("SET", key, "foreign", "NX", "PX", 60000) == "OK"
    status, lost = campaign(agent, "job", "ours")
    assert (status, lost["elected"], lost["leader"], int(lost["token"])) == (200, False, "foreign", 0)
    assert extend(agent, "job", "ours")[0] == 409
    for node in nodes:
        assert node.call("EVAL", COMPARE_EXPIRE, 1, key, "foreign", 60000) == 1
        node.call("DEL", key)
    lead_everywhere(agent, nodes, "job", "ours", 60000)
    for node in nodes:
        assert node.call("SET", key, "foreign", "NX", "PX", 60000) is None
        assert node.call("EVAL", COMPARE_EXPIRE, 1, key, "foreign", 60000) == 0
        assert node.call("GET", key) == "ours"
    assert [row["name"] for row in names_of(agent)["leaders"]] == ["ours"]


# --- a server is replaced ---

def test_a_server_is_replaced_by_another_one_while_its_elections_go_on(agents, servers, clock):
    """As docs/stores/redis.md describes it: the old server first, then agent by agent."""
    old, spare = servers(3), servers(1)[0]
    fresh = [old[0], old[1], spare]
    running = {name: agents(name, **on(old)).start() for name in ("one", "two")}
    won = lead_everywhere(running["one"], old, "job", "a", 30000)

    def still_led(agent):
        status, answer = extend(agent, "job", "a", 30000, token=won["token"])
        assert status == 200, answer

    old[2].kill()
    for name in ("one", "two"):
        running[name].stop()
        still_led(running["two" if name == "one" else "one"])
        running[name] = agents(f"{name}-again", **on(fresh)).start()
        still_led(running[name])

    def all_up():
        still_led(running["one"])
        return all(agent.metric("election_agent_store_node_state", node=f"127.0.0.1:{node.port}", state="up") == 1
                   for agent in running.values() for node in fresh)

    clock.wait_for(all_up, "the new server to count", 120)
    still_led(running["two"])
    old[0].kill()
    still_led(running["one"])
    assert campaign(running["two"], "next", "b", 30000)[1]["elected"]


def test_an_operation_may_take_as_long_as_is_set(agents, servers, clock):
    [node] = servers(1)
    agent = agents(**on([node], REDIS_OPERATION_TIMEOUT="20s")).start()
    node.pause()
    response = clock.background(campaign, agent, "job", "a", 60000)
    clock.advance(6)
    assert not response.done()
    node.go_on()
    assert response.result()[1]["elected"]


# --- lists ---

def listed(agent):
    """All pages."""
    names, token = [], ""
    while True:
        answer = names_of(agent, page_size=3, **({"page_token": token} if token else {}))
        names += [leader["election"] for leader in answer["leaders"]]
        token = urllib.parse.quote(answer["next_page_token"])
        if not token:
            return names


@pytest.mark.parametrize("mode", ["single", "cluster"])
@pytest.mark.repetition(quick="single")
def test_a_list_has_what_any_agent_granted_before_it_was_asked_for(agents, servers, mode, clock):
    nodes = servers(3) if mode == "single" else make_cluster(servers)[:1]
    here, there = (agents(name, **on(nodes, REDIS_MODE=mode, **PATIENT)).start() for name in ("here", "there"))
    names = []
    for i in range(10):
        names.append(f"e{i:02}")
        assert campaign(there, names[-1], "a", 60000)[1]["elected"]
        assert listed(here) == names
    for name in names[::2]:
        assert resign(there, name, "a")[0] == 200
    assert listed(here) == names[1::2]


def test_lists_do_without_notices_where_they_are_forbidden(agents, servers):
    nodes = servers(3)
    for node in nodes:
        allow(node, "-subscribe")
    agent = agents(**on([f"redis://ela:pw@127.0.0.1:{node.port}" for node in nodes])).start()
    for i in range(3):
        assert campaign(agent, f"e{i}", "a", 60000)[1]["elected"]
        assert listed(agent) == [f"e{k}" for k in range(i + 1)]
