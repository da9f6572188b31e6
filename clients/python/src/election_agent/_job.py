"""One scheduled job: reads its record, and holds its lease only to register it or to run it."""

from __future__ import annotations

import logging
import os
import random
import threading
import time
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import dataclass
from datetime import datetime

from ._checkpoint import Checkpoint
from ._config import Config
from ._connections import Pool
from ._errors import ConfigError, ElectionError
from ._job_plan import Plan, Run, Wait
from ._job_record import Record, RecordError, format_record, format_time, parse_record
from ._leadership import Leadership
from ._lease import Lease, RenewableLease
from ._session import Health, Session
from ._timing import Flag, Stopwatch

_MAX_JITTER_MS = 250


def now_ms() -> int:
    return int(time.time() * 1000)


@dataclass(frozen=True)
class Runtime:
    """What the jobs of one Jobs object share while it runs."""

    pool: Pool
    closed: Flag  # no new run may start
    canceled: Flag  # the current runs must stop
    may_renew: Callable[[], bool]
    complete: Callable[[object, Lease], None]  # awaits the result of a call, if it is awaitable
    after_run: Callable[[], object] | None


class _JobLease(RenewableLease):
    def write_checkpoint(self, value: str) -> None:
        raise ConfigError("checkpoint rejected: a job's checkpoint holds its record")

    def write_record(self, record: Record) -> None:
        """Retries until the lease expires, even after a cancellation."""
        self._checkpoint.write(format_record(record), self.remaining, Flag())


class _JobSession(Session):
    # The successor would have to repeat the run. Renewals still carry a priority, without which
    # a private agent rejects them once its launcher has exited.
    preemptible = False

    def new_lease(self, token: int) -> _JobLease:
        self.candidate = self._name
        self.lease = _JobLease(token, self._config, self._checkpoint(token))
        return self.lease

    def read_record(self, left: Callable[[], float] = lambda: 0) -> Record | None:
        """Needs no lease. Retries for as long as `left` returns more than 0 seconds."""
        text = self._checkpoint(0).read(left, Flag())
        self._health.last_contact = time.time()
        return None if text is None else parse_record(text)

    def checked(self) -> None:
        """End a series of failed requests, after a check that needed only the record."""
        self._succeeded()

    def _checkpoint(self, token: int) -> Checkpoint:
        return Checkpoint(self._client, self._config, self._name, token)


