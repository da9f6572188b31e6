#!/usr/bin/env python3
"""Upgrades two deployments from the previous release, and applies routine events to them. README.md describes the test."""
import argparse
import concurrent.futures
import contextlib
import pathlib
import random
import signal
import sys
import tempfile

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "integration"))

from harness.previous import PREVIOUS, ROOT, released  # noqa: E402
from harness.program import BUILD  # noqa: E402
from soak_checks import report  # noqa: E402
from soak_deployments import PostgresDeployment, RedisDeployment, Release  # noqa: E402
from soak_events import Operator, PostgresOperator, RedisOperator  # noqa: E402

STORES = {"postgres": (PostgresDeployment, PostgresOperator), "redis": (RedisDeployment, RedisOperator)}


def current_release() -> Release:
    return Release(BUILD / "election-agent", BUILD / "electctl", ROOT)


def previous_release() -> Release:
    agent, electctl = (released(program, PREVIOUS) for program in ("election-agent", "electctl"))
    return Release(agent, electctl, agent.parents[1])


def operate(operator: Operator, new: Release, seconds: float) -> None:
    with contextlib.closing(operator.deployment):
        operator.deployment.start()
        operator.run(new, seconds)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=60, help="the duration, including the upgrade (default: 60)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="determines the order of the events and of the replicas' languages")
    parser.add_argument("--stores", nargs="+", choices=STORES, default=list(STORES))
    options = parser.parse_args()
    new, old = current_release(), previous_release()
    directory = pathlib.Path(tempfile.mkdtemp(prefix="soak-", dir=BUILD))
    print(f"Seed {options.seed}; the records and logs are in {directory}", flush=True)
    operators = [operator(deployment(directory / store, old, options.seed), options.seed) for store, (deployment, operator) in STORES.items() if store in options.stores]
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, lambda *_: [operator.deployment.stopping.set() for operator in operators])
    with concurrent.futures.ThreadPoolExecutor() as pool:
        runs = [pool.submit(operator.deployment.record_failure, operate, operator, new, options.minutes * 60) for operator in operators]
        while concurrent.futures.wait(runs, timeout=1).not_done:
            pass  # Signal handlers run only when this thread wakes up.
    return report([operator.deployment.directory for operator in operators])


if __name__ == "__main__":
    sys.exit(main())
