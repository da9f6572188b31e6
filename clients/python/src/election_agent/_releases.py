"""Ends leases and campaigns that their caller cannot wait for."""

import logging
import os
import random
import threading
from collections import deque
from contextlib import suppress

from ._client import MAX_RENEWAL_BACKOFF, Client
from ._config import Config
from ._errors import AuthError, ConfigError, NotLeaderError, UnavailableError
from ._timing import Flag, Stopwatch

_MAX_PENDING = 1000


class Release:
    """A resignation or a withdrawal. Until it succeeds, the election can look occupied."""

    def __init__(self, client: Client, config: Config, body: dict[str, object]) -> None:
        self._client = client
        self._config = config
        self._body = body
        self._began = Stopwatch()
        self._error = ""

    def send(self) -> None:
        """Try each endpoint, and then continue in the background."""
        if not any(self.try_once() for _ in self._config.endpoints):
            _retrier.add(self)

    def try_once(self) -> bool:
        """Return whether another request would be useless."""
        if self._began.elapsed() >= self._config.term and self._error:
            return self._give_up()
        try:
            with suppress(NotLeaderError):
                self._client.call("DELETE", self._body, self._config.resign_timeout)
        except UnavailableError as error:
            self._error = str(error)
            return False
        except (AuthError, ConfigError) as error:
            self._error = str(error)
            return self._give_up()
        return True

    def _give_up(self) -> bool:
        if "withdraw" not in self._body:  # the caller has reported the failed campaign
            message = "resignation failed; the lease will expire"
            self._config.log.write(logging.WARNING, message, error=self._error)
        return True


class _Retrier:
    """One thread serves the process, so that an outage does not multiply its requests."""

    def __init__(self) -> None:
        self.begin_process()

    def begin_process(self) -> None:
        self._lock = threading.Lock()
        self._pending: deque[Release] = deque()
        self._is_running = False

    def add(self, release: Release) -> None:
        with self._lock:
            if len(self._pending) < _MAX_PENDING:  # the oldest are the likeliest to have a lease
                self._pending.append(release)
            if not self._is_running:
                with suppress(RuntimeError):  # the lease then expires
                    threading.Thread(target=self._run, name="election-release", daemon=True).start()
                    self._is_running = True

    def _run(self) -> None:
        while release := self._next():
            with suppress(MemoryError):
                if not release.try_once():
                    self._pending.append(release)
                    Flag().wait(random.uniform(MAX_RENEWAL_BACKOFF / 2, MAX_RENEWAL_BACKOFF))

    def _next(self) -> Release | None:
        with self._lock:
            self._is_running = bool(self._pending)
            return self._pending.popleft() if self._pending else None


_retrier = _Retrier()

if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_retrier.begin_process)
