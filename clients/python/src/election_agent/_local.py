"""The endpoint local://, which serves the requests of this process from memory.

An election is a lock here. There is no preemption, and every member is assigned all shards. Another
candidate can take a lease that is not renewed for a term, because a closed event loop or a second
Ctrl-C can keep the holder from resigning. Time alone does not end it, because tests move the clock.
"""

import logging
import os
import threading
import time
from typing import Any

from ._config import Config
from ._errors import ConfigError, NotLeaderError, UnavailableError
from ._timing import Flag, Stopwatch

type Fields = dict[str, Any]

_MAX_TEXT_BYTES = 1024
_POLL_INTERVAL = 0.05
_WARNING = "using local:// instead of an agent; every process leads, so do not use it in production"


class _Store:
    def __init__(self) -> None:
        self._checkpoints: dict[str, str] = {}
        self._token = 0
        self.begin_process()

    def begin_process(self) -> None:
        """After a fork, the leases belong to the parent, and so may the lock."""
        self._lock = threading.RLock()
        self._leases: dict[str, Fields] = {}
        self._warned = False

    def call(self, config: Config, method: str, body: Fields, cancel: Flag) -> Fields:
        """Return the fields that an agent would return, or raise the corresponding error."""
        with self._lock:
            warned, self._warned = self._warned, True
        if not warned:
            config.log.write(logging.WARNING, _WARNING)
        _, route, kind, name, *_ = config.path.split("/")
        began, wait = Stopwatch(), body.get("wait", 0) / 1000
        if route == "groups" and not cancel.wait(wait):
            return {"slot": "local", "token": 1, "assigned": range(body["shards"])}
        while not cancel.is_set:
            with self._lock:
                fields = self._apply(f"{kind}/{name}", method, body, route == "elections")
            if fields.get("elected") is not False or began.elapsed() >= wait:
                return fields
            cancel.wait(_POLL_INTERVAL)
        raise UnavailableError("local://: canceled")

    def has_lease(self, token: int) -> bool:
        return any(lease["token"] == token for lease in list(self._leases.values()))

    def _apply(self, election: str, method: str, body: Fields, is_checkpoint: bool) -> Fields:
        lease = self._leases.get(election)
        is_overdue = lease and lease["renewed"].elapsed() * 1000 >= lease["term"]
        if is_overdue and method == "POST":
            lease = None
        if method == "POST":
            _check_size("metadata", body["metadata"], 0)
            if lease:
                return {**lease, "elected": False}
            # Like an agent's, the tokens follow the clock, so they also increase across restarts.
            self._token = max(self._token + 1, time.time_ns() // 1000)
            lease = {"leader": body["candidate"], "metadata": body["metadata"]}
            lease.update(token=self._token, term=body["term"], renewed=Stopwatch())
            self._leases[election] = lease
            return {**lease, "elected": True, "expires_in": body["term"]}
        if method == "GET" and is_checkpoint:
            if election in self._checkpoints:
                return {"value": self._checkpoints[election]}
            raise NotLeaderError("local://: no checkpoint", "NOT_FOUND")
        if method == "PUT":
            _check_size("value", body["value"], 1)
        if not lease or (method != "GET" and body.get("token") != lease["token"]):
            raise NotLeaderError("local://: the lease has ended", "NOT_FOUND")
        if method == "PUT":
            self._checkpoints[election] = body["value"]
        elif method == "PATCH":
            lease["renewed"] = Stopwatch()
        elif method == "DELETE":
            del self._leases[election]
        return {**lease, "expires_in": body.get("term", 0)}


def _check_size(field: str, text: object, low: int) -> None:
    if not isinstance(text, str):
        raise ConfigError(f"local://: {field}: must be a string, got {type(text).__name__}")
    if not low <= (size := len(text.encode(errors="replace"))) <= _MAX_TEXT_BYTES:
        limits = f"between {low} and {_MAX_TEXT_BYTES} bytes"
        raise ConfigError(f"local://: {field}: must be {limits}, got {size}")


store = _Store()

if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=store.begin_process)
