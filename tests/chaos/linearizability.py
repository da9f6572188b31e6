#!/usr/bin/env python3
"""Checks real agents for linearizability under faults, as README.md describes. The clients and the checker are in porcupine/."""
import argparse
import collections
import contextlib
import fcntl
import functools
import json
import os
import pathlib
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import pytest

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "integration"), str(HERE.parent / "kube")]

from deployments import STORES, Deployment  # noqa: E402
from harness import sdk  # noqa: E402
from harness.program import BUILD, NotYet, Program  # noqa: E402

METHODS = ("campaign", "renew", "resign", "handover", "get-leader", "write-checkpoint", "read-checkpoint", "delete-as-leader",
           "delete-if-vacant")
JITTER_MS = (0, 2, 5, 15)
EXTRA_CYCLES = 3  # of faults, while no history that spans one has been decided
SHORTEST_FAULT_S = 0.05
LONGEST_FAULT_S = 4.0  # longer than every store's operation timeout


def go(*arguments: str) -> None:
    """Unlike sdk.execute(), this can download modules."""
    subprocess.run([sdk.go(), *arguments], cwd=HERE / "porcupine", env={**os.environ, "GOWORK": "off", "GOFLAGS": "-buildvcs=false"},
                   check=True, timeout=240)


@functools.cache
def build_checker() -> pathlib.Path:
    program = BUILD.resolve() / "tests/chaos/porcupine"
    with open(BUILD / "porcupine.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        go("build", "-o", str(program))
    return program


class Checker(Program):
    name = "the checker"

    def __init__(self, elections: int) -> None:
        super().__init__()
        self.elections = elections  # at a time
        self.results: list[dict[str, Any]] = []  # one for each history

    def hear(self, line: str) -> None:
        if line.startswith("{"):
            self.results.append(json.loads(line))
        else:
            super().hear(line)

    def violations(self) -> list[str]:
        return [f"election e{result['election']}: {result['violation']}" for result in self.results if "violation" in result]

    def calls(self, after_election: int = 0) -> collections.Counter[str]:
        checked = (result for result in self.results if result["election"] > after_election and "undecided" not in result)
        return sum((collections.Counter(result["calls"]) for result in checked), collections.Counter())

    def unknown_outcomes(self) -> int:
        """Counts only decided histories. An unknown outcome shows that its history spans a fault."""
        calls = self.calls()
        return sum(calls[f"{method} unknown"] for method in METHODS)

    def wait_for_history(self) -> None:
        count = len(self.results)
        self.wait_for(lambda: len(self.results) > count, "another history", 30)

    def wait_for_coverage(self) -> None:
        """Waits until every method has succeeded and been rejected in histories that start from now on, so that a run cannot check nothing."""
        started = len(self.results) + self.elections

        def is_covered() -> bool | NotYet:
            missing = {f"{method} {outcome}" for method in METHODS for outcome in ("succeeded", "rejected")} - set(self.calls(started))
            return not missing or bool(self.violations()) or NotYet(f"missing: {sorted(missing)}")

        self.wait_for(is_covered, "every method to succeed and to be rejected", 30)

    def summary(self) -> str:
        calls = self.calls()
        unknown = self.unknown_outcomes()
        undecided = sum("undecided" in result for result in self.results)
        anomalies = collections.Counter(name for result in self.results for name in result.get("anomalies", []))
        return (f"{len(self.results)} histories ({undecided} undecided), {calls.total()} calls, {unknown} unknown outcomes, {len(self.violations())} violations"
                + "".join(f"; {name}: {count}" for name, count in anomalies.most_common()))


@contextlib.contextmanager
def checking(store: type[Deployment], seed: int, elections: int) -> Iterator[tuple[Deployment, Checker]]:
    """Runs the clients on a new deployment. All histories have been checked when the block ends."""
    program = build_checker()
    with tempfile.TemporaryDirectory(prefix="linearizability-") as directory, contextlib.ExitStack() as cleanup:
        deployment = store(pathlib.Path(directory), cleanup)
        checker = Checker(elections).run(program, f"-model={store.model}", f"-term={store.term_s}s", f"-seed={seed}", f"-elections={elections}",
                                         *deployment.urls(), stdin=subprocess.PIPE)
        cleanup.callback(checker.kill)
        yield deployment, checker
        checker.process.stdin.close()
        assert checker.ended(120) == 0, checker.output


def vary_jitter(deployment: Deployment, rng: random.Random) -> None:
    for link in deployment.links:
        for way in 0, 1:
            deployment.proxy.tell(link, "delay", way=way, ms=[0, rng.choice(JITTER_MS)])


def stall_link(deployment: Deployment, rng: random.Random, seconds: float, reset: bool = False) -> None:
    link, way = rng.choice(deployment.links), rng.randrange(2)
    deployment.proxy.tell(link, "hold", way=way, on=True)
    time.sleep(seconds)
    if reset:
        deployment.proxy.tell(link, "reset", late=True)
    deployment.proxy.tell(link, "hold", way=way, on=False)


def reset_link(deployment: Deployment, rng: random.Random, seconds: float) -> None:
    """The stalled requests still arrive, but their responses are lost."""
    stall_link(deployment, rng, seconds, reset=True)


def run_round(store: type[Deployment], seed: int, seconds: float, elections: int, longest_fault_s: float = LONGEST_FAULT_S) -> Checker:
    """Injects one fault at a time, and every kind at least once."""
    rng = random.Random(seed)
    with checking(store, seed, elections) as (deployment, checker):
        end = time.monotonic() + seconds
        extra_cycles = 0
        while True:
            for fault in stall_link, reset_link, store.restart_agent, store.restart_store:
                vary_jitter(deployment, rng)
                checker.wait_for_history()
                length = SHORTEST_FAULT_S * (longest_fault_s / SHORTEST_FAULT_S) ** rng.random()
                checker.log.append(f"after {len(checker.results)} histories: {fault.__name__} for {length:.2f} s")
                fault(deployment, rng, length)
                deployment.wait_until_ready()
            checker.wait_for_coverage()
            if time.monotonic() >= end:
                if checker.unknown_outcomes() or checker.violations() or extra_cycles == EXTRA_CYCLES:
                    break
                extra_cycles += 1
    assert checker.unknown_outcomes() or checker.violations(), f"no history that spans a fault was decided: {checker.summary()}"
    return checker


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(10**9))
    parser.add_argument("--seconds", type=float, default=120, help="duration for each store")
    parser.add_argument("--elections", type=int, default=8, help="elections at a time")
    parser.add_argument("--stores", nargs="+", choices=STORES, default=list(STORES))
    options = parser.parse_args()
    print(f"linearizability: CHAOS_SEED={options.seed}", flush=True)
    failed = skipped = 0
    for store in options.stores:
        try:
            checker = run_round(STORES[store], options.seed, options.seconds, options.elections)
        except pytest.skip.Exception as reason:
            skipped += 1
            print(f"{store}: skipped: {reason}")
            continue
        if checker.violations():
            failed += 1
            print(checker.output, *checker.violations(), sep="\n")
        print(f"{store}: {checker.summary()}", flush=True)
    print(f"{len(options.stores) - failed - skipped} passed, {failed} failed, {skipped} skipped")
    return int(failed > 0 or skipped == len(options.stores))


if __name__ == "__main__":
    sys.exit(main())
