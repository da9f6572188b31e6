#!/usr/bin/env python3
"""Measures how long `electctl pause --all` takes to stop many leaders, directly and through an agent.

    stop      from the start of electctl to the start of its command
    others    the slowest renewal meanwhile among 100 leaders of another kind, which have the default term

The leaders renew by request, evenly spread over time and over two agents, and resign at the first rejection. No server
syncs to disk. Exits with status 1 if the agent takes more than twice as long as --store, or if another leader loses its lease.
"""
import argparse
import asyncio
import contextlib
import dataclasses
import json
import pathlib
import sys
import tempfile
import time
from typing import Any

import common  # before the harness, which it finds
from harness.program import BUILD
from pause import start_store

CONNECTIONS = 250
OTHERS = 100
OTHER_TERM_S = 15
TIMEOUT_S = 600


class Pool:
    """Keep-alive connections to one agent."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.slots = asyncio.Semaphore(CONNECTIONS)
        self.idle: list[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = []

    async def call(self, method: str, election: str, **fields: object) -> tuple[int, dict[str, Any]]:
        body = json.dumps(fields)
        async with self.slots:
            reader, writer = self.idle.pop() if self.idle else await asyncio.open_connection("127.0.0.1", self.port)
            try:
                writer.write(f"{method} /election/{election} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
                head = (await reader.readuntil(b"\r\n\r\n")).lower()
                response = await reader.readexactly(int(head.split(b"content-length:")[1].split()[0]))
            except (ConnectionError, asyncio.IncompleteReadError):  # The agent closes idle connections.
                writer.close()
                return 503, {}
            self.idle.append((reader, writer))
        return int(head.split()[1]), json.loads(response)


@dataclasses.dataclass
class Leaders:
    kind: str
    count: int
    term_s: int
    working: int = 0
    lost: int = 0
    slowest_s: float = 0

    async def lead(self, pool: Pool, index: int) -> None:
        election, term = f"{self.kind}/e{index}", self.term_s * 1000
        await asyncio.sleep(self.term_s / 3 * index / self.count)
        while not (lease := (await pool.call("POST", election, candidate="worker", term=term))[1]).get("elected"):
            await asyncio.sleep(1)
        self.working += 1
        status, renewed_at = 200, time.monotonic()
        while status not in (404, 409) and time.monotonic() < renewed_at + self.term_s:
            await asyncio.sleep(self.term_s / 3 if status == 200 else 0.1)
            began = time.monotonic()
            status, _ = await pool.call("PATCH", election, leader="worker", token=lease["token"], term=term)
            self.slowest_s = max(self.slowest_s, time.monotonic() - began)
            renewed_at = began if status == 200 else renewed_at
        self.working -= 1
        self.lost += 1
        while (await pool.call("DELETE", election, leader="worker", token=lease["token"]))[0] not in (200, 404):
            await asyncio.sleep(0.1)


async def measure(ports: list[int], paused: Leaders, others: Leaders, *target: str) -> float:
    tasks = []
    for group in paused, others:
        pools = [Pool(port) for port in ports]
        tasks += [asyncio.create_task(group.lead(pools[i % len(pools)], i)) for i in range(group.count)]
    async with asyncio.timeout(TIMEOUT_S):
        while paused.working < paused.count or others.working < others.count:
            await asyncio.sleep(0.1)
        others.slowest_s = 0
        began = time.monotonic()
        pause = await asyncio.create_subprocess_exec(BUILD / "electctl", "pause", "--all", "--kind", paused.kind, *target, "--", "echo",
                                                     stdout=asyncio.subprocess.PIPE)
        try:
            assert pause.stdout and await pause.stdout.readline(), "the command has not started"
            stop_s = time.monotonic() - began
            assert paused.working == 0 and await pause.wait() == 0
        finally:
            if pause.returncode is None:
                pause.kill()
    for task in tasks:
        task.cancel()
    return stop_s


def run(store: str, route: str, count: int, term_s: int) -> tuple[float, Leaders]:
    with tempfile.TemporaryDirectory() as tmp, contextlib.ExitStack() as stack:
        url = "" if store == "embedded" else start_store(store, pathlib.Path(tmp), stack)
        settings = {"DRIVER": None, "EMBEDDED_PATH": None, "STORE": url} if url else {}
        agents = [common.Agent(pathlib.Path(tmp) / f"agent-{i}", **settings) for i in range(2 if url else 1)]
        for agent in agents:
            stack.callback(agent.stop)
            agent.start()
        others = Leaders("other", OTHERS, OTHER_TERM_S)
        address = url if route == "--store" else agents[0].url
        return asyncio.run(measure([agent.http_port for agent in agents], Leaders("paused", count, term_s), others, route, address)), others


def main() -> None:
    stores = ["postgresql", "redis", "embedded"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=10000)
    parser.add_argument("--term", type=int, default=60, help="in seconds")
    parser.add_argument("--only", choices=stores)
    options = parser.parse_args()
    has_failed = False
    print(f"{'store':12} {'route':8} {'stop, s':>8} {'others, s':>10} {'lost':>5}")
    for store in [options.only] if options.only else stores:
        times = []
        for route in ["--host"] if store == "embedded" else ["--store", "--host"]:
            stop_s, others = run(store, route, options.count, options.term)
            print(f"{store:12} {route:8} {stop_s:8.1f} {others.slowest_s:10.2f} {others.lost:5}", flush=True)
            times.append(stop_s)
            has_failed |= others.lost > 0 or stop_s > 2 * times[0]
    sys.exit(has_failed)


if __name__ == "__main__":
    main()
