"""The stores of the production scenario. To add one, add a row to STORES.

A row takes a directory and an ExitStack, and returns one route per agent. A route has `url` (the value of EA_STORE), `partition()` and `heal()`.
"""
import os
import shutil

from harness.agent import free_port
from harness.postgres import Postgres
from harness.program import Program
from harness.redis import Server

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


def redis_quorum(directory, stack):
    servers = [Server(directory / f"redis-{i}") for i in range(3)]
    for server in servers:
        stack.callback(server.stop)
        server.start()
    return [Relay(directory, stack, [server.port for server in servers], ",".join(3 * ["redis://127.0.0.1:{}"])) for _ in range(AGENTS)]


def postgresql(directory, stack):
    server = stack.enter_context(Postgres()).start()
    return [Relay(directory, stack, [server.port], server.url().replace(str(server.port), "{}")) for _ in range(AGENTS)]


STORES = {
    "redis": redis_quorum,
    "postgresql": postgresql,
}
