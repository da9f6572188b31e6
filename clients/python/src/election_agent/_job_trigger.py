"""Requests a run by the rules of `electctl jobs run`."""

from collections.abc import Callable
from dataclasses import replace

from . import _connections
from ._config import Config
from ._errors import ConfigError, ElectionError, LeaseLostError, UnavailableError
from ._job import now_ms
from ._job_commands import TRIGGER_SUFFIX
from ._job_record import RUNNER, Record, format_time
from ._job_session import JobSession
from ._session import Health
from ._timing import Flag, Stopwatch

_SECOND = 1000
_MAX_WAIT = 1.0  # in the agent's queue
_POLL_INTERVAL, _RETRY_INTERVAL = 0.1, 0.5
_RECLAIM_TIME = 5.0  # in which a runner takes its lease back, if it can reach the store
_UNATTENDED = "its last run has lost its lease, but may still be running"


def requested(record: Record, now: int) -> Record | None:
    """Return the record with a request, or None if it already has one.

    Raises:
        ElectionError: The job cannot be triggered.
    """
    if record.runner != RUNNER:
        raise ElectionError("it is not the job of a service")
    if now < record.paused_until:
        raise ElectionError(f"it is paused until {format_time(record.paused_until)}")
    last, at = record.attempt, record.requested_at
    period, succeeded = (
        last.period if last else 0,
        record.success.invoked_at if record.success else 0,
    )
    if at > succeeded and (at > period or (last and at == period and last.number == 0)):
        return None
    if last and last.result != "succeeded" and not record.forgotten:
        retry = replace(last, number=0)
        return replace(record, attempt=retry, requested_at=period, retry_at=0, max_attempts=0)
    # A time that is not later than the last run would count as finished.
    at = max(now, max(period, succeeded) + _SECOND)
    return replace(record, requested_at=at - at % _SECOND)


class Trigger:
    """One call of trigger(). It has a lease of its own, whose end wakes the replicas."""

    def __init__(self, name: str, config: Config, *, is_own: bool) -> None:
        if not config.exact_name:
            config = replace(config, name=config.name + TRIGGER_SUFFIX)
        self._name = name
        self._is_own = is_own  # this process runs the job, and so registers it
        self._pool = _connections.pool
        self._session = JobSession(
            config, self._pool, Health(config.term), lambda: True, lambda: None
        )
        self._is_writing = False
        self._unattended: dict[int, Stopwatch] = {}  # running attempts without a lease, by start

    def send(self, timeout: float, cancel: Flag) -> None:
        began = Stopwatch()
        self._pool.open()
        try:
            while True:
                try:
                    if not (obstacle := self._try(lambda: timeout - began.elapsed(), cancel)):
                        return
                    if began.elapsed() >= timeout or cancel.wait(_POLL_INTERVAL):
                        raise self._refusal(obstacle)
                except UnavailableError:
                    # The request may have been stored, and even served.
                    if (
                        self._is_writing
                        or began.elapsed() >= timeout
                        or cancel.wait(_RETRY_INTERVAL)
                    ):
                        raise
        finally:
            self._pool.close()

    def _try(self, left: Callable[[], float], cancel: Flag) -> str | None:
        """Return why the request has to wait, or None if the job has one."""
        session = self._session
        if not (first := self._read()):
            return "it is not registered yet"
        if not self._requested(first):
            return None
        if self._awaits_runner(first):
            return _UNATTENDED
        try:
            if not session.acquire_briefly(cancel, min(left(), _MAX_WAIT)):
                if not session.rival:
                    raise UnavailableError("cannot take the lease; the agent may be in standby")
                return f'its lease is held by "{session.rival}"'
            stored = self._read() or first
            if stored.attempt and stored.attempt.result == "running":
                self._unattended.setdefault(stored.attempt.started_at, Stopwatch())
            if self._awaits_runner(stored):
                return _UNATTENDED
            if record := self._requested(stored):
                self._is_writing = True
                session.write_record(record, lambda: min(left(), session.remaining()))
            return None
        except LeaseLostError:
            raise UnavailableError("the lease ended before the request was stored") from None
        finally:
            session.release_without_waiting()

    def _read(self) -> Record | None:
        record = self._session.read_record()
        if not self._is_own and (not record or record.forgotten):
            raise ConfigError(f'name: there is no job "{self._name}"')
        return record

    def _requested(self, record: Record) -> Record | None:
        try:
            return requested(record, now_ms())
        except ElectionError as error:
            raise self._refusal(str(error)) from None

    def _awaits_runner(self, record: Record) -> bool:
        last = record.attempt
        since = self._unattended.get(last.started_at) if last and last.result == "running" else None
        return since is not None and since.elapsed() < _RECLAIM_TIME

    def _refusal(self, reason: str) -> ElectionError:
        return ElectionError(f'cannot trigger job "{self._name}": {reason}')
