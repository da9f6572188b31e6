#!/usr/bin/env python3
"""Measures the outages that the leaders of each client survive, and compares this checkout with the previous release.

Exit status: 0 if the candidate is not clearly worse, 1 if it is, and 2 if the measurement failed.
README.md describes the method.
"""

import argparse
import contextlib
import pathlib
import sys
import tempfile
import time
from collections.abc import Callable

from common import ROOT, print_table

sys.path.insert(1, str(ROOT / "tests/clients"))
from harness.previous import COMMITS  # noqa: E402
from survival.builds import CLIENTS, CURRENT, Build  # noqa: E402
from survival.deployment import Deployment  # noqa: E402
from survival.key_exchange import GROUPS, use_group  # noqa: E402
from survival.leaders import Leaders  # noqa: E402
from survival.main import available, exit_status  # noqa: E402
from survival.paths import PATHS, TERM  # noqa: E402
from survival.rounds import Rounds  # noqa: E402
from survival.schedule import Sizes  # noqa: E402
from survival.verdicts import (  # noqa: E402
    ACCEPTED,
    Result,
    Results,
    Tally,
    Trial,
    Verdict,
    is_accepted,
    is_settled,
    judge,
    share,
    survived,
    suspects,
)

REPEATED_LEADERS = 12


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        epilog="paths:\n" + "".join(f"  {name:16}{path.description}\n" for name, path in PATHS.items()),
    )
    parser.add_argument(
        "--release",
        default=list(COMMITS)[-1],
        help=f"a name in tests/builds.txt, a commit, or {CURRENT} for this checkout (default: %(default)s)",
    )
    parser.add_argument(
        "--candidate",
        default=CURRENT,
        help="the clients to compare with it; the agents are always this checkout's (default: %(default)s)",
    )
    parser.add_argument(
        "--clients",
        nargs="+",
        choices=CLIENTS,
        default=list(CLIENTS),
        metavar="CLIENT",
        help=f"default: {' '.join(CLIENTS)}",
    )
    parser.add_argument("--paths", nargs="+", choices=PATHS, metavar="PATH", help="default: all")
    parser.add_argument(
        "--outages",
        nargs="+",
        type=float,
        metavar="SECONDS",
        help="default: up to 11 s for the store and 40 s for an agent, in proportion to the term",
    )
    parser.add_argument("--term", type=int, default=TERM, metavar="SECONDS", help="at least 10 (default: %(default)s)")
    parser.add_argument(
        "--leaders",
        type=int,
        default=3,
        help="for each build, client and path, except tls* and http-* (default: %(default)s)",
    )
    parser.add_argument(
        "--http-leaders", type=int, default=10, metavar="LEADERS", help="the same for http-* (default: %(default)s)"
    )
    parser.add_argument(
        "--at-once",
        type=int,
        default=180,
        help="the most leaders that run together, except on tls* (default: %(default)s, for two cores)",
    )
    parser.add_argument(
        "--settle", type=float, default=0, metavar="SECONDS", help="let each leader lead this much longer beforehand"
    )
    parser.add_argument(
        "--tls-leaders", type=int, default=140, metavar="LEADERS", help="all leaders on tls* (default: %(default)s)"
    )
    parser.add_argument(
        "--tls-cores", type=float, default=0.1, metavar="CORES", help="their agent's CPU limit (default: %(default)s)"
    )
    parser.add_argument(
        "--tls-group", choices=GROUPS, default=GROUPS[0], help="their key-exchange group (default: %(default)s)"
    )
    options = parser.parse_args()
    if options.term < 10:
        parser.error("--term must be at least 10")
    if min(options.leaders, options.http_leaders) < 1:
        parser.error("--leaders and --http-leaders must be at least 1")
    if not all(0 <= outage <= 3600 for outage in options.outages or ()):
        parser.error("--outages must be between 0 and 3600")
    options.clients, options.paths = (
        list(dict.fromkeys(options.clients)),
        list(dict.fromkeys(options.paths or available(PATHS))),
    )
    if options.tls_leaders < 2 * len(options.clients) or not options.tls_cores > 0:
        parser.error("--tls-leaders must be at least 2 for each client, and --tls-cores greater than 0")
    return options


def cell(results: Results, client: str, path: str) -> dict[float, Result]:
    return {trial.outage: result for trial, result in results.items() if (trial.client, trial.path) == (client, path)}


