from __future__ import annotations

import inspect
import logging
import os
import socket
import ssl
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from typing import TypeVar

from ._candidate import Candidate
from ._client import Client
from ._config import Bearer, Config, load_tls, milliseconds, parse_endpoints, path_segment
from ._errors import ConfigError, NotLeaderError, UnavailableError
from ._lease import Lease

T = TypeVar("T")

_LOOKUP_TIMEOUT = 5.0


@dataclass(frozen=True)
class Leader:
    """The leader of an election, as reported by an agent."""

    name: str
    fencing_token: int
    metadata: str


class BaseElection:
    """The options and state that Election and AsyncElection share."""

    def __init__(
        self,
        election: str,
        *,
        endpoints: str | Sequence[str] | None = None,
        kind: str = "default",
        name: str | None = None,
        exact_name: bool = False,
        term: float = 15.0,
        grace: float | None = None,
        priority: int = 1,
        metadata: str = "",
        fail_back_delay: float = 0.0,
        min_tenure: float = 0.0,
        lock_delay: float = 0.0,
        bearer: str | None = None,
        bearer_file: str | os.PathLike[str] | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        ssl_context: ssl.SSLContext | None = None,
        logger: logging.Logger | None = None,
    ) -> None:
        """Validate the options without contacting an agent. Durations are in seconds.

        Args:
            election: The name that all candidates share.
            endpoints: Agent URLs. Default: $ELECTION_ENDPOINTS, or localhost:8080.
            kind: The namespace of the election.
            name: The candidate name, which gets a random suffix. Default: the host name.
            exact_name: Omit the suffix, for agents that bind names to credentials.
            term: The lease duration.
            grace: How long before the lease expires the work is canceled. Default: term / 6.
            priority: A candidate with a lower number preempts the leader.
            metadata: Text that others can read while this candidate leads, such as its address.
            fail_back_delay: How long a preferred candidate waits before it preempts the leader.
            min_tenure: How long a new leader is protected from preemption.
            lock_delay: How long the election stays vacant after a lease expires.
            bearer: A bearer token. Default: $ELECTION_BEARER.
            bearer_file: A token file, reread after a 401. Default: $ELECTION_BEARER_FILE.
            ca_file: CA certificates in PEM format. Default: $ELECTION_TLS_CA.
            ssl_context: Replaces ca_file, for example to present a client certificate.
            logger: Default: the logger "election_agent".

        Raises:
            ConfigError: An option is invalid.
        """
        fields = {
            "term": milliseconds("term", term, low=0.001),
            "priority": priority,
            "metadata": metadata,
            "fail_back_delay": milliseconds("fail_back_delay", fail_back_delay),
            "min_tenure": milliseconds("min_tenure", min_tenure),
            "lock_delay": milliseconds("lock_delay", lock_delay),
        }
        if grace is not None:
            milliseconds("grace", grace, low=0.001, high=term / 3)
        if not isinstance(metadata, str):
            raise ConfigError(f"metadata: must be a string, got {type(metadata).__name__}")
        if exact_name and not name:
            raise ConfigError("exact_name requires a name")
        tls = load_tls(ssl_context, ca_file)
        urls = parse_endpoints(endpoints, "https" if tls else "http")
        if not tls and any(url.scheme == "https" for url in urls):
            tls = ssl.create_default_context()
        self._config = Config(
            label=f"{kind}/{election}",
            path=f"/election/{path_segment('kind', kind)}/{path_segment('election', election)}",
            endpoints=urls,
            name=name or socket.gethostname(),
            exact_name=exact_name,
            term=term,
            grace=grace or term / 6,
            priority=priority,
            campaign_fields=fields,
            bearer=Bearer(bearer, bearer_file),
            tls=tls,
            logger=logger or logging.getLogger("election_agent"),
        )
        self._lookups = Client(self._config, keep_alive=False)
        self._lock = threading.Lock()
        self._candidate: Candidate | None = None
        self._closed = False

    def is_leader(self) -> bool:
        """Return whether this process holds a valid lease. Reads the clock, sends no request."""
        lease = self._candidate.lease if self._candidate else None
        return lease is not None and lease.is_valid()

    def _running(self) -> Candidate | None:
        candidate = self._candidate
        if candidate and candidate.pid == os.getpid() and not candidate.finished.is_set:
            return candidate
        return None

    def _begin(self) -> Candidate:
        with self._lock:
            if self._running():
                raise RuntimeError("the election is already running")
            self._candidate = candidate = Candidate(self._config)
        if self._closed:
            candidate.stop.set()
        return candidate

    def _stop(self) -> Candidate | None:
        self._closed = True
        if candidate := self._running():
            candidate.stop.set()
        return candidate

    def _lookup(self) -> Leader | None:
        failures = []
        for _ in self._config.endpoints:
            try:
                reply = self._lookups.call("GET", None, _LOOKUP_TIMEOUT)
                return Leader(reply.leader, reply.token, reply.metadata)
            except NotLeaderError:
                return None
            except UnavailableError as error:
                failures.append(str(error))
        raise UnavailableError("; ".join(failures))

    def _report(self, error: BaseException | None) -> None:
        if error:
            label = self._config.label
            self._config.logger.error("election stopped: election=%r", label, exc_info=error)


class Election(BaseElection):
    """A candidate in one election, for threaded programs. Closes at the end of a `with` block."""

    def run(self, work: Callable[[Lease], T]) -> T | None:
        """Call `work` on this thread each time this process becomes the leader.

        The work must return once its lease is canceled, and the election then campaigns again.
        If the work returns or raises while its lease is valid, run() resigns and does the same.
        Returns None after close().

        Raises:
            ConfigError, AuthError: The first campaign was rejected. Later failures are retried.
        """
        _require_sync(work)
        return self._begin().run(work)

    def start(self, work: Callable[[Lease], object] = Lease.wait) -> Future[object]:
        """Call run() on a daemon thread. A failure is logged and stored in the future."""
        _require_sync(work)
        result = run_in_thread(self._begin(), work)
        result.add_done_callback(lambda _: self._report(result.exception()))
        return result

    def leader(self) -> Leader | None:
        """Request the current leader from an agent. Returns None if there is no leader."""
        return self._lookup()

    def close(self) -> None:
        """Cancel the work, wait about one term at most for it to return, and resign.

        Does not wait when called on the thread that runs the work, as in a signal handler.
        """
        candidate = self._stop()
        if candidate and candidate.thread is not threading.current_thread():
            candidate.finished.wait(self._config.close_timeout)

    def __enter__(self) -> Election:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()


def run_in_thread(candidate: Candidate, work: Callable[[Lease], T]) -> Future[T | None]:
    result: Future[T | None] = Future()
    result.set_running_or_notify_cancel()

    def run() -> None:
        try:
            result.set_result(candidate.run(work))
        except BaseException as error:
            result.set_exception(error)

    candidate.thread = threading.Thread(target=run, name="election", daemon=True)
    candidate.thread.start()
    return result


def _require_sync(work: object) -> None:
    if inspect.iscoroutinefunction(work):
        raise TypeError("work is a coroutine function; use AsyncElection")
