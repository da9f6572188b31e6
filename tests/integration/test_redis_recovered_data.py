"""A recovering Redis node gets checkpoints and options from the others before it is reported as ready.

These tests read the node's state from the log, because a request for /metrics makes the agent list and repair checkpoints.
"""
import pathlib
import re

import pytest
from harness.faulty_link import FaultyLink
from harness.redis_setup import ACL, allow, make_cluster, managed, on, servers  # noqa: F401
from harness.rest_calls import campaign, extend, resign, says
from test_redis_cluster import on_clusters

TERM = 60000
ELECTIONS = [f"idle-{i}" for i in range(12)]
SCRIPTS = pathlib.Path(__file__).parents[2] / "src/store/redis/schema/scripts"
CANNOT_COPY = "cannot copy checkpoints and options"


def count_ready(agent):
    return sum("node is ready" in line for line in list(agent.log))


def start(agents, clock, settings, n_reports):
    agent = agents(**settings).start(clock=clock)
    clock.wait_for(lambda: count_ready(agent) >= n_reports, "every node")
    return agent


def restart(clock, agent, server, cluster=()):
    """Ignores the log lines of other nodes, because a slower worker thread can still report the recovery of the previous one."""
    def has_rejoined():
        lines = [line for line in list(agent.log)[before:] if "node is " in line and any(f'"node":"127.0.0.1:{one.port}"' in line for one in (server, *cluster))]
        return any("excluded" in line for line in lines) and "node is ready" in lines[-1]

    before = len(agent.log)
    server.kill()
    server.start()
    clock.wait_for(has_rejoined, "the restarted node")


def lasting_keys(nodes):
    return {key for node in nodes for pattern in ("ela/info/checkpoint/*", "ela/meta/*", "ela/fence/*") for key in node.call("KEYS", pattern)}


def store_data(agent, election):
    path = f"/elections/default/{election}"
    token = campaign(agent, election, "a", TERM, metadata="10.0.0.1:80")[1]["token"]
    assert agent.json("PUT", f"{path}/checkpoint", {"leader": "a", "token": token, "value": f"offset of {election}"})[0] == 200
    assert agent.json("PUT", f"{path}/options", {"lock_delay": 5000})[0] == 200
    return token


def check_data(agent, election, actions):
    path = f"/elections/default/{election}"
    assert agent.json("GET", f"{path}/checkpoint")[1].get("value") == f"offset of {election}"
    info = agent.json("GET", path)[1]
    assert info["lock_delay"] == 5000 and [event["action"] for event in info["events"]] == actions, info


def deploy(servers, mode):
    """Returns the servers of each node, and the agent's settings."""
    if mode == "cluster":
        nodes = [make_cluster(servers, count) for count in (2, 1, 3)]
        return nodes, on_clusters(nodes, THREADS=2, REDIS_OPERATION_TIMEOUT="3s")
    if mode == "sharding":
        nodes = [servers(2) for _ in range(3)]
        return nodes, on([f"{first.url}?addr=127.0.0.1:{second.port}" for first, second in nodes], REDIS_MODE="sharding", THREADS=2)
    nodes = [servers(1) for _ in range(3)]
    return nodes, on([node for node, in nodes], REDIS_KEY_LAYOUT=mode, THREADS=2)


@pytest.mark.repetition(quick="flat")
@pytest.mark.parametrize("mode", ["flat", "kind", "sharding", "cluster"])
def test_a_rolling_restart_without_persistence_loses_nothing(agents, servers, clock, mode):  # noqa: F811
    nodes, settings = deploy(servers, mode)
    n_reports = 6 if mode == "sharding" else 3
    writer = start(agents, clock, settings, n_reports)
    for election in ELECTIONS:
        assert resign(writer, election, "a", token=store_data(writer, election))[0] == 200
    token = store_data(writer, "job")

    def is_replicated():
        """A write waits only for a majority, and a read repairs the rest."""
        for election in [*ELECTIONS, "job"]:
            writer.json("GET", f"/elections/default/{election}/checkpoint")
        return all(len(lasting_keys(node)) == 3 * (len(ELECTIONS) + 1) for node in nodes)

    clock.wait_for(is_replicated, "every key on every node")
    writer.stop()
    agent = start(agents, clock, settings, n_reports)  # it has never used the idle elections
    expected = lasting_keys(nodes[0])
    for node in nodes:
        for server in node:
            restart(clock, agent, server, cluster=node if mode == "cluster" else ())
            assert lasting_keys(node) == expected
            clock.wait_for(lambda: extend(agent, "job", "a", TERM, token=token)[0] == 200, "the renewal")
    for election in ELECTIONS:
        clock.wait_for(lambda: clock.call(agent.json, "GET", f"/elections/default/{election}")[0] == 200, "the idle slot")
        check_data(agent, election, ["elected", "resigned"])
    check_data(agent, "job", ["elected"])
    assert agent.json("GET", "/election/job")[1]["metadata"] == "10.0.0.1:80"
    assert not says(agent, CANNOT_COPY)


