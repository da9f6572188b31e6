"""The order of a lease's checkpoint writes (clients/DESIGN.md)."""

from __future__ import annotations

import asyncio
import copy
import os
import threading
import time
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from ._errors import ElectionError

_MAX_SEQUENCE_MICROS = 4 * 10**15  # leaves room below the agent's limit of 2^52


class Write(NamedTuple):
    value: str
    sequence: int


def sequence_after(last: int, now_micros: int) -> int:
    return max(last + 1, now_micros if now_micros < _MAX_SEQUENCE_MICROS else 0)


class _Numbering:
    """One for the process, because a job can resume a lease with a new Lease."""

    def __init__(self) -> None:
        self._last = 0
        self.begin_process()

    def begin_process(self) -> None:
        self._lock = threading.RLock()  # a signal handler can write a checkpoint

    def new_write(self, value: str) -> Write:
        with self._lock:
            self._last = sequence_after(self._last, time.time_ns() // 1000)
            return Write(value, self._last)


numbering = _Numbering()

if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=numbering.begin_process)


class WriteQueue:
    """Sends the writes of one lease and event loop one at a time.

    A call sends the latest value when its turn comes, and the calls that were waiting at that
    moment share its result.
    """

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self._turn = asyncio.Lock()
        self._latest = Write("", 0)
        self._finished = 0
        self._error: ElectionError | None = None

    async def add(
        self, own: Write, send: Callable[[Write], Awaitable[None]], limit: Callable[[], float]
    ) -> None:
        """`limit` returns the seconds that the call has left, including the wait for its turn."""
        self._latest = own
        async with self._turn:
            if self._finished >= own.sequence:
                if self._error:
                    raise copy.copy(self._error)
                return
            write = self._latest
            try:
                await send(write)
            except ElectionError as error:
                if limit() > 0:  # otherwise a later call can still have time
                    self._finished, self._error = write.sequence, copy.copy(error)
                raise
            self._finished, self._error = write.sequence, None
