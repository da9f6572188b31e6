"""Redis servers that misbehave: what no real server can be made to say on demand is said by a fake one. One of three nodes misbehaves, the
other two go on; the log names it and the cure; and when it is well again it is taken back."""
import itertools
import socket
import threading

import pytest

from harness.agent import SLOW, wait_for
from harness.fake_redis import FakeRedis, bulk, hello, info
from harness.redis import RedisError
from harness.redis_setup import PATIENT
from test_redis import all_count, campaign, extend, lead_everywhere, on, is_in_quorum, resign, says, servers, walk_through  # noqa: F401


@pytest.fixture
def fakes():
    made = []

    def make(*args, **options):
        made.append(FakeRedis(*args, **options))
        return made[-1]

    yield make
    for fake in made:
        fake.close()


def named(agent, fake, *words):
    return says(agent, f"127.0.0.1:{fake.port}", *words)


# --- refusals in words ---

@pytest.mark.parametrize("error, cure", [
    ("LOADING Redis is loading the dataset in memory", "no action is needed"),
    ("MASTERDOWN Link with MASTER is down", "primary's endpoint"),
    ("BUSY Redis is busy running a script", "SCRIPT KILL"),
    ("NOPERM this user has no permissions", "docs/stores/redis.md"),
    ("DENIED Redis is running in protected mode", "protected mode"),
    ("ERR max number of clients reached", "docs/stores/redis.md"),
    ("ERR \x1b[31m evil \n", "docs/stores/redis.md"),
])
@pytest.mark.thorough
@pytest.mark.sanitized
def test_a_refused_greeting_is_told_with_its_cure(agents, servers, fakes, error, cure, clock):  # noqa: F811
    fake = fakes(lambda words: b"-" + error.replace("\n", " ").encode() + b"\r\n")
    agent = agents(**on([*servers(2), fake])).start(clock=clock)
    clock.wait_for(lambda: named(agent, fake, error.split()[0], cure), f"{error} in the log")
    assert campaign(agent, "job", "a")[1]["elected"]
    assert not any("\x1b" in line for line in agent.log)


def test_a_server_that_runs_somebodys_script_comes_back_when_that_is_killed(agents, servers):  # noqa: F811
    nodes = servers(3, "--lua-time-limit", "50")
    agent = agents(**on(nodes)).start()
    lead_everywhere(agent, nodes, "job", "a", 60000)
    busy = nodes[1].client()
    busy.send("EVAL", "while true do end", 0)

    def is_named():
        assert extend(agent, "job", "a", 60000)[0] == 200
        return says(agent, str(nodes[1].port), "BUSY", "SCRIPT KILL")

    wait_for(is_named, "the busy server to be named")
    assert nodes[1].call("SCRIPT", "KILL") == "OK"
    with pytest.raises(RedisError):
        busy.receive()
    busy.close()

    def is_back():
        assert extend(agent, "job", "a", 60000)[0] == 200
        return is_in_quorum(agent, nodes[1]) or says(agent, str(nodes[1].port), "accepts commands again")

    wait_for(is_back, "its return")


def test_a_node_that_was_a_replica_for_a_moment_is_looked_at_anew(agents, servers, clock):  # noqa: F811
    """No command of ours has met it meanwhile; but what it was written since we knew it may be gone."""
    nodes = servers(3)
    agent = agents(**on(nodes)).start()
    lead_everywhere(agent, nodes, "job", "a", 30000)
    nodes[0].call("REPLICAOF", "127.0.0.1", 1)
    nodes[0].call("REPLICAOF", "NO", "ONE")
    clock.wait_for(lambda: says(agent, str(nodes[0].port), "primary", "reconnecting"), "the change to be noticed", 4)
    clock.wait_for(lambda: says(agent, str(nodes[0].port), "may have lost data"), "its memory to be doubted")
    clock.wait_for(lambda: is_in_quorum(agent, nodes[0]), "its return", 120)


