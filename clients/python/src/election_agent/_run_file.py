"""Lets a private agent keep a job's lease while this process is too busy to renew it."""

import logging
import math
import os
import secrets
import tempfile
from typing import ClassVar

from ._log import Log
from ._timing import Stopwatch

_DIRECTORIES = ("/dev/shm", None)  # None is the temporary directory
_HEADER_BYTES = 8
_MAX_TIMEOUT = 1e9  # a longer one is no limit, and could exceed the agent's range


class RunFile:
    """The agent keeps the lease while this file is open, and writes the lease's deadline to it.

    src/api/service/run_file.h has the format. Any thread or signal handler can use the methods.
    """

    _has_warned: ClassVar[bool] = False

    def __init__(self, directory: str | None, timeout: float | None) -> None:
        self.timeout_ms = math.ceil(timeout * 1000) if timeout and timeout < _MAX_TIMEOUT else 0
        self._created = Stopwatch()
        self._file = tempfile.TemporaryFile(buffering=0, dir=directory)  # noqa: SIM115
        self.reference = f"{os.getpid()}:{self._file.fileno()}:{secrets.token_hex(12)}"
        self._content = self.reference.encode()
        try:
            self._file.write(bytes(_HEADER_BYTES) + self._content)
        except OSError:
            self.close()
            raise

    @classmethod
    def create(cls, timeout: float | None, log: Log) -> RunFile | None:
        """Return None if each directory is missing, full or read-only."""
        errors = []
        for directory in _DIRECTORIES:
            try:
                return cls(directory, timeout)
            except OSError as error:
                errors.append(str(error))
        if not cls._has_warned:
            cls._has_warned = True
            message = "cannot create a run file; a job whose process stalls may be repeated"
            log.write(logging.WARNING, message, error="; ".join(errors))
        return None

    def remaining(self) -> float:
        """Return the seconds for which the run's first lease lasts, or 0."""
        elapsed = self._created.elapsed()  # first, so that a pause cannot make the deadline stale
        try:
            data = os.pread(self._file.fileno(), _HEADER_BYTES + len(self._content), 0)
        except OSError, ValueError:
            return 0.0
        if data[_HEADER_BYTES:] != self._content:  # closed meanwhile, and the descriptor reused
            return 0.0
        return max(0.0, int.from_bytes(data[:_HEADER_BYTES]) / 1000 - elapsed)

    def close(self) -> None:
        self._file.close()
