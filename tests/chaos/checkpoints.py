#!/usr/bin/env python3
"""Checks under faults that no checkpoint is lost or returns, as README.md describes."""
import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence

import pytest

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / name) for name in ("integration", "kube", "clients")]

from checkpoint_clients import COMMANDS, History, LateWrites, Leader, Operator  # noqa: E402
from checkpoint_history import violations  # noqa: E402
from deployments import STORES as DIRECT_STORES, Deployment, PooledPostgreSQL  # noqa: E402
from fault_proxy import FaultProxy  # noqa: E402
from harness.program import NotYet, wait_for  # noqa: E402

STORES = {**DIRECT_STORES, "pgbouncer": PooledPostgreSQL}
LONGEST_FAULT_S = 4.0  # longer than a term, and than every store's operation timeout
PROGRESS_LIMIT_S = 90


def freeze(pids: Sequence[int], seconds: float) -> None:
    def send(number: int) -> None:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):  # a database session can end at any time
                os.kill(pid, number)

    try:
        send(signal.SIGSTOP)
        time.sleep(seconds)
    finally:
        send(signal.SIGCONT)


class Round:
    """Each method in faults() injects one fault for some seconds, and lifts it."""

    def __init__(self, deployment: Deployment, seed: int, history: History, cleanup: contextlib.ExitStack) -> None:
        self.deployment, self.history, self.rng = deployment, history, random.Random(seed)
        late_writes = LateWrites(history, deployment.agents, random.Random(seed + 1))
        urls = []
        for agent in deployment.agents:
            proxy = FaultProxy(agent)
            cleanup.callback(proxy.kill)
            proxy.default = late_writes
            urls.append(proxy.url)
        self.leaders = [Leader(history, urls), Leader(history, urls[::-1])]
        for leader in self.leaders:
            leader.start()
            cleanup.callback(leader.crash)
        self.hosts = [f"--host={url}" for url in urls]
        direct = [f"--store={deployment.store_url}"] if deployment.store_url else []
        self.operator = Operator(history, 2 * self.hosts + direct, random.Random(seed + 2))
        self.operating = cleanup.enter_context(concurrent.futures.ThreadPoolExecutor(1)).submit(self.operator.work)
        cleanup.callback(setattr, self.operator, "is_stopping", True)

    def faults(self) -> list[Callable[[float], None]]:
        return [self.kill_agent, self.freeze_agent, self.kill_store, self.freeze_store, self.partition_agent, self.kill_leader,
                self.freeze_leader, self.kill_command, self.freeze_command]

    def kill_agent(self, seconds: float) -> None:
        self.deployment.restart_agent(self.rng, seconds)

    def freeze_agent(self, seconds: float) -> None:
        freeze([self.rng.choice(self.deployment.agents).pid], seconds)

    def kill_store(self, seconds: float) -> None:
        self.deployment.crash_store(self.rng, seconds)

    def freeze_store(self, seconds: float) -> None:
        freeze(self.deployment.server_pids(self.rng), seconds)

    def partition_agent(self, seconds: float) -> None:
        """On a quorum, the agent's writes reach at most a minority at first, and the other servers later."""
        agent = self.rng.choice(self.deployment.links)[0]
        links = [link for link in self.deployment.links if link[0] == agent]
        held = self.rng.sample(links, len(links) // 2 + 1)
        for link in held:
            self.deployment.proxy.tell(link, "hold", way=0, on=True)
        time.sleep(seconds)
        for link in held:
            self.deployment.proxy.tell(link, "reset", late=True)
            self.deployment.proxy.tell(link, "hold", way=0, on=False)

    def kill_leader(self, _: float) -> None:
        leader = self.rng.choice(self.leaders)
        leader.crash()
        leader.start()

    def freeze_leader(self, seconds: float) -> None:
        freeze([self.rng.choice(self.leaders).pid], seconds)

    def kill_command(self, _: float) -> None:
        self.disturb_command(lambda process: process.kill())

    def freeze_command(self, seconds: float) -> None:
        def fault(process: subprocess.Popen[str]) -> None:
            process.send_signal(signal.SIGSTOP)
            time.sleep(seconds)
            process.send_signal(signal.SIGCONT)

        self.disturb_command(fault)

    def disturb_command(self, fault: Callable[[subprocess.Popen[str]], None]) -> None:
        self.operator.fault = fault
        self.wait_for(lambda: self.operator.fault is None, "the fault to hit a command")

    def wait_for(self, condition: Callable[[], object], what: str) -> None:
        def check() -> object:
            if self.operating.done():
                self.operating.result()
            return condition() or NotYet("\n".join(self.history.log[-10:]))

        wait_for(check, what, PROGRESS_LIMIT_S)

    def wait_for_more(self, *events: str) -> None:
        before = self.history.counts.copy()
        for event in events:
            self.wait_for(lambda: self.history.counts[event] > before[event], f'"{event}"')

    def run(self, seconds: float, longest_fault_s: float) -> None:
        """Injects one fault at a time, and every kind at least once. The waits keep a round from checking nothing."""
        end = time.monotonic() + seconds
        while True:
            for fault in self.rng.sample(self.faults(), len(self.faults())):
                self.wait_for_more("write stored")
                length = self.rng.uniform(0.1, 1) * longest_fault_s
                self.history.note(f"{fault.__name__} for {length:.2f} s")
                fault(length)
                self.deployment.wait_until_ready()
            self.wait_for_more("late write", *(f"{command} succeeded" for command in COMMANDS))
            if time.monotonic() >= end:
                break
        self.operator.is_stopping = True
        self.operating.result()
        for host in self.hosts:
            wait_for(lambda: self.operator.export(host), "the last export", PROGRESS_LIMIT_S)


def run_round(store: type[Deployment], seed: int, seconds: float, longest_fault_s: float = LONGEST_FAULT_S) -> History:
    history = History()
    with tempfile.TemporaryDirectory(prefix="checkpoints-") as directory, contextlib.ExitStack() as cleanup:
        Round(store(pathlib.Path(directory), cleanup), seed, history, cleanup).run(seconds, longest_fault_s)
    return history


def summary(history: History) -> str:
    return ", ".join([f"{len(history.reads)} reads", *(f"{event}: {count}" for event, count in sorted(history.counts.items()))])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(10**9))
    parser.add_argument("--seconds", type=float, default=120, help="duration for each store")
    parser.add_argument("--stores", nargs="+", choices=STORES, default=list(STORES))
    options = parser.parse_args()
    print(f"checkpoints: CHAOS_SEED={options.seed}", flush=True)
    failed = skipped = 0
    for store in options.stores:
        try:
            history = run_round(STORES[store], options.seed, options.seconds)
        except pytest.skip.Exception as reason:
            skipped += 1
            print(f"{store}: skipped: {reason}")
            continue
        if found := violations(history.writes, history.reads):
            failed += 1
            print(*history.log, *found, sep="\n")
        print(f"{store}: {len(found)} violations, {summary(history)}", flush=True)
    print(f"{len(options.stores) - failed - skipped} passed, {failed} failed, {skipped} skipped")
    return int(failed > 0 or skipped == len(options.stores))


if __name__ == "__main__":
    sys.exit(main())
