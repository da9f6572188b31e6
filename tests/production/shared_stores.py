"""The stores of the production scenario. To add one, add a row to STORES, and one to STEPS in test_production.py.

A row takes a directory and an ExitStack, and returns one route per agent. A route has `url` (the value of EA_STORE), `partition()` and `heal()`.
"""
import os
import shutil

from harness.agent import free_port
from harness.postgres import Postgres
from harness.program import Program
from harness.redis import Server
from harness.replicated import FAST_SYNC, Sentinel, sentinel_url, synchronize

AGENTS = 3


def system_program(name):
    path = shutil.which(name, path=os.environ["PATH"] + ":/usr/sbin")
    assert path, f"{name} is not installed"
    return path


class Relay(Program):
    """One agent's route to the servers. While it is paused, connections stay open and carry nothing, as in a network partition."""

    def __init__(self, directory, stack, ports, url):
        """`url` has a {} for each of `ports`."""
        super().__init__()
        own = [free_port() for _ in ports]
        self.url = url.format(*own)
        config = directory / f"relay-{own[0]}.cfg"
        config.write_text("global\n nbthread 1\n maxconn 200\ndefaults\n mode tcp\n timeout connect 1h\n timeout client 1h\n timeout server 1h\n" + "".join(
            f"listen to-{port}\n bind 127.0.0.1:{front}\n server store 127.0.0.1:{port}\n" for front, port in zip(own, ports)))
        self.run(system_program("haproxy"), "-db", "-f", config)
        stack.callback(self.kill)

    partition = Program.pause
    heal = Program.go_on


class Account:
    """Sentinels announce the primary's own address, which bypasses a relay. This route cuts an agent off by disabling its Redis user."""

    def __init__(self, user, servers, url):
        self.user, self.servers, self.url = user, servers, f"{url}&username={user}&password=secret"
        self.heal()

    def partition(self):
        for server in self.servers:
            server.call("ACL", "SETUSER", self.user, "off")
            server.call("CLIENT", "KILL", "USER", self.user)

    def heal(self):
        for server in self.servers:
            server.call("ACL", "SETUSER", self.user, "on", ">secret", "allkeys", "allchannels", "+@all")


def started(stack, server):
    stack.callback(server.stop)
    return server.start()


def redis_sentinel(directory, stack):
    primary = started(stack, Server(directory / "primary", *FAST_SYNC))
    replica = started(stack, Server(directory / "replica", "--replicaof", "127.0.0.1", str(primary.port)))
    synchronize(primary, replica)
    sentinels = [started(stack, Sentinel(directory / f"sentinel-{i}", primary, "sentinel down-after-milliseconds main 30000")) for i in range(3)]
    return [Account(f"agent-{i}", [primary, replica], sentinel_url(*sentinels)) for i in range(AGENTS)]


def redis_quorum(directory, stack):
    servers = [started(stack, Server(directory / f"redis-{i}")) for i in range(3)]
    return [Relay(directory, stack, [server.port for server in servers], ",".join(3 * ["redis://127.0.0.1:{}"])) for _ in range(AGENTS)]


def postgresql(directory, stack):
    server = stack.enter_context(Postgres()).start()
    return [Relay(directory, stack, [server.port], server.url().replace(str(server.port), "{}")) for _ in range(AGENTS)]


STORES = {
    "redis": redis_quorum,
    "sentinel": redis_sentinel,
    "postgresql": postgresql,
}
