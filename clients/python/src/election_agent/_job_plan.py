"""Decides when a job runs, and what its record becomes. Has no I/O and no clock.

Times are Unix times in milliseconds. Only the latest past time of the schedule can run.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from ._job_record import HOST_BYTES, Attempt, Record, Success, cut
from ._schedule import Schedule

_SECOND = 1000
_MINUTE = 60 * _SECOND
_CHECK_INTERVAL = 5 * _MINUTE
_MAX_CLOCK_AHEAD = 5 * _MINUTE
_MIN_LATENESS, _MAX_LATENESS = 5 * _MINUTE, 12 * 60 * _MINUTE
_MIN_PAUSE, _MAX_PAUSE = _SECOND, 5 * _SECOND
_MAX_BACKOFF_EXPONENT = 12  # over seven years
_EXIT_STATUS = {"succeeded": 0, "failed": 1, "aborted": 75, "timeout": 124}


@dataclass(frozen=True)
class Wait:
    """Nothing is to be done before this time."""

    until: int


@dataclass(frozen=True)
class Register:
    """Write this record."""

    record: Record


@dataclass(frozen=True)
class Run:
    """Write this record, which has the running attempt, and call the function."""

    record: Record
    attempt: Attempt


class Plan:
    """One process's view of one job. Used by one thread at a time."""

    def __init__(self, schedule: Schedule, name: str, attempts: int, added_at: int) -> None:
        self.schedule = schedule
        self.attempts = attempts
        self._host = cut(name, HOST_BYTES)
        self._added_at = added_at
        self._finished: int | None = None  # a scheduled time, in case the record is lost

    def decide(self, stored: Record | None, now: int) -> Wait | Register | Run:
        self._added_at = min(self._added_at, now)  # the clock may have been set back
        scheduled = self.latest(now)
        record = stored or Record()
        is_registered = record.schedule == self.schedule.text and record.due_at != 0
        if not is_registered:
            due_at = self._due_at(scheduled, record.attempt)
            record = replace(record, schedule=self.schedule.text, due_at=due_at)

        # Only shortly after a scheduled time, so that a process whose own clock is far behind does
        # not repeat a run each time that it checks.
        trusted = _without_future(record, now) if now - scheduled < _MINUTE else record
        if _is_finished(trusted, scheduled):
            self._finished = scheduled
        start_at = self._start_at(trusted, scheduled)

        if start_at is not None and start_at <= now:
            return self._start(trusted, scheduled, now)
        if not is_registered:
            return Register(record)
        until = min(self.next(now), now + _CHECK_INTERVAL)
        return Wait(until if start_at is None else min(until, start_at))

    def finish(self, run: Run, result: str, duration_ms: int, candidate: str, now: int) -> Record:
        """Return the record with the result of the run."""
        attempt = replace(
            run.attempt, result=result, status=_EXIT_STATUS[result], duration_ms=duration_ms
        )
        if result != "succeeded":  # due_at stays, so that a failing job becomes overdue
            return replace(run.record, attempt=attempt)
        success = Success(attempt.period, now, self._host, candidate)
        return Record(self.schedule.text, self._due_at(attempt.period, attempt), success, attempt)

    def pause(self, now: int) -> int:
        """Return the time to wait after a lost campaign or an error."""
        return min(_pause(now - self.latest(now)), self.next(now) - now)

    def latest(self, time: int) -> int:
        return self.schedule.latest(time // _SECOND) * _SECOND

    def next(self, time: int) -> int:
        return self.schedule.next(time // _SECOND) * _SECOND

    def _start_at(self, record: Record, scheduled: int) -> int | None:
        """Return when this process may start an attempt, or None if no run is owed."""
        if self._finished == scheduled:
            return None
        attempt = record.attempt
        if not attempt or attempt.period != scheduled:
            # A new or rescheduled job does not run on deployment, but a missed run does.
            was_missed = record.due_at < self._deadline(self.next(scheduled))
            return scheduled if self._added_at < scheduled or was_missed else None
        if attempt.number >= self.attempts:
            return None
        # A running attempt is retried too, because only the lease shows whether it is alive.
        backoff: int = _SECOND * 5 ** min(max(attempt.number - 1, 0), _MAX_BACKOFF_EXPONENT)
        retry_at = attempt.started_at + attempt.duration_ms + backoff
        if attempt.host == self._host:  # other hosts go first
            retry_at += 2 * _pause(retry_at - scheduled)
        return retry_at

    def _start(self, record: Record, scheduled: int, now: int) -> Run:
        last = record.attempt
        attempt = Attempt(
            result="running",
            status=0,
            number=last.number + 1 if last and last.period == scheduled else 1,
            host=self._host,
            period=scheduled,
            invoked_at=scheduled,
            started_at=now,
            duration_ms=0,
        )
        return Run(replace(record, attempt=attempt), attempt)

    def _deadline(self, scheduled: int) -> int:
        half_interval = (self.next(scheduled) - scheduled) // 2
        return scheduled + min(max(half_interval, _MIN_LATENESS), _MAX_LATENESS)

    def _due_at(self, scheduled: int, last: Attempt | None) -> int:
        """Return when the run after `scheduled` is overdue."""
        return self._deadline(self.next(scheduled)) + (last.duration_ms if last else 0)


def _pause(since_scheduled: int) -> int:
    return min(max(since_scheduled // 10, _MIN_PAUSE), _MAX_PAUSE)


def _without_future(record: Record, now: int) -> Record:
    """Drop what a host with a wrong clock has recorded. It would stop the job until that time."""
    if record.success and record.success.invoked_at > now + _MAX_CLOCK_AHEAD:
        record = replace(record, success=None)
    if record.attempt and record.attempt.period > now + _MAX_CLOCK_AHEAD:
        record = replace(record, attempt=None)
    return record


def _is_finished(record: Record, scheduled: int) -> bool:
    success, attempt = record.success, record.attempt
    if success and success.invoked_at >= scheduled:
        return True
    if attempt and attempt.period == scheduled:
        return attempt.result == "succeeded"  # electctl can be invoked slightly early
    return attempt is not None and attempt.period > scheduled