def test_a_finished_election_without_options_is_not_copied(agents, servers, clock):  # noqa: F811
    nodes = servers(3)
    agent = start(agents, clock, on(nodes, THREADS=1), 3)
    for election, options in {"finished": {}, "options": {"lock_delay": 5000}}.items():
        assert campaign(agent, election, "a", TERM, metadata="x", **options)[1]["elected"] and resign(agent, election, "a")[0] == 200
    assert campaign(agent, "led", "a", TERM, metadata="x")[1]["elected"]
    for node in nodes:
        node.call("SET", "ela/meta/default/damaged", "no hash")
        node.call("EVAL", "for i = 1, 50000 do redis.call('SET', 'session:' .. i, 'x') end", 0)
        node.call("CONFIG", "RESETSTAT")
    restart(clock, agent, nodes[0])
    assert lasting_keys(nodes[:1]) == {f"ela/{key}/default/{election}" for key in ("meta", "fence") for election in ("options", "led")}
    assert int(re.search(r"cmdstat_scan:calls=(\d+)", nodes[1].call("INFO", "commandstats"))[1]) < 50


@pytest.mark.parametrize("loss", ["restart", "flush"])
def test_a_node_that_lost_a_checkpoint_does_not_confirm_the_previous_one(agents, servers, managed, clock, loss):  # noqa: F811
    """Node 0 has missed the last write, node 1 has lost it, and node 2 does not respond. A flush is not noticed at once."""
    nodes = servers(3)
    link = managed(FaultyLink(nodes[2]))
    agent = start(agents, clock, on([*nodes[:2], link], THREADS=1, REDIS_OPERATION_TIMEOUT="3s"), 3)
    assert campaign(agent, "job", "a", TERM)[1]["elected"]
    clock.wait_for(lambda: all(node.call("EXISTS", "ela/tenure/default/job") for node in nodes), "the lease")
    for node, value in zip(nodes, ("1 1 old", "1 2 new", "1 2 new")):
        node.call("SET", "ela/info/checkpoint/default/job", value)
    link.stall_replies("info/checkpoint")
    if loss == "flush":
        nodes[1].call("FLUSHALL")
    else:
        nodes[1].kill()
        nodes[1].start()
        clock.wait_for(lambda: says(agent, "excluded", f":{nodes[1].port}", "recovering"), "the recovery")
    status, answer = clock.call(agent.json, "GET", "/elections/default/job/checkpoint")
    assert status == 412, answer
    link.resume()
    clock.wait_for(lambda: clock.call(agent.json, "GET", "/elections/default/job/checkpoint")[1].get("value") == "new", "the last write")


@pytest.mark.thorough
def test_a_cluster_primary_confirms_no_checkpoint_until_its_data_is_copied(agents, servers, clock):  # noqa: F811
    def read():
        return clock.call(agent.json, "GET", "/elections/default/job/checkpoint")

    clusters = [make_cluster(servers, 1) for _ in range(3)]
    [stale], [lost], [current] = clusters
    agent = start(agents, clock, on_clusters(clusters, THREADS=1), 3)
    store_data(agent, "job")
    current.pause()
    clock.wait_for(lambda: says(agent, "excluded", f":{current.port}") and read()[0] == 200, "a read from two complete clusters")
    [key], [stamp] = stale.call("KEYS", "ela/info/checkpoint/*"), lost.call("KEYS", "ela/info/copied*")
    stale.call("SET", key, "1 1 old")
    lost.call("DEL", key)
    lost.call("DEL", stamp)
    assert read()[0] == 412
    clock.advance(20)
    assert read()[0] == 412
    current.go_on()
    clock.wait_for(lambda: read()[1].get("value") == "offset of job", "the last write")


