"""One pass of the timer that starts the checks of jobs, with an injected clock."""

from __future__ import annotations

import pytest

from election_agent import Jobs, _job, _jobs

HOUR_MS = 3_600_000


@pytest.mark.parametrize(
    ("step_ms", "is_repeated"),
    [(0, False), (-HOUR_MS, True), (2 * HOUR_MS, True)],
    ids=["not due", "clock set back", "due"],
)
def test_a_check_that_ends_during_a_pass_is_repeated_only_if_needed(
    monkeypatch: pytest.MonkeyPatch, step_ms: int, is_repeated: bool
) -> None:
    jobs, now = Jobs(endpoints="local://"), 100 * HOUR_MS
    for name in "first", "second":
        jobs.add(name, "@daily", print)
    first, second = jobs._jobs.values()
    started = []

    def start_check(job: _job.Job) -> None:
        """The second job's check ends while the timer starts that of the first job."""
        nonlocal now
        started.append(job)
        if job is first:
            now += 1
            second.check()
            now += step_ms
            jobs.close()

    for module in _job, _jobs:
        monkeypatch.setattr(module, "now_ms", lambda: now)
    monkeypatch.setattr(second, "_check", lambda: now + HOUR_MS)
    monkeypatch.setattr(jobs, "_start_check", start_check)
    jobs._check_until_closed()
    assert started == ([first, second] if is_repeated else [first])
