"""`election-agent exec`: the command's environment, processes and signals, and the life of its private agent."""
import contextlib
import functools
import json
import os
import pathlib
import re
import signal
import socket
import ssl
import subprocess
import sys
import urllib.error
import urllib.request

import pytest

from harness import certificates
from harness.agent import BUILD, free_port, wait_for
from harness.postgres import Postgres
from harness.program import PATIENCE, SANITIZER, VARIANT, Program
from harness.terminal import Terminal

AGENT = BUILD / "election-agent"
ELECTCTL = BUILD / "electctl"
LEASE = {"candidate": "alice", "term": 600_000}

# Prints its state and each signal, and exits with status 7 at the end of its input.
COMMAND = """
import json, os, signal, sys
for number in signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2:
    signal.signal(number, lambda number, _: os.write(1, b"signal %d\\n" % number))
os.write(1, b"state %s\\n" % json.dumps({"pid": os.getpid(), "env": dict(os.environ)}).encode())
while os.read(0, 1):
    pass
sys.exit(7)
"""

# Runs its arguments under a seccomp filter in which pidfd_open, system call 434, fails with ENOSYS.
WITHOUT_PIDFD = """
import ctypes, os, struct, sys
rules = [(0x20, 0, 0, 0), (0x15, 0, 1, 434), (0x06, 0, 0, 0x50000 | 38), (0x06, 0, 0, 0x7fff0000)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
prctl = ctypes.CDLL(None).prctl
assert prctl(38, *map(ctypes.c_ulong, (1, 0, 0, 0))) == 0
assert prctl(22, ctypes.c_ulong(2), struct.pack("HP", len(rules), ctypes.addressof(code))) == 0
os.execv(sys.argv[1], sys.argv[1:])
"""


def environment(**variables):
    return {**{name: value for name, value in os.environ.items() if not name.startswith("EA_")}, **variables}


def run(*arguments, env=None, **options):
    """Returns when the agent has also exited, because it shares the command's stderr."""
    result = subprocess.run([AGENT, "exec", *map(str, arguments)], capture_output=True, text=True, timeout=30 * PATIENCE,
                            env=environment(**env or {}), **options)
    assert not SANITIZER.search(result.stderr), result.stderr
    return result


@functools.cache
def opener(context):
    """In Python 3.13, each new opener loads all of the system's CA certificates. Leases would expire during a series of requests."""
    return urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))


def request(url, method="GET", body=None, token=None, context=None):
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    data = json.dumps(body).encode() if body else None
    try:
        with opener(context).open(urllib.request.Request(url, data, headers, method=method), timeout=15 * PATIENCE) as reply:
            return reply.status, reply.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()


class Command(Program):
    name = "the command"

    def __init__(self, directory, flags, prefix=(), env=None, **options):
        super().__init__()
        self.marker = str(directory / str(free_port()))
        self.run(*prefix, AGENT, "exec", *flags, "--", sys.executable, "-c", COMMAND, self.marker, stdin=subprocess.PIPE, cwd=directory,
                 env=environment(**env or {}), start_new_session=True, **options)
        line = self.wait_for(lambda: next((line for line in self.log if line.startswith("state ")), None), "the command to start")
        self.state = json.loads(line.removeprefix("state "))
        self.env = self.state["env"]

    def call(self, method, path, body=None):
        return request(self.env["ELECTION_ENDPOINTS"] + path, method, body, self.env["ELECTION_BEARER"])

    def processes(self, name=None):
        """The IDs of the command, the supervisor and the agent, or of those with this name."""
        found = []
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            try:
                if self.marker.encode() in (process / "cmdline").read_bytes() and name in (None, (process / "comm").read_text().strip()):
                    found.append(int(process.name))
            except OSError:
                pass
        return found

    def warnings(self):
        """The agent's log, except for leader changes and the stalls that a busy machine causes."""
        return [line for line in self.log if not line.startswith(("state ", "signal ")) and not re.search("event loop stalled|leader changed", line)]

    def finish(self):
        self.process.stdin.close()
        status = self.ended()
        wait_for(lambda: not self.processes(), "the agent and its supervisor to exit")
        assert not SANITIZER.search(self.output), self.output
        return status


