"""A process that exits after a few requests writes to every healthy server of a quorum, because nothing would repair the others."""
import dataclasses
import os
import socket
import subprocess
import time
from collections.abc import Callable, Iterator

import pytest

from harness.program import BUILD, SANITIZER, NotYet, wait_for
from harness.redis import Server
from harness.redis_setup import all_count, make_cluster, on, servers  # noqa: F401
from harness.slow_link import SlowLink

pytestmark = pytest.mark.timed

ROUND_TRIP_S = 0.02
# A process waits 1 s for a slow server when it starts, and 0.5 s when it exits. A shorter run has reached neither limit.
SHORTEST_WAIT_S = 0.5
ELECTCTL = BUILD / "electctl"
EXEC = (BUILD / "election-agent", "exec", "--")
PAUSE = ("elect", "handover", "job", "maintenance", "30m")
JOB = ("run", "--once-per=24h", "job", "--", "true")


class TrackedLink(SlowLink):
    def __init__(self, target: int) -> None:
        self.connections: set[socket.socket] = set()
        super().__init__(target)

    def serve(self, near: socket.socket) -> None:
        self.connections.add(near)
        super().serve(near)
        self.connections.remove(near)


@dataclasses.dataclass
class Quorum:
    """The last server is farther away."""

    nodes: list[Server]
    urls: str
    mode: str
    link: TrackedLink
    was_slow: bool = False

    def run(self, way: str, *words: str) -> None:
        variables = {"direct": {"ELECTCTL_STORE": self.urls, "ELECTCTL_REDIS_MODE": self.mode},
                     "exec": {"EA_STORE": self.urls, "EA_REDIS_MODE": self.mode}}[way]
        started = time.monotonic()
        done = subprocess.run([*(EXEC if way == "exec" else ()), ELECTCTL, *words], env={**os.environ, **variables},
                              capture_output=True, text=True, timeout=120)
        assert done.returncode == 0 and not SANITIZER.search(done.stderr), done.stderr
        # A private agent closes its store only after the command has exited.
        wait_for(lambda: not self.link.connections, "the store to close", 30)
        self.was_slow |= time.monotonic() - started >= SHORTEST_WAIT_S

    def agreed(self, prefix: str) -> str | None:
        """Returns the election's key once it is equal on all servers. After a slow run, as on a busy host, only a majority is guaranteed."""
        def read() -> list[str | None] | NotYet:
            values = [node.call("GET", prefix + ("{job}" if self.mode == "cluster" else "job")) for node in self.nodes]
            equal = [value for value in values if values.count(value) >= (2 if self.was_slow else len(values))]
            return equal or NotYet(values)

        return wait_for(read, f"equal copies of {prefix}job", 2)[0]


@pytest.fixture
def quorum(request: pytest.FixtureRequest, servers: Callable, agents: Callable) -> Iterator[Quorum]:  # noqa: F811
    mode, _, state = getattr(request, "param", "single").partition("-")
    nodes = [make_cluster(servers, 1)[0] for _ in range(3)] if mode == "cluster" else servers(3)
    if state != "new":
        agent = agents("setup", **on(nodes, REDIS_MODE=mode)).start()
        all_count(agent, nodes)
        agent.stop()
    with TrackedLink(nodes[2].port) as link:
        link.round_trip_s = ROUND_TRIP_S
        if mode == "cluster":
            nodes[2].call("CONFIG", "SET", "cluster-announce-port", link.port)
        yield Quorum(nodes, link.reroute(",".join(node.url for node in nodes)), mode, link)


every_way = pytest.mark.parametrize("way", ["direct", "exec"])
every_quorum = pytest.mark.parametrize("quorum", ["single", *(pytest.param(name, marks=pytest.mark.thorough) for name in ("single-new", "cluster"))],
                                       indirect=True)


@every_way
@every_quorum
def test_a_pause_and_its_end_reach_a_distant_server(quorum: Quorum, way: str) -> None:
    quorum.run(way, *PAUSE)
    assert quorum.agreed("ela/") == "maintenance"
    quorum.run(way, "elect", "resign", "job", "maintenance")
    assert quorum.agreed("ela/") is None


@pytest.mark.repetition(quick="direct")
@every_way
@every_quorum
def test_a_short_job_leaves_its_record_and_no_lease_on_a_distant_server(quorum: Quorum, way: str) -> None:
    quorum.run(way, *JOB)
    assert quorum.agreed("ela/info/checkpoint/default/")
    assert quorum.agreed("ela/") is None


@pytest.mark.repetition
@every_way
@every_quorum
def test_the_success_marker_of_a_short_job_reaches_a_distant_server(quorum: Quorum, way: str) -> None:
    quorum.run(way, "run", "--once", "--term=10m", "job", "--", "true")
    assert quorum.agreed("ela/").endswith("done")


@pytest.mark.repetition
@every_way
@pytest.mark.parametrize("fault", [Server.kill, Server.pause])
def test_commands_succeed_beside_a_dead_or_silent_server(quorum: Quorum, way: str, fault: Callable[[Server], None]) -> None:
    fault(quorum.nodes.pop(0))
    quorum.run(way, *JOB)
    quorum.run(way, *PAUSE)
    assert quorum.agreed("ela/info/checkpoint/default/") and quorum.agreed("ela/") == "maintenance"
