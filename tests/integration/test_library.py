"""libelection, directly on real Redis servers and through agents: leadership, and every way in which nodes and servers go wrong."""
import os
import pathlib
import re
import signal
import subprocess

import pytest

from harness.agent import BUILD, SLOW, VARIANT, free_port, wait_for
from harness.election_fixtures import TTL, directly, node, on_redis, redis_fault, pair, servers, way  # noqa: F401
from harness.program import compiler
from test_redis import allow
from test_redis_tls import pki  # noqa: F401 (a fixture)


def test_a_killed_leader_is_replaced_within_its_lease(servers, node, clock):
    _, a, b = pair(servers, node, ttl=TTL)
    a.kill()
    clock.advance(TTL / 2000)
    assert b.find("start") is None
    b.advance_to("start", seconds=TTL / 2000 + 1)


def test_a_stopped_process_is_no_leader_when_it_comes_back(servers, node, clock):
    _, a, b = pair(servers, node, ttl=TTL)
    a.pause()
    started = b.advance_to("start")[1]
    after = len(a.lines)
    a.go_on()
    assert a.ask("leader?", "leader ") == "leader 0 0"
    assert a.wait("over", after)[1] > started  # it slept when it ended; the first thing it saw
    a.wait("stopped", after)
    assert b.leads()


@redis_fault
@pytest.mark.repetition
def test_a_minority_of_servers_may_vanish_and_return_empty(servers, node, clock):
    nodes, a, b = pair(servers, node, 3, ttl=TTL)
    nodes[0].kill()
    clock.advance(2)
    nodes[0].start()
    clock.wait_for(lambda: nodes[0].call("KEYS", "*tenure*"), "the lease to be restored on the empty server")
    clock.advance(5)
    nodes[1].pause()
    clock.advance(TTL / 1000 + 1)
    nodes[1].go_on()
    assert a.leads() and a.find("over") is None and b.find("start") is None


@pytest.mark.repetition(quick="directly")
def test_a_server_that_restarts_empty_is_used_again(servers, node, clock):
    one = servers(1)
    a = node(one, "a", ttl=TTL)
    started = a.wait("start")[0]
    for _ in range(2):
        one[0].kill()
        a.advance_to("over", started)
        one[0].start()
        started = a.advance_to("start", a.wait("stopped", started)[0])[0]


@directly
def test_the_documented_rights_are_enough(servers, node):
    nodes = servers(3)
    for server in nodes:
        allow(server, "+zrem", prefix="billing")
    urls = ",".join(f"redis://ela:pw@127.0.0.1:{server.port}" for server in nodes)
    a = node(urls, "a", priority=2)
    a.wait("start")
    better = node(urls, "better", priority=1)
    better.wait("start")
    better.ask("close", "closed")
    for one in (a, better):
        assert not any("NOPERM" in text for _, text in one.lines), one.lines


@directly
def test_an_on_start_that_returned_leads_on(servers, node):
    a = node(servers(1), "a", start=0)
    a.wait("start")
    assert a.leads()
    assert a.find("stop") is None
    a.ask("close", "closed")
    assert [text.split()[0] for text in a.callbacks()] == ["start", "stop", "stopped"]


@directly
@pytest.mark.parametrize("loop", [0, 1])
def test_inside_a_callback_it_cannot_be_closed(servers, node, loop):
    a = node(servers(1), "a", inside=1, **({"loop": 1} if loop else {}))
    a.wait("start")
    a.ask("close", "closed 0 0")
    said = [text for _, text in a.lines if text.startswith("inside")]
    assert len(said) >= 2 and set(said) == {"inside 5 5 5"}


@directly
def test_a_child_of_fork_is_never_leader(servers, node):
    a = node(servers(1), "a")
    a.wait("start")
    assert a.ask("fork", "parent ") == "parent 1"
    assert a.find("child leader ")[2] == "child leader 0 0 html 0"
    assert a.find("child refuses ")[2] == "child refuses 8 8 8 8 10 8 8"


@on_redis
def test_followers_see_the_metadata_of_each_leader(redis, node, way):
    settings = {"ttl": 60000} if way == "agent" else {"ttl": 60000, "store": redis.url}
    a = node([redis], "a", metadata="10.0.0.5:9000", **settings)
    a.wait("start")
    b = node([redis], "b", metadata="other", **settings)
    b.wait("change a ")
    assert b.ask("stats", "metadata") == "metadata 10.0.0.5:9000"
    a.tell("down")
    a.wait(f"change b {b.token()}")
    assert [one.ask("stats", "metadata") for one in (a, b)] == ["metadata other"] * 2
    c = node([redis], "c", **settings)
    c.wait("change b ")
    b.tell("down")
    a.wait(f"change c {c.token()}")
    assert a.ask("stats", "metadata") == "metadata "