@pytest.fixture
def start(tmp_path):
    commands = []

    def make(*flags, **options):
        commands.append(Command(tmp_path, flags, **options))
        return commands[-1]

    yield make
    for command in commands:
        command.finish()


@pytest.fixture(params=["pidfd", "proc"])
def kernel(request):
    """A command prefix for a kernel with or without pidfd_open()."""
    return () if request.param == "pidfd" else (sys.executable, "-c", WITHOUT_PIDFD)


# --- the command ---


def test_the_command_replaces_the_process_and_leaves_nothing_behind(start, tmp_path, kernel):
    command = start("--store=memory", prefix=kernel)
    assert command.state["pid"] == command.pid
    assert command.call("POST", "/election/job", LEASE)[0] == 200
    assert command.finish() == 7
    assert command.warnings() == []
    assert list(tmp_path.iterdir()) == []


def test_the_command_inherits_what_it_would_without_exec(tmp_path):
    script = "ls /proc/$$/fd; grep -E '^Sig(Blk|Ign)' /proc/self/status; ulimit -n; cat; printf '<%s>' \"$@\""
    command = ["sh", "-c", script, "sh", "--help", "--", "", "a b"]
    options = {"input": "input\n", "restore_signals": False}
    plain = subprocess.run(command, capture_output=True, text=True, timeout=30, check=True, **options)
    assert run("--store=memory", "--", *command, **options).stdout == plain.stdout


def test_the_command_has_no_child():
    result = run("--store=memory", "--", sys.executable, "-c", "import os; os.waitpid(-1, os.WNOHANG)")
    assert "ChildProcessError" in result.stderr


def test_the_agent_keeps_no_descriptor_or_notification_of_the_command(start, tmp_path):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager, open(tmp_path / "lock", "w") as lock:
        manager.bind(f"\0{tmp_path.name}-{os.getpid()}")
        address = f"@{tmp_path.name}-{os.getpid()}"
        command = start("--store=memory", pass_fds=[lock.fileno()], env={"NOTIFY_SOCKET": address, "LISTEN_FDS": "1"})
        assert command.call("GET", "/status")[0] == 200
        assert (command.env["NOTIFY_SOCKET"], command.env["LISTEN_FDS"]) == (address, "1")
        for name in "agent-monitor", "election-agent":
            [pid] = command.processes(name)
            files = {path.name: os.path.realpath(path) for path in pathlib.Path(f"/proc/{pid}/fd").iterdir() if int(path.name) < 6}
            assert files["0"] == files["1"] == "/dev/null"
            with contextlib.suppress(FileNotFoundError):
                assert not os.path.samefile(f"/proc/{pid}/fd/{lock.fileno()}", lock.name)
        command.finish()
        with pytest.raises(BlockingIOError):
            manager.recv(100, socket.MSG_DONTWAIT)


@pytest.mark.parametrize("program, content, mode, status, message", [
    ("no-such-program", None, 0, 127, 'cannot run "no-such-program": command not found'),
    ("./script", "#!/bin/sh\n", 0o644, 126, 'cannot run "./script": Permission denied'),
    ("./script", "#!/bin/sh\r\n", 0o755, 127, "its interpreter does not exist"),
    ("script", "#!/missing/python\n", 0o755, 127, "its interpreter does not exist"),
    ("script", "#!/bin/sh\n", 0o644, 126, 'cannot run "script": Permission denied'),
])
def test_a_command_that_cannot_run_is_reported(tmp_path, program, content, mode, status, message):
    if content:
        subprocess.run(["sh", "-c", f"cat >script && chmod {mode:o} script"], input=content.encode(), cwd=tmp_path, timeout=30, check=True)
    result = run("--store=memory", "--", program, cwd=tmp_path, env={"PATH": str(tmp_path)})
    assert result.returncode == status and message in result.stderr


def test_a_missing_command_is_reported_although_path_has_unusable_entries(tmp_path):
    (tmp_path / "private").mkdir(0)
    (tmp_path / "file").touch()
    result = run("--store=memory", "--", "missing", env={"PATH": f"{tmp_path}/private:{tmp_path}/file"})
    (tmp_path / "private").rmdir()
    assert result.returncode == 127 and "command not found" in result.stderr


# --- settings and variables ---


