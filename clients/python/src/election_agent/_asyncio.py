from __future__ import annotations

import asyncio
import contextvars
from collections.abc import Awaitable, Callable
from concurrent.futures import Future, InvalidStateError
from contextlib import suppress
from typing import Any, TypeVar

from ._election import BaseElection, Leader, run_in_thread
from ._lease import Lease

T = TypeVar("T")


async def _idle(lease: Lease) -> None:
    await asyncio.Event().wait()


class AsyncElection(BaseElection):
    """A candidate in one election, for asyncio. Closes at the end of an `async with` block.

    Renewals run on a thread, so a busy event loop does not lose the lease.
    """

    _background: asyncio.Task[object] | None = None  # the loop keeps only a weak reference
    _result: asyncio.Future[Any] | None = None

    async def run(self, work: Callable[[Lease], Awaitable[T]]) -> T | None:
        """Run `work` as a task each time this process becomes the leader.

        The task is canceled when leadership ends, and the election then campaigns again. If the
        work returns or raises while its lease is valid, run() resigns and does the same. Returns
        None after close(). Canceling run() cancels the work, waits for it and resigns.

        Raises:
            ConfigError, AuthError: The first campaign was rejected. Later failures are retried.
        """
        loop, context = asyncio.get_running_loop(), contextvars.copy_context()
        candidate = self._begin()
        outcome = run_in_thread(candidate, lambda lease: context.run(_run_task, loop, work, lease))
        self._result = result = asyncio.wrap_future(outcome)
        try:
            return await asyncio.shield(result)
        except asyncio.CancelledError:
            candidate.stop.set()
            await asyncio.wait([result], timeout=self._config.close_timeout)
            raise

    def start(self, work: Callable[[Lease], Awaitable[object]] = _idle) -> asyncio.Task[object]:
        """Call run() in a background task. A failure is logged and stored in the task."""
        self._background = task = asyncio.create_task(self.run(work), name="election")
        task.add_done_callback(
            lambda _: None if task.cancelled() else self._report(task.exception())
        )
        return task

    async def leader(self) -> Leader | None:
        """Request the current leader from an agent. Returns None if there is no leader."""
        return await asyncio.to_thread(self._lookup)

    async def close(self) -> None:
        """Cancel the work, wait about one term at most for it to return, and resign."""
        if self._stop() and self._result:
            await asyncio.wait([self._result], timeout=self._config.close_timeout)

    async def __aenter__(self) -> AsyncElection:
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self.close()


def _run_task(
    loop: asyncio.AbstractEventLoop, work: Callable[[Lease], Awaitable[T]], lease: Lease
) -> T | None:
    """Run the work on the loop, and block the election's thread until the task has finished.

    run_coroutine_threadsafe() would report a cancellation before the task's cleanup has run.
    """
    finished: Future[asyncio.Task[T | None]] = Future()
    stop: Future[None] = Future()

    async def guarded() -> T | None:
        return await work(lease) if lease.is_valid() else None  # the loop may have been blocked

    # When asyncio.run() cancels all tasks, it also cancels this one. That spares the work a second
    # cancellation, which would interrupt its cleanup.
    async def cancel_on_stop(task: asyncio.Task[T | None]) -> None:
        await asyncio.wrap_future(stop)
        task.cancel()

    def create() -> None:
        task = loop.create_task(guarded(), name="election-work")
        canceler = loop.create_task(cancel_on_stop(task), name="election-canceler")
        task.add_done_callback(lambda _: canceler.cancel())
        task.add_done_callback(finished.set_result)

    def request_stop() -> None:
        with suppress(InvalidStateError):
            stop.set_result(None)

    with lease._canceled.on_set(request_stop):
        loop.call_soon_threadsafe(create)
        task = finished.result()
    return None if task.cancelled() else task.result()
