#!/usr/bin/python3
"""Benchmarks of the PostgreSQL store, on a local server with fsync on.

renewals  Renewals per second with 1 and 100 leaders, next to single-row updates by pgbench.
handoff   Time from sending a resignation until a waiter at another agent is elected, directly and through PgBouncer.
soak      1,000 and 10,000 elections with 15 s terms, each renewed every 5 s.
"""
import argparse
import asyncio
import concurrent.futures
import contextlib
import json
import random
import re
import subprocess
import tempfile
import time
from collections.abc import Iterator

from common import BUILD, CONNECTIONS, Agent, cpu_seconds, report_limit, resident
from harness.postgres import PgBouncer, Postgres

TERM_MS = 15000
RENEW_S = 5


@contextlib.contextmanager
def agent_on(url: str, prefix: str) -> Iterator[Agent]:
    with tempfile.TemporaryDirectory() as directory:
        agent = Agent(directory, DRIVER=None, EMBEDDED_PATH=None, STORE=url, KEY_PREFIX=prefix, GRPC_MAX_CONNECTION_AGE="24h").start()
        try:
            yield agent
        finally:
            agent.stop()


def renewal_rate(agent: Agent, leaders: int, seconds: int) -> float:
    for i in range(leaders):
        assert agent.json("POST", f"/election/e-{i}", {"candidate": "a", "term": 60000})[1]["elected"]
    arguments = (f"--port {agent.grpc_port} --method ExtendElectedTerm --election e --spread --candidate a --term 60000 "
                 f"--connections {leaders} --seconds {seconds}")
    output = subprocess.check_output([str(BUILD / "bench/grpc_load"), *arguments.split()], text=True)
    requests, elapsed, *_, renewed = output.splitlines()[-1].split()
    assert renewed == requests, output
    return int(requests) / float(elapsed)


def renewals(server: Postgres, options: argparse.Namespace) -> None:
    server.sql("CREATE TABLE peer (id int PRIMARY KEY, n int) WITH (fillfactor = 50); INSERT INTO peer SELECT generate_series(0, 99), 0", user="app")
    script = server.write("update.sql", "UPDATE peer SET n = n + 1 WHERE id = :client_id;")
    rates = []
    for leaders in (1, 100):
        with agent_on(server.url(), "renewals") as agent:
            rates.append(renewal_rate(agent, leaders, options.seconds))
        output = server.tool("pgbench", "-n", "-f", script, "-c", leaders, "-T", options.seconds, server.url(user="postgres"))
        peer = re.findall(r"tps = (\d+)", output)[0]
        print(f"{leaders:3} concurrent: {rates[-1]:6.0f} renewals/s; pgbench {peer:>6} updates/s", flush=True)
    print(f"    100 leaders renew {rates[1] / rates[0]:.1f} times as fast as one (target: at least 15)")


def handoff_ms(url: str, runs: int) -> list[float]:
    samples = []
    with agent_on(url, "handoff") as one, agent_on(url, "handoff") as two, concurrent.futures.ThreadPoolExecutor() as pool:
        for _ in range(runs):
            assert one.json("POST", "/election/job", {"candidate": "a", "term": TERM_MS})[1]["elected"]
            waiter = pool.submit(two.json, "POST", "/election/job", {"candidate": "b", "term": TERM_MS, "wait": 10000})
            time.sleep(0.05 + random.random() / 4)  # a random phase of the polling interval
            start = time.monotonic()
            one.json("DELETE", "/election/job", {"leader": "a"})
            assert waiter.result()[1]["elected"]
            samples.append((time.monotonic() - start) * 1000)
            two.json("DELETE", "/election/job", {"leader": "b"})
    return sorted(samples)


def handoff(server: Postgres, options: argparse.Namespace) -> None:
    with PgBouncer(server) as pooler:
        for name, url, limit in (("direct", server.url(), 25), ("through PgBouncer", pooler.start().url(), 300)):
            samples = handoff_ms(url, options.runs)
            print(f"resignation to next leader, {name}: median {samples[len(samples) // 2]:.1f} ms")
            report_limit("p99", samples[(len(samples) - 1) * 99 // 100], limit, "ms")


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


async def soak_once(server: Postgres, elections: int, seconds: int) -> float:
    """Returns the agent's CPU time per renewal in microseconds."""
    rounds = max(seconds // RENEW_S, 1)
    with agent_on(server.url(), f"soak{elections}") as agent:
        start = time.monotonic()
        leaders = asyncio.gather(*(lead(agent.http_port, i, elections, rounds, start) for i in range(CONNECTIONS)))
        await asyncio.sleep(RENEW_S)
        cpu = cpu_seconds(agent.pid)
        sizes = []
        for quarter in range(1, 5):
            await asyncio.sleep(start + RENEW_S * (1 + rounds * quarter / 4) - time.monotonic())
            sizes.append(await asyncio.to_thread(server.sql, f"SELECT round(pg_total_relation_size('soak{elections}_records') / 1048576.0, 1)"))
        failed = sum(await leaders)
        cpu_us: float = (cpu_seconds(agent.pid) - cpu) * 1e6 / (rounds * elections)
        lost = elections - (agent.metric("election_agent_elections") or 0)
        print(f"{elections} elections for {rounds * RENEW_S} s: {lost:.0f} leases lost, {failed} failed requests, "
              f"{cpu_us:.0f} us of agent CPU per renewal, table after each quarter {' '.join(sizes)} MiB")
        report_limit("agent memory", resident(agent.pid)[0], 100, "MiB")
        return cpu_us


def soak(server: Postgres, options: argparse.Namespace) -> None:
    small = asyncio.run(soak_once(server, 1000, options.soak_seconds // 10))
    large = asyncio.run(soak_once(server, 10000, options.soak_seconds))
    report_limit("CPU per renewal, 10,000 against 1,000 elections", large / small, 2, "times")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", default="renewals,handoff,soak")
    parser.add_argument("--seconds", type=int, default=5, help="duration of each renewal measurement")
    parser.add_argument("--runs", type=int, default=200, help="number of handoffs")
    parser.add_argument("--soak-seconds", type=int, default=600)
    options = parser.parse_args()
    with Postgres(fsync="on", shared_buffers="128MB", max_connections=150, min_wal_size="80MB", max_wal_size="1GB") as server:
        server.start()
        for benchmark in (renewals, handoff, soak):
            if benchmark.__name__ in options.only.split(","):
                benchmark(server, options)


if __name__ == "__main__":
    main()