@pytest.mark.parametrize("arguments, env, message", [
    (["--", "echo", "ran"], {}, "exec requires a store"),
    (["--", "echo", "ran"], {"EA_STORE": ""}, "exec requires a store"),
    (["--store=", "--embedded.path=db", "--", "echo", "ran"], {}, "exec requires a store"),
    (["--store=memory", "echo", "ran"], {}, "exec requires -- and a command"),
    (["--store=memory", "--"], {}, "exec requires -- and a command"),
    ([], {}, "exec requires -- and a command"),
    (["--stor=memory", "--", "echo", "ran"], {}, "unknown flag --stor"),
    (["--store=memory", "--bind=unix:/tmp/socket", "--", "echo", "ran"], {}, "--bind: exec cannot listen on a Unix socket"),
    (["--store=rediss://127.0.0.1:1", "--redis.tls.ca=missing.crt", "--", "echo", "ran"], {}, "missing.crt"),
])
def test_the_command_does_not_start_after_a_mistake(tmp_path, arguments, env, message):
    result = run(*arguments, env=env, cwd=tmp_path)
    assert (result.returncode, result.stdout) == (78, "") and message in result.stderr
    assert "starting it again" not in result.stderr and list(tmp_path.iterdir()) == []


def test_the_dotenv_file_of_the_application_is_not_read(tmp_path):
    (tmp_path / ".env").write_text("EA_STORE=memory\n")
    assert "exec requires a store" in run("--", "true", cwd=tmp_path).stderr


def test_the_defaults_of_a_private_agent_can_be_printed():
    printed = run("--store=memory", "--print-config").stdout
    assert all(text in printed for text in ("threads: 1", "log_level: warning", "bind: localhost"))
    assert "election-agent exec --store=URL" in run("--help").stdout


def test_a_port_setting_without_effect_causes_a_warning():
    result = run("--", "true", env={"EA_STORE": "memory", "EA_HTTP_PORT": "1"})
    assert result.returncode == 0 and "EA_HTTP_PORT has no effect with exec; set admin.port" in result.stderr


def test_conflicting_variables_are_removed_and_electctl_uses_the_agent():
    inherited = {"ELECTION_BEARER_FILE": "missing", "ELECTION_TLS_CA": "missing", "ELECTION_TLS_CERT": "missing", "ELECTION_TLS_KEY": "missing",
                 "ELECTCTL_STORE": "redis://127.0.0.1:1",
                 "ELECTCTL_REDIS": "redis://127.0.0.1:1", "ELECTCTL_TLS_CA": "missing", "ELECTCTL_TLS_CERT": "missing",
                 "ELECTCTL_TLS_KEY": "missing", "ELECTION_ENDPOINTS": "local://", "ELECTCTL_HOST": "127.0.0.1:1"}
    result = run("--store=memory", "--", ELECTCTL, "run", "job", "--", "env", env=inherited)
    assert result.returncode == 0, result.stderr
    seen = dict(line.partition("=")[::2] for line in result.stdout.splitlines())
    assert seen.keys() & inherited.keys() == {"ELECTION_ENDPOINTS", "ELECTCTL_HOST"}
    assert seen["ELECTION_ENDPOINTS"].startswith("http://127.0.0.1:") and seen["ELECTION_NAME"] == "job"


def test_each_agent_accepts_only_its_own_token(start):
    first, second = start("--store=memory"), start("--store=memory")
    for token in None, second.env["ELECTION_BEARER"]:
        assert request(first.env["ELECTION_ENDPOINTS"] + "/election/job", "POST", LEASE, token)[0] == 401
    assert first.call("POST", "/election/job", LEASE)[0] == 200


# --- signals ---


def test_a_signal_to_the_group_reaches_the_command_once_and_never_stops_the_agent(start):
    command = start("--store=memory")
    assert command.call("POST", "/election/job", LEASE)[0] == 200
    processes = command.processes()
    numbers = [signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2]
    for number in numbers:
        os.killpg(command.pid, number)
        for pid in set(processes) - {command.pid}:  # as systemd does
            os.kill(pid, number)
        command.wait_for(lambda: f"signal {number:d}" in command.log, f"signal {number}")
        assert "alice" in command.call("GET", "/election/job")[1]
    assert command.processes() == processes and len(processes) == 3
    assert command.finish() == 7
    assert [line for line in command.log if line.startswith("signal")] == [f"signal {number:d}" for number in numbers]
    assert command.warnings() == []


