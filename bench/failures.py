#!/usr/bin/env python3
"""Measures the leaders, takeovers and jobs of each client while one agent fails or the proxy is reloaded.

Exit status: 0 if this checkout meets the targets and is not clearly worse than the release, 1 otherwise, and 2 if the
measurement failed. README.md describes the method.
"""

import argparse
import collections
import contextlib
import itertools
import math
import pathlib
import statistics
import sys
import time
from collections.abc import Sequence

from common import ROOT, print_table

sys.path.insert(1, str(ROOT / "tests/clients"))
from harness import sdk  # noqa: E402
from harness.shipped_proxy import SHIPPED  # noqa: E402
from survival.builds import CLIENTS, CURRENT, Build  # noqa: E402
from survival.main import available, exit_status  # noqa: E402
from survival.single.failures import FAILURES  # noqa: E402
from survival.single.network import enter_namespace  # noqa: E402
from survival.single.outcomes import (  # noqa: E402
    TAKEOVER_TARGET_S,
    Cell,
    Outcome,
    by_failure_and_path,
    is_known_limit,
    missed_targets,
    regressions,
)
from survival.single.replicas import Replicas, library_command  # noqa: E402
from survival.single.rounds import PATHS, TAKEOVER_LIMIT_S, Outcomes, Rounds  # noqa: E402

COLUMNS = [
    "Overlaps",
    "Idle leaders stopped",
    "Writers stopped",
    "Takeover: median, longest (s)",
    f"Takeovers over {TAKEOVER_TARGET_S} s",
    "Runs missed",
    "Runs repeated",
]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        epilog="failures:\n" + "".join(f"  {name:14}{failure.description}\n" for name, failure in FAILURES.items()),
    )

    def add_list(option: str, choices: Sequence[str], default: Sequence[str]) -> None:
        name, text = option[2:-1].upper(), f"default: {' '.join(default)}"
        parser.add_argument(option, nargs="+", choices=choices, default=default, metavar=name, help=text)

    parser.add_argument("--release", help="also run the clients of this commit, or of a name in tests/builds.txt")
    add_list("--clients", CLIENTS, CLIENTS)
    parser.add_argument("--paths", nargs="+", choices=PATHS, metavar="PATH", help=f"default: {' '.join(PATHS)}")
    add_list("--failures", list(FAILURES), [name for name, failure in FAILURES.items() if failure.is_default])
    parser.add_argument(
        "--agents", nargs="+", type=int, choices=(2, 3), default=[2, 3], help="one round for each number (default: 2 3)"
    )
    parser.add_argument(
        "--proxy-files",
        type=pathlib.Path,
        default=SHIPPED,
        metavar="DIRECTORY",
        help="a changed copy of deploy/proxies",
    )
    parser.add_argument("--logs", type=pathlib.Path, metavar="DIRECTORY", help="keep the logs of affected replicas")
    options = parser.parse_args()
    options.clients, options.paths = (
        list(dict.fromkeys(options.clients)),
        list(dict.fromkeys(options.paths or available(PATHS))),
    )
    if not options.proxy_files.is_dir():
        parser.error(f"--proxy-files: {options.proxy_files} is not a directory")
    return options


def figures(outcome: Outcome) -> list[str]:
    def seconds(value: float) -> str:
        return f"over {TAKEOVER_LIMIT_S}" if value == math.inf else f"{value:.1f}"

    def share(part: int, whole: int) -> str:
        return f"{part} of {whole}" if whole else ""

    return [
        str(outcome.overlaps),
        share(outcome.idle_stopped, outcome.idle_leaders),
        share(outcome.writers_stopped, outcome.writers),
        f"{seconds(statistics.median(outcome.takeovers))}, {seconds(max(outcome.takeovers))}",
        share(*outcome.slow_takeovers),
        share(*outcome.misses),
        str(outcome.runs_repeated),
    ]


def print_tables(title: str, cells: dict[Cell, Outcome]) -> None:
    def affected(failure: str, path: str) -> str:
        return ", ".join(client for client in CLIENTS if not cells.get(Cell(failure, path, client), Outcome()).is_clean)

    print(f"\n{title}, by failure and path:\n")
    totals = by_failure_and_path(cells)
    keys = [key for key in itertools.product(FAILURES, PATHS) if key in totals]
    print_table(
        ["Failure", "Path", *COLUMNS, "Affected"], [[*key, *figures(totals[key]), affected(*key)] for key in keys]
    )
    clients: dict[str, Outcome] = collections.defaultdict(Outcome)
    for cell, outcome in cells.items():
        if not is_known_limit(cell.failure, cell.path):
            clients[cell.client] += outcome
    print(f"{title}, by client, without a frozen agent behind nginx:\n")
    print_table(["Client", *COLUMNS], [[client, *figures(clients[client])] for client in CLIENTS if client in clients])
    sys.stdout.flush()


def measure(options: argparse.Namespace, build: Build, title: str) -> Outcomes:
    """Each build has its own rounds, because two cores cannot run the replicas of both."""
    began = time.monotonic()
    totals: Outcomes = collections.defaultdict(Outcome)
    with contextlib.closing(Replicas(build)) as replicas:
        rounds = Rounds(build, options.paths, options.proxy_files, options.logs, replicas)
        for failure, agents in itertools.product(options.failures, options.agents):
            outcomes, delay_s = rounds.measure(failure, agents)
            for cell, outcome in outcomes.items():
                totals[cell] += outcome
            total = sum(outcomes.values(), Outcome())
            print(
                f"{time.monotonic() - began:4.0f} s: {failure}, {agents} agents: {total.stops.stopped} of "
                f"{total.stops.leaders} leaders stopped, {total.slow_takeovers.stopped} takeovers were slow, and "
                f"{total.runs_missed} of {total.runs_due} runs were missed; at most {delay_s:.2f} s late",
                flush=True,
            )
    print_tables(title, totals)
    return totals


def has_fault(options: argparse.Namespace) -> bool:
    builds = [Build(name, options.clients) for name in (CURRENT, options.release) if name]
    for build, client in itertools.product(builds, set(options.clients) & set(sdk.LANGUAGES)):
        library_command(build, client)
    if options.logs:
        options.logs.mkdir(parents=True, exist_ok=True)
    enter_namespace()
    titles = "This checkout", f"Release {options.release}"
    current, *releases = (by_failure_and_path(measure(options, *named)) for named in zip(builds, titles))
    faults = []
    for (failure, path), outcome in current.items():
        found = missed_targets(failure, path, outcome)
        for release in releases:
            found += regressions(release[failure, path], outcome)
        faults += [f"{failure} on {path}: {fault}" for fault in found]
    print("\n".join(faults) or "All targets are met.")
    return bool(faults)


if __name__ == "__main__":
    arguments = parse_options()
    sys.exit(exit_status(lambda: has_fault(arguments)))
