#!/usr/bin/env python3
"""Runs rounds of the random test of every client's election loop, which README.md describes. A failed round prints its history."""
import argparse
import concurrent.futures
import pathlib
import random
import sys
import tempfile
import traceback

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "clients"), str(TESTS / "integration")]

from election_chaos_round import CLIENTS, Round  # noqa: E402


def run_round(client: str, seed: int) -> bool:
    with tempfile.TemporaryDirectory(prefix="election-clients-") as directory:
        one = Round(client, seed, pathlib.Path(directory))
        try:
            found = one.run()
        except Exception:
            found = [traceback.format_exc()]
    faults = sum(bool(operation["fault"]) for operation in one.history.operations)
    lines = [one.report(), *(f"FAILED: {violation}" for violation in found)] if found else []
    print("\n".join([*lines, f"{client}, seed {seed}: {len(one.history.works)} leaderships, {faults} faults, {len(found)} violations"]), flush=True)
    return not found


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="the seed of the first round")
    parser.add_argument("--rounds", type=int, default=5, help="rounds for each client")
    parser.add_argument("--parallel", type=int, default=8, help="rounds at a time")
    parser.add_argument("--clients", nargs="+", choices=CLIENTS, default=CLIENTS)
    options = parser.parse_args()
    with concurrent.futures.ProcessPoolExecutor(options.parallel) as pool:
        rounds = [pool.submit(run_round, client, options.seed + number) for number in range(options.rounds) for client in options.clients]
    failed = sum(not one.result() for one in rounds)
    print(f"{len(rounds)} rounds, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