def test_a_lock_delay_keeps_its_start_and_end_through_a_rolling_restart(agents, servers, clock):  # noqa: F811
    nodes = servers(3)
    agent = start(agents, clock, on(nodes), 3)
    assert campaign(agent, "job", "a", 1000, lock_delay=40000)[1]["elected"]
    ends = clock.monotonic() + 41
    clock.advance(5)
    for node in nodes:
        restart(clock, agent, node)
    assert not campaign(agent, "job", "b", TERM)[1].get("elected") and clock.monotonic() < ends - 1
    clock.advance(ends + 1 - clock.monotonic())
    assert campaign(agent, "job", "b", TERM)[1].get("elected")


def test_a_failed_copy_is_reported_and_keeps_the_node_out_until_it_succeeds(agents, servers, clock):  # noqa: F811
    """The agent has the permissions of the manual, except for one that only the copy needs on a source."""
    user = ["--user", "ela", "on", ">pw", "~ela/*", "&ela/events", "-@all", *(right for right in ACL if right != "+pexpiretime")]
    nodes = servers(3, *user)
    agent = start(agents, clock, on([node.url.replace("//", "//ela:pw@") for node in nodes]), 3)
    store_data(agent, "job")
    allow(nodes[1], "-hgetall")
    before = count_ready(agent)
    nodes[0].call("FLUSHALL")
    clock.wait_for(lambda: says(agent, CANNOT_COPY, f":{nodes[0].port}"), "the warning")
    clock.advance(10)
    assert count_ready(agent) == before and sum(CANNOT_COPY in line for line in agent.log) == 1
    allow(nodes[1])
    clock.wait_for(lambda: count_ready(agent) > before, "the node")
    assert lasting_keys(nodes[:1]) == lasting_keys(nodes)


@pytest.mark.thorough
def test_a_primary_that_takes_over_lost_slots_gets_their_data(agents, servers, clock):  # noqa: F811
    nodes = [make_cluster(servers, count) for count in (2, 1, 1)]
    agent = start(agents, clock, on_clusters(nodes), 3)
    for election in ELECTIONS:
        store_data(agent, election)
    agent.stop()
    lost, survivor = nodes[0]
    lost_id = lost.call("CLUSTER", "MYID")
    lost.kill()
    survivor.call("CLUSTER", "FORGET", lost_id)
    survivor.call("CLUSTER", "ADDSLOTS", *range(8192))
    nodes[0] = [survivor]
    assert len(lasting_keys(nodes[0])) < 3 * len(ELECTIONS)
    start(agents, clock, on_clusters(nodes, THREADS=1), 3)
    assert len(lasting_keys(nodes[0])) == 3 * len(ELECTIONS)


def test_a_full_server_that_evicts_keys_rejoins(agents, servers, clock):  # noqa: F811
    nodes = servers(3, "--maxmemory", "1gb", "--maxmemory-policy", "volatile-lru")
    agent = start(agents, clock, on(nodes, THREADS=1), 3)
    for node in nodes:
        node.call("EVAL", "for i = 1, 2000 do local key = 'ela/meta/default/' .. i redis.call('HSET', key, 'options', '5 0 0 1', 'e0', ARGV[1])"
                          " redis.call('EXPIRE', key, 86400) end", 0, "x" * 1000)
    before = count_ready(agent)
    used = int(re.search(r"used_memory:(\d+)", nodes[0].call("INFO", "memory"))[1])
    nodes[0].call("CONFIG", "SET", "maxmemory", used - 500000)
    clock.wait_for(lambda: says(agent, "evicted keys") and count_ready(agent) > before, "the node")


