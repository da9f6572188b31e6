"""Warnings about servers that fork, because threads continue in the parent only."""

import logging
import os
import sys
import threading
from collections.abc import Callable
from contextvars import ContextVar

from ._log import Log

# Set in asyncio work, which has no thread of its own. asyncio.to_thread() passes it on.
in_async_work: ContextVar[bool] = ContextVar("in_async_work", default=False)

_not_yet_forked: dict[object, tuple[Callable[[object], bool], Log]] = {}


def watch(owner: object, is_busy_on: Callable[[object], bool], log: Log) -> None:
    """Warn once if the process forks, unless the thread that forks runs the owner's work."""
    _not_yet_forked[owner] = (is_busy_on, log)
    # uWSGI forks without running Python's fork hooks.
    uwsgi = sys.modules.get("uwsgi")
    if uwsgi and hasattr(uwsgi, "worker_id") and uwsgi.worker_id() == 0:
        log.write(logging.WARNING, "the election may not run in uWSGI workers; use --lazy-apps")


def forget(owner: object) -> None:
    _not_yet_forked.pop(owner, None)


def _warn_about_fork() -> None:
    owners = _not_yet_forked.copy()
    # Work that starts child processes is normal.
    if in_async_work.get():
        return
    if not any(is_busy_on(threading.current_thread()) for is_busy_on, _ in owners.values()):
        for owner, (_, log) in owners.items():
            forget(owner)
            log.write(logging.WARNING, "process forked; the election continues in the parent only")


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_parent=_warn_about_fork, after_in_child=_not_yet_forked.clear)
