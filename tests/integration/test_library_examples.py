"""The examples of libelection, as a reader starts them: several of them against one redis-server."""
import fcntl
import pathlib
import re
import signal
import socket
import subprocess
import sys

import pytest

from harness.agent import BUILD, SLOW, free_port, wait_for
from harness.terminal import Terminal
from test_tour import ROOT

LEADING = r"leading with token (\d+)"
REFUSED = r"token (\d+): rejected, a newer leader has written"


@pytest.fixture
def start():
    made = []

    def make(example, *arguments, **env):
        terminal = Terminal(BUILD / f"example-{example}", *map(str, arguments), **env)
        made.append(terminal)
        return terminal

    yield make
    for terminal in made:
        terminal.end()


def token(terminal):
    """Of the leadership that it has begun and not ended; 0: it does not lead."""
    lines = re.findall(rf"^(?:{LEADING}|stopped leading)$", terminal.output, re.M)
    return int(lines[-1]) if lines and lines[-1] and terminal.running() else 0


def the_leader(terminals):
    """Waits until somebody leads; never two."""
    def leaders():
        return [terminal for terminal in terminals if token(terminal)]

    found = wait_for(leaders, "a leader: " + repr([terminal.output for terminal in terminals]))
    assert len(found) == 1, [terminal.output for terminal in terminals]
    return found[0]


def test_ctrl_c_resigns_and_the_lease_expires_after_kill_9(redis, start, clock):
    nodes = [start("minimal", name, redis.url) for name in "abc"]
    first = the_leader(nodes)
    first_token = token(first)
    [key] = redis.call("KEYS", "*/tenure/*")
    assert str(first_token) in redis.call("GET", key)
    assert first.ctrl_c() == 0, first.output
    assert first.output.endswith("stopped leading\n") and str(first_token) not in (redis.call("GET", key) or "")
    second = the_leader(nodes)
    second_token = token(second)
    assert second_token > first_token
    second.kill()
    clock.advance(3)
    assert token(the_leader(nodes)) > second_token


def is_running(pid: str) -> bool:
    try:
        return ") Z " not in pathlib.Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return False


@pytest.mark.parametrize("ending", ["SIGTERM", "crash", pytest.param("ignored SIGTERM", marks=pytest.mark.thorough)])
def test_the_child_ends_with_the_leadership(redis, start, ending):
    """The child is not a shell, because a shell can reset its own signal mask."""
    ignore = "signal(SIGTERM, SIG_IGN);" if ending == "ignored SIGTERM" else ""
    script = f"import os; from signal import *; signal(SIGHUP, SIG_IGN); {ignore} print(os.getpid(), len(pthread_sigmask(SIG_BLOCK, []))); pause()"
    parent = start("child", "a", redis.url, sys.executable, "-c", script)
    pid, blocked_signals = parent.says(r"(\d+) (\d+)").groups()
    assert blocked_signals == "0" and is_running(pid)
    if ending == "crash":
        parent.kill()
        wait_for(lambda: not is_running(pid), "the child to exit")
    else:
        parent.signal(signal.SIGTERM)
        assert parent.ended() == 0 and not is_running(pid)


@pytest.mark.parametrize("command, message", [
    (["no-such-command"], "no-such-command exited with status 127; check that it exists and is executable"),
    (["sh", "-c", "exit 3"], "sh exited with status 3"),
    (["sh", "-c", "kill -KILL $$"], "sh was terminated by signal 9"),
])
def test_the_childs_exit_is_reported(redis, start, command, message):
    start("child", "a", redis.url, *command).says(message)


def test_a_wrong_setting_is_named():
    said = subprocess.run([BUILD / "example-minimal", "a", "http://127.0.0.1"], capture_output=True, text=True, timeout=10 * SLOW)
    assert said.returncode == 1
    assert "http" in said.stderr and "redis" in said.stderr


def test_a_server_that_is_not_there_is_named_and_sigterm_ends_the_program_all_the_same(start):
    port = free_port()
    node = start("minimal", "a", f"redis://127.0.0.1:{port}")
    node.says(rf".*cannot connect to 127\.0\.0\.1:{port}.*")
    node.signal(signal.SIGTERM)
    assert node.ended() == 0


def test_the_manual_shows_the_minimal_example_and_it_is_short():
    code = (ROOT / "examples/c/minimal.c").read_text()
    assert f"```c\n{code}```\n" in (ROOT / "docs/clients/c.md").read_text()
    body = re.sub(r"/\*.*?\*/", "", code, flags=re.S)
    assert len(re.findall(r"[;{](?= *$)", re.sub(r"#.*", "", body), re.M)) <= 27


@pytest.mark.repetition
def test_of_a_pair_the_better_one_leads_while_it_lives(redis, start, clock):
    spare = start("priority", "spare", 2, redis.url)
    tokens = [int(spare.says(LEADING)[1])]
    main = start("priority", "main", 1, redis.url)
    tokens.append(int(main.says(LEADING)[1]))
    spare.says(f"stopped, token {tokens[0]}")  # test_library_safety.py checks the order, with timestamps
    spare.says("leader: main")
    after = len(spare.output)
    main.kill()
    clock.advance(4)
    tokens.append(int(spare.says(LEADING, after)[1]))
    main = start("priority", "main", 1, redis.url)
    tokens.append(int(main.says(LEADING)[1]))
    assert main.ctrl_c() == 0
    assert main.output.endswith(f"stopped, token {tokens[3]}\n") or f"stopped, token {tokens[3]}\n" in main.output
    assert tokens == sorted(set(tokens))


