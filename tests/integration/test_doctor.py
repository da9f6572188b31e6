"""electctl doctor against deployments that are well, and such that are not in one way each."""
import itertools
import socket

import pytest

import harness.clock
from harness.agent import free_port, wait_for
from harness.electctl import NO, WRONG_USE, YES, Electctl
from harness.proxy import Proxy
from test_redis import on, servers  # noqa: F401
from test_redis_weather import lead_to


def findings(ctl, *words, host=None):
    """What is wrong or could be better, by what it is about."""
    code, answer = ctl.json("doctor", *words, *(["-h", host] if host else []), advance=60 if harness.clock.current else 0)
    assert answer["healthy"] == (code == YES) == all(f["grade"] != "wrong" for f in answer["findings"]), answer
    found = {}
    for f in answer["findings"]:
        if f["grade"] != "ok":
            found[f["about"], f["grade"]] = f"{found.get((f['about'], f['grade']), '')}{f['text']}\n"
    return code, found


def urls(nodes):
    return ",".join(node.url for node in nodes)


def answers(agent):
    try:
        return agent.http("GET", "/livez")[0] == 200
    except OSError:
        return False


def address(node):
    return f"127.0.0.1:{node.port}"


def is_new(node):
    """From 7.0 on: before, scripts may write to a server that lacks replicas, and agents use nothing else there."""
    return node.knows("pexpiretime")


def test_a_deployment_that_is_well_stays_as_it_is(agents, servers, clock):  # noqa: F811
    nodes = servers(3, "--appendonly", "yes")
    fresh = [node.call("DBSIZE") for node in nodes]
    nobody = Electctl()
    assert findings(nobody, "--redis", urls(nodes), host=f"127.0.0.1:{free_port()}")[0] == NO  # it was named
    assert [node.call("DBSIZE") for node in nodes] == fresh == [0, 0, 0]
    ctl = Electctl(agents("a", **on(nodes)).start(), agents("b", **on(nodes)).start())
    code, found = findings(ctl, "--redis", urls(nodes))
    assert code == YES and (found == {} if is_new(nodes[0]) else "before Redis 7.0" in found.pop(("redis", "note")) and found == {}), found
    code, out, _ = ctl.run("doctor", "--redis", urls(nodes), advance=60)
    assert code == YES and out.count("ok ") == 11 and out.count("local connection is not encrypted") == 5 and "key layout flat" in out


def test_a_command_that_agents_do_without_is_no_fault(agents, servers, clock):  # noqa: F811
    [node] = servers(1)
    if is_new(node):
        node.call("ACL", "SETUSER", "default", "-pexpiretime")
        code, found = findings(Electctl(agents(**on([node])).start()), "--redis", node.url)
        assert code == YES and "PEXPIRETIME is denied" in found[(address(node), "note")], found


def test_each_ill_server_is_told_with_its_cure(agents, servers, clock):  # noqa: F811
    nodes = servers(5)
    ctl = Electctl(agents(**on(nodes)).start())
    nodes[0].call("CONFIG", "SET", "maxmemory", "1gb")
    nodes[0].call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    nodes[1].call("ACL", "SETUSER", "default", "-subscribe")
    nodes[2].call("CONFIG", "SET", "min-replicas-to-write", "3")
    nodes[3].kill()
    nodes[4].call("CONFIG", "SET", "requirepass", "secret")
    code, found = findings(ctl, "--redis", urls(nodes))
    assert code == NO
    for node, words in zip(nodes, ("use noeviction", "lists the required permissions", "min-replicas-to-write",
                                   "Connection refused", "use redis://user:password@host")):
        if node is not nodes[2] or is_new(nodes[0]):
            assert words in found[(address(node), "wrong")], found
    assert "no quorum: 3 of 5" in found[("redis", "wrong")]


@pytest.mark.thorough
def test_addresses_must_be_as_many_servers(agent, servers, clock):  # noqa: F811
    nodes = servers(3)
    turns = itertools.cycle([node.port for node in nodes[:2]])
    listener = lead_to(lambda: next(turns))
    balancer = listener.getsockname()[1]
    _, found = findings(Electctl(agent), "--redis", f"redis://127.0.0.1:{balancer},{nodes[2].url},redis://localhost:{nodes[2].port}")
    assert "leads to several Redis servers" in found[(f"127.0.0.1:{balancer}", "wrong")]
    assert f"the same server as 127.0.0.1:{nodes[2].port}" in found[(f"localhost:{nodes[2].port}", "wrong")]
    listener.close()


