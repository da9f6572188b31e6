"""Counts consecutive failures of supervised work, and decides when a process yields to others."""

import random
from dataclasses import dataclass

from ._timing import Stopwatch

_MAX_RESTART_DELAY = 60.0
_MAX_TIME_TO_FAIL = 300.0  # a call that ran for longer was working
_MIN_YIELD_TERMS, _MAX_YIELD_TERMS = 10, 100


@dataclass(frozen=True)
class _Series:
    """Consecutive failures in one election."""

    count: int
    first: Stopwatch
    last: Stopwatch
    recovery: float  # a call that runs for this long ends the series
    yields_for: float


class WorkFailures:
    """Shared by the shards of a member, because a member that yields is assigned other shards.

    It has no lock, so that a signal handler can read it. Only one thread writes each key.
    """

    def __init__(self, term: float, *, sharded: bool) -> None:
        self._term = term
        self._sharded = sharded
        self._series: dict[str, _Series] = {}
        self._running: dict[str, Stopwatch] = {}

    def began(self, election: str) -> None:
        self._running[election] = Stopwatch()

    def ended(self, election: str, *, failed: bool) -> float:
        """Return the seconds to wait before the next campaign."""
        term, ran = self._term, self._running[election].elapsed()
        old = self._series.get(election)
        if old and (ran >= old.recovery or old.last.elapsed() >= 2 * old.yields_for):
            del self._series[election]
            old = None
        del self._running[election]
        if not failed:
            return 0.0
        count, first = (old.count + 1, old.first) if old else (1, Stopwatch())
        recovery = max(old.recovery if old else term, 2 * ran if ran <= _MAX_TIME_TO_FAIL else 0)
        age = first.elapsed()
        yields_for = max(recovery, _MIN_YIELD_TERMS * term, min(age, _MAX_YIELD_TERMS * term))
        self._series[election] = _Series(count, first, Stopwatch(), recovery, yields_for)
        if self._sharded and age >= term:
            return term  # the agent offers a shard to other members only after a vacancy
        delay = min(2.0 ** min(count - 1, 16), term, _MAX_RESTART_DELAY)
        return random.uniform(delay / 2, delay)

    def count(self) -> int:
        """Return the length of the longest series that has a recent failure."""
        quiet = _MIN_YIELD_TERMS * self._term
        counts = (s.count for s in self._unresolved() if s.last.elapsed() < max(quiet, s.recovery))
        return max(counts, default=0)

    def yields(self) -> bool:
        """Return whether campaigns must not preempt a leader."""
        return any(s.count > 1 and s.last.elapsed() < s.yields_for for s in self._unresolved())

    def _unresolved(self) -> list[_Series]:
        """Return the series after which no call has begun and run for long enough."""
        ages = [call.elapsed() for call in self._running.copy().values()]
        return [
            series
            for series in self._series.copy().values()
            if not any(series.recovery <= age <= series.last.elapsed() for age in ages)
        ]
