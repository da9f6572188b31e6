"""Runs the leaders of both builds together, in the same outage."""

import contextlib
import dataclasses
import itertools
import random
import time
from collections.abc import Iterable, Sequence

from survival.balancer import Balancer
from survival.builds import Build
from survival.deployment import Deployment
from survival.leaders import TICKING_CLIENTS, Leader, Leaders, head_start
from survival.main import MeasurementError
from survival.paths import PATHS, Fault
from survival.schedule import Round, Sizes, plan
from survival.verdicts import Result, Results, Tally, Trial, rejection

RELEASE, CANDIDATE = SIDES = 0, 1  # indexes of Rounds.builds
TRIES = 3
PROBE_S = 0.1
CHECK_INTERVAL_S = 2
SETTLE_S = 1  # before an agent fails, so that every leader has been elected through the working proxy
SECURE_STAGGER_S = 4  # Two cores cannot start the C clients while the libraries perform their first handshakes.


class Overloaded(MeasurementError):
    pass


@dataclasses.dataclass
class Entry:
    trial: Trial
    side: int
    head_start: float
    endpoints: str
    leader: Leader | None = None


def sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - time.monotonic()))


def campaign(entries: Sequence[Entry], outage_at: float) -> float:
    """Starts each leader at its time. Returns the longest delay."""
    delay_s = 0.0
    for entry in entries:
        due = outage_at - entry.head_start
        sleep_until(due)
        entry.leader.start()
        delay_s = max(delay_s, time.monotonic() - due)
    return delay_s


def probe(balancer: Balancer, begin: float, end: float) -> float:
    """Sends requests through HAProxy until `end`. Returns the longest delay of a response."""
    due, delay_s = begin, 0.0
    while due < end:
        balancer.probe()
        delay_s = max(delay_s, time.monotonic() - due)
        due = time.monotonic() + PROBE_S
        sleep_until(due)
    return delay_s


def uninterrupted(entries: Sequence[Entry]) -> list[Entry]:
    """Returns the entries whose leaders lead now, and have never stopped."""
    for entry in entries:
        entry.leader.ask()
    return [entry for entry in entries if entry.leader.has_led_throughout()]


def tally(elected: Sequence[Entry], survivors: Sequence[Entry], trial: Trial, side: int) -> Tally:
    def count(entries: Sequence[Entry]) -> int:
        return sum(entry.trial == trial and entry.side == side for entry in entries)

    return Tally(stopped=count(elected) - count(survivors), leaders=count(elected))


class Rounds:
    def __init__(
        self, deployment: Deployment, leaders: Leaders, builds: tuple[Build, Build], at_once: int, settle_s: float
    ) -> None:
        self.deployment, self.leaders, self.builds, self.at_once = deployment, leaders, builds, at_once
        self.term, self.began = leaders.term, time.monotonic()
        self.settle_s = settle_s

    def measure(self, trials: Iterable[Trial], sizes: Sizes) -> Results:
        clients = list(self.builds[RELEASE].commands)
        return self.run_until_valid(plan(trials, clients, sizes, self.at_once), TRIES)

    def run_until_valid(self, rounds: Iterable[Round], tries: int) -> Results:
        valid: Results = {}
        for round_ in rounds:
            results, delay_s = self.run(round_)
            reason = rejection(results, round_.count, delay_s)
            self.report(round_, results, f"rejected, because {reason}" if reason else f"at most {delay_s:.2f} s late")
            if not reason:
                valid |= results
            elif tries > 1:  # The round itself may have been too much for the machine.
                valid |= self.run_until_valid(round_.divide(2), tries - 1)
            else:
                raise Overloaded(
                    f"{TRIES} rounds in a row were rejected, the last because {reason}; "
                    "stop other programs, or lower --at-once (not for the TLS paths)"
                )
        return valid

    def report(self, round_: Round, results: Results, validity: str) -> None:
        elapsed_s = time.monotonic() - self.began
        outage = f"{round_.fault.value} for {round_.outage:g} s{' with TLS' if round_.is_secure else ''}"
        total = sum(results.values(), Result())
        stops = (
            f"{total.release.stopped} of {total.release.leaders} leaders of the release stopped, "
            f"and {total.candidate.stopped} of {total.candidate.leaders} of the candidate"
        )
        print(f"{elapsed_s:4.0f} s: {outage}: {stops}; {validity}", flush=True)

    def run(self, round_: Round) -> tuple[Results, float]:
        """Returns the results, and the longest delay of this program, HAProxy and an agent together."""
        self.deployment.restore()
        with contextlib.ExitStack() as stack:
            balancer = Balancer(self.deployment, stack)
            entries = self.start_processes(round_, balancer)
            stack.callback(self.leaders.end_round)
            stack.callback(balancer.lost.close)  # Hanging connections would delay the leaders' shutdown.
            # Otherwise every outage would begin at the same point between two health checks.
            time.sleep(random.uniform(0, CHECK_INTERVAL_S))
            outage_at = time.monotonic() + entries[0].head_start
            start_delay_s = campaign(entries, outage_at)
            sleep_until(outage_at)
            elected = self.begin_outage(round_, entries, stack, balancer)
            decided_at = outage_at + max(self.term, round_.outage + 1)  # By then, each leader has renewed or stopped.
            probe_delay_s = probe(balancer, outage_at, decided_at)
            survivors = uninterrupted(elected)
        results = {
            trial: Result(tally(elected, survivors, trial, RELEASE), tally(elected, survivors, trial, CANDIDATE))
            for trial in round_.trials
        }
        return results, max(start_delay_s, probe_delay_s)

    def begin_outage(
        self, round_: Round, entries: Sequence[Entry], stack: contextlib.ExitStack, balancer: Balancer
    ) -> list[Entry]:
        """Returns the entries whose leaders were elected before it."""
        if round_.fault is Fault.AGENT:  # The other agents can still elect a leader, so the count must come first.
            elected = uninterrupted(entries)
            stack.enter_context(self.deployment.outage(round_.fault, round_.outage))
            return elected
        if round_.is_secure:
            stack.enter_context(self.deployment.cpu_limit())
        stack.enter_context(self.deployment.outage(round_.fault, round_.outage))
        balancer.admit_later_servers()
        return uninterrupted(entries)

    def start_processes(self, round_: Round, balancer: Balancer) -> list[Entry]:
        """Returns the leaders in the order in which they campaign."""
        settle_s = max(self.settle_s, SETTLE_S if round_.fault is Fault.AGENT else 0)
        entries = []
        for trial, slot in itertools.product(round_.trials, range(round_.count)):
            head_start_s = settle_s + head_start(trial.client, self.term, position=slot / round_.count)
            if round_.is_secure and trial.client in TICKING_CLIENTS:
                head_start_s += SECURE_STAGGER_S
            for side in random.sample(SIDES, len(SIDES)):  # A random order favors neither build.
                entries.append(Entry(trial, side, head_start_s, balancer.add_leader(PATHS[trial.path], slot)))
        self.leaders.prepare([(self.builds[entry.side], entry.trial.client) for entry in entries])
        balancer.start()
        for entry in entries:
            entry.leader = self.leaders.create(self.builds[entry.side], entry.trial.client, entry.endpoints)
        return sorted(entries, key=lambda entry: -entry.head_start)
