"""Lets a private agent keep a job's lease while this process is too busy to renew it."""

from __future__ import annotations

import math
import os
import secrets
import tempfile
from contextlib import suppress
from typing import IO

from ._timing import Stopwatch

_HEADER_BYTES = 8


class RunFile:
    """The agent keeps the lease while this file is open, and writes the lease's deadline to it."""

    def __init__(self, file: IO[bytes], timeout: float | None) -> None:
        self._file = file
        self._created = Stopwatch()
        self.reference = f"{os.getpid()}:{file.fileno()}:{secrets.token_hex(12)}"
        self.timeout_ms = math.ceil(timeout * 1000) if timeout and timeout < 1e9 else 0
        file.write(bytes(_HEADER_BYTES) + self.reference.encode())

    @classmethod
    def create(cls, timeout: float | None) -> RunFile | None:
        for directory in "/dev/shm", None:
            with suppress(OSError):
                return cls(tempfile.TemporaryFile(buffering=0, dir=directory), timeout)
        return None

    def remaining(self) -> float:
        """Return the seconds for which the run's first lease lasts, or 0."""
        elapsed = self._created.elapsed()  # first, so that a pause cannot make the deadline stale
        try:
            validity_ms = int.from_bytes(os.pread(self._file.fileno(), _HEADER_BYTES, 0))
        except (OSError, ValueError):
            return 0.0
        return max(0.0, validity_ms / 1000 - elapsed)

    def close(self) -> None:
        self._file.close()
