"""The private agents of a round of the random test of Jobs, and their connections to the store."""
import contextlib
import os
import pathlib
import secrets
import signal
from collections.abc import Callable

import fault_proxy
from harness.postgres import Postgres
from harness.program import BUILD
from harness.redis import Server
from harness.replicated import Endpoint

# Reports the agent's port, and gives the replica the proxy in $1 as its private agent. The process ID stays the same.
THROUGH_PROXY = """
echo "{\\"event\\":\\"private\\",\\"port\\":${ELECTION_ENDPOINTS##*:}}"
export ELECTION_ENDPOINTS=$1 ELECTION_PRIVATE_ENDPOINT=$1
shift
exec "$@"
"""


class StoreLink(Endpoint):
    """The connections of one host's agent to the store. It is cut like a job_chaos_round.Link."""

    def __init__(self, server: Postgres | Server, url: str) -> None:
        super().__init__(server)
        self.server = server
        self.url = url.replace(f":{server.port}", f":{self.port}")

    def cut(self, fault: Callable) -> None:
        if fault is fault_proxy.hang:
            self.flowing.clear()
        else:
            self.target = None
            self.disconnect(*self.sockets)

    def restore(self) -> None:
        self.target = self.server
        self.flowing.set()


class PrivateAgent:
    """`prefix` starts a replica under it. The replica then prints the event `private`, whose port belongs in `http_port`."""

    def __init__(self, store_url: str, proxy_url: str) -> None:
        self.marker = secrets.token_hex(8)  # identifies the agent, which is not a child of the replica
        self.prefix = [BUILD / "election-agent", "exec", f"--store={store_url}", "--", "sh", "-c", THROUGH_PROXY, self.marker, proxy_url]
        self.http_port = 0
        self.process: pathlib.Path | None = None

    def is_at(self, process: pathlib.Path) -> bool:
        with contextlib.suppress(OSError):
            return (process / "comm").read_text() == "election-agent\n" and self.marker.encode() in (process / "cmdline").read_bytes()
        return False

    def pid(self) -> int | None:
        """Returns None while the agent restarts, and after it has exited."""
        if not (self.process and self.is_at(self.process)):
            self.process = next(filter(self.is_at, pathlib.Path("/proc").glob("[0-9]*")), None)
        return int(process.name) if (process := self.process) else None

    def crash(self) -> None:
        if pid := self.pid():
            os.kill(pid, signal.SIGKILL)
