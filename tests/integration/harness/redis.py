"""Real Redis servers on free ports, and a client for their protocol that is just enough for tests. EA_TEST_REDIS is the program."""
import os
import pathlib
import signal
import socket
import subprocess

from harness import clock
from harness.agent import free_port, wait_for
from harness.program import NotYet, keep_log, monitor

PROGRAM = os.environ.get("EA_TEST_REDIS", "redis-server")

# PEXPIRETIME; before 7.0 there are only remaining times, and a clock that goes on.
EXPIRY = """
local at = redis.pcall('PEXPIRETIME', KEYS[1])
while type(at) ~= 'number' do
  local before, left, after = redis.call('TIME'), redis.call('PTTL', KEYS[1]), redis.call('TIME')
  local ms = math.floor(before[2] / 1000)
  if before[1] == after[1] and ms == math.floor(after[2] / 1000) then
    at = left < 0 and left or before[1] * 1000 + ms + left
  end
end
return at"""


class RedisError(Exception):
    pass


class Client:
    """One connection. call("GET", "x") returns str, int, None or a list; an error reply is raised."""

    def __init__(self, port, host="127.0.0.1", timeout=10):
        self.socket = socket.create_connection((host, port), timeout=timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")

    def close(self):
        self.file.close()
        self.socket.close()

    def send(self, *words):
        parts = [f"*{len(words)}\r\n".encode()]
        for word in words:
            data = word if isinstance(word, bytes) else str(word).encode(errors="surrogateescape")
            parts += [f"${len(data)}\r\n".encode(), data, b"\r\n"]
        self.socket.sendall(b"".join(parts))

    def receive(self):
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the server closed the connection")
        kind, text = line[:1], line[1:-2].decode(errors="replace")
        if kind == b"+":
            return text
        if kind == b"-":
            raise RedisError(text)
        if kind == b":":
            return int(text)
        if kind == b"$":
            return None if text == "-1" else self.file.read(int(text) + 2)[:-2].decode(errors="surrogateescape")
        if kind == b"*":
            return None if text == "-1" else [self.receive() for _ in range(int(text))]
        raise RedisError(f"no reply: {line!r}")

    def call(self, *words):
        self.send(*words)
        return self.receive()

    def expiry(self, key):
        """When the key expires, in milliseconds since 1970; -1: never, -2: no such key."""
        return self.call("EVAL", EXPIRY, 1, key)


class Server:
    """A redis-server that keeps nothing on disk unless options say so, in a directory of its own. `program`: another one than
    the tests' usual."""

    def __init__(self, directory, *options, port=None, program=PROGRAM):
        self.directory = pathlib.Path(directory)
        self.directory.mkdir(parents=True, exist_ok=True)
        self.options = options
        self.program = program
        self.port = port or self.pick_port()
        self.process = None
        self.password = None  # for call()

    def pick_port(self):
        """A member of a cluster also listens 10000 ports higher."""
        while True:
            port = free_port()
            if "--cluster-enabled" not in self.options:
                return port
            try:
                with socket.create_server(("127.0.0.1", port + 10000)):
                    return port
            except OSError:
                continue

    @property
    def url(self):
        return f"redis://127.0.0.1:{self.port}"

    def start(self):
        # Redis counts timer ticks to schedule its periodic work, and a step of the movable clock fires a timer only once.
        rate = ["--hz", "3"] if clock.current else []
        log = open(self.directory / "log", "ab")
        self.process = subprocess.Popen(
            [self.program, "--port", str(self.port), "--bind", "127.0.0.1", "--save", "", "--appendonly", "no",
             "--daemonize", "no", "--dir", str(self.directory), *rate, *self.options],
            stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.directory, env={**os.environ, **clock.environment()})
        log.close()
        return self.wait_until_ready()

    def wait_until_ready(self):
        name = f"redis-server on port {self.port}"
        keep_log(self.process, name, self.read_log)
        wait_for(self.answers, name)
        monitor(self.process, name, self.read_log)
        return self

    def read_log(self) -> str:
        return (self.directory / "log").read_text(errors="replace")

    def answers(self):
        if self.process.poll() is not None:
            raise AssertionError(f"redis-server ended:\n{(self.directory / 'log').read_text()[-2000:]}")
        try:
            client = Client(self.port)
        except OSError as error:
            return NotYet(error)
        try:
            client.call("PING")
        except RedisError:
            pass  # it wants a password, or loads its data: it answers
        except OSError as error:
            return NotYet(error)
        finally:
            client.close()
        return True

    def client(self):
        return Client(self.port)

    def call(self, *words):
        client = self.client()
        try:
            if self.password:
                client.call("AUTH", self.password)
            return client.call(*words)
        finally:
            client.close()

    def knows(self, command):
        return self.call("COMMAND", "INFO", command) != [None]

    def signal(self, number):
        self.process.send_signal(number)

    def kill(self):
        """kill -9: what it remembered is gone."""
        self.signal(signal.SIGKILL)
        self.process.wait()

    def shut_down(self):
        """As an administrator does it: it writes what it keeps, and ends."""
        self.signal(signal.SIGTERM)
        assert self.process.wait(60) == 0

    def stop(self):
        if self.process is not None and self.process.poll() is None:
            self.signal(signal.SIGCONT)
            self.signal(signal.SIGKILL)
            self.process.wait()

    def pause(self):
        self.signal(signal.SIGSTOP)
        wait_for(lambda: os.path.exists(f"/proc/{self.process.pid}/stat") and
                 pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().split(")")[1].split()[0] == "T", "the server to stop")

    def go_on(self):
        self.signal(signal.SIGCONT)