def test_a_node_that_loses_its_master_is_named_and_comes_back_when_it_is_a_master_again(agents, servers, clock):  # noqa: F811
    nodes = servers(3, "--replica-serve-stale-data", "no")
    agent = agents(**on(nodes, **PATIENT)).start()
    lead_everywhere(agent, nodes, "job", "a", 30000)
    nodes[0].call("REPLICAOF", "127.0.0.1", 1)

    def is_named():
        assert extend(agent, "job", "a", 30000)[0] == 200
        return says(agent, str(nodes[0].port), "the quorum", "primary's endpoint")

    clock.wait_for(is_named, "the lost master to be named")
    nodes[0].call("REPLICAOF", "NO", "ONE")

    def is_back():
        assert extend(agent, "job", "a", 30000)[0] == 200
        return is_in_quorum(agent, nodes[0])

    clock.wait_for(is_back, "its return", 120)


@pytest.mark.repetition
def test_a_node_that_loads_its_data_is_named_and_comes_back_by_itself(agents, servers, clock):  # noqa: F811
    nodes = servers(3, "--rdbcompression", "no")
    loading = nodes[0]
    loading.call("EVAL", "for i = 1, 2000 do redis.call('SET', 'other/' .. i, string.rep('x', 6000)) end", 0)
    loading.call("SAVE")
    agent = agents(**on(nodes)).start()
    lead_everywhere(agent, nodes, "job", "a", 30000)
    loading.kill()
    # Three milliseconds a key, until it has been seen; clients are heard after each thirty.
    loading.options += ("--key-load-delay", "3000", "--loading-process-events-interval-bytes", "200000")
    loading.start()

    def is_named():
        assert extend(agent, "job", "a", 30000)[0] == 200
        return says(agent, str(loading.port), "LOADING", "no action is needed")

    wait_for(is_named, "what it does to be named")
    loading.call("CONFIG", "SET", "key-load-delay", 0)

    def is_back():
        assert extend(agent, "job", "a", 30000)[0] == 200
        return is_in_quorum(agent, loading)

    clock.wait_for(is_back, "its return", 120)
    assert loading.call("EXISTS", "other/1") == 1


# --- weather while the agent runs ---

def unready(agent, *words):
    status, _, why = agent.http("GET", "/readyz")
    return status == 503 and all(word in why for word in words)


def test_full_servers_are_not_ready_and_let_leaders_extend_and_resign(agents, servers, clock):  # noqa: F811
    nodes = servers(3)
    agent = agents(**on(nodes, REDIS_OPERATION_TIMEOUT="60s")).start()
    won = lead_everywhere(agent, nodes, "job", "a", 60000)
    for node in nodes:
        node.call("CONFIG", "SET", "maxmemory", 1)
    status, answer = campaign(agent, "next", "b")  # the client would give up before the operation timeout
    assert status == 412 and "OOM" in answer["message"] and "raise maxmemory" in answer["message"], answer
    # The campaign fails as soon as two servers have replied.
    agent.wait_for(lambda: unready(agent, "OOM", "raise maxmemory", *(str(node.port) for node in nodes)), "all three errors")
    assert agent.metric("election_agent_store_node_state", node=f"127.0.0.1:{nodes[0].port}", state="up") == 0
    assert extend(agent, "job", "a", 60000)[0] == 200
    assert resign(agent, "job", "a", token=won["token"])[0] == 200
    for node in nodes:
        node.call("CONFIG", "SET", "maxmemory", 0)
    assert campaign(agent, "next", "b")[1]["elected"]
    clock.wait_for(lambda: agent.http("GET", "/readyz")[0] == 200, "the agent to be ready again")


@pytest.mark.parametrize("setting, value, word", [("min-replicas-to-write", 1, "NOREPLICAS"), ("maxmemory-policy", "allkeys-lru", "noeviction")])
def test_servers_that_become_unfit_are_noticed_without_a_request(agents, servers, setting, value, word, clock):  # noqa: F811
    nodes = servers(1, "--maxmemory", "100mb")
    agent = agents(**on(nodes)).start()
    clock.advance(12)
    before = nodes[0].call("CONFIG", "GET", setting)[1]
    nodes[0].call("CONFIG", "SET", setting, value)
    clock.wait_for(lambda: unready(agent, word), "the agent to say so", 15)
    nodes[0].call("CONFIG", "SET", setting, before)
    clock.wait_for(lambda: agent.http("GET", "/readyz")[0] == 200, "the agent to be ready again", 15)


