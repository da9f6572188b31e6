"""The order of a lease's checkpoint writes (clients/DESIGN.md)."""

import asyncio
import copy
import math
import os
import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ._errors import UnavailableError
from ._timing import Flag

ABANDONED = "checkpoint call abandoned: no response, and the work must stop"
_MAX_TURN = 0.25
_MAX_SEQUENCE_MICROS = 4 * 10**15  # leaves room below the agent's limit of 2^52


class Write(NamedTuple):
    value: str
    sequence: int


type Seconds = Callable[[], float]
type Send = Callable[[Write, Seconds], Coroutine[Any, Any, None]]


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


@dataclass(eq=False)
class _Call:
    write: Write
    limit: Seconds
    result: asyncio.Future[None]


@dataclass(eq=False)
class _Request:
    call: _Call
    began_canceled: bool
    is_overdue: bool = False
    is_replaced: bool = False
    task: asyncio.Task[None] = field(init=False)

    def limit(self) -> float:
        return 0 if self.is_replaced else self.call.limit()


class WriteQueue:
    """Merges the writes of one lease and event loop.

    A request sends the latest value, and the calls that were waiting at that moment share its
    result.
    """

    def __init__(self, send: Send, is_canceled: Callable[[], bool]) -> None:
        self.loop = asyncio.get_running_loop()
        self.idle = Flag()  # for other threads; a new one for each period with pending calls
        self._calls: OrderedDict[int, _Call] = OrderedDict()  # pending, by sequence number
        self._requests: list[_Request] = []  # at most two, oldest first
        self._timer: asyncio.TimerHandle | None = None
        self._send = send
        self._is_canceled = is_canceled

    async def add(self, write: Write, limit: Seconds) -> None:
        """`limit` returns the seconds that the call has left, including the wait for its turn."""
        if not self._calls:
            self.idle = Flag()
        self._calls[write.sequence] = _Call(write, limit, self.loop.create_future())
        try:
            self._send_latest()
            await self._calls[write.sequence].result
        finally:
            self._calls.pop(write.sequence, None)
            self._end_unused_requests()

    def _end_unused_requests(self) -> None:
        """End the retries for canceled calls. A request that was sent can still succeed."""
        first = next(iter(self._calls), math.inf)
        while self._requests and self._requests[0].call.write.sequence < first:
            self._requests.pop(0).task.cancel()
        if not self._calls:
            self.idle.set()

    def _send_latest(self) -> None:
        call = next(reversed(self._calls.values()), None)
        if not call or call.result.done():
            return
        is_canceled = self._is_canceled()
        if self._requests:
            newest = self._requests[-1]
            if newest.call.write.sequence >= call.write.sequence:
                return
            if not newest.is_overdue and newest.began_canceled == is_canceled:
                return
        # The oldest request continues, so that writes to a slow store are still acknowledged.
        if len(self._requests) > 1:
            self._replace(self._requests[-1])
        request = _Request(call, is_canceled)
        request.task = self.loop.create_task(self._send(call.write, request.limit))
        request.task.add_done_callback(lambda _: self._finish(request))
        self._requests.append(request)
        self._restart_timer()

    def _replace(self, request: _Request) -> None:
        request.is_replaced = True
        request.task.cancel()
        self._requests.remove(request)

    def _finish(self, request: _Request) -> None:
        error = None if request.task.cancelled() else request.task.exception()
        if request in self._requests:
            oldest, after = self._requests[0], 0
            self._requests.remove(request)
            if request.task.cancelled():  # all tasks were canceled
                return
            if oldest is not request and error:
                after = oldest.call.write.sequence  # that one can still succeed
            elif oldest is not request:
                self._replace(oldest)
            for sequence in [n for n in self._calls if after < n <= request.call.write.sequence]:
                self._settle(sequence, error)
        self._send_latest()

    def _settle(self, sequence: int, error: BaseException | None) -> None:
        result = self._calls.pop(sequence).result
        if error and not result.done():
            result.set_exception(copy.copy(error))
        elif not result.done():
            result.set_result(None)

    def _restart_timer(self) -> None:
        if self._timer:
            self._timer.cancel()
        self._timer = self.loop.call_later(_MAX_TURN, self._tick)

    def _tick(self) -> None:
        for request in self._requests:
            request.is_overdue = True
        senders = [request.call for request in self._requests]  # these end with their request
        for sequence, call in list(self._calls.items()):
            if call not in senders and call.limit() <= 0:
                self._settle(sequence, UnavailableError(ABANDONED))
        if self._calls:
            self._restart_timer()
            self._send_latest()