class Job:
    """At most one check is in progress at a time. Other threads only read its attributes."""

    def __init__(
        self,
        config: Config,
        plan: Plan,
        function: Callable[[Lease, datetime], object],
        timeout: float | None,
    ) -> None:
        self.plan = plan
        self.health = Health(config.term)
        self.log = config.log
        self.checker: threading.Thread | None = None  # the thread of the current check
        self.worker: threading.Thread | None = None  # the thread of the current run
        self._config = config
        self._function = function
        self._timeout = timeout
        self._wait = (0, 0)  # from the end of the last check to the next one
        self._unregistered: Stopwatch | None = None  # since a campaign to register it was lost
        self._reported = ""  # the last problem, which is logged only once

    def begin(self, runtime: Runtime) -> None:
        self._runtime = runtime
        self._session = _JobSession(self._config, runtime.pool, self.health)

    def ms_until_check(self, now: int) -> int:
        since, until = self._wait
        return 0 if now < since else until - now  # the clock may have been set back

    def check(self) -> None:
        """Do what the record calls for, and set the time of the next check."""
        began, until = now_ms(), None
        try:
            until = self._check()
        except Exception as error:
            self._failed(error)
        now = now_ms()
        if until is None:
            until = now + self.plan.pause(now)
        since = max(began, now)  # the clock may have been set back after the decision
        self._wait = (since, until + random.randint(0, _MAX_JITTER_MS))

    def _check(self) -> int | None:
        """Return the time of the next check, or None for a pause."""
        record = self._session.read_record()
        decision = self.plan.decide(record, now_ms())
        if record:
            self._unregistered, self._reported = None, ""
        if isinstance(decision, Wait):
            self._session.checked()
            return decision.until
        token = self._session.campaign_once(self._runtime.closed)
        if token:
            return self._hold(token)
        if not record:
            self._report_shared_name()
        return None

    def _hold(self, token: int) -> int | None:
        """Act on a new thread, so that no thread-local state outlives a run, and renew on this."""
        session, runtime = self._session, self._runtime
        leadership = Leadership(token, self._config, session, runtime.may_renew, logging.DEBUG)
        until = None

        def act() -> None:
            nonlocal until
            self.worker = threading.current_thread()
            try:
                until = self._act(session.lease)
            except Exception as error:
                self._failed(error)

        try:
            with runtime.canceled.on_set(leadership.lease.cancel):
                if leadership.confirm(runtime.closed):
                    leadership.renew_during(act)
        finally:
            leadership.end()
            session.resign(token, runtime.closed)
        return until

    def _act(self, lease: _JobLease) -> int | None:
        # Another process may have acted between the first read and the campaign.
        decision = self.plan.decide(self._session.read_record(lease.remaining), now_ms())
        if isinstance(decision, Wait):
            return decision.until
        if self._runtime.closed.is_set or not lease.is_valid():
            return None
        lease.write_record(decision.record)
        stored = self._run(decision, lease) if isinstance(decision, Run) else decision.record
        if not stored:
            return None
        decision = self.plan.decide(stored, now_ms())
        return decision.until if isinstance(decision, Wait) else now_ms()

    def _run(self, run: Run, lease: _JobLease) -> Record | None:
        """Return the record with the result, if it was stored."""
        pid, began = os.getpid(), Stopwatch()
        result, error = self._call(lease, run.attempt.period)
        if pid != os.getpid():  # a child process has returned from the function
            return None
        duration_ms = int(began.elapsed() * 1000)
        record = self.plan.finish(run, result, duration_ms, self._session.candidate, now_ms())
        try:
            lease.write_record(record)
            return record
        except ElectionError as failure:
            self.health.record(failure)
            message = "cannot record the result of the job; the run may be repeated"
            self.log.write(logging.ERROR, message, result=result, error=str(failure))
            return None
        finally:
            self._report_result(run, result, error)
            self._after_run()

    def _call(self, lease: _JobLease, scheduled: int) -> tuple[str, BaseException | None]:
        """Return the result for the record, and the function's error."""
        scheduled_at = datetime.fromtimestamp(scheduled / 1000, self.plan.schedule.zone)
        error = None
        try:
            with lease.watchdog(self._timeout) if self._timeout else nullcontext():
                if lease.is_valid():
                    self._runtime.complete(self._function(lease, scheduled_at), lease)
        except BaseException as raised:  # on this thread, SystemExit would not end the process
            error = raised
        if lease._timeout:
            return "timeout", lease._timeout
        if not lease.is_valid():  # work that stops early also returns normally
            return "aborted", error
        return ("succeeded", None) if error is None else ("failed", error)

    def _after_run(self) -> None:
        try:
            if self._runtime.after_run:  # this lease is never canceled, so neither is after_run
                self._runtime.complete(self._runtime.after_run(), Lease(0))
        except BaseException as error:
            self.log.write(logging.ERROR, "after_run failed", error)

    def _report_result(self, run: Run, result: str, error: BaseException | None) -> None:
        attempt = run.attempt
        fields = {"scheduled_at": format_time(attempt.period), "attempt": attempt.number}
        if result == "succeeded":
            self.log.write(logging.DEBUG, "job succeeded", None, **fields)
            return
        self.health.record(error or ElectionError("the run was canceled before it completed"))
        outlook = (
            "it will be retried" if attempt.number < self.plan.attempts else "no attempts left"
        )
        self.log.write(logging.ERROR, f"job failed; {outlook}", error, result=result, **fields)

    def _report_shared_name(self) -> None:
        self._unregistered = self._unregistered or Stopwatch()
        if self._unregistered.elapsed() >= self._config.term:
            cause = "its lease is held but it has no record; another election may have its name"
            self._failed(RecordError(cause))

    def _failed(self, error: Exception) -> None:
        if isinstance(error, ElectionError) and not isinstance(error, RecordError):
            if not self._runtime.closed.is_set:
                self._session.failed(error)
            return
        self.health.record(error)
        if self._reported != str(error):
            self._reported = str(error)
            self.log.write(logging.ERROR, "job cannot run", error=str(error))
