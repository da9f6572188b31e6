"""Signal handlers that close an election, and that a forked child does not inherit.

A process pool sends SIGTERM to its workers and then joins them. It would wait forever for a worker
that had inherited such a handler, while the lease is still renewed.
"""

import os
import signal
import threading
from collections.abc import Callable
from types import FrameType

_forking = threading.local()
_installed: set[int] = set()


class _Handler:
    def __init__(self, stop: Callable[[], object], previous: object) -> None:
        self._stop = stop
        self._previous: object = None if previous is signal.default_int_handler else previous

    def __call__(self, number: int, frame: FrameType | None) -> None:
        self._stop()  # must not wait: the interrupted code can hold a lock that the work needs
        if callable(self._previous):
            self._previous(number, frame)


def install(numbers: tuple[int, ...], stop: Callable[[], object]) -> None:
    for number in numbers:
        previous = signal.getsignal(number)
        _installed.add(number)
        signal.signal(number, _Handler(stop, previous))


def _before_fork() -> None:
    """Python discards a signal that reaches the child before its fork hooks have run."""
    ours = {one for one in _installed.copy() if isinstance(signal.getsignal(one), _Handler)}
    _forking.ours, _forking.blocked = ours, ours - signal.pthread_sigmask(signal.SIG_BLOCK, ())
    signal.pthread_sigmask(signal.SIG_BLOCK, ours)  # last, because it runs handlers that can raise


def _unblock() -> None:
    signal.pthread_sigmask(signal.SIG_UNBLOCK, vars(_forking).pop("blocked", ()))


def _after_fork_in_child() -> None:
    for number in vars(_forking).pop("ours", ()):
        is_interrupt = number == signal.SIGINT
        signal.signal(number, signal.default_int_handler if is_interrupt else signal.SIG_DFL)
    _unblock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_before_fork, after_in_parent=_unblock, after_in_child=_after_fork_in_child
    )