def test_one_program_goes_either_way_to_the_same_election(redis, agents, start):
    agent = agents(DRIVER="redis", REDIS_URLS=redis.url).start()
    direct = start("either", "direct", "--redis", redis.url)
    direct.says(LEADING)
    other = start("either", "other", "--agent", f"127.0.0.1:{agent.http_port}")
    other.says("leader: direct")
    assert direct.ctrl_c() == 0
    assert int(other.says(LEADING)[1]) > int(re.search(LEADING, direct.output)[1])
    assert subprocess.run([BUILD / "example-either", "a", "--file", "x"], capture_output=True, timeout=10 * SLOW).returncode == 2


def test_a_fenced_file_refuses_a_leader_that_was_stopped_in_the_middle_of_a_write(redis, start, clock, tmp_path):
    file = tmp_path / "file"
    nodes = {name: start("fenced", name, file, redis.url) for name in ("a", "b")}
    first, first_token = next(iter(wait_for(lambda: written(file), "a line").items()))
    second = "b" if first == "a" else "a"
    with open(file) as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        wait_for(lambda: waits_for_a_lock(nodes[first].process.pid), "the leader to be in the middle of its write")
        nodes[first].pause()
    # The example steps down after 0.5 s without a renewal, so the usual step would leave it only 0.1 s.
    clock.wait_for(lambda: written(file).get(second), "the other's line", 20, step=0.05)
    nodes[first].signal(signal.SIGCONT)
    assert int(nodes[first].says(REFUSED)[1]) == first_token
    tokens = [int(line.split()[0]) for line in file.read_text().splitlines()]
    assert tokens == sorted(tokens) and set(tokens) == {first_token, written(file)[second]}
    assert all(node.ctrl_c() == 0 for node in nodes.values())


def test_a_leader_that_is_refused_steps_down_and_half_a_line_is_left_behind(redis, start, tmp_path):
    file = tmp_path / "file"
    node = start("fenced", "a", file, redis.url)
    late = wait_for(lambda: written(file), "a line")["a"] + 10**9
    with open(file, "a") as out:
        out.write(f"{late} somebody\n12")
    first = node.says(REFUSED)
    assert int(node.says(REFUSED, first.end())[1]) > int(first[1])  # it stood again
    assert file.read_text().endswith(f"{late} somebody\n12")
    file.write_text("12")
    wait_for(lambda: re.fullmatch(r"12\n(\d{16} a\n)+", file.read_text()), "lines behind the half one")


def waits_for_a_lock(pid):
    return re.search(rf"-> FLOCK .* {pid} ", pathlib.Path("/proc/locks").read_text())


def written(file):
    """{name: token} of the lines of the file."""
    text = file.read_text() if file.exists() else ""
    return {line.split()[1]: int(line.split()[0]) for line in text.splitlines(keepends=True) if line.endswith("\n")}


class Manager:
    """The side of systemd: a socket, and what the service said there."""

    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(path)
        self.socket.settimeout(20 * SLOW)

    def hears(self, *wanted):
        """Waits for these, in this order; what comes between is no matter."""
        heard = []
        for pattern in wanted:
            while True:
                heard.append(self.socket.recv(4096).decode())
                if re.fullmatch(pattern, heard[-1]):
                    break
        return heard


@pytest.mark.parametrize("name_space", ["path", "abstract"])
def test_a_service_tells_systemd_when_it_is_ready_and_who_leads(redis, start, clock, tmp_path, name_space):
    a, b = Manager(str(tmp_path / "a")), Manager(f"\0{tmp_path}/b" if name_space == "abstract" else str(tmp_path / "b"))
    first = start("service", "alpha", redis.url, NOTIFY_SOCKET=str(tmp_path / "a"))
    a.hears("STATUS=standing by, leader unknown", "READY=1")
    a.hears(r"STATUS=leading with token \d+")
    second = start("service", "beta", redis.url, NOTIFY_SOCKET=("@" if name_space == "abstract" else "") + str(tmp_path / "b"))
    heard = b.hears("STATUS=standing by, leader: alpha")
    assert "READY=1" in heard  # a stand-by is ready, too
    first.signal(signal.SIGTERM)
    a.hears("STOPPING=1")
    assert first.ended() == 0
    b.hears(r"STATUS=leading with token \d+")
    redis.kill()
    clock.advance(2)
    b.hears("STATUS=standing by, leader: none")
    assert second.running()


def test_a_service_works_without_systemd_and_says_when_it_cannot_be_told(redis, start, tmp_path):
    assert start("service", "alpha", redis.url, NOTIFY_SOCKET="").says(r".*elected.*")
    assert start("service", "beta", redis.url, NOTIFY_SOCKET=str(tmp_path / "nobody")).says(r".*/nobody: No such file or directory")


def test_the_unit_starts_the_service_as_its_head_says():
    unit = dict(line.split("=", 1) for line in (ROOT / "examples/c/election-service.service").read_text().splitlines() if "=" in line and line[0] != "#")
    assert unit["Type"] == "notify"
    program, node, urls = unit["ExecStart"].split()
    assert program.endswith("/election-service") and node == "%H" and urls.count("redis://") == 3
    assert "-o election-service " in (ROOT / "examples/c/service.c").read_text()
