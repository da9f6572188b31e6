"""Lets the leases of a process renew together (clients/DESIGN.md, "Renewal groups")."""

import os
import random
import threading
import time
from collections.abc import Hashable

from ._config import Config
from ._errors import ElectionError, UnavailableError
from ._pacing import GROUP_SIZE, GROUPS, batch_wait_ms, group_interval, own_interval
from ._renewal_group import RenewalGroup
from ._timing import Stopwatch

_MAX_GROUP_TERM = 80  # with a longer one, a group's idle connections can close between renewals
_SLOW = 0.2  # beyond the wait of a renewal


class _Groups:
    """The renewal groups of the leases that have the same endpoints and term."""

    def __init__(self, term: float) -> None:
        self.phase = random.uniform(0, term)
        self.leases = 0  # including those without a group
        self.each = [RenewalGroup(term) for _ in range(GROUPS)]
        self.dissolved: Stopwatch | None = None


class Cadence:
    """When one lease is renewed next. Used by one thread."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._jitter = random.random()
        self._key = (frozenset(config.endpoints), config.term)
        self._groups: _Groups | None = None
        self._group: int | None = None
        self._reports_to: RenewalGroup | None = None  # also before it has been admitted
        self.batch_wait_ms = 0  # of the next renewal
        self.interval = own_interval(config.term, self._jitter, 0)  # from the last renewal

    def plan(self, sent: float, is_private: bool) -> None:
        """Plan the next renewal after a successful one.

        `sent` is from time.monotonic(). That can stop during suspend, which only moves the phase.
        """
        term = self._config.term
        if self._config.local or not batch_wait_ms(term):
            return
        with _lock:
            groups = self._groups or self._join()
            if groups.dissolved or groups.leases > GROUPS * GROUP_SIZE:
                self.interval = own_interval(term, self._jitter, 0)
                if self.batch_wait_ms and self._group is not None:  # this ends the bursts
                    self.interval *= random.random()
                self.batch_wait_ms = 0
                return
            self.batch_wait_ms = batch_wait_ms(term)
            may_group = groups.leases > 1 and term <= _MAX_GROUP_TERM
            if may_group and self._group is None:
                free = next(i for i, group in enumerate(groups.each) if group.size < GROUP_SIZE)
                group = self._reports_to = groups.each[free]
                if is_private or group.admits(sent):
                    self._group = free
                    group.size += 1
            if may_group and self._group is not None:
                self.interval = group_interval(term, self._group, sent + groups.phase)
            else:
                self.interval = own_interval(term, self._jitter, self.batch_wait_ms)

    def report(self, sent: float, *, succeeded: bool) -> None:
        """Dissolve the groups if the renewals at a shared agent show that they exceed a limit."""
        if not (groups := self._groups) or not self._reports_to or not self.batch_wait_ms:
            return
        is_quick = time.monotonic() - sent < self.batch_wait_ms / 1000 + _SLOW
        with _lock:
            if self._reports_to.exceeds_limit(sent, succeeded and is_quick):
                groups.dissolved = groups.dissolved or Stopwatch()

    def failed(self, error: ElectionError) -> bool:
        """Dissolve the groups after a rate limit. Return whether their bursts explain the error."""
        groups = self._groups
        if not groups or not isinstance(error, UnavailableError) or not error._may_be_rate_limit:
            return False
        with _lock:
            if groups.leases > 1 and not groups.dissolved:
                groups.dissolved = Stopwatch()
            is_recent = groups.dissolved and groups.dissolved.elapsed() < self._config.term
        return error._is_rate_limit and bool(is_recent)

    def close(self) -> None:
        if groups := self._groups:
            with _lock:
                self._groups = None
                groups.leases -= 1
                if self._group is not None:
                    groups.each[self._group].size -= 1
                if not groups.leases and _all.get(self._key) is groups:
                    del _all[self._key]

    def _join(self) -> _Groups:
        groups = self._groups = _all.get(self._key) or _Groups(self._config.term)
        groups.leases += 1
        _all[self._key] = groups
        return groups


_lock = threading.RLock()
_all: dict[Hashable, _Groups] = {}


def _after_fork() -> None:
    global _lock
    _lock = threading.RLock()
    _all.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
