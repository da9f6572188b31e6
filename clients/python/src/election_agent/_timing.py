"""Timing and waiting that account for system suspend."""

from __future__ import annotations

import math
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

# Timers stop during suspend, so no wait lasts longer than this without reading the clocks.
TICK = 0.25


def _boot_time() -> float:
    if sys.platform == "linux":
        with suppress(OSError):
            return time.clock_gettime(time.CLOCK_BOOTTIME)
    return time.time()


class Stopwatch:
    """Reads two clocks, because one can stop during suspend and the other can be set back."""

    def __init__(self) -> None:
        self._monotonic = time.monotonic()
        self._boot = _boot_time()

    def elapsed(self) -> float:
        return max(time.monotonic() - self._monotonic, _boot_time() - self._boot)


class Flag:
    """A one-shot threading.Event that has callbacks and can be set from a signal handler."""

    def __init__(self) -> None:
        self.is_set = False
        self._changed = threading.Condition(threading.RLock())
        self._callbacks: list[Callable[[], object]] = []

    def set(self) -> None:
        with self._changed:
            self.is_set = True
            self._changed.notify_all()
        for callback in self._callbacks.copy():
            callback()

    def wait(self, timeout: float = math.inf) -> bool:
        watch = Stopwatch()
        with self._changed:
            while not self.is_set and (left := timeout - watch.elapsed()) > 0:
                self._changed.wait(min(left, TICK))
        return self.is_set

    @contextmanager
    def on_set(self, callback: Callable[[], object]) -> Iterator[None]:
        """Call `callback` at least once if the flag is set before the block ends."""
        self._callbacks.append(callback)
        try:
            if self.is_set:
                callback()
            yield
        finally:
            self._callbacks.remove(callback)
