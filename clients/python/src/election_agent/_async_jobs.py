import asyncio
import inspect
import threading
from collections.abc import Awaitable
from contextvars import ContextVar

from ._asyncio import _Bridge, _Call
from ._job_call import Executor, reject_deferred
from ._jobs import TRIGGER_TIMEOUT, BaseJobs
from ._lease import Lease
from ._timing import Flag

# Also set in the tasks that a run creates, as asyncio.wait_for() and gather() do.
_run_thread: ContextVar[threading.Thread] = ContextVar("run_thread")


class AsyncJobs(BaseJobs):
    """Jobs for asyncio. Closes at the end of an `async with` block.

    A coroutine function runs as a task on the event loop, and is canceled when its lease is, unless
    it was added with `cancelable=False`. A plain function runs on a thread. `after_run` can be
    either, and is never canceled.
    """

    _result: asyncio.Future[None] | None = None
    _background: asyncio.Task[None] | None = None  # the loop keeps only a weak reference

    def supervise(self) -> None:
        """Run the jobs in the background until close(). Failures are logged and retried."""
        self._launch()
        self._background = asyncio.create_task(self._join(), name="election-jobs")
        self._background.add_done_callback(lambda _: self._stop(None))  # if it never starts

    async def run(self) -> None:
        """Like supervise(), but returns only after close(). Canceling it closes the jobs."""
        self._launch()
        await self._join()

    async def trigger(self, name: str, timeout: float = TRIGGER_TIMEOUT) -> None:  # noqa: ASYNC109
        """Request a run now, as Jobs.trigger() does."""
        cancel = Flag()
        try:
            await asyncio.to_thread(self._trigger, name, timeout, cancel)
        finally:
            cancel.set()

    async def close(self, timeout: float | None = None) -> None:  # noqa: ASYNC109
        """Start no new run, and wait for the current runs without canceling them.

        After `timeout` seconds, by default 30 minutes, it cancels them and waits about one more
        term. Does not wait when called from a run.
        """
        self._stop(timeout)
        in_run = self._is_busy_on(_run_thread.get(threading.current_thread()))
        if self._result and self._is_running() and not in_run:
            await asyncio.wait([self._result])

    async def __aenter__(self) -> AsyncJobs:
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self.close()

    def _launch(self) -> None:
        self._result = asyncio.wrap_future(self._start(_LoopExecutor(_Bridge(self._config))))

    async def _join(self) -> None:
        try:
            await asyncio.wait([self._result] if self._result else [])
        except asyncio.CancelledError:
            await self.close()
            raise


class _LoopExecutor(Executor):
    def __init__(self, bridge: _Bridge) -> None:
        self._bridge = bridge
        self._loop = asyncio.get_running_loop()

    def complete(self, result: object, lease: Lease) -> bool:
        if inspect.isawaitable(result):
            return _await_on_loop(self._bridge, result, lease)
        return super().complete(result, lease)

    def is_responsive(self, limit: float) -> bool:
        return self._bridge.is_responsive(limit)

    def wait_until_ready(self, function: object, stop: Flag) -> None:
        """A process whose loop is blocked must leave a coroutine to the others."""
        if inspect.iscoroutinefunction(function):
            ready = Flag()
            self._loop.call_soon_threadsafe(ready.set)
            with stop.on_set(ready.set):
                ready.wait()


def _await_on_loop(bridge: _Bridge, awaitable: Awaitable[object], lease: Lease) -> bool:
    """Return whether the task was canceled."""
    thread = threading.current_thread()

    async def wait(_: Lease) -> None:
        _run_thread.set(thread)
        reject_deferred(await awaitable)

    call = bridge.run(lambda: _Call(wait, lease))
    if inspect.iscoroutine(awaitable):
        awaitable.close()  # it never started if the lease was canceled first
    if call.task.cancelled() or call.interrupted:
        lease.cancel()  # also if the loop is shutting down, so that the run counts as aborted
    if call.task.cancelled():
        return True
    call.task.result()
    return call.interrupted or not call.started
