#!/usr/bin/env python3
"""Measures what keeping leases costs PostgreSQL: commits, WAL, table growth, traffic and CPU time.

`shards` is three idle replicas with 64 shards under `election-agent exec`, in each library. `fleet` is the fleet of
fleet.py. A renewal is 5 s of one lease, with its share of all other work. Traffic is that between the agents and the
database, without TLS and TCP headers. A month has 30 days.
"""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import functools
import pathlib
import re
import subprocess
import time

import fleet
from common import BUILD, build_loadgen, cpu_seconds, print_table, require_optimized, wait_for, with_children
from deployments import OnPostgres
from harness import sdk, shard_workers
from harness.postgres import PASSWORD, Postgres, program
from postgres_traffic import MONTH_S

TERM_S, SHARDS, REPLICAS = 15, 64, 3
CHECKPOINT_S = 300  # PostgreSQL's default
SETTLE_S = 95  # until the messages of the last handovers have been deleted
KEEP_WAL = {"wal_keep_size": "1GB"}
POSITION = """SELECT pg_current_wal_flush_lsn(), pg_snapshot_xmax(pg_current_snapshot()),
    pg_total_relation_size('election.ela_records')"""
HEAD = [
    "",
    "Commits/s",
    "WAL per renewal (B)",
    "Growth per renewal (B)",
    "Traffic (GB/month)",
    "CPU of agents (%)",
    "CPU of the primary (%)",
]


@dataclasses.dataclass(frozen=True)
class Sample:
    at: float
    wal_position: str
    commits: int
    table_bytes: int
    traffic_bytes: int
    agent_cpu: dict[int, float]
    server_cpu: dict[int, float]


def sample(server: Postgres) -> Sample:
    wal_position, commits, table_bytes = server.sql(POSITION).split("|")
    sockets = subprocess.check_output(["ss", "-tinpOH", f"dport = :{server.port}"], text=True, timeout=60)
    of_agents = "".join(line for line in sockets.splitlines() if "election-agent" in line)
    return Sample(
        at=time.monotonic(),
        wal_position=wal_position,
        commits=int(commits),
        table_bytes=int(table_bytes),
        traffic_bytes=sum(map(int, re.findall(r"bytes_(?:sent|received):(\d+)", of_agents))),
        agent_cpu=fleet.read_each(cpu_seconds, map(int, re.findall(r"pid=(\d+)", of_agents))),
        server_cpu=fleet.read_each(cpu_seconds, with_children(server.pid)),
    )


def wal_per_second(server: Postgres, before: Sample, after: Sample) -> float:
    """Page images follow each checkpoint, so they are spread over the usual time between two checkpoints."""
    span = "-s", before.wal_position, "-e", after.wal_position
    statistics = server.tool("pg_waldump", "-p", "data/pg_wal", "--stats=record", *span)
    images = int(re.findall(r"^Total +\d+ +\d+ \S+ +(\d+)", statistics, re.M)[0])
    total = int(server.sql(f"SELECT '{after.wal_position}'::pg_lsn - '{before.wal_position}'"))
    return (total - images) / (after.at - before.at) + images / CHECKPOINT_S


def hold_snapshot(stack: contextlib.ExitStack, server: Postgres) -> None:
    command = [program("psql"), "-XqAt", server.url()]
    psql = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
    assert psql.stdout
    print("BEGIN; SELECT pg_current_xact_id();", file=psql.stdin, flush=True)
    psql.stdout.readline()