@pytest.mark.thorough
def test_a_leader_keeps_its_lease_while_100000_checkpoints_are_copied(agents, servers):  # noqa: F811
    count, value = 100000, "1 1 " + "x" * 500
    nodes = servers(3)
    nodes[1].call("EVAL", "for i = 1, ARGV[1] do redis.call('SET', 'ela/info/checkpoint/job/' .. i, ARGV[2]) end", 0, count, value)
    agent = agents(**on(nodes, REDIS_OPERATION_TIMEOUT="3s")).start()
    agent.wait_for(lambda: count_ready(agent) >= 3, "every node")
    token = campaign(agent, "job", "a", 15000)[1]["token"]
    before, memory = count_ready(agent), [agent.memory()]

    def is_ready():
        assert extend(agent, "job", "a", 15000, token=token)[0] == 200
        memory.append(agent.memory())
        return count_ready(agent) > before

    nodes[0].call("FLUSHALL")
    agent.wait_for(is_ready, "the copy", 240)
    assert nodes[0].call("EVAL", "return #redis.call('KEYS', 'ela/info/checkpoint/*')", 0) == count
    assert max(memory) - memory[0] < count * len(value) / 4


@pytest.mark.parametrize("key_type, stored, offered, expected", [
    ("checkpoint", None, "7 2 new", "7 2 new"),
    ("checkpoint", "7 1 old", "7 2 new", "7 2 new"),
    ("checkpoint", "6 9 old", "7 2 new", "7 2 new"),
    ("checkpoint", "7 10 new", "7 2 old", "7 10 new"),
    ("checkpoint", "8 1 new", "7 2 old", "8 1 new"),
    ("checkpoint", {"damaged": "1"}, "7 2 new", {"damaged": "1"}),
    ("checkpoint", "7 1 old", {"damaged": "1"}, "7 1 old"),
    ("fence", None, "900", "1"),
    ("fence", "800", "900", "800"),
    ("meta", None, {"options": "5 0 0 1", "n": "1", "e0": "a"}, {"options": "5 0 0 1", "n": "1", "e0": "a"}),
    ("meta", {"options": "6 0 0 2"}, {"options": "5 0 0 1"}, {"options": "5 0 0 1"}),
    ("meta", {"options": "4 0 0 0"}, {"options": "5 0 0 1"}, {"options": "4 0 0 0"}),
    ("meta", {"metadata": "8 b\tnew"}, {"metadata": "7 a\told"}, {"metadata": "8 b\tnew"}),
    ("meta", {"metadata": "7 a\told"}, {"metadata": "8 b\tnew"}, {"metadata": "8 b\tnew"}),
    ("meta", {"n": "1", "e0": "a"}, {"n": "2", "e0": "b", "e1": "c"}, {"n": "2", "e0": "b", "e1": "c"}),
    ("meta", {"n": "2", "e0": "b", "e1": "c"}, {"n": "1", "e0": "a"}, {"n": "2", "e0": "b", "e1": "c"}),
    ("node", {"marker": "own"}, {"marker": "other", "floor": "9", "id": "3 x"}, {"marker": "own", "id": "3 x"}),
    ("node", {"status a": "2 active", "status b": "2 active"}, {"status a": "1 standby", "status b": "3 standby"},
     {"status a": "2 active", "status b": "3 standby"}),
])
def test_a_copy_never_replaces_newer_data(redis, key_type, stored, offered, expected):
    def run(script, *arguments):
        return redis.call("EVAL", (SCRIPTS / "clock.lua").read_text() + (SCRIPTS / script).read_text(), 1, *arguments)

    for key, value in (("source", offered), ("target", stored)):
        if isinstance(value, dict):
            redis.call("HSET", key, *(word for field in value.items() for word in field))
        elif value:
            redis.call("SET", key, value)
    expires = key_type in ("fence", "meta")
    if expires:
        redis.call("PEXPIRE", "source", 3600000)
    if exported := run("export.lua", "source", key_type):
        run("import.lua", "target", key_type, *exported)
    if isinstance(expected, dict):
        words = redis.call("HGETALL", "target")
        assert dict(zip(words[::2], words[1::2])) == expected
    else:
        assert redis.call("GET", "target") == expected
    assert 0 < redis.call("PTTL", "target") <= 3600000 if expires else redis.call("PTTL", "target") == -1