@pytest.mark.repetition(quick="directly")
def test_the_more_wanted_node_gets_leadership_without_a_gap(servers, node, clock):
    nodes = servers(1)
    low = node(nodes, "low", priority=5, ttl=TTL)
    low.wait("start")
    started = 0
    for name in "high", "second":
        high = node(nodes, name, priority=1, ttl=TTL)
        assert high.advance_to("start", seconds=5)[1] >= low.wait("over", started)[1]
        low.wait("log 1 election: handed_over", started)
        low.wait(f"change {name} ")
        high.kill()
        started = low.advance_to("start", low.find("stopped", started)[0], seconds=TTL / 1000 + 5)[0]


def test_stats_and_html_show_the_nodes_with_every_value_escaped(servers, node):
    nodes = servers(1)
    a = node(nodes, "<a&'\">", project="<b>")
    a.wait("start")
    b = node(nodes, "b", project="<b>")
    b.wait("log 1 election: joined node=<a&")
    a.wait("log 1 election: joined node=b")
    assert "leader=<a&'\"> " in a.ask("stats", "stats 0") and "self=1 state=leading up=1 nodes=2" in a.find("stats 0")[2]
    a.ask("html", "html-end")
    page = [text for _, text in a.lines if text.startswith("html ")]
    assert page[0] == "html <b>&lt;b&gt;</b>"
    assert page[1].startswith("html Leader: <b>&lt;a&amp;&#39;&quot;&gt;</b>")


def test_a_wrong_configuration_is_refused_in_words():
    rig = BUILD / "tests/unit/client/election_rig"
    for urls, words in (("http://x", "redis"), ("redis://a,redis://b", "odd")):
        done = subprocess.run([rig, urls, "p", "n"], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=30)
        assert done.returncode == 1 and " refused 1 " in done.stdout and words in done.stdout, done.stdout


