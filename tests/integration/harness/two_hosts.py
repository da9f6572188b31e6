"""Two hosts on one link, which are network namespaces. They need `ip`, but not root."""
import contextlib
import os
import pathlib
import subprocess
from collections.abc import Iterator

import pytest

from harness.program import Program

SERVER, CLIENT = "10.0.0.1", "10.0.0.2"
NAMESPACE = ("unshare", "--map-root-user", "--net")
PATH = os.environ["PATH"] + ":/usr/sbin:/sbin"


class Host:
    def __init__(self, cleanup: contextlib.ExitStack, *unshare: str) -> None:
        self.cleanup = cleanup
        holder = Program().run(*unshare, "sh", "-c", "echo ready; exec sleep infinity")
        cleanup.callback(holder.kill)
        holder.wait_for(lambda: "ready" in holder.log, "a network namespace")
        self.pid = holder.pid
        self.enter = ("nsenter", f"--target={self.pid}", "--user", "--net", "--preserve-credentials")

    def call(self, *command: object, check: bool = True) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*self.enter, *map(str, command)], env={"PATH": PATH}, capture_output=True, text=True, check=check, timeout=60)

    def start(self, line: str, directory: pathlib.Path, variables: dict[str, str]) -> Program:
        """Starts a shell's simple command, which is killed when the hosts are removed."""
        program: Program = Program().run(*self.enter, "sh", "-c", f"exec env {line}", cwd=directory, env={"PATH": PATH, **variables})
        self.cleanup.callback(program.kill)
        return program


@contextlib.contextmanager
def two_hosts() -> Iterator[tuple[Host, Host]]:
    """Yields the hosts SERVER and CLIENT, or skips the test."""
    trial = subprocess.run([*NAMESPACE, "ip", "link", "add", "one", "type", "veth", "peer", "name", "two"], env={"PATH": PATH},
                           capture_output=True, timeout=60)
    if trial.returncode != 0:
        pytest.skip("cannot create a network namespace")
    with contextlib.ExitStack() as cleanup:
        server = Host(cleanup, *NAMESPACE)
        client = Host(cleanup, *server.enter, "unshare", "--net")
        server.call("ip", "link", "add", "card", "type", "veth", "peer", "name", "card", "netns", client.pid)
        for host, address in (server, SERVER), (client, CLIENT):
            host.call("sh", "-ec", f"ip link set lo up; ip address add {address}/24 dev card; ip link set card up")
        yield server, client
