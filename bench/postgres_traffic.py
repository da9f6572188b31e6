#!/usr/bin/env python3
"""Measures what idle replicas cost PostgreSQL while no leader changes. Without options, it measures the rows of the manual.

A query is one round trip. Bytes are those of the PostgreSQL protocol, without TLS and TCP headers. A month has 30 days.
"""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import itertools
import os
import signal
import socket
import sys
import tempfile
import time

from common import BUILD, ROOT, Agent, print_table, wait_for
from harness.postgres import PASSWORD, PgBouncer, Postgres
from harness.program import Program
from harness.replicated import Endpoint

REPLICA = r"""import os, signal, sys
from election_agent import Election, Jobs, Shards
term = int(sys.argv[1])
def work(*_):
    os.write(1, b"elected\n")
%s
os.write(1, b"started\n")
signal.pause()"""
JOBS = """jobs = Jobs(term=term)
for i in range(20):
    jobs.add(f"job-{i}", "0 %d * * *", work)
jobs.supervise()""" % ((time.gmtime().tm_hour + 12) % 24)  # none is due during the measurement
MONTH_S = 30 * 86400
PARALLEL = 4  # rows, each with its own server; they are mostly idle, and the results are counts


@dataclasses.dataclass(frozen=True)
class Workload:
    title: str
    code: str
    leases: int
    seconds: int


WORKLOADS = {
    "election": Workload("1 election", 'Election("job", term=term).supervise(work)', leases=1, seconds=60),
    "jobs": Workload("20 daily jobs", JOBS, leases=0, seconds=300),  # a replica reads each job every 5 minutes
    "shards": Workload("64 shards", 'Shards("orders", 64, term=term).supervise(work)', leases=64, seconds=60),
}


@dataclasses.dataclass(frozen=True)
class Setup:
    workload: str
    replicas: int
    term_s: int = 15
    shared_agents: int = 0  # with 0, each replica runs under exec


MANUAL = [Setup("election", 1), Setup("election", 3), Setup("election", 50), Setup("jobs", 3),
          Setup("shards", 3), Setup("shards", 3, 60), Setup("shards", 3, 15, 2),
          Setup("shards", 30), Setup("shards", 30, 60), Setup("shards", 30, 15, 2), Setup("shards", 30, 60, 2)]
# Queries per second, and GB a month from the database, on a direct connection.
TARGETS = {Setup("jobs", 3): (0.7, 1), Setup("election", 3): (4, 2.5), Setup("shards", 3): (18, 25), Setup("shards", 30): (55, 170)}


@dataclasses.dataclass
class Counts:
    queries: int = 0
    received_bytes: int = 0
    sent_bytes: int = 0


class CountingProxy(Endpoint):
    def __init__(self, target: Postgres | PgBouncer) -> None:
        self.counts: dict[socket.socket, Counts] = {}  # by source, so that each has one writer
        super().__init__(target)

    def relay(self, data: bytes, source: socket.socket, sink: socket.socket) -> None:
        counts = self.counts.setdefault(source, Counts())
        if source.getsockname()[1] == self.port:
            counts.sent_bytes += len(data)
        else:
            counts.received_bytes += len(data)
            counts.queries += data.count(b"Z\0\0\0\5I")  # ReadyForQuery
        sink.sendall(data)


def stop(replicas: list[Program]) -> None:
    for replica in replicas:
        replica.signal(signal.SIGTERM)
    for replica in replicas:
        replica.ended(120)


def start_replicas(stack: contextlib.ExitStack, setup: Setup, port: int) -> list[Program]:
    url = f"postgres://app:{PASSWORD}@127.0.0.1:{port}/app?sslmode=disable&gssencmode=disable"
    endpoints = []
    for _ in range(setup.shared_agents):
        agent = Agent(stack.enter_context(tempfile.TemporaryDirectory()), DRIVER=None, STORE=url)
        stack.callback(agent.stop)
        endpoints.append(agent.start().url)
    prefix = [] if endpoints else [BUILD / "election-agent", "exec", "--"]
    replicas: list[Program] = []
    stack.callback(stop, replicas)
    for i in range(setup.replicas):
        env = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "clients/python/src")}
        env |= {"ELECTION_ENDPOINTS": endpoints[i % len(endpoints)]} if endpoints else {"EA_STORE": url}
        replica = Program().run(*prefix, sys.executable, "-Bc", REPLICA % WORKLOADS[setup.workload].code, setup.term_s, env=env)
        replicas.append(replica)
        replica.wait_for(lambda: "started" in replica.log, "the replica to start", 60)
    return replicas


