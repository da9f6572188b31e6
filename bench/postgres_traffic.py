#!/usr/bin/python3
"""Measures what idle replicas under `election-agent exec` cost PostgreSQL: one election, the default term, no leader change.

A query is one round trip. Bytes are those of the PostgreSQL protocol, without TLS and TCP headers. A month has 30 days.
"""
import argparse
import contextlib
import dataclasses
import os
import signal
import socket
import sys
import time

from common import BUILD, ROOT, print_table, wait_for
from harness.postgres import PASSWORD, PgBouncer, Postgres
from harness.program import Program
from harness.replicated import Endpoint

REPLICA = """import signal
from election_agent import Election
Election("job").supervise(lambda lease: print("elected", flush=True))
print("started", flush=True)
signal.pause()"""
MONTH_S = 30 * 86400
# By number of replicas: GB a month from the database, and commits per second.
TARGETS = {1: (1.7, 0.3), 3: (6.5, 0.5), 50: (125, 5.5)}


@dataclasses.dataclass
class Counts:
    queries: int = 0
    received_bytes: int = 0


class CountingProxy(Endpoint):
    def __init__(self, target: Postgres | PgBouncer) -> None:
        self.counts: dict[socket.socket, Counts] = {}  # by source, so that each has one writer
        super().__init__(target)

    def relay(self, data: bytes, source: socket.socket, sink: socket.socket) -> None:
        if source.getsockname()[1] != self.port:
            counts = self.counts.setdefault(source, Counts())
            counts.received_bytes += len(data)
            counts.queries += data.count(b"Z\0\0\0\5I")  # ReadyForQuery
        sink.sendall(data)


def stop(replica: Program) -> None:
    replica.signal(signal.SIGTERM)
    replica.ended(60)


def measure(count: int, pooled: bool, options: argparse.Namespace) -> tuple[float, float, float]:
    """Returns queries per second, commits per second, and GB a month from the database."""
    def totals() -> list[float]:
        commits = int(server.sql("SELECT pg_snapshot_xmax(pg_current_snapshot())"))
        counts = list(proxy.counts.values())
        return [time.monotonic(), sum(one.queries for one in counts), commits, sum(one.received_bytes for one in counts)]

    def elections() -> int:
        return sum(replica.output.splitlines().count("elected") for replica in replicas)

    with contextlib.ExitStack() as stack:
        server = stack.enter_context(Postgres(max_connections=count + 30, autovacuum="off")).start()
        proxy = CountingProxy(stack.enter_context(PgBouncer(server, max_client_conn=count + 30)).start() if pooled else server)
        stack.callback(proxy.stop)
        env = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "clients/python/src"), "PYTHONDONTWRITEBYTECODE": "1", "PGPASSWORD": PASSWORD,
               "EA_KEY_PREFIX": "election.ela", "EA_STORE": f"postgres://app@127.0.0.1:{proxy.port}/app?sslmode=disable&gssencmode=disable"}
        replicas: list[Program] = []
        for _ in range(count):
            replica = Program().run(BUILD / "election-agent", "exec", "--", sys.executable, "-c", REPLICA, env=env)
            stack.callback(stop, replica)
            replicas.append(replica)
            replica.wait_for(lambda: "started" in replica.output, "the replica to start", 60)
        wait_for(elections, "a leader", 60)
        time.sleep(options.settle_seconds)
        before = totals()
        time.sleep(options.seconds)
        seconds, queries, commits, received = (after - start for start, after in zip(before, totals()))
        if elections() != 1 or not all(replica.running() for replica in replicas):
            raise SystemExit(f"the leader changed or a replica exited during the measurement of {count} replicas")
    return queries / seconds, commits / seconds, received / seconds * MONTH_S / 1e9


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--replicas", type=int, nargs="+", default=list(TARGETS), help="numbers of replicas")
    parser.add_argument("--seconds", type=int, default=60, help="duration of each measurement")
    parser.add_argument("--settle-seconds", type=int, default=30, help="wait before each measurement")
    options = parser.parse_args()
    if min(options.replicas) < 1 or options.seconds < 1 or options.settle_seconds < 0:
        parser.error("--replicas and --seconds must be at least 1, and --settle-seconds at least 0")
    rows = []
    for count in options.replicas:
        for pooled in False, True:
            queries, commits, gigabytes = measure(count, pooled, options)
            target_gigabytes, target_commits = TARGETS.get(count, ("", ""))
            rows.append([f"{count}, {'PgBouncer' if pooled else 'direct'}", f"{queries:.1f}", f"{gigabytes:.1f}", str(target_gigabytes),
                         f"{commits:.2f}", str(target_commits)])
    print_table(["Replicas", "Queries/s", "GB a month from the database", "Target", "Commits/s", "Target"], rows)


if __name__ == "__main__":
    main()
