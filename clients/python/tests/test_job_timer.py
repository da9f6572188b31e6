"""Passes of the timer that starts the checks of jobs, with an injected clock."""

import threading
from dataclasses import dataclass, field

import pytest

from election_agent import Jobs, _job, _job_timer, _jobs
from election_agent._timing import Stopwatch

HOUR_MS = 3_600_000


@dataclass
class Bench:
    jobs: Jobs
    now: int = 100 * HOUR_MS
    started: list[str] = field(default_factory=list)

    def check(self, job: _job.Job) -> bool:
        self.started.append(job.name)
        job.check()
        self.jobs._timer.wake(job)
        return True

    def run_pass(self) -> list[str]:
        self.started = []
        self.jobs._timer._pass()
        self.jobs._timer._pass()  # visits the jobs whose checks have ended
        return self.started


@pytest.fixture
def bench(monkeypatch: pytest.MonkeyPatch) -> Bench:
    bench = Bench(Jobs(endpoints="local://"))
    for module in _job, _jobs, _job_timer:
        monkeypatch.setattr(module, "now_ms", lambda: bench.now)
    monkeypatch.setattr(_job.Job, "_check", lambda _: bench.now + HOUR_MS)
    monkeypatch.setattr(bench.jobs._timer, "_start_check", bench.check)
    for name in "first", "second":
        bench.jobs.add(name, "@daily", print)
    return bench


@pytest.mark.parametrize(
    ("step_ms", "is_repeated"),
    [(0, False), (-HOUR_MS, True), (2 * HOUR_MS, True)],
    ids=["not due", "clock set back", "due"],
)
def test_a_check_that_ends_during_a_pass_is_repeated_only_if_needed(
    bench: Bench, monkeypatch: pytest.MonkeyPatch, step_ms: int, is_repeated: bool
) -> None:
    first, second = bench.jobs._jobs.values()
    bench.jobs._timer.checking.add(first)

    def drop(job: _job.Job) -> bool:
        """The second job's check ends after the pass has begun, and before the job's visit."""
        bench.jobs._timer._drop = lambda _: False
        bench.now += 1
        second.check()
        bench.now += step_ms
        return False

    monkeypatch.setattr(bench.jobs._timer, "_drop", drop)
    assert bench.run_pass() == (["second"] if is_repeated else [])


@pytest.mark.parametrize(("step_ms", "checks"), [(1, 0), (-HOUR_MS, 2), (2 * HOUR_MS, 2)])
def test_waiting_jobs_follow_the_clock(bench: Bench, step_ms: int, checks: int) -> None:
    assert bench.run_pass() == ["first", "second"]
    bench.now += step_ms
    assert len(bench.run_pass()) == checks


def test_a_change_visits_only_its_job(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    bench.run_pass()
    monkeypatch.setattr(bench.jobs._jobs["first"], "ms_until_check", None)
    bench.jobs.put("second", "@daily", lambda *_: None)
    assert bench.run_pass() == []
    bench.jobs.put("second", "@hourly", lambda *_: None)
    assert bench.run_pass() == ["second"]


def test_a_check_counts_toward_the_limit_until_it_waits_or_is_slow(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    jobs, age = Jobs(endpoints="local://"), 0.0
    monkeypatch.setattr(threading.Thread, "start", lambda _: None)
    monkeypatch.setattr(Stopwatch, "elapsed", lambda _: age)
    for number in range(_job_timer._MAX_BUSY + 2):
        jobs.add(str(number), "@daily", print)
    timer = jobs._timer
    assert timer._pass() == 1001 and len(timer.checking) == _job_timer._MAX_BUSY
    timer.set_busy(jobs._jobs["0"], False)
    assert timer._pass() == 1001 and len(timer.checking) == _job_timer._MAX_BUSY + 1
    age = 1.0
    assert timer._pass() == 10_000 and len(timer.checking) == _job_timer._MAX_BUSY + 2


def test_the_job_with_the_nearest_next_time_is_checked_first(bench: Bench) -> None:
    for name, schedule in ("hourly", "@hourly"), ("minutely", "@every 1m"), ("often", "@every 1s"):
        bench.jobs.add(name, schedule, print)
    assert bench.run_pass() == ["often", "minutely", "first", "second", "hourly"]