@pytest.mark.thorough
def test_layouts_and_places_that_do_not_fit(agent, servers, clock):  # noqa: F811
    nodes = servers(3)
    for node, layout in zip(nodes, ("flat", "flat", "kind")):
        node.call("HSET", "ela/info/node", "layout", layout)
    nodes[0].call("SET", "ela/info/shards", "2 of 3")
    nodes[2].call("SET", "ela/info/shards", "1 of 1 kind")
    _, found = findings(Electctl(agent), "--redis", urls(nodes))
    assert "2 servers use flat and 1 use kind" in found[("redis", "wrong")]
    assert "was shard 2 of 3 and is now configured as 1 of 1" in found[(address(nodes[0]), "wrong")]
    assert "the server uses kind and this process uses flat" in found[(address(nodes[2]), "wrong")]
    assert (address(nodes[1]), "wrong") not in found


@pytest.mark.thorough
def test_a_proxy_that_holds_events_back_is_found(agent, tmp_path):
    for to_agent, code in (("", YES), ("proxy_ignore_headers X-Accel-Buffering;", NO)):
        proxy = Proxy("nginx", tmp_path / f"nginx-{code}", agent, to_agent)
        try:
            about = f"127.0.0.1:{proxy.http_port}"
            got, found = findings(Electctl(agent), host=about)
            assert got == code and ("proxy_buffering off" in found.get((about, "wrong"), "")) == (code == NO), found
        finally:
            proxy.stop()


def test_agents_that_are_none_not_ready_or_stand_by(agents, servers, clock):  # noqa: F811
    [node] = servers(1)
    waiting = agents("waiting", REDIS_URLS=f"redis://127.0.0.1:{free_port()}", DRIVER="redis").spawn()
    standing = agents("standing", DEFAULT_STATE="standby").start()
    _, found = findings(Electctl(standing))
    assert "control set-status active" in found[(f"127.0.0.1:{standing.http_port}", "note")]
    wait_for(lambda: answers(waiting), "the agent to answer")
    assert "agent not ready: " in findings(Electctl(waiting))[1][(f"127.0.0.1:{waiting.http_port}", "wrong")]
    assert "agent unreachable" in findings(Electctl(standing), host=address(node))[1][(address(node), "wrong")]


@pytest.mark.repetition
def test_it_waits_until_a_server_that_was_restarted_counts_again(agents, servers):  # noqa: F811
    nodes = servers(3)
    ctl = Electctl(*(agents(name, **on(nodes)).start() for name in ("a", "b")))
    assert ctl.run("doctor", "--wait", "1m")[0] == YES
    nodes[1].kill()
    code, out, _ = ctl.run("doctor", "--wait", "10ms")
    assert code == NO and f"node {address(nodes[1])} is down" in out
    nodes[1].start()
    code, out, _ = ctl.run("doctor", "--wait", "1m")
    assert code == YES and "recovering" not in out and out.count(", ready, ") == 2


@pytest.mark.parametrize("words, cure", [(["--redis", "redis://a:secret@x,redis://y"], "must be odd"), (["--redis", "http://x"], "redis://")])
def test_urls_of_no_deployment_are_wrong_use(agent, words, cure):
    code, _, err = Electctl(agent).run("doctor", *words)
    assert code == WRONG_USE and cure in err and "secret" not in err


def test_leaders_are_not_listed_if_the_agent_would_have_to_copy_too_many(agents):
    agent = agents(DRIVER=None, EMBEDDED_PATH=None, STORE="memory", LOG_LEVEL="warning").start()
    body = '{"candidate":"a","term":3600000}'

    def elect(kind, count):
        with socket.create_connection(("127.0.0.1", agent.http_port), timeout=60) as connection:
            for start in range(0, count, 100):
                numbers, received = range(start, min(start + 100, count)), b""
                connection.sendall("".join(f"POST /election/{kind}/{n} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}"
                                           for n in numbers).encode())
                while received.count(b'"elected":true') < len(numbers):
                    received += (data := connection.recv(65536))
                    assert data

    elect("orders", 50_000)
    assert findings(Electctl(agent)) == (YES, {})
    elect("payments", 1)
    note = "too many leaders to list, so pauses and disputed leases were not checked\n"
    assert findings(Electctl(agent)) == (YES, {("agents", "note"): note})
