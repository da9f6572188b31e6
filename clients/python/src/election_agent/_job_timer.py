"""Starts the check of each job when it is due."""

import heapq
import itertools
import logging
import threading
from collections import deque
from collections.abc import Callable
from functools import partial

from ._job import Job, now_ms
from ._memory import retry_without_memory
from ._timing import Flag, Stopwatch

_MIN_RECHECK_INTERVAL = 60.0
_MAX_SLEEP_MS = 10_000  # the wall clock can be set at any time
# Thousands of simultaneous checks would time out, because they compete for the interpreter.
_MAX_BUSY = 256
_MAX_STANDSTILL = 1.0  # so that checks that hang do not keep the other jobs waiting
_MAX_PATIENCE_MS = 5 * 60_000  # after that, a rare job no longer yields to frequent ones


def _earlier(left: Callable[[], float], seconds: float, since: Stopwatch) -> float:
    return min(left(), seconds - since.elapsed())


class Timer:
    """A pass visits only the jobs that are due or have changed, so its cost is that of one job.

    Any thread can call wake(), set_busy() and check_all(). One thread calls the other methods.
    """

    def __init__(self, jobs: dict[str, Job], closed: Flag, drop: Callable[[Job], bool]) -> None:
        self.checking: set[Job] = set()
        self._lock = threading.Lock()  # keeps close() from missing a job whose check has just ended
        self._jobs = jobs
        self._closed = closed
        self._drop = drop
        self._changed = Flag()  # wakes the timer, which then replaces it
        self._woken: deque[Job] = deque()
        self._due: set[Job] = set()  # waiting for their check
        self._turns: list[tuple[int, int, Job]] = []  # the same jobs, as a heap
        self._busy: set[Job] = set()  # the checks that count toward the limit
        self._progress = Stopwatch()  # since a check has started
        self._queue: list[tuple[int, int, Job]] = []  # a heap, in which entries can be outdated
        self._queued: dict[Job, int] = {}  # the time of the entry that counts
        self._order = itertools.count()
        self._last_now = 0
        self._missed_commands = False
        self._rechecked: Stopwatch | None = None  # since a reconnection caused a check of all jobs

    def wake(self, job: Job | None = None) -> None:
        if job:
            self._woken.append(job)
        self._changed.set()

    def set_busy(self, job: Job, is_busy: bool) -> None:
        """A check does not count toward the limit while it waits for the application."""
        if is_busy:
            self._busy.add(job)
            return
        self._busy.discard(job)
        if self._due:
            self._changed.set()

    def check_all(self, *, is_reconnection: bool) -> None:
        if is_reconnection:
            self._missed_commands = True
        else:
            self._mark_all_stale()
        self._changed.set()

    def run(self) -> None:
        """Return once the jobs are closed."""
        self._woken.extend(self._jobs.copy().values())
        while True:
            self._changed = Flag()
            if self._closed.is_set:
                return
            self._changed.wait(self._pass() / 1000)

    def wait_for_checks(self, left: Callable[[], float]) -> bool:
        """Return whether all checks have ended while `left` returned more than 0 seconds.

        Each removal that is not stored gets one more check.
        """
        self._woken.extend(self._jobs.copy().values())
        while True:
            self._changed = Flag()
            while self._woken:
                if (job := self._woken.popleft()) not in self.checking:
                    self._add_due(job)
            seconds = self._start_due_checks() / 1000
            with self._lock:
                if not (self.checking or self._woken or self._due):
                    return True
            if left() <= 0:
                return False
            self._changed.wait_until(partial(_earlier, left, seconds, Stopwatch()))

    def _pass(self) -> int:
        """Return the milliseconds until the next pass."""
        may_recheck = not self._rechecked or self._rechecked.elapsed() >= _MIN_RECHECK_INTERVAL
        if self._missed_commands and may_recheck:
            self._missed_commands, self._rechecked = False, Stopwatch()
            self._mark_all_stale()
        now = self._now()
        while self._queue and self._queue[0][0] <= now:
            at, _, job = heapq.heappop(self._queue)
            if self._queued.get(job) == at:
                del self._queued[job]
                self._woken.append(job)
        while self._woken and not self._closed.is_set:
            self._visit(self._woken.popleft())
        sleep_ms = self._start_due_checks()
        return min(self._queue[0][0] - self._now(), sleep_ms) if self._queue else sleep_ms

    def _add_due(self, job: Job) -> None:
        """The nearest next time goes first, because that time would replace the run."""
        if job not in self._due:
            now, definition = now_ms(), job.definition
            turn = now + _MAX_PATIENCE_MS
            if definition:
                turn = min(turn, definition.schedule.next(now // 1000) * 1000)
            heapq.heappush(self._turns, (turn, next(self._order), job))
            self._due.add(job)

    def _start_due_checks(self) -> int:
        """Return the milliseconds after which another check can start at the latest."""
        while self._turns:
            job, is_closed = self._turns[0][-1], self._closed.is_set
            is_needed = not is_closed or (job.removal and job.removal.is_pending)
            if is_needed and job not in self.checking:
                if len(self._busy) >= _MAX_BUSY:
                    if (left := _MAX_STANDSTILL - self._progress.elapsed()) > 0:
                        return int(1000 * left) + 1
                    self._busy.clear()
                if not self._start_check(job) and not is_closed:  # close() waits for no thread
                    break
            heapq.heappop(self._turns)
            self._due.discard(job)
        return _MAX_SLEEP_MS

    def _now(self) -> int:
        now = now_ms()
        if now < self._last_now:  # the queue's times no longer apply
            self._woken.extend(self._jobs.copy().values())
            self._changed.set()
        self._last_now = now
        return now

    def _visit(self, job: Job) -> None:
        if job in self.checking or job in self._due:
            return
        if self._jobs.get(job.name) is not job or self._drop(job):
            return
        # A time from before the job's last check would look like a clock that was set back.
        now = self._now()
        if (wait_ms := job.ms_until_check(now)) <= 0:
            self._add_due(job)
        elif self._queued.get(job) != now + wait_ms:
            heapq.heappush(self._queue, (now + wait_ms, next(self._order), job))
            self._queued[job] = now + wait_ms

    def _mark_all_stale(self) -> None:
        for job in self._jobs.copy().values():
            job.is_stale = True
            self._woken.append(job)

    def _start_check(self, job: Job) -> bool:
        def end() -> None:
            self._busy.discard(job)
            with self._lock:
                job.checker = None
                self.checking.discard(job)
                self._woken.append(job)
            self._changed.set()

        def check() -> None:
            try:
                retry_without_memory(job.check, job.log)
            finally:
                retry_without_memory(end)

        try:
            self.checking.add(job)
            self._busy.add(job)
            self._progress = Stopwatch()
            job.checker = threading.Thread(target=check, name="election-job", daemon=True)
            job.checker.start()
        except (RuntimeError, MemoryError) as error:
            job.checker = None
            self.checking.discard(job)
            self._busy.discard(job)
            job.log.write(logging.ERROR, "cannot start a thread; retrying", error)
            return False
        return True
