"""Clients that campaign once a second on a connection each, and a CPU limit that is relative to their load."""
import asyncio
import contextlib
import json
import multiprocessing
import os
import signal
import socket
import time
from collections.abc import Iterator, Sequence

from common import Agent, cpu_seconds

LIST = b"GET /elections/default HTTP/1.1\r\nHost: agent\r\n\r\n"


def campaign(election: str, candidate: str) -> bytes:
    body = json.dumps({"candidate": candidate, "term": 15000})
    return f"POST /election/default/{election} HTTP/1.1\r\nHost: agent\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


def poll(port: int, requests: Sequence[bytes], seconds: float) -> list[tuple[int, int, bytes]]:
    """Returns the client's index, the status and the body of every response. With 0 seconds, all clients call once, together."""
    responses = []

    async def client(index: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, began: float) -> None:
        due = began + (index / len(requests) if seconds else 0)
        with contextlib.closing(writer):
            while due <= began + seconds:
                await asyncio.sleep(due - time.monotonic())
                writer.write(requests[index])
                head = (await reader.readuntil(b"\r\n\r\n")).lower()
                body = await reader.readexactly(int(head.partition(b"content-length:")[2].split()[0]))
                responses.append((index, int(head.split()[1]), body))
                due += 1 + int(time.monotonic() - due)

    async def run() -> None:
        connections = [await asyncio.open_connection("127.0.0.1", port) for _ in requests]
        began = time.monotonic()
        await asyncio.wait_for(asyncio.gather(*(client(i, *connection, began) for i, connection in enumerate(connections))), seconds + 120)

    asyncio.run(run())
    return responses


def cpu_per_request(agent: Agent, request: bytes) -> float:
    """The agent finds all requests waiting, as it does when it is saturated."""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(socket.create_connection(("127.0.0.1", agent.http_port), 60)) for _ in range(500)]
        costs = []
        for _ in range(5):
            agent.pause()
            for connection in connections:
                connection.sendall(request)
            before = cpu_seconds(agent.pid)
            agent.go_on()
            for connection in connections:
                connection.recv(4096)
            costs.append((cpu_seconds(agent.pid) - before) / len(connections))
        return min(costs)


def enforce_limit(pid: int, cores: float) -> None:
    while True:
        began, before = time.monotonic(), cpu_seconds(pid)
        while (used := cpu_seconds(pid) - before) < cores / 10:
            time.sleep(0.001)
        os.kill(pid, signal.SIGSTOP)
        time.sleep(max(0, began + used / cores - time.monotonic()))
        os.kill(pid, signal.SIGCONT)


@contextlib.contextmanager
def cpu_limit(pid: int, cores: float) -> Iterator[None]:
    """Acts like a control group's quota with a period of 100 ms, but needs no root."""
    enforcer = multiprocessing.get_context("spawn").Process(target=enforce_limit, args=(pid, cores))
    enforcer.start()
    try:
        yield
    finally:
        enforcer.kill()
        enforcer.join()
        os.kill(pid, signal.SIGCONT)
