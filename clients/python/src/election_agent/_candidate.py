"""The election loop: campaign, lead, resign."""

from __future__ import annotations

import logging
import os
import random
import secrets
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from typing import TypeVar

from ._client import Client, Reply
from ._config import Config
from ._errors import AuthError, ConfigError, ElectionError, NotLeaderError, UnavailableError
from ._lease import CancelReason, Lease, RenewableLease
from ._timing import Flag, Stopwatch

T = TypeVar("T")

_MAX_WAIT = 20.0  # below the idle timeout of common proxies
_WAIT_MARGIN = 5.0
_MAX_WAITED = 3600.0
_MIN_BACKOFF = 0.1


class Candidate:
    """The state of one call of run()."""

    def __init__(self, config: Config) -> None:
        self.pid = os.getpid()
        self.thread = threading.current_thread()
        self.lease: Lease | None = None
        self.stop = Flag()
        self.finished = Flag()
        self._config = config
        self._client = Client(config, keep_alive=True)
        self._name = self._new_name()
        self._past = 0
        self._resigned = True  # an agent has confirmed the end of the previous lease
        self._accepted = False  # an agent has accepted the options and credentials
        self._failures = 0

    def run(self, work: Callable[[Lease], T]) -> T | None:
        try:
            with closing(self._client):
                while self.pid == os.getpid() and (token := self._campaign()):
                    lease = RenewableLease(token, self._config.grace)
                    with self._leading(lease) as confirmed:
                        if confirmed:
                            result = work(lease)
                            if lease.is_valid():
                                return result
                    self._pause(confirmed)
            return None
        finally:
            self.finished.set()

    def log(self, level: int, message: str, **fields: object) -> None:
        details = "".join(f" {key}={value!r}" for key, value in fields.items())
        logger, label = self._config.logger, self._config.label
        with suppress(Exception):  # a failing handler must not stop renewals or the watchdog
            logger.log(level, "%s: election=%r%s", message, label, details)

    def _new_name(self) -> str:
        # The agent treats requests with the same name as one candidate.
        suffix = "" if self._config.exact_name else f".{secrets.token_hex(6)}"
        return self._config.name + suffix

    def _campaign(self) -> int | None:
        """Return the fencing token once elected, or None once stopped."""
        since, leader = Stopwatch(), ""
        while not self.stop.is_set:
            try:
                reply = self._poll(since.elapsed())
            except ElectionError as error:
                if not self._accepted and isinstance(error, (AuthError, ConfigError)):
                    raise
                if not self.stop.is_set and (delay := self._failed(error)):
                    self.stop.wait(delay)
                    since = Stopwatch()
                if self.stop.is_set:
                    self._withdraw()
                continue
            except (KeyboardInterrupt, SystemExit):
                self._withdraw()
                raise
            self._succeeded()
            if reply.elected:
                return reply.token
            if reply.leader and reply.leader != leader:
                leader = reply.leader
                self.log(logging.INFO, "waiting for leadership", leader=leader)
        return None

    def _poll(self, waited: float) -> Reply:
        # The first request is short, to confirm the configuration. "exclusive" requires a wait.
        first_wait = 1 if self._config.exact_name else 0
        wait = min(self._config.term, _MAX_WAIT) if self._accepted else first_wait
        body = {
            **self._config.campaign_fields,
            "candidate": self._name,
            "exclusive": bool(self._config.exact_name),
            "past": self._past,
            "wait": round(wait * 1000),
            "waited": round(min(waited, _MAX_WAITED) * 1000),
        }
        sent = Stopwatch()
        reply = self._client.call("POST", body, wait + _WAIT_MARGIN, self.stop)
        if not reply.elected and sent.elapsed() < wait / 2:
            self._client.skip(self._client.index)
            raise UnavailableError("campaign returned early; the agent may be in standby")
        return reply

    def _withdraw(self) -> None:
        """Release a lease that may have been granted to a canceled or failed campaign."""
        if not self._config.exact_name:  # a late request could end the next process's lease
            with suppress(ElectionError):
                self._client.call("DELETE", {"leader": self._name}, self._config.resign_timeout)

    @contextmanager
    def _leading(self, lease: RenewableLease) -> Iterator[bool]:
        """Hold the lease for the duration of the block. Yields whether the work may start."""
        done = Flag()
        renewer = _thread("election-renewer", lambda: self._keep_renewing(lease, done))
        watchdog = _thread("election-watchdog", lambda: self._watch(lease, done))
        try:
            with self.stop.on_set(lease.cancel):
                if confirmed := self._confirm(lease):
                    self.log(logging.INFO, "acquired leadership", token=lease.fencing_token)
                    renewer.start()
                    watchdog.start()
                    self.lease = lease
                yield confirmed
        except Exception as error:
            if lease.is_valid() or self.pid != os.getpid():
                raise
            self.log(logging.WARNING, "work failed after cancellation", error=error)
        finally:
            if self.pid == os.getpid():  # a forked child must not resign for its parent
                done.set()
                if renewer.is_alive():
                    renewer.join()
                lease.revoke(CancelReason.CLOSED)
                self._resigned = self._resign(lease)
                self._past, self._name = lease.fencing_token, self._new_name()

    def _pause(self, confirmed: bool) -> None:
        if self._config.exact_name and not self._resigned:
            self.stop.wait(self._config.term)
        elif not confirmed:
            self.stop.wait(random.uniform(_MIN_BACKOFF, self._config.term / 6))

    def _confirm(self, lease: RenewableLease) -> bool:
        """Renew once: a grant has no usable deadline, because it may have been delayed."""
        try:
            self._renew(lease, self.stop)
        except ElectionError as error:
            if not self.stop.is_set:
                self._failed(error)
            return False
        return lease.is_valid()

    def _renew(self, lease: RenewableLease, cancel: Flag) -> None:
        body = {
            "leader": self._name,
            "token": lease.fencing_token,
            "term": self._config.term_ms,
            "priority": self._config.priority,
        }
        sent = Stopwatch()
        reply = self._client.call("PATCH", body, self._config.term / 6, cancel)
        lease.extend(sent, reply.expires_in)
        if reply.successor:
            lease.cancel(CancelReason.PREEMPTED)
        self._succeeded()

    def _keep_renewing(self, lease: RenewableLease, done: Flag) -> None:
        backoff = 0.0
        while not done.wait(max(backoff, self._config.term / 3 - lease.age())):
            if lease.remaining() == 0:
                return
            try:
                self._renew(lease, done)
            except NotLeaderError:
                lease.revoke(CancelReason.LOST)
            except ElectionError as error:
                backoff = 0 if done.is_set else self._failed(error)

    def _watch(self, lease: Lease, done: Flag) -> None:
        lease.wait()
        reason = lease.reason or CancelReason.CLOSED
        planned = reason in (CancelReason.CLOSED, CancelReason.PREEMPTED)
        self.log(logging.INFO if planned else logging.WARNING, "stepping down", reason=reason.value)
        if not done.wait(self._config.term):
            self.log(logging.ERROR, "work did not stop within one term; letting the lease expire")
            done.set()

    def _resign(self, lease: RenewableLease) -> bool:
        """Return whether an agent confirmed that the lease has ended."""
        timeout = self._config.resign_timeout
        body = {"leader": self._name, "token": lease.fencing_token}
        for _ in range(len(self._config.endpoints) + 1):
            try:
                with suppress(NotLeaderError):
                    self._client.call("DELETE", body, timeout)
                return True
            except ElectionError as error:
                cause = str(error)
        self.log(logging.WARNING, "resignation failed; the lease will expire", error=cause)
        return False

    def _failed(self, error: ElectionError) -> float:
        """Return the delay before the next attempt, which is 0 until every endpoint has failed."""
        if not self._failures:
            self.log(logging.WARNING, "request to agent failed; retrying", error=str(error))
        self._failures += 1
        rounds, partial = divmod(self._failures, len(self._config.endpoints))
        limit = min(_MIN_BACKOFF * 2 ** min(rounds, 16), self._config.term / 6)
        return 0 if partial else random.uniform(_MIN_BACKOFF, limit)

    def _succeeded(self) -> None:
        if self._failures:
            self.log(logging.INFO, "connection to agent restored")
        self._accepted, self._failures = True, 0


def _thread(name: str, target: Callable[[], None]) -> threading.Thread:
    return threading.Thread(target=target, name=name, daemon=True)