# Resigns when it is asked to stop.
RESIGNING = f"""trap '"{ELECTCTL}" elect resign job alice && exit 6' INT TERM
"{ELECTCTL}" elect campaign job alice 10m >/dev/null && echo leading && while :; do sleep 0.05; done"""


def test_the_command_can_resign_after_ctrl_c():
    terminal = Terminal(AGENT, "exec", "--store=memory", "--", "sh", "-c", RESIGNING)
    try:
        terminal.says("leading")
        assert terminal.ctrl_c() == 6, terminal.output
    finally:
        terminal.end()


@pytest.mark.skipif(os.getuid() != 0, reason="only root can create PID namespaces")
@pytest.mark.thorough
def test_the_command_can_resign_as_pid_1(kernel):
    container = Program().run("unshare", "--pid", "--fork", "--kill-child", "--mount-proc", *kernel, AGENT, "exec", "--store=memory", "--",
                              "sh", "-c", "echo pid $$; " + RESIGNING, env=environment())
    try:
        container.wait_for(lambda: "leading" in container.log, "the election")
        init = subprocess.run(["pgrep", "-P", str(container.pid)], capture_output=True, timeout=30, check=True).stdout
        os.kill(int(init), signal.SIGTERM)
        assert container.ended() == 6 and "pid 1" in container.log, container.output
    finally:
        container.kill()


# --- failures ---


def test_a_killed_agent_restarts_and_the_leader_keeps_its_lease(start, tmp_path, kernel):
    command = start(f"--store=embedded:{tmp_path}/db", prefix=kernel)
    granted = json.loads(command.call("POST", "/election/job", LEASE)[1])
    for _ in range(3):
        [agent] = command.processes("election-agent")
        os.kill(agent, signal.SIGKILL)
        wait_for(lambda: agent not in command.processes(), "the agent to exit")
        status, body = command.call("PATCH", "/election/job", {"leader": "alice", "term": 600_000})  # without a retry
        assert status == 200 and json.loads(body)["token"] == granted["token"]
    command.finish()
    assert len(command.warnings()) == 3 and all("the election agent died; starting it again" in line for line in command.warnings())


def test_a_failed_restart_is_retried(start, tmp_path):
    command = start(f"--store=embedded:{tmp_path}/db")
    [agent] = command.processes("election-agent")
    (tmp_path / "db").rename(tmp_path / "saved")
    (tmp_path / "db").touch()
    os.kill(agent, signal.SIGKILL)
    command.wait_for(lambda: "cannot start" in command.output, "the restart to fail")
    (tmp_path / "db").unlink()
    assert command.call("GET", "/elections")[0] == 200


@pytest.mark.parametrize("limit, status", [(383, 200), (384, 503), (512, 200)])
def test_descriptors_are_reserved_only_if_half_remain_for_connections(start, limit, status):
    command = start("--store=memory", prefix=("prlimit", f"--nofile={limit}"))
    port = int(command.env["ELECTION_ENDPOINTS"].rpartition(":")[2])
    with contextlib.ExitStack() as stack:
        for _ in range(200):
            stack.enter_context(socket.create_connection(("127.0.0.1", port), timeout=15 * PATIENCE))
        assert command.call("POST", "/election/job", LEASE)[0] == status


def test_the_agent_serves_and_stops_without_its_supervisor(start):
    command = start("--store=memory")
    [supervisor] = command.processes("agent-monitor")
    os.kill(supervisor, signal.SIGKILL)
    wait_for(lambda: supervisor not in command.processes(), "the supervisor to exit")
    assert command.call("POST", "/election/job", LEASE)[0] == 200
    assert command.finish() == 7


def test_the_agent_stops_when_the_command_is_killed_and_not_yet_reaped(start, kernel):
    command = start("--store=memory", prefix=kernel)
    os.kill(command.pid, signal.SIGKILL)
    command.reader.join(20 * PATIENCE)
    assert not command.reader.is_alive()
    assert command.finish() == -signal.SIGKILL


