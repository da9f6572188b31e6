"""Agents and libelection on servers of other versions than the system's: on each alone, on all at once, and while servers are upgraded."""
import functools
import itertools

import pytest
from harness import servers as installed
from harness.agent import wait_for
from harness.election import Node
from harness.redis import Server
from test_redis import ACL, all_count, allow, campaign, extend, lead_everywhere, make_cluster, names_of, on, is_in_quorum, says, walk_through
from test_redis_cluster import Leader, agreed_owner, on_clusters, slot_of

pytestmark = pytest.mark.thorough
OLD, NEW, VALKEY = ("redis-server=6.2", "redis-server"), ("redis-server=8", "redis-server"), ("valkey-server=9", "valkey-server")
VERSIONS = {"redis 6.2": [OLD], "redis 8": [NEW], "valkey 9": [VALKEY], "one of each": [OLD, NEW, VALKEY]}


@pytest.fixture
def versions(tmp_path):
    """Makes servers of these versions, in turn."""
    made = []

    def make(of, count=3, *options):
        for version in itertools.islice(itertools.cycle(of), count):
            made.append(Server(tmp_path / f"redis-{len(made)}", *options, program=installed.program(*version)).start())
        return made[-count:]

    yield make
    for server in made:
        server.stop()


@pytest.mark.parametrize("of", VERSIONS.values(), ids=VERSIONS)
def test_agents_and_the_library_lead_on_it_with_the_documented_rights(agents, versions, of):
    nodes = versions(of)
    for node in nodes:
        allow(node, "+zrem")
    agent = agents(**on(urls(nodes))).start()
    all_count(agent, nodes)
    walk_through(agent)
    assert campaign(agent, "listed", "a", 60000)[1]["elected"]
    assert "listed" in [row["election"] for row in names_of(agent)["leaders"]]
    low, high = (Node(",".join(urls(nodes)), name, prefix="ela", project="library", priority=priority, ttl=2000)
                 for name, priority in (("low", 2), ("high", 1)))
    try:
        high.wait("start")
        assert high.leads() and not low.leads()
        high.ask("close", "closed")
        wait_for(low.leads, "the heir")
    finally:
        low.end()
        high.end()
    assert not says(agent, "NOPERM") and not any("NOPERM" in text for one in (low, high) for _, text in one.lines)


def urls(nodes):
    return [f"redis://ela:pw@127.0.0.1:{node.port}" for node in nodes]


# As redis.conf has it: a server keeps them when it is upgraded, and 6.2 refuses to be told of PEXPIRETIME.
RIGHTS_OF_6 = ["--user", "ela", "on", ">pw", "~ela/*", "resetchannels", "&ela/events", "-@all", "+zrem", *(right for right in ACL if right != "+pexpiretime")]


@pytest.mark.parametrize("to, keeps", [(NEW, ("--appendonly", "yes")), (VALKEY, ("--save", "3600", "1"))], ids=["redis 8, AOF", "valkey 9, RDB"])
def test_servers_are_upgraded_with_their_data_while_leaders_lead(agents, versions, to, keeps, clock, monkeypatch):
    """One after the other, as docs/stores/redis.md wants it, with the rights that they had. Nobody loses what it leads, and nobody gets it besides."""
    program = installed.program(*to)
    nodes = versions([OLD], 3, *keeps, *RIGHTS_OF_6)
    two = [agents(name, **on(urls(nodes))).start() for name in ("one", "two")]
    tokens = {f"e{i}": lead_everywhere(two[0], nodes, f"e{i}", "a", 20000)["token"] for i in range(5)}
    for variable in clock.environment().items():
        monkeypatch.setenv(*variable)
    library = [Node(",".join(urls(nodes)), name, prefix="ela", project="library", ttl=30000) for name in ("first", "second")]
    try:
        leader = wait_for(lambda: next((one for one in library if one.leads()), None), "a leader")

        def all_lead():
            for (election, token), agent in zip(tokens.items(), itertools.cycle(two)):
                status, answer = extend(agent, election, "a", 20000)
                assert (status, answer.get("token")) == (200, token), (election, answer)
                status, answer = campaign(agent, election, "rival", 20000)
                assert (status, answer.get("elected"), answer.get("leader")) == (200, False, "a"), (election, answer)
            assert leader.leads() and sum(one.leads() for one in library) == 1
            return True

        for node in nodes:
            node.shut_down()
            wait_for(lambda: not any(is_in_quorum(agent, node) for agent in two), "both agents to notice the shutdown")
            all_lead()
            node.program = program
            node.start()
            wait_for(lambda: "\r\nloading:0" in node.call("INFO", "persistence"), "its data")
            assert f"executable:{program}" in node.call("INFO", "server")
            assert node.call("GET", "ela/tenure/default/e0"), "its data"
            clock.wait_for(lambda: all_lead() and all(is_in_quorum(agent, node) for agent in two), "it to count again")
        assert all(not one.find("over") for one in library)
        fresh = lead_everywhere(two[1], nodes, "fresh", "a", 20000)
        assert int(fresh["token"]) > max(int(token) for token in tokens.values())
    finally:
        for one in library:
            one.end()


def test_what_a_server_before_7_refuses_to_a_script_is_told_with_its_cure(agents, versions):
    nodes = versions([OLD])
    agent = agents(**on(nodes)).start()
    for node in nodes:
        node.call("CONFIG", "SET", "maxmemory", "1")
    wait_for(lambda: "OOM" in str(answer := campaign(agent, "job", "a")) and "raise maxmemory" in str(answer), "the cure")


def test_a_valkey_without_its_lua_is_told_what_it_needs(agents, versions):
    [node] = versions([VALKEY], 1, "--enable-module-command", "yes")
    assert node.call("MODULE", "UNLOAD", "lua") == "OK"
    agent = agents(**on([node])).spawn()
    wait_for(lambda: says(agent, "the quorum", "load Valkey's module lua"), "the log")


def valkey_moves(slot, source, target):
    source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.call("CLUSTER", "MYID"))


def redis_moves(slot, source, target):
    target.call("CLUSTER", "MIGRATION", "IMPORT", slot, slot)


@pytest.mark.parametrize("of, move", [(VALKEY, valkey_moves), (NEW, redis_moves)], ids=["valkey 9", "redis 8"])
def test_a_slot_that_moves_all_at_once_has_one_leader(agents, versions, clock, of, move):
    """Atomic slot migration: in one cluster of three the leader does not notice; in two it may end, and nobody leads beside it."""
    clusters = [make_cluster(functools.partial(versions, [of]), count) for count in (2, 2, 1)]
    leader = Leader(clock, agents(**on_clusters(clusters, THREADS=2)).start(), "e0")
    slot = slot_of(clusters[0][0], "e0")

    def compete():
        leader.renew()
        leader.rival_token()

    for nodes, statuses in zip(clusters, ({200}, {200, 412})):
        source = agreed_owner(nodes, slot)
        target = next(node for node in nodes if node is not source)
        move(slot, source, target)
        clock.wait_for(lambda: compete() or agreed_owner(nodes, slot) is target, "the slot to move")
        assert target.call("CLUSTER", "COUNTKEYSINSLOT", slot) > 0
        for _ in range(10):
            compete()
        assert leader.statuses <= statuses
    leader.wait_for_successor()
