"""Passes of the timer that starts the checks of jobs, with an injected clock."""

from __future__ import annotations

from dataclasses import dataclass, field

import pytest

from election_agent import Jobs, _job, _job_timer, _jobs

HOUR_MS = 3_600_000


@dataclass
class Bench:
    jobs: Jobs
    now: int = 100 * HOUR_MS
    started: list[str] = field(default_factory=list)

    def check(self, job: _job.Job) -> None:
        self.started.append(job.name)
        job.check()
        self.jobs._timer.wake(job)

    def run_pass(self) -> list[str]:
        self.started = []
        self.jobs._timer._pass()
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

    def start_check(job: _job.Job) -> None:
        """The second job's check ends while the timer starts that of the first job."""
        bench.started.append(job.name)
        bench.jobs._timer.checking.add(job)
        if job is first:
            bench.now += 1
            second.check()
            bench.now += step_ms

    monkeypatch.setattr(bench.jobs._timer, "_start_check", start_check)
    assert bench.run_pass() == (["first", "second"] if is_repeated else ["first"])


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