@pytest.mark.parametrize("command", ["HELLO", "EVAL", "EVALSHA"])
def test_a_command_that_a_provider_forbids_is_named_at_the_start(agents, servers, command):  # noqa: F811
    [node] = servers(1, "--rename-command", command, "")
    agent = agents(**on([node])).spawn()
    wait_for(lambda: says(agent, f"unknown command '{command}'", "rename-command"), "its name in the log")


def test_an_emptied_script_cache_costs_nothing(agents, servers):  # noqa: F811
    nodes = servers(3)
    agent = agents(**on(nodes)).start()
    won = lead_everywhere(agent, nodes, "job", "a", 60000)
    for node in nodes:
        node.call("SCRIPT", "FLUSH")
    assert extend(agent, "job", "a", 60000)[0] == 200
    for node in nodes:
        node.call("SCRIPT", "FLUSH")
    assert campaign(agent, "next", "b")[1]["elected"]
    for node in nodes:
        node.call("SCRIPT", "FLUSH")
    assert resign(agent, "job", "a", token=won["token"])[0] == 200


# --- replies that are none ---

@pytest.mark.parametrize("reply", [
    b"HTTP/1.1 400 Bad Request\r\n\r\n",
    b"SSH-2.0-OpenSSH_9.2\r\n",
    b"\x00\x01\x02\x03\r\n",
    b"*-7\r\n",
    b"*1000000000\r\n",
    b"$1000000000\r\n",
    b"*1\r\n" * 1000,
    b"+" + b"x" * 3000000 + b"\r\n",
    b":notanumber\r\n",
    b"*0\r\n",
    b"+OK\r\n",
    b"$-1\r\n",
    b"%1\r\n+id\r\n:7\r\n",
], ids=["http", "ssh", "bytes", "negative", "huge-array", "huge-string", "deep", "long-line", "number", "empty", "ok", "nil", "resp3"])
@pytest.mark.thorough
@pytest.mark.sanitized
def test_what_is_no_reply_ends_the_connection_and_is_never_trusted(agents, servers, fakes, reply, clock):  # noqa: F811
    fake = fakes(lambda words: reply)
    agent = agents(**on([*servers(2), fake])).start(clock=clock)
    clock.wait_for(lambda: any(f"127.0.0.1:{fake.port}" in line and "the quorum" in line and "not connected yet" not in line for line in list(agent.log))
             and fake.connections > 1, "the complaint and another try")
    assert campaign(agent, "job", "a")[1]["elected"]
    assert agent.memory() < 200 * 1024 * 1024 or SLOW > 1  # a sanitizer keeps freed memory
    states = [agent.metric("election_agent_store_node_state", node=f"127.0.0.1:{fake.port}", state=state) for state in ("down", "up")]
    assert states == [1, 0]


def test_a_server_that_accepts_and_never_answers_holds_nobody_up(agents, servers, fakes, clock):  # noqa: F811
    fake = fakes(lambda words: None)
    agent = agents(**on([*servers(2), fake])).start(clock=clock)
    assert campaign(agent, "job", "a")[1]["elected"]
    clock.wait_for(lambda: named(agent, fake, "handshake timed out", "is a Redis port"), "the complaint")


def lead_to(where, piece=65536):
    """A listener whose connections go to the port that where() says; answers come in pieces."""
    listener = socket.create_server(("127.0.0.1", 0))

    def pump(source, target, piece):
        try:
            while data := source.recv(65536):
                for i in range(0, len(data), piece):
                    target.sendall(data[i:i + piece])
        except OSError:
            pass
        finally:
            for end in (source, target):
                try:
                    end.shutdown(socket.SHUT_RDWR)
                except OSError:
                    pass

    def serve():
        while True:
            try:
                client, _ = listener.accept()
            except OSError:
                return
            server = socket.create_connection(("127.0.0.1", where()))
            for end in (client, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=pump, args=(client, server, 65536), daemon=True).start()
            threading.Thread(target=pump, args=(server, client, piece), daemon=True).start()

    threading.Thread(target=serve, daemon=True).start()
    return listener


def test_replies_may_arrive_byte_by_byte(agents, servers):  # noqa: F811
    [node] = servers(1)
    listener = lead_to(lambda: node.port, piece=1)
    agent = agents(**on([f"redis://127.0.0.1:{listener.getsockname()[1]}"], REDIS_OPERATION_TIMEOUT="10s")).start()
    walk_through(agent)
    assert not says(agent, "protocol error") and not says(agent, "unexpected reply")
    agent.stop()
    listener.close()


