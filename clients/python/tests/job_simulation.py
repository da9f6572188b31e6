"""Runs two replicas of a job's planner in virtual time, through deployments and faults.

A scenario depends only on its seed, so that two planners can be compared on it. A run takes no
time. Times are Unix times in milliseconds.
"""

import bisect
import json
import random
from dataclasses import dataclass, field, replace
from functools import cache
from unittest.mock import patch

from vectors import milliseconds

from election_agent import _job_plan
from election_agent._job_record import Record, format_record, parse_record
from election_agent._schedule import Schedule

TICK, HOUR, DAY = 900_000, 3_600_000, 86_400_000
DURATION = 3 * DAY
ATTEMPTS = 3
# The first two include a daylight saving change in Los Angeles.
STARTS = [milliseconds(f"2025-{day}T00:00:00Z") for day in ("03-08", "11-01", "01-15")]
DAILY = ["0 2 * * *", "30 2 * * *", "30 1 * * *", "0 0 * * *"]
FIXED = [*DAILY, "0 2,3 * * *", "0 9-17 * * *", "0,30 2 * * *", "0 2,14 * * *"]
EXPRESSIONS = [*FIXED, "0 */2 * * *", "*/15 9-17 * * *", "0 * * * *"]
# Each pair of zones stands for two versions of one zone's rules.
EQUAL_DATA = [("America/Los_Angeles", "America/Los_Angeles")]
DIFFERENT_DATA = [
    ("Etc/GMT+7", "Etc/GMT+8"),
    ("Etc/GMT+7", "America/Los_Angeles"),
    ("Etc/GMT+8", "America/Los_Angeles"),
    ("Asia/Kolkata", "Etc/GMT-5"),
    ("Etc/GMT-3", "Etc/GMT-1"),
    ("Etc/GMT-14", "Etc/GMT+10"),
]
FAULTS = ["failure", "downtime", "request", "pause", "old writer", "new schedule"]


