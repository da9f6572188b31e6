"""Limits the concurrent runs of a process."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from ._timing import Flag


class Slots:
    """A semaphore that serves the longest-waiting thread first."""

    def __init__(self, limit: int | None) -> None:
        self.is_limited = limit is not None
        self._limit = limit
        self._lock = threading.Lock()
        self._queue: list[Flag] = []  # the first `limit` entries have a slot

    @contextmanager
    def take(self, stop: Flag, done: Flag) -> Iterator[bool]:
        """Wait for a slot or for `stop`, and yield whether it was necessary to wait.

        The slot is free again when `done` is set, or else at the end of the block.
        """
        granted = Flag()
        with self._lock:
            self._queue.append(granted)
            waits = self._limit is not None and len(self._queue) > self._limit
        try:
            if waits:
                with stop.on_set(granted.set):
                    granted.wait()
            with done.on_set(lambda: self._leave(granted)):
                yield waits
        finally:
            self._leave(granted)

    def _leave(self, granted: Flag) -> None:
        with self._lock:
            if granted in self._queue:
                self._queue.remove(granted)
                if self._limit is not None and len(self._queue) >= self._limit:
                    self._queue[self._limit - 1].set()
