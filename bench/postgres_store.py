"""Benchmarks that are specific to the PostgreSQL store. run.py runs them."""
import argparse
import asyncio
import concurrent.futures
import json
import random
import re
import time

from common import CONNECTIONS, Agent, cpu_seconds, memory_mib, percentile
from deployments import OnPostgres
from harness.postgres import PgBouncer

TERM_MS = 15000
RENEW_S = 5
ELECTIONS = 10000


class ThroughPgBouncer(OnPostgres):
    def url(self) -> str:
        return self.enter_context(PgBouncer(self.primary)).start().url()


def pooler(options: argparse.Namespace) -> None:
    samples = []
    with ThroughPgBouncer() as deployment, concurrent.futures.ThreadPoolExecutor() as pool:
        resign = deployment.campaign(0, "job", "candidate-0", TERM_MS // 1000)
        for run in range(1, options.runs + 1):
            successor = pool.submit(deployment.campaign, run % 2, "job", f"candidate-{run}", TERM_MS // 1000)
            time.sleep(0.05 + random.random() / 4)  # a random phase of the polling interval
            start = time.monotonic()
            resign()
            resign = successor.result()
            samples.append((time.monotonic() - start) * 1000)
    print(f"Through PgBouncer, a handover takes {percentile(samples, 50):.0f} ms (p99: {percentile(samples, 99):.0f} ms).\n", flush=True)


async def lead(port: int, first: int, elections: int, rounds: int, start: float) -> int:
    """Wins one connection's share of the elections and renews them on schedule. Returns the number of failed requests."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    failed = 0
    for slot in range(first, (rounds + 1) * elections, CONNECTIONS):
        await asyncio.sleep(start + slot * RENEW_S / elections - time.monotonic())
        method, field = ("POST", "candidate") if slot < elections else ("PATCH", "leader")
        body = json.dumps({field: "a", "term": TERM_MS})
        writer.write(f"{method} /election/e-{slot % elections} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        head = await reader.readuntil(b"\r\n\r\n")
        await reader.readexactly(int(re.findall(rb"(?i)content-length: (\d+)", head)[0]))
        failed += not head.startswith(b"HTTP/1.1 200")
    writer.close()
    return failed


async def renew_all(agent: Agent, rounds: int) -> None:
    start = time.monotonic()
    leaders = asyncio.gather(*(lead(agent.http_port, i, ELECTIONS, rounds, start) for i in range(CONNECTIONS)))
    await asyncio.sleep(RENEW_S)
    before = cpu_seconds(agent.pid)
    failed = sum(await leaders)
    percent = 100 * (cpu_seconds(agent.pid) - before) / (rounds * RENEW_S)
    start = time.monotonic()
    agent.http("GET", "/metrics")
    scrape_ms = (time.monotonic() - start) * 1000
    print(f"{agent.metric('election_agent_elections') or 0:,.0f} of {ELECTIONS:,} elections have a leader after {rounds * RENEW_S} s, and {failed} "
          f"requests failed. The agent uses {percent:.0f}% of a core and {memory_mib(agent.pid, peak=True):.0f} MiB. "
          f"A scrape takes {scrape_ms:.0f} ms.\n", flush=True)


def soak(options: argparse.Namespace) -> None:
    with OnPostgres(count=1) as deployment:
        asyncio.run(renew_all(deployment.agents[0], max(options.soak_seconds // RENEW_S, 1)))
