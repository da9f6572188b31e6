"""HTTP requests to the agents, with a total timeout and cancellation."""

from __future__ import annotations

import json
import socket
import ssl
import threading
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPSConnection

from ._config import Config
from ._errors import AuthError, ConfigError, ElectionError, NotLeaderError, UnavailableError
from ._timing import Flag

_MAX_RESPONSE_BYTES = 64 * 1024


@dataclass(frozen=True)
class Reply:
    elected: bool
    leader: str
    token: int
    expires_in: float
    successor: str
    metadata: str


class Client:
    """Sends requests to one endpoint at a time. Thread-safe only without `keep_alive`."""

    def __init__(self, config: Config, *, keep_alive: bool) -> None:
        self._config = config
        self._keep_alive = keep_alive
        self._idle: HTTPConnection | None = None
        self.index = 0

    def close(self) -> None:
        if self._idle:
            self._idle.close()
            self._idle = None

    def skip(self, index: int) -> None:
        """Move on to the endpoint after the given one."""
        self.close()
        self.index = (index + 1) % len(self._config.endpoints)

    def call(
        self,
        method: str,
        body: dict[str, object] | None,
        timeout: float,
        cancel: Flag | None = None,
    ) -> Reply:
        """Send one request. If the endpoint fails, the next call uses the next endpoint."""
        index, bearer, cancel = self.index, self._config.bearer, cancel or Flag()
        origin = self._config.endpoints[index].geturl()
        try:
            token = bearer.token
            status, data = self._send(index, method, body, timeout, cancel)
            if status == HTTPStatus.UNAUTHORIZED:
                bearer.reload()
                if bearer.token != token:
                    status, data = self._send(index, method, body, timeout, cancel)
            return _decode(origin, method, status, data)
        except NotLeaderError:
            raise
        except ElectionError:
            self.skip(index)
            raise
        except (OSError, HTTPException, ValueError, TypeError, OverflowError) as error:
            if not cancel.is_set:
                self.skip(index)
            kind = AuthError if _is_tls_rejection(error) else UnavailableError
            raise kind(f"{origin}: {error}") from error

    def _send(
        self, index: int, method: str, body: dict[str, object] | None, timeout: float, cancel: Flag
    ) -> tuple[int, bytes]:
        url = self._config.endpoints[index]
        headers = {"Accept": "application/json", "Content-Type": "application/json"}
        if self._config.bearer.token:
            headers["Authorization"] = f"Bearer {self._config.bearer.token}"
        connection, self._idle = self._idle, None
        if connection is None and url.scheme == "https":
            connection = HTTPSConnection(url.netloc, context=self._config.tls)
        connection = connection or HTTPConnection(url.netloc)
        data = json.dumps(body).encode() if body else None
        request = _Request(connection, method, url.path + self._config.path, data, headers)
        response = request.run(timeout, cancel)
        if self._keep_alive:
            self._idle = connection
        else:
            connection.close()
        return response


@dataclass
class _Request:
    """Runs on its own thread: socket timeouts bound neither DNS nor a trickled response."""

    connection: HTTPConnection
    method: str
    path: str
    body: bytes | None
    headers: dict[str, str]
    _socket: socket.socket | None = None
    _aborted: bool = False

    def run(self, timeout: float, cancel: Flag) -> tuple[int, bytes]:
        self.connection.timeout = timeout
        wake = Flag()
        result: Future[tuple[int, bytes]] = Future()

        def perform() -> None:
            try:
                result.set_result(self._exchange())
            except Exception as error:
                result.set_exception(error)
            wake.set()

        try:
            try:
                threading.Thread(target=perform, name="election-request", daemon=True).start()
            except RuntimeError:  # Python 3.12 starts no threads during atexit
                perform()
            with cancel.on_set(wake.set):
                wake.wait(timeout)
            if not result.done():
                raise TimeoutError(f"no response within {timeout:g} s")
            return result.result()
        except BaseException:
            self._aborted = True
            if self._socket:
                with suppress(OSError):  # SSLSocket.shutdown is not safe during a read
                    socket.socket.shutdown(self._socket, socket.SHUT_RDWR)
            result.add_done_callback(lambda _: self.connection.close())
            raise

    def _exchange(self) -> tuple[int, bytes]:
        if self.connection.sock:
            try:
                return self._round_trip()
            except (ConnectionError, ssl.SSLEOFError):  # closed by the peer while it was idle
                if self._aborted:
                    raise
                self.connection.close()
        self.connection.connect()
        return self._round_trip()

    def _round_trip(self) -> tuple[int, bytes]:
        self._socket = self.connection.sock
        if self._aborted:
            raise ConnectionAbortedError
        self.connection.sock.settimeout(self.connection.timeout)
        # If the peer has closed the connection, reading reports why, such as a TLS alert.
        with suppress(ConnectionError, ssl.SSLEOFError):
            self.connection.request(self.method, self.path, self.body, self.headers)
        with self.connection.getresponse() as response:
            data = response.read(_MAX_RESPONSE_BYTES + 1)
        if len(data) > _MAX_RESPONSE_BYTES:
            raise HTTPException(f"response exceeds {_MAX_RESPONSE_BYTES} bytes")
        return response.status, data


def _is_tls_rejection(error: Exception) -> bool:
    is_alert = isinstance(error, ssl.SSLError) and "_ALERT_" in str(error)
    return is_alert or isinstance(error, ssl.SSLCertVerificationError)


def _decode(origin: str, method: str, status: int, data: bytes) -> Reply:
    try:
        fields = dict(json.loads(data))
    except (ValueError, TypeError, RecursionError):
        fields = {}
    if status == HTTPStatus.OK and _is_complete(method, fields):
        return Reply(
            elected=fields.get("elected") is True,
            leader=str(fields.get("leader", "")),
            token=int(fields.get("token", 0)),
            expires_in=int(fields.get("expires_in", 0)) / 1000,
            successor=str(fields.get("successor", "")),
            metadata=str(fields.get("metadata", "")),
        )
    # A status without a code may come from a proxy, and implies nothing about the lease.
    code = fields.get("code")
    message = f"{origin}: HTTP {status}: {fields.get('message', 'unexpected response')}"
    if code in ("HELD", "NOT_FOUND"):
        raise NotLeaderError(message)
    if code in ("INVALID", "TOO_LARGE", "UNKNOWN_METHOD"):
        raise ConfigError(message)
    if status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
        raise AuthError(message)
    raise UnavailableError(message)


def _is_complete(method: str, fields: dict[str, object]) -> bool:
    has_token = int(str(fields.get("token", 0))) > 0
    if method == "POST":
        return fields.get("elected") is False or (fields.get("elected") is True and has_token)
    return method == "DELETE" or has_token
