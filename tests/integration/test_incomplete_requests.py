"""The total bound on requests that stall, and on streams that need no credentials."""
import contextlib
import json
import pathlib
import queue
import re
import socket
import struct

import grpc
import pytest

from harness import h2, proto
from harness.callers import Callers
from harness.program import BUILD

TERM = 600000
WARNING = "too many incomplete requests"
WATCH = h2.request(b"/grpc.health.v1.Health/Watch", b"POST", h2.GRPC)
ZERO_WINDOW = b"\0\4\0\0\0\0"


def connect(stack: contextlib.ExitStack, port: int, settings: bytes = b"") -> h2.Connection:
    connection = stack.enter_context(contextlib.closing(h2.Connection(port, settings, timeout=120)))
    connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # unread responses delay a shutdown
    return connection


def peak_mib(agent):
    """Returns 0 under a sanitizer, which multiplies the memory use."""
    if re.search(rb"__[at]san_init", (BUILD / "election-agent").read_bytes()):
        return 0
    return int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{agent.pid}/status").read_text())[1]) // 1024


@pytest.mark.thorough
@pytest.mark.parametrize("protocol", ["rest", "unary", "reflection", *(pytest.param(name, marks=pytest.mark.sanitized) for name in ("hold", "unread"))])
def test_leaders_outlast_100000_stalled_streams(agents, tmp_path, pb, protocol):
    callers = Callers(tmp_path / "tokens", team="candidate *")
    header = callers.header("team")
    agent = agents(AUTH_TOKENS_FILE=callers.path, THREADS=2).start()
    hold = f"/{pb.DESCRIPTOR.package}.Election/Hold".encode()
    reflection = b"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
    authorized = [*h2.GRPC, (b"authorization", header["authorization"].encode())]
    settings, flags = (ZERO_WINDOW, h2.END_STREAM) if protocol == "unread" else (b"", 0)
    head, body = {
        "unread": (h2.request(b"/election/job"), b""),
        "reflection": (h2.request(reflection, b"POST", authorized), b"\0\0\0\0\2\x3a\0" + b"\0\0\0\0\x09a"),
        "rest": (h2.request(b"/election/job", b"POST"), b'{"candidate":'),
        "unary": (h2.request(b"/grpc.health.v1.Health/Check", b"POST", h2.GRPC), b"\0\0\0\0\x09a"),
        "hold": (h2.request(hold, b"POST", authorized), b"\0\0\0\0\x09a"),
    }[protocol]
    frames = b"".join(h2.frame(h2.HEADERS, h2.END_HEADERS, i, head) + h2.frame(h2.DATA, flags, i, body) for i in range(1, 2000, 2))
    assert json.loads(agent.http("POST", "/election/job", {"candidate": "a", "term": TERM}, header)[2])["elected"]
    messages = queue.Queue()
    messages.put(pb.HoldRequest(election="held", candidate="a", term=TERM))
    with grpc.insecure_channel(agent.grpc_target) as channel, contextlib.ExitStack() as stack:
        stack.callback(messages.put, None)
        stream = proto.load()[1].ElectionStub(channel).Hold(iter(messages.get, None), metadata=list(header.items()))
        next(stream)
        for _ in range(100):
            connection = connect(stack, agent.http_port, settings)
            assert connection.send(frames + h2.frame(h2.PING, 0, 0, bytes(8)))
            assert connection.until(lambda kind, *_: kind == h2.PING)
            assert agent.http("PATCH", "/election/job", {"leader": "a", "term": TERM}, header)[0] == 200
        assert peak_mib(agent) < 128
        assert stream.is_active() and agent.http("GET", "/election/held", None, header)[0] == 200
    agent.wait_for(lambda: WARNING in agent.output, "the warning")


