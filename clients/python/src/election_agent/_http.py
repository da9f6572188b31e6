"""HTTP/1.1 over non-blocking sockets.

An operation is a generator that yields the socket it is waiting for. One thread can therefore
overlap several requests, bound their total time, and check a lease deadline in between.
"""

import io
import os
import select
import selectors
import socket
import ssl
import threading
from collections.abc import Callable, Generator, Iterable
from contextlib import closing, suppress
from http.client import HTTPException, HTTPResponse, IncompleteRead
from typing import Any, NamedTuple, cast

from ._timing import TICK, Flag, Stopwatch

type Address = tuple[int, tuple[Any, ...]]  # the family and the socket address
type Wait = tuple[socket.socket | None, int]  # without a socket, the operation is polled
type Operation[T] = Generator[Wait, None, T]  # may be resumed before its socket is ready

_MAX_RESPONSE_BYTES = 64 * 1024
_POLL_INTERVAL = 0.01


class Response(NamedTuple):
    status: int
    body: bytes
    reusable: bool


def wait(waits: Iterable[Wait], timeout: float, cancel: Flag) -> None:
    """Block until a socket is ready, for one tick at most. Canceling shuts the sockets down."""
    sockets: list[socket.socket] = []
    lock = threading.RLock()  # keeps a late cancellation away from sockets that are in use again

    def interrupt() -> None:
        with lock:
            for sock in sockets:
                with suppress(OSError):  # SSLSocket.shutdown would discard the TLS state
                    socket.socket.shutdown(sock, socket.SHUT_RDWR)

    timeout = min(timeout, TICK)
    # Unlike epoll, poll uses no descriptor. eventlet removes it, possibly after this import.
    kind = selectors.PollSelector if hasattr(select, "poll") else selectors.SelectSelector
    with kind() as selector:
        for sock, events in waits:
            if sock:
                selector.register(sock, events)
                sockets.append(sock)
            else:
                timeout = min(timeout, _POLL_INTERVAL)
        if not sockets:
            cancel.wait(timeout)
            return
        try:
            with cancel.on_set(interrupt):
                selector.select(timeout)
        finally:
            with lock:
                sockets.clear()


def connect(address: Address, timeout: float) -> Operation[socket.socket]:
    family, target = address
    sock, began = socket.socket(family, socket.SOCK_STREAM), Stopwatch()
    try:
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with suppress(BlockingIOError):
            sock.connect(target)
        while True:
            if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                raise OSError(code, os.strerror(code))
            with suppress(OSError):
                sock.getpeername()
                return sock
            if began.elapsed() >= timeout:
                raise TimeoutError(f"no connection within {timeout:g} s")
            yield sock, selectors.EVENT_WRITE
    except BaseException:
        sock.close()
        raise


def start_tls(sock: socket.socket, context: ssl.SSLContext, host: str) -> Operation[socket.socket]:
    try:
        sock = secure = context.wrap_socket(
            sock, server_hostname=host, do_handshake_on_connect=False
        )
        while True:
            try:
                secure.do_handshake()
                return secure
            except (ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
                yield _blocked(secure, error, selectors.EVENT_READ)
    except BaseException:
        sock.close()
        raise


def send(sock: socket.socket, data: bytes) -> Operation[None]:
    # If the peer has closed the connection, reading reports why, such as a TLS alert.
    with suppress(ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError):
        while data:
            try:
                data = data[sock.send(data) :]
            except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
                yield _blocked(sock, error, selectors.EVENT_WRITE)


def receive(sock: socket.socket) -> Operation[bytes]:
    """Return the next bytes, or b"" at the end of the stream."""
    while True:
        try:
            return sock.recv(_MAX_RESPONSE_BYTES)
        except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
            yield _blocked(sock, error, selectors.EVENT_READ)


def round_trip(sock: socket.socket, request: bytes) -> Operation[Response]:
    yield from send(sock, request)
    data = b""
    while True:
        more = yield from receive(sock)
        data += more
        if len(data) > _MAX_RESPONSE_BYTES:
            raise HTTPException(f"response exceeds {_MAX_RESPONSE_BYTES} bytes")
        if response := _parse(data, ended=not more):
            return response
        if not more:
            raise ConnectionResetError("connection closed without a complete response")


def lines(
    request: Callable[[Callable[[bytes], object]], Operation[None]], silence: float, cancel: Flag
) -> Generator[bytes]:
    """Yield the lines of a streamed response. `request` passes the bytes to its argument."""
    received = bytearray()
    with closing(request(received.extend)) as operation:
        stream = _Stream(operation, received, silence, cancel)
        with HTTPResponse(cast(socket.socket, stream)) as response:
            response.begin()
            while line := response.readline(_MAX_RESPONSE_BYTES):
                yield line


class _Stream(io.RawIOBase):
    """Presents an operation to http.client as a blocking socket."""

    def __init__(
        self, operation: Operation[None], received: bytearray, silence: float, cancel: Flag
    ) -> None:
        self._operation = operation
        self._received = received
        self._silence = silence
        self._cancel = cancel

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        began = Stopwatch()
        while not self._received and not self._cancel.is_set:
            if not (blocked := next(self._operation, None)) or self._received:
                break
            if began.elapsed() >= self._silence:
                raise TimeoutError(f"no data for {self._silence:g} s")
            wait([blocked], TICK, self._cancel)
        size = min(len(buffer), len(self._received))
        buffer[:size] = self._received[:size]
        del self._received[:size]
        return size


def _blocked(sock: socket.socket, error: OSError, events: int) -> Wait:
    if isinstance(error, ssl.SSLWantReadError):
        return sock, selectors.EVENT_READ
    return sock, selectors.EVENT_WRITE if isinstance(error, ssl.SSLWantWriteError) else events


class _Received(io.BytesIO):
    """Presents the bytes received so far to http.client as a socket."""

    def makefile(self, mode: str) -> io.BytesIO:
        return self


def _parse(data: bytes, ended: bool) -> Response | None:
    """Return None if the response is incomplete."""
    if b"\r\n\r\n" not in data:
        return None
    with HTTPResponse(cast(socket.socket, _Received(data))) as response:
        response.begin()
        if response.chunked:
            complete = data.endswith(b"\r\n\r\n")
        else:
            complete = ended or response.length is not None
        with suppress(IncompleteRead):
            if complete:
                return Response(response.status, response.read(), not response.will_close)
    return None
