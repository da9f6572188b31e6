#!/usr/bin/python3
"""Measures the longest store outage that the leaders of each client survive, and compares this checkout with the previous release.

Exit status: 0 if the candidate is not clearly worse, 1 if it is, and 2 if the measurement failed. README.md describes the method.
"""

import argparse
import contextlib
import os
import pathlib
import signal
import sys
import tempfile
import time
import traceback

import pytest

from common import ROOT, print_table

sys.path.insert(1, str(ROOT / "tests/clients"))
from harness.previous import COMMITS  # noqa: E402
from survival.builds import CLIENTS, CURRENT, Build  # noqa: E402
from survival.deployment import Deployment  # noqa: E402
from survival.leaders import Leaders  # noqa: E402
from survival.paths import PATHS, TERM  # noqa: E402
from survival.rounds import Overloaded, Rounds  # noqa: E402
from survival.verdicts import (
    ACCEPTED,
    Result,
    Results,
    Trial,
    Verdict,
    is_accepted,
    is_settled,
    judge,
    survived,
    suspects,
)  # noqa: E402

REPEATED_LEADERS = 12


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        epilog="paths:\n" + "".join(f"  {name:14}{path.description}\n" for name, path in PATHS.items()),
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
    parser.add_argument("--paths", nargs="+", choices=PATHS, default=list(PATHS), metavar="PATH", help="default: all")
    parser.add_argument(
        "--outages", nargs="+", type=float, metavar="SECONDS", help="default: up to 11 s, in proportion to the term"
    )
    parser.add_argument("--term", type=int, default=TERM, metavar="SECONDS", help="at least 10 (default: %(default)s)")
    parser.add_argument(
        "--leaders", type=int, default=3, help="for each build, client and path, except tls (default: %(default)s)"
    )
    parser.add_argument(
        "--at-once",
        type=int,
        default=170,
        help="the most leaders that run together, except on tls (default: %(default)s, for two cores)",
    )
    options = parser.parse_args()
    if options.term < 10 or options.leaders < 1 or not all(0 <= outage <= 3600 for outage in options.outages or ()):
        parser.error("--term must be at least 10, --leaders at least 1, and --outages between 0 and 3600")
    options.clients, options.paths = list(dict.fromkeys(options.clients)), list(dict.fromkeys(options.paths))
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
    for outage in outages:
        results |= rounds.measure(
            [
                trial
                for trial in trials
                if trial.outage == outage and not is_settled([*cell(results, trial.client, trial.path).values()])
            ],
            options.leaders,
        )
    return results


def print_tables(results: Results, options: argparse.Namespace) -> None:
    def text(client: str, path: str, side: str) -> str:
        tallies = {outage: getattr(result, side) for outage, result in cell(results, client, path).items()}
        longest = survived(tallies)
        return f"{'none' if longest is None else f'{longest:g}'} ({sum(tally.stopped for tally in tallies.values())})"

    print("\nThe longest outage in seconds that all leaders survived, and in parentheses the stops in all outages:\n")
    for side in "release", "candidate":
        print_table(
            [f"{side.title()}: {getattr(options, side)}", *options.paths],
            [[client, *(text(client, path, side) for path in options.paths)] for client in options.clients],
        )


def repeat(rounds: Rounds, results: Results, accepted: dict[tuple[str, str], float]) -> list[Verdict]:
    """Repeats the trials in which the candidate had more stops, with more leaders, until each has a verdict."""
    repeats: dict[Trial, list[Result]] = {trial: [] for trial in suspects(results, accepted)}
    verdicts = []
    while repeats:
        print(
            "Repeating " + ", ".join(f"{trial.client} on {trial.path} for {trial.outage:g} s" for trial in repeats),
            flush=True,
        )
        latest = rounds.measure(list(repeats), REPEATED_LEADERS)
        for trial in list(repeats):
            repeats[trial].append(latest[trial])
            if verdict := judge(repeats[trial], is_accepted(trial, accepted)):
                verdicts.append(verdict)
                total = sum(repeats.pop(trial), Result())
                print(
                    f"{trial.client} on {trial.path}: {verdict.value}. In repeated outages of {trial.outage:g} s, {total.candidate.stopped} of "
                    f"{total.candidate.leaders} leaders stopped, against {total.release.stopped} of {total.release.leaders} of the release.",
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
        deployment = Deployment(pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory())), stack)
        rounds = Rounds(
            deployment,
            stack.enter_context(contextlib.closing(Leaders(deployment, options.term))),
            builds,
            options.at_once,
        )
        results = sweep(rounds, options)
        print_tables(results, options)
        is_worse = Verdict.WORSE in repeat(rounds, results, accepted)
    print(
        f"The candidate is {'' if is_worse else 'not '}clearly worse than the release ({time.monotonic() - began:.0f} s)."
    )
    return is_worse


def main() -> int:
    options = parse_options()
    os.environ["PATH"] += ":/usr/sbin"  # for HAProxy
    os.environ.pop("EA_TEST_PREVIOUS", None)  # It would give every release the same programs.
    for number in signal.SIGTERM, signal.SIGHUP:
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, signal.default_int_handler)
    try:
        return int(compare(options))
    except KeyboardInterrupt:
        print("the measurement was interrupted", file=sys.stderr)
    except (Overloaded, pytest.skip.Exception) as error:  # The fixtures skip if a commit or a toolchain is missing.
        print(f"the measurement failed: {error}", file=sys.stderr)
    except Exception:  # Status 1 must mean a regression.
        traceback.print_exc()
    return 2


if __name__ == "__main__":
    sys.exit(main())
