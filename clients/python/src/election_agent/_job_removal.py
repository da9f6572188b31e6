"""Retires the record of a removed job."""

import logging
from collections.abc import Callable
from dataclasses import replace

from ._errors import ConfigError, ElectionError
from ._job_plan import pause_after
from ._job_record import Record, RecordError
from ._job_session import JobSession
from ._log import Log
from ._timing import Flag

# A replica that removes the job later can list it again with a run, and then crash.
_LAST_CHECK_AFTER_MS = 5 * 60_000


def retired(stored: Record | None) -> Record | None:
    """Return the record to write, or None if there is nothing to retire.

    The attempt stays, or a replica that still has the job would get new attempts.
    """
    if not stored or stored.forgotten:
        return None
    return replace(stored, forgotten=True, requested_at=0)


class Removal:
    """One call of remove(). The checks of its job advance it."""

    def __init__(self, now: int) -> None:
        self.is_pending = True  # close() must try to store it
        self.is_final = False  # the job needs no further check
        self._removed_at = now

    def pause(self, now: int) -> int:
        """Return the time to wait after a lost campaign or an error."""
        return pause_after(now - self._removed_at)

    def advance(
        self, session: JobSession, log: Log, closed: Flag, now: int, applies: Callable[[], bool]
    ) -> int | None:
        """Return the time of the next check, or None for a pause."""
        is_last_try = closed.is_set
        self.is_pending &= not is_last_try
        try:
            if not _retire(session, closed, applies):
                return None
        except ElectionError as error:
            if not is_last_try and not isinstance(error, (ConfigError, RecordError)):
                raise
            message = "cannot retire the job; if it is listed, run electctl jobs forget"
            log.write(logging.WARNING, message, error=str(error))
        else:
            session.checked()
        self._removed_at = min(self._removed_at, now)  # the clock may have been set back
        last_check = self._removed_at + _LAST_CHECK_AFTER_MS
        self.is_pending, self.is_final = False, now >= last_check
        return last_check


def _retire(session: JobSession, closed: Flag, applies: Callable[[], bool]) -> bool:
    """Return False if another process has the lease, or the job has been added again."""
    if not retired(session.read_record()):
        return True
    try:
        if not session.acquire_briefly(Flag()):
            return False
        record = retired(session.read_record(lambda: 0 if closed.is_set else session.remaining()))
        if not applies():
            return False
        if record:
            session.write_record(record)
        return True
    finally:
        session.release(closed)