def test_the_oldest_stalled_http1_request_gets_503(agents):
    agent = agents().start()
    body = json.dumps({"candidate": "a", "term": TERM}).encode().ljust(65536)

    def stall():
        connection = stack.enter_context(socket.create_connection(("127.0.0.1", agent.http_port), 60))
        connection.sendall(b"POST /election/job HTTP/1.1\r\nHost: a\r\nContent-Length: 65536\r\n\r\n" + body[:1])
        return connection

    with contextlib.ExitStack() as stack:
        for _ in range(2):
            first = stall()
            assert agent.ready()  # the agent has now read the first request
            last = [stall() for _ in range(350)][-1]
            response = first.makefile().read()
            assert response.startswith("HTTP/1.1 503") and '"UNAVAILABLE"' in response and WARNING in response
            last.sendall(body[1:])
            assert last.recv(12) == b"HTTP/1.1 200"
            stack.close()


def test_one_connection_can_start_all_of_its_streams_at_once(agents):
    count = 3000
    agent = agents(THREADS=8, LIMIT_STREAMS=count).start()
    streams, head = range(1, 2 * count, 2), h2.request(b"/grpc.health.v1.Health/Check", b"POST", h2.GRPC)
    with contextlib.closing(h2.Connection(agent.grpc_port)) as connection:
        connection.send(b"".join(h2.frame(h2.HEADERS, h2.END_HEADERS, i, head) for i in streams) +
                        b"".join(h2.frame(h2.DATA, h2.END_STREAM, i, bytes(5)) for i in streams))
        for kind, flags, *_ in connection.frames():
            assert kind != h2.RST_STREAM
            count -= kind == h2.HEADERS and bool(flags & h2.END_STREAM)
            if count == 0:
                break
    assert count == 0


@pytest.mark.thorough
def test_unread_requests_that_arrive_together_are_bounded(agents):
    agent, head = agents(THREADS=2).start(), h2.request(b"/web/main.js")
    frames = b"".join(h2.frame(h2.HEADERS, h2.END_HEADERS | h2.END_STREAM, i, head) for i in range(1, 2000, 2))
    with contextlib.ExitStack() as stack:
        connections = [connect(stack, agent.http_port, ZERO_WINDOW) for _ in range(100)]
        for connection in connections:
            connection.send(frames + h2.frame(h2.PING, 0, 0, bytes(8)))
        for connection in connections:
            connection.until(lambda kind, *_: kind == h2.PING)  # on a busy machine, a timeout can close it first
        assert peak_mib(agent) < 128
    agent.wait_for(lambda: WARNING in agent.output, "the warning")


def start_watches(connection: h2.Connection, count: int, message: bytes = b"") -> int:
    """Returns how many have received a status."""
    body, served = len(message).to_bytes(5, "big") + message, 0
    assert connection.send(b"".join(h2.frame(h2.HEADERS, h2.END_HEADERS, i, WATCH) + h2.frame(h2.DATA, h2.END_STREAM, i, body)
                                    for i in range(1, 2 * count, 2)))
    for kind, flags, *_ in connection.frames():
        served += kind == h2.DATA
        count -= kind == h2.DATA or (kind == h2.HEADERS and bool(flags & h2.END_STREAM))
        if count == 0:
            return served
    raise AssertionError("the connection was closed")


@pytest.mark.thorough
def test_health_watches_are_bounded_but_every_connection_gets_one(agents):
    agent = agents(THREADS=2).start()
    with contextlib.ExitStack() as stack:
        def watch(count: int, message: bytes = b"") -> int:
            return start_watches(connect(stack, agent.grpc_port), count, message)

        served = [watch(1000) for _ in range(28)]
        assert served[:25] == [1000] * 25 and served[26:] == [1, 1]
        assert peak_mib(agent) < 128
        agent.wait_for(lambda: "too many health watches" in agent.output, "the warning")
        stack.close()
        agent.wait_for(lambda: watch(1000) == 1000, "the closed watches to be released")
        assert watch(1, b"\x0a\x80\x08" + b"a" * 1024) == 0
