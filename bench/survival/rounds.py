"""Runs the leaders of both builds together, in the same outage."""

import contextlib
import dataclasses
import itertools
import math
import random
import time
from collections.abc import Sequence

from survival.balancer import Balancer
from survival.builds import Build
from survival.deployment import Deployment
from survival.leaders import Leader, Leaders, head_start
from survival.paths import PATHS
from survival.verdicts import Result, Results, Tally, Trial, rejection

SECURE_LEADERS = 140  # of both builds together
TRIES = 3
PROBE_S = 0.1
CHECK_INTERVAL_S = 2


class Overloaded(Exception):
    pass


@dataclasses.dataclass
class Entry:
    trial: Trial
    side: int  # 0 for the release, and 1 for the candidate
    head_start: float
    endpoints: str
    leader: Leader | None = None


def sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - time.monotonic()))


def census(entries: Sequence[Entry]) -> list[bool]:
    for entry in entries:
        entry.leader.ask()
    return [entry.leader.has_led_throughout() for entry in entries]


class Rounds:
    def __init__(self, deployment: Deployment, leaders: Leaders, builds: tuple[Build, Build], at_once: int) -> None:
        self.deployment, self.leaders, self.builds, self.at_once = deployment, leaders, builds, at_once
        self.term, self.began = leaders.term, time.monotonic()

    def measure(self, trials: Sequence[Trial], count: int) -> Results:
        """Runs `count` leaders of each build in each trial, in as few rounds as possible."""
        results: Results = {}
        for outage in sorted({trial.outage for trial in trials}):
            same = sorted(trial for trial in trials if trial.outage == outage and not PATHS[trial.path].is_secure)
            rounds = math.ceil(len(same) / max(1, self.at_once // (2 * count)))
            for first in range(rounds):
                results |= self.run_until_valid(same[first::rounds], count)
            # The load is the subject of this path, so it always has all clients and the same number of leaders.
            for path in {trial.path for trial in trials if trial.outage == outage and PATHS[trial.path].is_secure}:
                crowd = [Trial(client, path, outage) for client in self.builds[0].commands]
                results |= self.run_until_valid(crowd, SECURE_LEADERS // (2 * len(crowd)))
        return results

    def run_until_valid(self, trials: Sequence[Trial], count: int, tries: int = TRIES) -> Results:
        results, delay_s = self.run(trials, count)
        reason, total = rejection(results, count, delay_s), sum(results.values(), Result())
        print(
            f"{time.monotonic() - self.began:4.0f} s: outage of {trials[0].outage:g} s{' with TLS' if PATHS[trials[0].path].is_secure else ''}: "
            f"{total.release.stopped} of {total.release.leaders} leaders of the release stopped, and {total.candidate.stopped} of "
            f"{total.candidate.leaders} of the candidate; {f'rejected, because {reason}' if reason else f'at most {delay_s:.2f} s late'}",
            flush=True,
        )
        if not reason:
            return results
        if tries == 1:
            raise Overloaded(
                f"{TRIES} rounds in a row were rejected, the last because {reason}; stop other programs, or lower --at-once (not for tls)"
            )
        # The round itself may have been too much for the machine.
        parts = [trials] if PATHS[trials[0].path].is_secure or len(trials) == 1 else [trials[::2], trials[1::2]]
        return {
            trial: result for part in parts for trial, result in self.run_until_valid(part, count, tries - 1).items()
        }

    def run(self, trials: Sequence[Trial], count: int) -> tuple[Results, float]:
        """Returns the results, and the longest delay of this program, HAProxy and an agent together."""
        self.deployment.restore()
        with contextlib.ExitStack() as stack:
            balancer = Balancer(self.deployment, stack)
            entries = self.start_processes(trials, count, balancer)
            stack.callback(self.leaders.end_round)
            stack.callback(balancer.lost.close)  # ends the hanging connections, which would delay the leaders' shutdown
            time.sleep(
                random.uniform(0, CHECK_INTERVAL_S)
            )  # Otherwise every outage would begin at the same point between two health checks.
            cut, delay_s = time.monotonic() + entries[0].head_start, 0.0
            for entry in entries:
                sleep_until(cut - entry.head_start)
                entry.leader.start()
                delay_s = max(delay_s, time.monotonic() - (cut - entry.head_start))
            sleep_until(cut)
            if PATHS[trials[0].path].is_secure:
                stack.enter_context(self.deployment.cpu_limit())
            stack.enter_context(self.deployment.outage(trials[0].outage))
            balancer.admit_later_servers()
            before, due = census(entries), cut
            while due < cut + max(self.term, trials[0].outage + 1):  # By then, each leader has renewed or stopped.
                balancer.probe()
                delay_s = max(delay_s, time.monotonic() - due)
                sleep_until(due := time.monotonic() + PROBE_S)
            after = census(entries)

        def tally(trial: Trial, side: int) -> Tally:
            leads = [
                leads
                for entry, led, leads in zip(entries, before, after)
                if led and (entry.trial, entry.side) == (trial, side)
            ]
            return Tally(leads.count(False), len(leads))

        return {trial: Result(tally(trial, 0), tally(trial, 1)) for trial in trials}, delay_s

    def start_processes(self, trials: Sequence[Trial], count: int, balancer: Balancer) -> list[Entry]:
        """Returns the leaders in the order in which they campaign. The order within a pair is random, so that it favors neither build."""
        entries = []
        for trial, slot in itertools.product(trials, range(count)):
            for side in random.sample((0, 1), 2):
                entries.append(
                    Entry(
                        trial,
                        side,
                        head_start(trial.client, self.term, slot / count),
                        balancer.add_leader(PATHS[trial.path], slot),
                    )
                )
        self.leaders.prepare([(self.builds[entry.side], entry.trial.client) for entry in entries])
        balancer.start()
        for entry in entries:
            entry.leader = self.leaders.create(self.builds[entry.side], entry.trial.client, entry.endpoints)
        return sorted(entries, key=lambda entry: -entry.head_start)
