#!/usr/bin/env python3
"""Measures durable writes, and prints the tables of "Durable writes" in docs/performance.md.

The embedded store is compared with one etcd member. The cost of syncing is measured on the embedded store and on Redis.
The files are in TMPDIR, which must be on the disk to be measured.
"""
import argparse
import functools
import itertools
import pathlib
import statistics
import subprocess
from collections.abc import Callable, Sequence

from common import BUILD, CONNECTIONS, alternate, print_table, require_optimized
from deployments import TIMEOUT_S, Deployment, Etcd, OnEmbedded, OnRedis, OnRedisEverysec, renewal_rate

OPERATIONS = {"grants": "Grants/s", "checkpoints": "Checkpoint writes/s", "renewals": "Renewals/s"}

Columns = dict[str, Callable[[], Deployment]]


def rate(make: Callable[[], Deployment], operation: str, clients: int, seconds: float) -> float:
    """The deployment is started for each measurement, so that earlier grants do not slow it down."""
    with make() as deployment:
        if operation == "renewals":
            return renewal_rate(deployment, deployment.leases(clients, 1), seconds)
        for number in range(1, clients + 1):
            deployment.prepare_writer(number)
        arguments = deployment.product, operation, deployment.ports[0], clients, seconds
        return float(subprocess.check_output([BUILD / "bench/write_load", *map(str, arguments)], timeout=seconds + TIMEOUT_S))


def describe_ratios(ours: Sequence[float], theirs: Sequence[float]) -> str:
    ratios = [a / b for a, b in zip(ours, theirs) if b > 0]
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})" if ratios else ""


def compare(columns: Columns, operations: Sequence[str], options: argparse.Namespace) -> None:
    """Prints the rates of the first column, and their ratios to those of the others in the same round."""
    rows = []
    for operation, clients in itertools.product(operations, (1, CONNECTIONS)):
        first, *others = alternate(options.rounds, [functools.partial(rate, make, operation, clients, options.seconds) for make in columns.values()])
        rows.append([f"{OPERATIONS[operation]}, {clients} client{'s' * (clients > 1)}", f"{round(statistics.median(first), -1):,.0f}",
                     *(describe_ratios(first, other) for other in others)])
    title, *other_titles = columns
    print_table(["", title, *(f"Relative to {other}" for other in other_titles)], rows)


def embedded(options: argparse.Namespace) -> None:
    columns: Columns = {"Embedded store": OnEmbedded, "etcd": functools.partial(Etcd, options.etcd, count=1),
                        "`process`": functools.partial(OnEmbedded, sync="process")}
    if options.previous:
        columns["the previous build"] = functools.partial(OnEmbedded, options.previous, sync="power")
    compare(columns, ["grants", "checkpoints"], options)


def redis(options: argparse.Namespace) -> None:
    columns: Columns = {"Redis": functools.partial(OnRedis, count=1), "`everysec`": functools.partial(OnRedisEverysec, count=1)}
    compare(columns, list(OPERATIONS), options)


def main() -> None:
    tables = {"embedded": embedded, "redis": redis}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=tables, default=list(tables), help="print only these tables")
    parser.add_argument("--rounds", type=int, default=5, help="measurements of each rate")
    parser.add_argument("--seconds", type=float, default=1, help="duration of each measurement")
    parser.add_argument("--etcd", default="etcd", metavar="PROGRAM", help="the etcd server")
    parser.add_argument("--previous", type=pathlib.Path, metavar="BUILD", help="also compare the embedded store with this build directory")
    options = parser.parse_args()
    for build in filter(None, (BUILD, options.previous)):
        require_optimized(build)
    for name in options.only:
        tables[name](options)


if __name__ == "__main__":
    main()