class Timetable(Schedule):
    """Has the same text with any zone data, and looks up its times in a list for speed."""

    def __init__(self, expression: str, zone: str, start: int) -> None:
        super().__init__(expression, zone)
        self.text = expression
        self._list = [super().latest((start - DAY) // 1000)]
        while self._list[-1] < (start + DURATION + 3 * DAY) // 1000:
            self._list.append(super().next(self._list[-1]))

    def next(self, time: int) -> int:
        return self._list[bisect.bisect_right(self._list, time)]

    def latest(self, time: int) -> int:
        return self._list[bisect.bisect_right(self._list, time) - 1]


timetable = cache(Timetable)


@dataclass(frozen=True)
class Deployment:
    """The life of one process."""

    host: str
    schedule: Timetable
    start: int
    end: int

    def latest(self, time: int) -> int:
        return self.schedule.latest(time // 1000) * 1000

    def local_time(self, time: int) -> tuple[str, int]:
        return self.schedule.text, self.schedule.local_time(time // 1000)


@dataclass(frozen=True)
class Start:
    process: Deployment
    period: int
    at: int
    succeeded: bool


@dataclass
class History:
    starts: list[Start] = field(default_factory=list)
    records: dict[int, Record] = field(default_factory=dict)  # at the end of each tick
    requests: set[int] = field(default_factory=set)


class Scenario:
    def __init__(
        self, seed: int, expressions: list[str], data: list[tuple[str, str]], faults: list[str]
    ) -> None:
        self._rng = rng = random.Random(seed)
        self.seed, self._day = seed, rng.choice(STARTS)
        self.start = self._day + rng.randrange(0, DAY, TICK)
        self.ticks = range(self.start, self._day + DURATION, TICK)
        self.faults = [fault for fault in faults if rng.random() < 0.5]
        self.failures = [(rng.choice(["a", "b", "ab"]), self._span()) for _ in self._of("failure")]
        self.requests = [rng.choice(self.ticks) for _ in self._of("request")]
        self.pauses = [self._span() for _ in self._of("pause")]
        self.old_writes = [rng.choice(self.ticks) for _ in self._of("old writer") * 10]
        zones = rng.sample(rng.choice(data), 2)
        self._expressions = rng.choices(expressions, k=2 if "new schedule" in self.faults else 1)
        self.processes = self._deploy("a", zones)
        if rng.random() < 0.7:
            self.processes += self._deploy("b", zones[::-1])

    def _of(self, fault: str) -> list[str]:
        return [fault] * 3 if fault in self.faults else []

    def _span(self) -> range:
        start = self._rng.choice(self.ticks)
        return range(start, start + self._rng.choice([1, 2, 5, 20, 110]) * TICK)

    def _deploy(self, host: str, zones: list[str]) -> list[Deployment]:
        """Each restart can update or revert the zone data and the schedule."""
        rng, processes, start, zone = self._rng, [], self.start, zones[0]
        for end in [*sorted(rng.sample(self.ticks, rng.randrange(4))), self.ticks.stop]:
            if start < end:
                schedule = timetable(rng.choice(self._expressions), zone, self._day)
                processes.append(Deployment(host, schedule, start, end))
            start = max(start, end + (len(self._span()) if "downtime" in self.faults else 0))
            zone = rng.choice(zones)
        return processes

    def alive(self, time: int) -> list[Deployment]:
        return [process for process in self.processes if process.start <= time < process.end]

    def fails(self, host: str, time: int) -> bool:
        return any(host in hosts and time in span for hosts, span in self.failures)


class Simulation:
    def __init__(self, scenario: Scenario) -> None:
        self.scenario, self.history = scenario, History()
        self.record: Record | None = None
        self._plans: dict[Deployment, _job_plan.Plan] = {}

    def run(self) -> History:
        rng = random.Random(self.scenario.seed)
        for tick in self.scenario.ticks:
            processes = self.scenario.alive(tick)
            rng.shuffle(processes)
            for delay in range(1000, 40_000, 2000):  # long enough for all retries
                for process in processes:
                    self._check(process, tick + delay)
                last = self.record and self.record.attempt
                if not last or last.result == "succeeded" or last.number >= ATTEMPTS:
                    break
            if self.record:
                self.history.records[tick] = self.record
                self._operate(self.record, tick)
        return self.history

    def new_plan(self, process: Deployment) -> _job_plan.Plan:
        return _job_plan.Plan(process.schedule, process.host, ATTEMPTS, process.start)

    def _check(self, process: Deployment, now: int) -> None:
        if process not in self._plans:
            self._plans[process] = self.new_plan(process)
        plan, zone = self._plans[process], str(process.schedule.zone)

        def parse(text: str) -> Timetable:
            return timetable(text, zone, max(day for day in STARTS if day <= now))

        with patch.object(_job_plan, "Schedule", parse):
            for _ in range(4):
                decision = plan.decide(self.record, now)
                if isinstance(decision, _job_plan.Wait):
                    return
                self._store(decision.record)
                if isinstance(decision, _job_plan.Run):
                    self._finish(process, decision, now)
        raise AssertionError(f"the planner keeps writing: {self.record}")

    def _finish(self, process: Deployment, run: _job_plan.Run, now: int) -> None:
        succeeded = not self.scenario.fails(process.host, now)
        outcome = _job_plan.Outcome("succeeded" if succeeded else "failed", 0)
        record = self._plans[process].finish(run, self.record, outcome, process.host, now)
        assert record
        self._store(record)
        self.history.starts.append(Start(process, run.attempt.period, now, succeeded))

    def _store(self, record: Record) -> None:
        self.record = parse_record(format_record(record))

    def _operate(self, record: Record, tick: int) -> None:
        """Acts like `electctl jobs`, a minute after the tick."""
        last, now = record.attempt, tick + 60_000
        for pause in self.scenario.pauses:
            if pause.start == tick:
                record = replace(record, paused_until=pause.stop)
        is_pending = record.requested_at > (last.period if last else 0)
        if tick in self.scenario.requests and record.paused_until <= now and not is_pending:
            if last and last.result == "failed":
                record = replace(record, attempt=replace(last, number=0), requested_at=last.period)
            else:
                record = replace(record, requested_at=now)
            self.history.requests.add(record.requested_at)
        self.record = without_local_time(record) if tick in self.scenario.old_writes else record


def without_local_time(record: Record) -> Record:
    """Return the record as a release before 1.3.0 writes it."""
    root = json.loads(format_record(record))
    for name in "attempt", "last_failure":
        root["job"].get(name, {}).pop("local_time", None)
    return parse_record(json.dumps(root))