@pytest.mark.parametrize("where", ["redis", "agent"])
def test_every_allocation_may_fail(redis, agents, where):
    program = BUILD / "tests/unit/client/election_oom"
    if not program.exists():
        assert VARIANT != "release"  # a sanitizer's malloc() cannot be replaced
        return
    url = redis.url if where == "redis" else agents(DRIVER="redis", REDIS_URLS=redis.url, LEASE_MIN_TERM="100ms").start().url
    done = subprocess.run([program, url], capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stdout + done.stderr
    swept = int(done.stdout.split()[1])
    assert swept >= 3, done.stdout  # a sweep that fails nothing proves nothing


@pytest.mark.thorough
def test_every_allocation_of_tls_may_fail(pki):
    """Many OpenSSL can do without; the others are an error of their own, never a wrong file."""
    program = BUILD / "tests/unit/client/election_oom"
    if not program.exists():
        assert VARIANT != "release"
        return
    parts = [subprocess.Popen([program, f"rediss://127.0.0.1:{free_port()}", pki / "ca.crt", str(i), "8"], stdout=subprocess.PIPE, text=True)
             for i in range(8)]
    said = [part.communicate(timeout=120)[0] for part in parts]
    assert all(part.returncode == 0 for part in parts), said
    assert sum(int(words.split()[3]) for words in said) > 200, said


def test_only_its_own_names_can_be_seen():
    library = os.path.realpath(BUILD / "src/client/libelection.so")
    names = subprocess.run(["nm", "-D", "--defined-only", library], capture_output=True, text=True, check=True).stdout.splitlines()
    functions = {line.split()[2] for line in names if line.split()[1] == "T"}
    header = (pathlib.Path(__file__).parents[2] / "include/election.h").read_text()
    declared = set(re.findall(r"^ELECTION_API [^(;]*?\b(\w+)\(", header, re.MULTILINE))
    assert len(declared) >= 20 and all(name.startswith("election_") for name in declared)
    assert functions == {f"{name}@@ELECTION_0" for name in declared}  # no more, no less, in one version
    assert [line for line in names if line.split()[1] not in ("T", "A")] == []  # and no variable
    dynamic = subprocess.run(["readelf", "-d", library], capture_output=True, text=True, check=True).stdout
    assert "Library soname: [libelection.so.0]" in dynamic and "NODELETE" in dynamic


def test_what_would_change_the_process_is_not_even_called():
    """In our own code; libuv's parts for signals, programs and terminals come with it, and nothing of ours asks for them."""
    archives = [BUILD / f"src/{path}" for path in ("client/libclient.a", "agent_client/libagent_client.a", "http/libhttp_client.a", "store/redis/quorum/libquorum.a",
                                                   "store/redis/libstore_redis.a", "net/libnet.a", "core/libcore.a", "base/libbase.a")]
    assert all(path.exists() for path in archives)
    names = subprocess.run(["nm", "-A", "--undefined-only", *archives], capture_output=True, text=True, check=True).stdout.splitlines()
    calls = {(os.path.basename(line.split(":")[-2]).removesuffix(".o"), line.split()[-1]) for line in names if " U " in line}
    called = {name for _, name in calls}
    assert {"pthread_create", "epoll_ctl", "uv_run"} <= called
    # The flight recorder's handlers are what a daemon asks for, by flight_install().
    assert {file for file, name in calls if name == "sigaction"} <= {"flight.c"}
    assert not called & {"exit", "_exit", "_Exit", "quick_exit", "atexit", "signal", "bsd_signal", "flight_install", "printf", "puts", "putchar", "perror",
                         "vprintf", "setenv", "putenv", "unsetenv", "setlocale", "chdir", "umask", "srand", "rand", "strtok", "localtime",
                         "uv_signal_start", "uv_spawn", "uv_tty_init", "uv_queue_work", "uv_getaddrinfo"}


def test_a_program_can_be_linked_statically(tmp_path):
    """Also one that has functions of the names that the library uses inside."""
    source = tmp_path / "program.c"
    source.write_text("#include <election.h>\nint uv_run(void);\nint uv_run(void) { return 1; }\nvoid *mem_alloc(void);\n"
                      "void *mem_alloc(void) { return 0; }\nint main(void)\n{\n    struct election *e;\n"
                      "    struct election_config c;\n    election_config_init(&c);\n"
                      "    return election_run(&e, &c, 0, 0) == ELECTION_CONFIG && uv_run() ? 0 : 1;\n}\n")
    include = os.path.join(os.path.dirname(__file__), "..", "..", "include")
    sanitizer = {"asan": ["clang-22", "-fsanitize=address,undefined"], "tsan": ["clang-22", "-fsanitize=thread"],
                 "coverage": [compiler(), "--coverage"]}.get(VARIANT, ["cc"])
    program = tmp_path / "program"
    archive = BUILD / "src/client/libelection.a"
    flags = subprocess.check_output(["pkg-config", "--static", "--libs", "./election.pc"], cwd=BUILD / "meson-private", text=True, timeout=60).split()
    subprocess.run([*sanitizer, "-I", include, "-o", program, source, *(archive if flag == "-lelection" else flag for flag in flags)],
                   check=True, timeout=120)
    subprocess.run([program], check=True, timeout=30)


@pytest.mark.parametrize("standard", ["c99", "c2x", "c++98", "c++11"])
def test_the_header_is_clean_in_each_standard(standard):
    source = ("#include <election.h>\nint main(void)\n{\n    struct election_config config;\n    election_config_init(&config);\n"
              "    return election_is_leader(NULL) ? 1 : 0;\n}\n")
    include = os.path.join(os.path.dirname(__file__), "..", "..", "include")
    subprocess.run(["g++", "-x", "c++" if "+" in standard else "c", f"-std={standard}", "-Wall", "-Wextra", "-Wpedantic", "-Werror", "-fsyntax-only",
                    "-I", include, "-"], input=source, text=True, check=True, timeout=120)


def test_closed_standard_streams_do_not_matter(redis):
    """As daemons close them. What is printed must not go into a connection, nor libuv end the program."""
    program = subprocess.Popen(["bash", "-c", 'exec "$@" <&- >&- 2>&-', "-", str(BUILD / "example-minimal"), "a", redis.url])
    try:
        wait_for(lambda: redis.call("KEYS", "*tenure*"), "it to lead")
        assert program.poll() is None
        program.send_signal(signal.SIGINT)
        assert program.wait(20 * SLOW) == 0
    finally:
        program.kill()
