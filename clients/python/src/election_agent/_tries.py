"""The calls of try_run(). Each is a candidate of its own, which campaigns once."""

import logging
import os
import threading
import weakref
from collections.abc import Callable

from . import _connections
from ._client import Reply
from ._config import Config
from ._errors import ConfigError, ElectionError, NotLeaderError, UnavailableError, is_overload
from ._leadership import Leadership
from ._lease import Lease
from ._memory import without_frames
from ._releases import Release
from ._session import CAMPAIGN_TIMEOUT, Health, Session
from ._timing import Flag, Stopwatch

_MAX_RESERVATION = 2.0
_POLL_INTERVAL = 0.05


def is_conflict(reply: Reply, name: str, may_have_won: bool) -> bool:
    """Return whether a lost campaign shows that another candidate may be working."""
    if reply.blocked == "standby" or (may_have_won and reply.leader == name):
        return False
    return bool(reply.leader) or reply.blocked == "lock_delay"


class Tries:
    """Thread-safe."""

    def __init__(self, config: Config, health: Health) -> None:
        self._config = config
        self._health = health
        self._closed = Flag()
        self._active: set[_Try] = set()
        self._index = 0  # of the endpoint that works
        self._lock = threading.RLock()
        self._pool: _connections.Pool | None = None
        self._close_pool: Callable[[], object] = lambda: None

    @property
    def is_active(self) -> bool:
        return bool(self._active)

    def run(
        self,
        work: Callable[[Lease], object],
        stop: Flag,
        may_renew: Callable[[], bool] = lambda: True,
    ) -> bool:
        one = _Try(self._config, self._open_pool(), self._health, self._index)
        self._active.add(one)
        try:
            with self._closed.on_set(stop.set):
                return one.run(work, stop, may_renew)
        finally:
            self._index = one.index
            self._active.remove(one)
            one.finished.set()

    def close(self) -> None:
        self._closed.set()
        self._close_pool()

    def wait(self, thread: object, seconds: float) -> bool:
        """Return False if a call has not ended in time. From a call's work, do not wait."""
        began, calls = Stopwatch(), [one for one in self._active.copy() if one.pid == os.getpid()]
        if any(one.is_busy_on(thread) for one in calls):
            return True
        return all(one.finished.wait(seconds - began.elapsed()) for one in calls)

    def _open_pool(self) -> _connections.Pool:
        """Keep the connections between the calls, until the election is closed or collected."""
        pool = _connections.pool
        if self._pool is not pool and not self._closed.is_set:
            with self._lock:
                if self._pool is not pool:  # a fork replaces it
                    pool.open()
                    self._pool, self._close_pool = pool, weakref.finalize(self, pool.close)
        return pool


class _Try(Session):
    def __init__(self, config: Config, pool: _connections.Pool, health: Health, index: int) -> None:
        super().__init__(config, pool, health)
        self.pid = os.getpid()
        self.finished = Flag()
        self._client.index = index
        self._thread = threading.current_thread()
        self._leadership: Leadership | None = None
        self._may_have_won = False  # a campaign has an unknown outcome, and can still arrive

    @property
    def index(self) -> int:
        return self._client.index

    def is_busy_on(self, thread: object) -> bool:
        held = self._leadership
        return thread is self._thread or bool(held and thread in (held.thread, *held.jobs))

    def run(
        self, work: Callable[[Lease], object], stop: Flag, may_renew: Callable[[], bool]
    ) -> bool:
        try:
            if not (grant := self._campaign_everywhere(stop)):
                return False
            reply, sent = grant
            self._leadership = held = Leadership(
                reply.token, self._config, self, may_renew, logging.DEBUG
            )
            # A campaign that does not wait has a usable deadline, so no renewal has to confirm it.
            held.lease.begin(sent, reply.expires_in)
            with stop.on_set(held.lease.cancel):
                self._lead(held, work, stop)
            return True
        finally:
            if self.pid == os.getpid():
                self._release()

    def _campaign_everywhere(self, stop: Flag) -> tuple[Reply, Stopwatch] | None:
        """The name stays, so that an agent can recover a lease whose response was lost."""
        self._begin_campaign()
        errors: list[ElectionError] = []
        try:
            while len(errors) < self._client.round_length and not stop.is_set:
                may_have_won, self._may_have_won = self._may_have_won, True
                try:
                    reply, sent = self._campaign_until_decided(stop)
                except UnavailableError as error:
                    self._may_have_won = may_have_won or not _was_not_executed(error)
                    errors.append(error)
                except ElectionError as error:  # a 409 means that the name is another kind's
                    self._may_have_won = may_have_won
                    is_conflicting_name = isinstance(error, NotLeaderError)
                    errors.insert(0, ConfigError(str(error)) if is_conflicting_name else error)
                else:
                    self._may_have_won = may_have_won
                    self._succeeded()
                    if reply.elected:
                        return reply, sent
                    if is_conflict(reply, self._name, may_have_won):
                        return None
                    self._client.skip(self._client.index)
                    errors.append(
                        UnavailableError("no agent grants the lease; it may be in standby")
                    )
            if stop.is_set:
                raise _closed()
            self._health.record(without_frames(errors[0]))
            raise errors[0]
        finally:
            errors.clear()  # a cycle through their tracebacks would keep the caller's variables

    def _campaign_until_decided(self, stop: Flag) -> tuple[Reply, Stopwatch]:
        """An exact name passes through the agent's queue, which can keep a vacancy for another."""
        began = Stopwatch()
        while True:
            sent = Stopwatch()
            reply = self._send_campaign(0, CAMPAIGN_TIMEOUT, 0, stop)
            is_decided = reply.elected or reply.leader or reply.blocked
            if is_decided or began.elapsed() >= _MAX_RESERVATION or stop.wait(_POLL_INTERVAL):
                return reply, sent

    def _lead(self, held: Leadership, work: Callable[[Lease], object], stop: Flag) -> None:
        if not held.lease.is_valid():
            raise _closed() if stop.is_set else UnavailableError("the lease was granted too late")
        if not held.renew_in_background():
            raise UnavailableError("cannot start a thread to renew the lease")
        work(held.lease)
        if held.lease._timeout:
            raise held.lease._timeout

    def _release(self) -> None:
        if held := self._leadership:
            held.end()
            body = {"leader": self._name, "token": held.lease.fencing_token}
            Release(self._client, self._config, body).send()
        if self._may_have_won:
            Release(self._client, self._config, self._withdrawal()).send()


def _closed() -> ElectionError:
    return ElectionError("the election is closed")


def _was_not_executed(error: ElectionError) -> bool:
    return is_overload(error) or isinstance(error.__cause__, ConnectionRefusedError)
