#!/usr/bin/env python3
"""Runs rounds of the random test of Jobs, which README.md describes. A failed round prints its plan and its history."""
import argparse
import collections
import concurrent.futures
import functools
import pathlib
import random
import sys
import tempfile
import traceback

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "clients"), str(TESTS / "integration")]

from job_chaos_checks import repeated_runs, runs_beside_a_living_runner  # noqa: E402
from job_chaos_plan import SETUPS, VARIANTS, Plan  # noqa: E402
from job_chaos_round import Round  # noqa: E402


def run_round(options: argparse.Namespace, seed: int) -> collections.Counter[str]:
    with tempfile.TemporaryDirectory(prefix="election-jobs-") as directory:
        one = Round(Plan(seed, options.episodes, options.languages, options.setups), pathlib.Path(directory))
        try:
            one.run()
        except Exception:
            one.found.append(traceback.format_exc())
    completed = [(run.job, run.at) for run in one.history.runs if run.completed]
    figures = {"runs": len(one.history.runs), "repeats": len(completed) - len(set(completed)), "faults": len(one.history.faults)}
    suspects = {text for check in (repeated_runs, runs_beside_a_living_runner) for text in check(one.history, lambda *_: 0)}
    figures["excused"] = len(suspects - {*one.found})
    print(one.report() if one.found or options.verbose else f"seed {seed} ({one.plan.setup}): {figures}", flush=True)
    return collections.Counter(figures, rounds=1, failed=int(bool(one.found)))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="the seed of the first round")
    parser.add_argument("--rounds", type=int, default=200)
    parser.add_argument("--parallel", type=int, default=4, help="rounds at a time")
    parser.add_argument("--episodes", type=int, default=2, help="episodes of one or two faults in each round")
    parser.add_argument("--languages", nargs="+", choices=VARIANTS, default=VARIANTS)
    parser.add_argument("--setups", nargs="+", choices=SETUPS, default=SETUPS, help="one shared agent, or a private agent for each replica")
    parser.add_argument("--verbose", action="store_true", help="also print the history of a round that passes")
    options = parser.parse_args()
    seeds = range(options.seed, options.seed + options.rounds)
    with concurrent.futures.ProcessPoolExecutor(options.parallel) as pool:
        total = sum(pool.map(functools.partial(run_round, options), seeds), collections.Counter[str]())
    print(f"{total['rounds']} rounds, {total['failed']} failed: {total['faults']} faults, {total['runs']} runs, {total['repeats']} repeats")
    print(f"{total['excused']} repeats were allowed only because the machine delayed a process")
    return int(total["failed"] > 0)


if __name__ == "__main__":
    sys.exit(main())
