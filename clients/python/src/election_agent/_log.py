import logging
import re
from contextlib import suppress

from ._timing import Stopwatch

_REPEAT_INTERVAL = 60.0
_MAX_CAUSES = 32


class Log:
    """Writes the messages of one election."""

    def __init__(self, logger: logging.Logger, label: str) -> None:
        self._logger = logger
        self._label = label

    def write(
        self, level: int, message: str, trace: BaseException | None = None, **fields: object
    ) -> None:
        with suppress(Exception):  # a failing handler must not stop renewals
            details = "".join(f" {key}={value!r}" for key, value in fields.items())
            text = "%s: election=%r%s"
            self._logger.log(level, text, message, self._label, details, exc_info=trace)


class FailureLog:
    """Counts consecutive request failures, and logs each of their causes once a minute."""

    def __init__(self, log: Log) -> None:
        self.count = 0
        self._log = log
        self._logged: dict[str, Stopwatch] = {}

    def failed(self, error: Exception, *, quietly: bool = False) -> None:
        self.count += 1
        if quietly:
            self._log.write(logging.DEBUG, "rate limit reached; retrying", error=str(error))
        else:
            self.log(error)

    def log(self, error: Exception) -> None:
        """Report a failure without counting it."""
        logged = self._logged.copy()  # a job's run and its renewer share this log
        self._logged = {c: at for c, at in logged.items() if at.elapsed() < _REPEAT_INTERVAL}
        cause = re.sub(r"retry in \d+ m?s", "", str(error))  # a countdown is not a new cause
        if cause not in self._logged and len(self._logged) < _MAX_CAUSES:
            self._logged[cause] = Stopwatch()
            self._log.write(logging.WARNING, "request to agent failed; retrying", error=str(error))

    def succeeded(self) -> None:
        if self._logged:
            self._log.write(logging.INFO, "connection to agent restored")
        self.count, self._logged = 0, {}