@pytest.mark.parametrize("threads", [1, 2])
def test_an_address_that_leads_to_several_masters_is_refused(agents, servers, threads):  # noqa: F811
    turns = itertools.cycle([node.port for node in servers(2)])
    listener = lead_to(lambda: next(turns))
    agent = agents(THREADS=threads, **on([f"redis://127.0.0.1:{listener.getsockname()[1]}"])).spawn()
    wait_for(lambda: says(agent, "the quorum", "leads to several Redis servers"), "the refusal")
    wait_for(lambda: agent.http("GET", "/readyz")[0] == 503, "the agent to say so")
    agent.stop()
    listener.close()


# --- other editions ---

def greeted(fake):
    return any(words[:2] == ["SCRIPT", "LOAD"] for words in list(fake.commands))


@pytest.mark.parametrize("hello_reply, info_reply", [
    (hello("redis", "8.0.1"), info(redis_version="8.0.1")),
    (hello("valkey", "8.1.0"), info(redis_version="7.2.4", valkey_version="8.1.0", redis_mode=None, server_mode="standalone")),
    (hello("redis", "6.2.14"), info(redis_version="6.2.14")),
    (hello() .replace(b"*14", b"*16", 1) + bulk("availability_zone") + bulk(""), info(redis_version="8.4.0-rc1", unknown="x" * 5000)),
], ids=["redis 8", "valkey 8", "redis 6.2", "more fields"])
@pytest.mark.repetition(quick="redis 8")
def test_newer_and_other_servers_are_understood(agents, servers, fakes, hello_reply, info_reply, clock):  # noqa: F811
    # It leaves when it has said who it is: a third node that is there but cannot tell what it remembers would
    # keep the others from beginning afresh.
    fake = fakes(lambda words: b"-ERR enough\r\n" if words[0] == "GET" else FakeRedis.greet(words, hello_reply, info_reply))
    agent = agents(**on([*servers(2), fake])).start(clock=clock)
    clock.wait_for(lambda: greeted(fake), "the scripts to be loaded")
    assert not named(agent, fake, "too old") and not named(agent, fake, "invalid reply to")
    assert campaign(agent, "job", "a")[1]["elected"]


@pytest.mark.parametrize("facts, words", [
    ({"redis_version": "6.0.16"}, ["too old", "6.2"]),
    ({"redis_version": "x"}, ["redis_version"]),
    ({"run_id": ""}, ["run_id"]),
    ({"run_id": "y" * 500}, ["run_id"]),
    ({"redis_mode": "sentinel"}, ["Sentinel"]),
    ({"redis_mode": None, "server_mode": "sentinel"}, ["Sentinel"]),
    ({"redis_mode": None, "server_mode": "cluster"}, ["set redis.mode to cluster"]),
    ({"role": "slave"}, ["down", "replica"]),
    ({"maxmemory": "1000", "maxmemory_policy": "allkeys-lru"}, ["unfit", "evict"]),
], ids=str)
@pytest.mark.thorough
@pytest.mark.sanitized
def test_a_server_that_is_of_no_use_is_told_why(agents, servers, fakes, facts, words, clock):  # noqa: F811
    fake = fakes(lambda command: FakeRedis.greet(command, info_reply=info(**facts)))
    agent = agents(**on([*servers(2), fake])).start(clock=clock)
    clock.wait_for(lambda: named(agent, fake, *words), f"{words} in the log")
    assert campaign(agent, "job", "a")[1]["elected"]


@pytest.mark.parametrize("mode, urls, words", [
    ("sharding", "redis://a?addr=b,redis://c?addr=d&addr=e,redis://f?addr=g", ["size"]),
    ("single", "redis://a?addr=b", ["sharding"]),
    ("cluster", "redis://a/3", ["redis://a/3", "database 0 only"]),
    ("single", "redis://a,redis://b,redis://c,redis://d", ["got 4", "odd"]),
])
def test_urls_that_do_not_fit_the_mode_are_refused_at_the_start(agents, mode, urls, words):
    agent = agents(DRIVER="redis", REDIS_URLS=urls, REDIS_MODE=mode).spawn()
    assert agent.process.wait(20) == 78
    agent.reader.join()
    assert says(agent, *words), agent.log
    agent.process = None
