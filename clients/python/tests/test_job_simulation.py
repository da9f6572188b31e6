"""Checks the histories of job_simulation.py. EA_TEST_SEED selects other scenarios."""

import os
import random
from collections import Counter
from collections.abc import Iterator

from job_simulation import (
    ATTEMPTS,
    DAILY,
    DIFFERENT_DATA,
    EQUAL_DATA,
    EXPRESSIONS,
    FAULTS,
    TICK,
    Deployment,
    History,
    Scenario,
    Simulation,
)


def simulate(
    count: int, expressions: list[str], data: list[tuple[str, str]], faults: list[str]
) -> Iterator[tuple[Scenario, History]]:
    for seed in random.Random(os.environ.get("EA_TEST_SEED", "1")).sample(range(10**9), count):
        scenario = Scenario(seed, expressions, data, faults)
        yield scenario, Simulation(scenario).run()


def has_run(history: History, process: Deployment, time: int, tick: int) -> bool:
    """Return whether the time, a later one or the same local time has run by the tick's end."""
    starts = [start for start in history.starts if start.at < tick + TICK]
    successes = {start.process.local_time(start.period) for start in starts if start.succeeded}
    return (
        process.local_time(time) in successes
        or any(
            start.period > time or (start.period == time and start.succeeded) for start in starts
        )
        or sum(start.period == time for start in starts) >= ATTEMPTS
    )


def active_ticks(history: History) -> list[int]:
    return [tick for tick, record in history.records.items() if record.paused_until <= tick]


def test_a_live_replica_loses_no_run_and_repeats_none() -> None:
    for scenario, history in simulate(30, EXPRESSIONS, EQUAL_DATA + DIFFERENT_DATA, FAULTS):
        for tick in active_ticks(history):
            for process in scenario.alive(tick):
                if (time := process.latest(tick)) > process.start:
                    assert has_run(history, process, time, tick), (scenario.seed, time)
        successes = Counter(start.period for start in history.starts if start.succeeded)
        assert set(successes.values()) <= {1}, scenario.seed


def test_a_new_schedule_runs_the_time_that_was_due_and_no_other() -> None:
    for scenario, history in simulate(40, EXPRESSIONS, EQUAL_DATA, FAULTS):
        for start in history.starts:
            assert start.period in history.requests or any(
                process.start < start.period == process.latest(start.period)
                for process in scenario.processes
            ), (scenario.seed, start)
        if all(process.host == "a" for process in scenario.processes):
            for old, new in zip(scenario.processes, scenario.processes[1:], strict=False):
                ticks = [tick for tick in active_ticks(history) if new.start <= tick < new.end]
                if ticks and (time := old.latest(new.start)) > old.start:
                    assert has_run(history, old, time, ticks[0]), (scenario.seed, time)


def test_a_daily_job_runs_once_with_different_zone_data() -> None:
    for scenario, history in simulate(30, DAILY, DIFFERENT_DATA, ["downtime", "pause"]):
        runs = Counter(start.process.local_time(start.period) for start in history.starts)
        assert set(runs.values()) <= {1}, scenario.seed


def test_a_skipped_time_does_not_make_a_job_overdue() -> None:
    for scenario, history in simulate(30, ["0 0-23 * * *", "0 */2 * * *"], DIFFERENT_DATA[:1], []):
        for tick, record in history.records.items():
            assert record.due_at >= tick + TICK, (scenario.seed, tick)