def observe(server: Postgres, leases: int, options: argparse.Namespace) -> list[str]:
    def cpu_percent(first: dict[int, float], last: dict[int, float]) -> float:
        return 100 * sum(used - first.get(pid, 0) for pid, used in last.items()) / seconds

    with contextlib.ExitStack() as stack:
        if options.old_snapshot:
            hold_snapshot(stack, server)
            time.sleep(2 * TERM_S)  # until the free space in the pages is used
        server.sql("CHECKPOINT")
        before = sample(server)
        time.sleep(options.seconds)
        after = sample(server)
    seconds = after.at - before.at
    renewals_per_s = leases / (TERM_S / 3)
    return [
        f"{(after.commits - before.commits) / seconds:.2f}",
        f"{wal_per_second(server, before, after) / renewals_per_s:.0f}",
        f"{(after.table_bytes - before.table_bytes) / seconds / renewals_per_s:.0f}",
        f"{(after.traffic_bytes - before.traffic_bytes) / seconds * MONTH_S / 1e9:.1f}",
        f"{cpu_percent(before.agent_cpu, after.agent_cpu):.2f}",
        f"{cpu_percent(before.server_cpu, after.server_cpu):.2f}",
    ]


def start_replica(group: shard_workers.Group, build: pathlib.Path, library: str) -> shard_workers.Worker:
    print_endpoint = ["sh", "-c", 'echo "endpoint=$ELECTION_ENDPOINTS" >&2; exec "$@"', "sh"]
    command = [build / "election-agent", "exec", "--", *print_endpoint, *shard_workers.command(library)]
    worker = group.worker(library, command)
    worker.logs("endpoint=")
    return worker.join(endpoints=re.findall(r"endpoint=(\S+)", worker.output)[0])


def measure_shards(options: argparse.Namespace, library: str) -> list[str]:
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(Postgres(**KEEP_WAL)).start()
        env = {"EA_STORE": f"postgres://app:{PASSWORD}@127.0.0.1:{server.port}/app?sslmode=disable&gssencmode=disable"}
        group = stack.enter_context(shard_workers.Group([], env, count=SHARDS, term=TERM_S * 1000, tick=3000))
        workers = [start_replica(group, options.build, library) for _ in range(REPLICAS)]
        wait_for(lambda: group.balance(workers), "a balanced group", 120)
        time.sleep(SETTLE_S)
        tenures = len(group.tenures())
        figures = observe(server, SHARDS, options)
        if len(group.tenures()) != tenures:
            raise SystemExit(f"{library}: a shard moved during the measurement; use an idle machine")
        return [f"{SHARDS} shards, {library}", *figures]


def measure_fleet(options: argparse.Namespace) -> list[str]:
    build_loadgen()
    deployment = OnPostgres(options.build, count=options.agents)
    deployment.SETTINGS = OnPostgres.SETTINGS | KEEP_WAL
    with deployment:
        ports = [agent.http_port for agent in deployment.agents]
        candidates = fleet.Fleet(deployment, "library", ports, options.elections)
        wait_for(lambda: candidates.query("status")[0] == options.elections, "a leader in every election", 60)
        time.sleep(fleet.SETTLE_S)
        figures = observe(deployment.primary, options.elections, options)
        if lost := candidates.query("status")[1]:
            raise SystemExit(f"the fleet lost {lost:.0f} leases; use an idle machine, or fewer --elections")
        return [f"{options.elections:,} elections", *figures]


def main() -> None:
    workloads = ["shards", "fleet"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=workloads, default=workloads, help="workloads")
    parser.add_argument("--libraries", nargs="+", choices=sdk.LANGUAGES, default=sdk.LANGUAGES, help="for shards")
    parser.add_argument("--elections", type=int, default=1000, help="for fleet")
    parser.add_argument("--agents", type=int, default=2, help="for fleet")
    parser.add_argument("--seconds", type=int, default=60, help="duration of each measurement")
    parser.add_argument("--old-snapshot", action="store_true", help="keep a transaction open, so that the table grows")
    parser.add_argument("--build", type=pathlib.Path, default=BUILD, help="take the agent from this build directory")
    options = parser.parse_args()
    require_optimized(options.build)
    rows = []
    if "shards" in options.only:
        for library in options.libraries:
            shard_workers.command(library)  # builds it before the measurements begin
        with concurrent.futures.ThreadPoolExecutor() as pool:  # the replicas are mostly idle
            rows += pool.map(functools.partial(measure_shards, options), options.libraries)
    if "fleet" in options.only:
        rows.append(measure_fleet(options))
    print_table(HEAD, rows)


if __name__ == "__main__":
    main()
