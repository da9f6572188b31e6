"""Cancels work that outlasts its limit, and ends the process if the work does not stop."""

import logging
import os
import sys
import threading
import traceback
from collections.abc import Callable
from contextlib import suppress

from ._errors import ConfigError
from ._log import Log
from ._timing import Flag

_EXIT_STATUS = 70


def check_limit(option: str, seconds: float) -> None:
    if isinstance(seconds, bool) or not isinstance(seconds, (int, float)) or not seconds > 0:
        raise ConfigError(f"{option}: must be a positive number of seconds, got {seconds!r}")


class Watchdog:
    """Guards one block. `grace` is infinite if the process must never exit."""

    def __init__(
        self, limit: float, grace: float, log: Log, fail: Callable[[Exception], object]
    ) -> None:
        check_limit("watchdog", limit)
        self._limit = limit
        self._grace = grace
        self._log = log
        self._fail = fail
        self._ended = Flag()
        self._outcome: list[str] = []  # the first entry decides, and append() is atomic

    def __enter__(self) -> None:
        if self._outcome:
            raise RuntimeError("a watchdog guards one block; call lease.watchdog() again")
        _start(self._watch)

    def __exit__(self, *exc_info: object) -> None:
        self._outcome.append("ended")
        self._ended.set()
        if self._outcome[0] == "fired":  # the thread that cancels may not have run yet
            self._cancel()

    def _watch(self) -> None:
        self._ended.wait(self._limit)
        self._outcome.append("fired")
        if self._outcome[0] != "fired":
            return
        # Each of these can block, and must delay neither the others nor the exit.
        for step in (_print_stacks, self._report, self._cancel):
            with suppress(RuntimeError):  # no thread is available
                _start(step)
        # The grace starts only now, so that a process that was paused has time to stop.
        if not self._ended.wait(self._grace):
            os._exit(_EXIT_STATUS)  # exit handlers would wait for the hung work

    def _cancel(self) -> None:
        self._fail(TimeoutError(f"work exceeded its watchdog limit of {self._limit:g} s"))

    def _report(self) -> None:
        message = "work exceeded its watchdog limit; canceling it"
        if self._grace != float("inf"):
            message += ", and exiting unless it stops within the grace period"
        self._log.write(logging.ERROR, message, limit=self._limit)


def _start(target: Callable[[], None]) -> None:
    threading.Thread(target=target, name="election-watchdog", daemon=True).start()


def _print_stacks() -> None:
    """Bypasses sys.stderr, whose lock the work may hold. faulthandler would block with the GIL."""
    names = {thread.ident: thread.name for thread in threading.enumerate()}
    lines = []
    for ident, frame in sys._current_frames().items():
        lines.append(f"Stack of thread {names.get(ident, ident)} (most recent call last):\n")
        lines += traceback.format_stack(frame)
    with suppress(OSError), open(2, "wb", closefd=False) as stderr:
        stderr.write("".join(lines).encode(errors="replace"))