def sweep(rounds: Rounds, options: argparse.Namespace) -> Results:
    trials = {
        Trial(client, path, outage)
        for client in options.clients
        for path in options.paths
        for outage in options.outages or (outage * options.term / TERM for outage in PATHS[path].outages)
    }
    results: Results = {}
    outages = sorted({trial.outage for trial in trials})
    print(
        f"Measuring outages of {', '.join(f'{outage:g}' for outage in outages)} s with a term of {options.term} s",
        flush=True,
    )

    def is_open(trial: Trial) -> bool:
        return not is_settled(list(cell(results, trial.client, trial.path).values()))

    sizes = Sizes(usual=options.leaders, share=options.http_leaders, secure=options.tls_leaders)
    for outage in outages:
        results |= rounds.measure([trial for trial in trials if trial.outage == outage and is_open(trial)], sizes)
    return results


def longest_outage(tallies: dict[float, Tally]) -> str:
    longest, stops = survived(tallies), sum(tally.stopped for tally in tallies.values())
    return f"{'none' if longest is None else f'{longest:g}'} ({stops})"


def print_tables(results: Results, options: argparse.Namespace) -> None:
    def print_both_builds(title: str, paths: list[str], describe: Callable[[dict[float, Tally]], str]) -> None:
        def text(client: str, path: str, side: str) -> str:
            return describe({outage: getattr(result, side) for outage, result in cell(results, client, path).items()})

        if not paths:
            return
        print(f"{title}:\n")
        for side in "release", "candidate":
            rows = [[client, *(text(client, path, side) for path in paths)] for client in options.clients]
            print_table([f"{side.title()}: {getattr(options, side)}", *paths], rows)

    print()
    print_both_builds(
        "The longest outage in seconds that all leaders survived, and in parentheses the stops in all outages",
        [path for path in options.paths if not PATHS[path].reports_share],
        longest_outage,
    )
    print_both_builds(
        "The share of leaders that stopped while one agent was out",
        [path for path in options.paths if PATHS[path].reports_share],
        lambda tallies: share(tallies.values()),
    )


def repeat(rounds: Rounds, results: Results, accepted: dict[tuple[str, str], float], sizes: Sizes) -> list[Verdict]:
    """Repeats the trials in which the candidate had more stops, with more leaders, until each has a verdict."""
    repeats: dict[Trial, list[Result]] = {trial: [] for trial in suspects(results, accepted)}
    verdicts = []
    while repeats:
        print(
            "Repeating " + ", ".join(f"{trial.client} on {trial.path} for {trial.outage:g} s" for trial in repeats),
            flush=True,
        )
        latest = rounds.measure(list(repeats), sizes)
        for trial in list(repeats):
            repeats[trial].append(latest[trial])
            if verdict := judge(repeats[trial], is_accepted(trial, accepted)):
                verdicts.append(verdict)
                total = sum(repeats.pop(trial), Result())
                print(
                    f"{trial.client} on {trial.path}: {verdict.value}. In repeated outages of {trial.outage:g} s, "
                    f"{total.candidate.stopped} of {total.candidate.leaders} leaders stopped, "
                    f"against {total.release.stopped} of {total.release.leaders} of the release.",
                    flush=True,
                )
    return verdicts


def compare(options: argparse.Namespace) -> bool:
    """Returns whether the candidate is clearly worse."""
    began = time.monotonic()
    print("Building the clients", flush=True)
    builds = Build(options.release, options.clients), Build(options.candidate, options.clients)
    accepted = next(
        (costs for name, costs in ACCEPTED.items() if COMMITS[name] == builds[0].commit and options.term == TERM), {}
    )
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        use_group(options.tls_group, directory)
        deployment = Deployment(directory, stack, options.tls_cores)
        leaders = stack.enter_context(contextlib.closing(Leaders(deployment, options.term)))
        rounds = Rounds(deployment, leaders, builds, options.at_once, options.settle)
        results = sweep(rounds, options)
        print_tables(results, options)
        sizes = Sizes(usual=REPEATED_LEADERS, share=REPEATED_LEADERS, secure=options.tls_leaders)
        is_worse = Verdict.WORSE in repeat(rounds, results, accepted, sizes)
    elapsed_s = time.monotonic() - began
    print(f"The candidate is {'' if is_worse else 'not '}clearly worse than the release ({elapsed_s:.0f} s).")
    return is_worse


if __name__ == "__main__":
    arguments = parse_options()
    sys.exit(exit_status(lambda: compare(arguments)))
