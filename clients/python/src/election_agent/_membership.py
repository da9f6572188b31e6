"""The requests of one member of a shard group: join, wait for an assignment, leave."""

import logging
import math
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from ._cadence import Cadence
from ._client import MAX_RENEWAL_BACKOFF, Reply
from ._config import Config, path_segment
from ._connections import Pool
from ._errors import AuthError, ConfigError, ElectionError, NotLeaderError
from ._log import FailureLog, Log
from ._session import Health, Session
from ._timing import Flag, Stopwatch

_MAX_WAIT_MS = 20_000  # below the idle timeout of common proxies
_MIN_MARGIN, _MAX_MARGIN = 2.0, 5.0


@dataclass(frozen=True)
class Group:
    """The validated options of a group."""

    kind: str
    name: str
    count: int
    config: Config
    logger: logging.Logger

    def shard_election(self, shard: int) -> str:
        return f"{self.name}.{shard}-of-{self.count}"

    def config_for(self, election: str, route: str = "election") -> Config:
        path = f"/{route}/{path_segment('kind', self.kind)}/{path_segment('group', election)}"
        return replace(self.config, path=path, log=Log(self.logger, f"{self.kind}/{election}"))


class Membership(Session):
    """Holds one slot of a group. Used by one thread."""

    def __init__(self, group: Group, pool: Pool, health: Health) -> None:
        super().__init__(group.config_for(group.name, "groups"), pool, health)
        self._group = group
        self._pool = pool
        self._last: Reply | None = None
        self._mismatches = FailureLog(self._config.log)
        self._cadence = Cadence(self._config)
        self._is_steady = False  # the last call has ended without a change
        self._responded = Stopwatch()

    def config_for(self, election: str) -> Config:
        """Return options with the member's name, and the endpoint that works in first place."""
        config, first = self._group.config_for(election), self._client.index
        endpoints = config.endpoints[first:] + config.endpoints[:first]
        return replace(config, name=self._name, endpoints=endpoints)

    def assignments(self, stop: Flag, *, retry_rejections: bool) -> Iterator[frozenset[int] | None]:
        """Yield each assignment until stopped, and None while another shard count is in force."""
        rejection = None
        while not stop.is_set:
            try:
                self._last = self._assign(stop)
            except ElectionError as error:
                if stop.is_set:
                    return
                code = error.code if isinstance(error, NotLeaderError) else None
                if code == "HELD":
                    self._last = None
                    self._succeeded()  # a rolling update waits for this process to be healthy
                    self._health.record(ConfigError(str(error)))
                    self._mismatches.failed(error)
                    yield None
                    stop.wait(self._config.term / 6)
                elif code == "NOT_FOUND" and self._last:  # the next call takes a new slot
                    self._last = None
                else:
                    is_in_time = self._responded.elapsed() < self._config.term / 6
                    delay = self.failed(error, quietly=self._cadence.failed(error) and is_in_time)
                    if isinstance(error, (AuthError, ConfigError)) and not retry_rejections:
                        rejection = error
                    if rejection and self._no_agent_accepts():
                        raise rejection from rejection.__cause__
                    stop.wait(min(delay, MAX_RENEWAL_BACKOFF) if self._last else delay)
            else:
                self._succeeded()
                yield self._last.assigned

    def leave(self, stop: Flag, meanwhile: Callable[[], object]) -> None:
        self._cadence.close()
        if last := self._last:
            config = replace(self.config_for(last.slot), exact_name=True)
            Session(config, self._pool, self._health).resign(last.token, stop, meanwhile)

    def _assign(self, stop: Flag) -> Reply:
        config, wait_ms, margin = self._config, 0, _MAX_MARGIN
        batch_wait = self._cadence.batch_wait_ms  # the previous call's wait has allowed for it
        body = {"member": self._name, "shards": self._group.count, "term": config.term_ms}
        if last := self._last:
            body.update(slot=last.slot, token=last.token, version=last.version)
            wait_ms = min(config.term_ms // 3, _MAX_WAIT_MS)
            self._cadence.plan(time.monotonic(), self.is_private)
            if self._cadence.batch_wait_ms:  # the next call renews the slot when this one has ended
                wait_ms = min(wait_ms, math.ceil(self._cadence.interval * 1000))
            margin = min(max(config.term / 6, _MIN_MARGIN), _MAX_MARGIN)
        if batch_wait and self._is_steady and self._is_healthy():
            body["batch_wait"] = batch_wait
        self._is_steady = False
        reply = self._client.call("POST", {**body, "wait": wait_ms}, wait_ms / 1000 + margin, stop)
        self._is_steady = last is not None and reply.version == last.version
        self._responded = Stopwatch()
        return reply