@pytest.mark.skipif(VARIANT != "release", reason="sanitizers need descriptors of their own")
@pytest.mark.parametrize("limit", range(6, 11))
def test_a_low_descriptor_limit_leaves_no_process_behind(tmp_path, limit):
    result = subprocess.run(["prlimit", f"--nofile={limit}", "--core=0", AGENT, "exec", "--store=memory", "--", "echo", "ran"], capture_output=True,
                            text=True, timeout=5 * PATIENCE, cwd=tmp_path, env=environment())  # waits until no process holds stderr
    assert result.returncode != 0 and result.stdout == "" and "election-agent: " in result.stderr


@pytest.mark.parametrize("scheme", ["postgres", "redis"])
@pytest.mark.repetition(quick="redis")
def test_the_command_starts_and_ends_while_the_store_is_silent(start, scheme):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        assert start(f"--store={scheme}://127.0.0.1:{silent.getsockname()[1]}/0").finish() == 7


def test_the_end_of_each_store_outage_is_logged(start):
    def states():
        return re.findall("store is ((?:un)?available)", command.output)

    with Postgres() as database:
        command = start(f"--store={database.start().url()}")
        command.wait_for(lambda: command.call("GET", "/readyz")[0] == 200, "the store")
        for _ in range(2):
            database.shut_down()
            command.wait_for(lambda: states()[-1:] == ["unavailable"], "the report of the outage")
            database.start()
            command.wait_for(lambda: states()[-1] == "available", "the report of the recovery")
        assert states()[0] == "unavailable"


# --- the admin port ---


def test_the_admin_port_is_readable_without_the_token(start):
    port = free_port()
    command = start("--store=memory", f"--admin.port={port}")
    admin = f"http://127.0.0.1:{port}"
    assert command.call("POST", "/election/job", LEASE)[0] == 200
    assert "alice" in request(admin + "/elections")[1]
    assert "election_agent_store_available" in request(admin + "/metrics")[1]
    assert request(admin + "/")[0] == 200
    assert request(admin + "/election/job", "DELETE", {"leader": "alice"})[0] == 405
    assert request(command.env["ELECTION_ENDPOINTS"] + "/elections")[0] == 401
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.2", port))


def test_the_probe_uses_only_the_admin_port(start):
    flags = "--store=memory", f"--admin.port={free_port()}"
    start(*flags)
    wait_for(lambda: run(*flags, "--probe").returncode == 0, "the agent to be ready")
    result = run("--store=memory", f"--http.port={free_port()}", "--probe")
    assert result.returncode == 1 and "exec --probe requires admin.port" in result.stderr


def test_tls_and_a_tokens_file_protect_the_admin_port(start, tmp_path):
    certificates.make(tmp_path, "IP:127.0.0.1")
    made = subprocess.run([AGENT, "--new-token", "observer", "*"], capture_output=True, text=True, timeout=30, check=True)
    (tmp_path / "tokens").write_text(made.stdout.rstrip())
    port = free_port()
    command = start("--store=memory", f"--admin.port={port}", "--tls.cert=server.crt", "--tls.key=server.key", "--auth.tokens_file=tokens")
    context = ssl.create_default_context(cafile=tmp_path / "ca.crt")
    assert command.call("POST", "/election/job", LEASE)[0] == 200
    for path in "/metrics", "/elections":
        assert request(f"https://127.0.0.1:{port}{path}", context=context)[0] == 401
        assert request(f"https://127.0.0.1:{port}{path}", token=made.stderr.strip(), context=context)[0] == 200


@pytest.mark.thorough
def test_an_admin_port_that_stays_in_use_is_reported():
    with socket.create_server(("127.0.0.1", 0)) as other:
        result = run("--store=memory", f"--admin.port={other.getsockname()[1]}", "--", "echo", "ran")
    assert (result.returncode, result.stdout) == (75, "") and result.stderr.count("in use by another process") == 1


@pytest.mark.timed
def test_startup_waits_for_the_previous_agent_to_release_the_admin_port(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as previous:
        command = Program().run(AGENT, "exec", f"--store=embedded:{tmp_path}", f"--admin.port={previous.getsockname()[1]}", "--log_level=info",
                                "--", "echo", "ran", env=environment())
        command.wait_for(lambda: command.output.count('"opened"') >= 2, "a second attempt")
    assert command.ended() == 0 and "ran" in command.log