def measure(setup: Setup, options: argparse.Namespace) -> list[float]:
    """Returns the queries, commits, bytes from the database and bytes to it, each per second."""
    def totals() -> list[float]:
        commits = int(server.sql("SELECT pg_snapshot_xmax(pg_current_snapshot())"))
        queries, received, sent = map(sum, zip(*map(dataclasses.astuple, list(proxy.counts.values()))))
        return [time.monotonic(), queries, commits, received, sent]

    def leases() -> int:
        return sum(replica.log.count("elected") for replica in replicas)

    def is_stable_for(seconds: int) -> bool:
        count = leases()
        time.sleep(seconds)
        return leases() == count and all(replica.running() for replica in replicas)

    workload, connections = WORKLOADS[setup.workload], setup.replicas + setup.shared_agents + 30
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(Postgres(max_connections=connections, autovacuum="off")).start()
        proxy = CountingProxy(stack.enter_context(PgBouncer(server, max_client_conn=connections)).start() if options.pgbouncer else server)
        stack.callback(proxy.stop)
        replicas = start_replicas(stack, setup, proxy.port)
        wait_for(lambda: leases() >= workload.leases, "the leaders", 60)
        time.sleep(2 * setup.term_s)  # a new member takes its shards after a term and a third
        if not any(is_stable_for(options.settle_seconds) for _ in range(10)):
            raise SystemExit(f"leaders keep changing or a replica has exited: {setup}")
        before = totals()
        if not is_stable_for(options.seconds or max(workload.seconds, setup.term_s)):
            raise SystemExit(f"a leader changed or a replica exited during the measurement: {setup}")
        seconds, *changes = (after - start for start, after in zip(before, totals()))
    return [change / seconds for change in changes]


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError(f"must be at least 1, got {text}")
    return int(text)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=list(WORKLOADS), default=list(WORKLOADS), help="workloads")
    parser.add_argument("--replicas", type=positive, nargs="+", help="numbers of replicas, instead of the rows of the manual")
    parser.add_argument("--term", type=positive, help="with --replicas: term in seconds (default: 15)")
    parser.add_argument("--shared-agents", type=positive, help="with --replicas: use this many shared agents instead of exec")
    parser.add_argument("--pgbouncer", action="store_true", help="connect through PgBouncer")
    parser.add_argument("--seconds", type=positive, help="duration of each measurement (default: 60 or one term, and 300 for jobs)")
    parser.add_argument("--settle-seconds", type=positive, default=20, help="time without a leader change before each measurement")
    options = parser.parse_args()
    if options.replicas:
        setups = [Setup(name, count, options.term or Setup.term_s, options.shared_agents or 0) for name in options.only for count in options.replicas]
    elif options.term or options.shared_agents:
        parser.error("--term and --shared-agents require --replicas")
    else:
        setups = [setup for setup in MANUAL if setup.workload in options.only]
    with concurrent.futures.ProcessPoolExecutor(PARALLEL) as pool:
        results = list(pool.map(measure, setups, itertools.repeat(options)))
    rows = []
    for setup, (queries, commits, *traffic) in zip(setups, results):
        rows.append([WORKLOADS[setup.workload].title, str(setup.replicas), f"{setup.shared_agents} shared" if setup.shared_agents else "exec",
                     str(setup.term_s), f"{queries:.1f}", f"{commits:.2f}", *(f"{rate * MONTH_S / 1e9:.1f}" for rate in traffic),
                     "%s queries/s, %s GB received" % TARGETS[setup] if setup in TARGETS and not options.pgbouncer else ""])
    print_table(["Workload", "Replicas", "Agents", "Term (s)", "Queries/s", "Commits/s", "Received (GB/month)", "Sent (GB/month)", "Target"], rows)


if __name__ == "__main__":
    main()
