#!/usr/bin/env python3
"""Measures whether the cost of a request depends on how much else the store holds. bench/README.md has the method.

    assign      agent CPU time of an Assign call on PostgreSQL, with 20 and 200 shard groups
    renewal     latency of a renewal on PostgreSQL, alone and beside 300 busy shard groups
    agents      transactions per second on PostgreSQL, with 3, 10 and 30 agents
    jobs        latency of GET /jobs on the embedded store, with 10,000 and 100,000 jobs
"""
import argparse
import asyncio
import collections
import contextlib
import hashlib
import http.client
import itertools
import json
import multiprocessing
import pathlib
import re
import statistics
import time
from collections.abc import AsyncIterator
from multiprocessing.connection import Connection
from typing import Any

from common import BUILD, CONNECTIONS, Agent, cpu_seconds, percentile, print_table, require_optimized
from deployments import OnEmbedded, OnPostgres
from harness.bulk import JOB_RECORD, elect_all

TERM_MS = 15000
RENEW_S = 5
LONG_TERM_MS = 3600000
MEMBERS = 4
SHARDS = 64
BUSY_GROUPS = 300
BUSY_SHARDS = 62  # with 64, the groups would exceed the limit of 20,000 elections
ASSIGNS_PER_S = 200  # below the limit of one listing per 50 ms for each of 20 groups
SETTLE_S = 17  # all clients have started after 6 s, and an agent reads more often for 10 s after its first waiting call

Json = dict[str, Any]


class Client:
    """One HTTP/1.1 connection. It is lighter than http.client, which matters because it shares the CPUs with the servers."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer

    async def call(self, method: str, path: str, fields: Json) -> bytes | None:
        """Returns the response's body, or None if the request failed."""
        body = json.dumps(fields)
        self.writer.write(f"{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        head = await self.reader.readuntil(b"\r\n\r\n")
        response = await self.reader.readexactly(int(re.findall(rb"(?i)content-length: (\d+)", head)[0]))
        return response if head.startswith(b"HTTP/1.1 200") else None

    async def require(self, method: str, path: str, fields: Json) -> None:
        if await self.call(method, path, fields) is None:
            raise SystemExit(f"{method} {path} failed; run the benchmark on an idle machine")

    async def assign(self, group: int, member: Json) -> bool:
        """Sends an Assign call, and updates `member` for the next one. Returns false if the call failed or the membership had ended."""
        response = await self.call("POST", f"/groups/shards/g{group}", member)
        if response is None:
            return False
        assignment, token = json.loads(response), member.get("token")
        member.update({field: assignment[field] for field in ("slot", "token", "version")})
        return token in (None, member["token"])


@contextlib.asynccontextmanager
async def connect(port: int) -> AsyncIterator[Client]:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    with contextlib.closing(writer):
        yield Client(reader, writer)


def shard_path(group: int, shard: int, shards: int) -> str:
    return f"/election/shards/g{group}.{shard}-of-{shards}"


def print_comparison(title: str, unit: str, figures: dict[str, float]) -> None:
    first = next(iter(figures.values()))
    print_table([title, unit, "Relative"], [[name, f"{value:,.2f}", f"{value / first:,.1f}"] for name, value in figures.items()])


async def create_group(port: int, group: int) -> Json:
    """Creates a balanced group whose leases need no renewal. Returns the next Assign request of one member."""
    async with connect(port) as client:
        members = [{"member": f"m{i}", "shards": SHARDS, "term": LONG_TERM_MS} for i in range(MEMBERS)]
        for member in members:
            if not await client.assign(group, member):
                raise SystemExit(f"an Assign call for group g{group} failed")
        for shard in range(SHARDS):
            await client.require("POST", shard_path(group, shard, SHARDS), {"candidate": f"m{shard % MEMBERS}", "term": LONG_TERM_MS})
    return members[0]


async def assign_cpu_ms(agent: Agent, groups: int, calls: int) -> float:
    members = await asyncio.gather(*(create_group(agent.http_port, group) for group in range(groups)))
    await asyncio.sleep(1)  # until the agent has polled these writes
    async with connect(agent.http_port) as client:
        start, before = time.monotonic(), cpu_seconds(agent.pid)
        for i in range(calls):
            await asyncio.sleep(start + i / ASSIGNS_PER_S - time.monotonic())
            if not await client.assign(i % groups, members[i % groups]):
                raise SystemExit(f"an Assign call for group g{i % groups} failed")
        return (cpu_seconds(agent.pid) - before) * 1000 / calls


def assign(options: argparse.Namespace) -> None:
    figures = {}
    for groups in 20, 200:
        with OnPostgres(options.build, count=1) as deployment:
            figures[f"{groups} groups"] = asyncio.run(assign_cpu_ms(deployment.agents[0], groups, options.seconds * ASSIGNS_PER_S // 2))
    print_comparison("One Assign call", "Agent CPU (ms)", figures)


async def run_busy_groups(port: int, seconds: float) -> collections.Counter[bool]:
    """Sends the requests of the client libraries, spread evenly over the renewal interval. Counts those that succeed and fail."""
    start, results = time.monotonic(), collections.Counter[bool]()

    async def member(index: int) -> None:
        await asyncio.sleep(index * RENEW_S / (BUSY_GROUPS * MEMBERS))
        fields = {"member": f"m{index % MEMBERS}", "shards": BUSY_SHARDS, "term": TERM_MS, "wait": RENEW_S * 1000}
        async with connect(port) as client:
            while time.monotonic() < start + seconds:
                results[await client.assign(index // MEMBERS, fields)] += 1

    async def leaders(first: int) -> None:
        leases = BUSY_GROUPS * BUSY_SHARDS
        async with connect(port) as client:
            for i in range(first, int(leases * seconds / RENEW_S), CONNECTIONS):
                await asyncio.sleep(start + i * RENEW_S / leases - time.monotonic())
                if time.monotonic() > start + seconds:
                    return
                group, shard = divmod(i % leases, BUSY_SHARDS)
                method, field = ("POST", "candidate") if i < leases else ("PATCH", "leader")
                response = await client.call(method, shard_path(group, shard, BUSY_SHARDS), {field: f"m{shard % MEMBERS}", "term": TERM_MS})
                results[response is not None] += 1

    await asyncio.gather(*map(member, range(BUSY_GROUPS * MEMBERS)), *map(leaders, range(CONNECTIONS)))
    return results


def busy_groups_process(port: int, seconds: float, parent: Connection) -> None:
    parent.send(asyncio.run(run_busy_groups(port, seconds)))


async def renewal_latencies_ms(port: int, seconds: float) -> list[float]:
    samples, end = [], time.monotonic() + seconds
    async with connect(port) as client:
        while (start := time.monotonic()) < end:
            response = await client.call("PATCH", "/election/default/unrelated", {"leader": "a", "term": LONG_TERM_MS})
            samples.append((time.monotonic() - start) * 1000 if response else float("inf"))
            await asyncio.sleep(0.05)
    return samples


def renewal(options: argparse.Namespace) -> None:
    ramp_up_s = 3 * RENEW_S
    with OnPostgres(options.build, count=1) as deployment:
        agent = deployment.agents[0]
        elect_all(agent, ["default/unrelated"], LONG_TERM_MS)
        alone = asyncio.run(renewal_latencies_ms(agent.http_port, options.seconds / 2))
        # The load has its own process, so that its event loop does not delay the measurement.
        receiver, sender = multiprocessing.Pipe(duplex=False)
        load = multiprocessing.get_context("spawn").Process(target=busy_groups_process, args=(agent.http_port, ramp_up_s + options.seconds, sender))
        load.start()
        deployment.callback(load.kill)
        sender.close()
        time.sleep(ramp_up_s)
        before = cpu_seconds(agent.pid)
        beside = asyncio.run(renewal_latencies_ms(agent.http_port, options.seconds))
        percent = 100 * (cpu_seconds(agent.pid) - before) / options.seconds
        leases = agent.metric("election_agent_elections", kind="shards") or 0
        results = receiver.recv()
    print_comparison("Renewal of an unrelated leader", "Median (ms)",
                     {"Alone": statistics.median(alone), f"Beside {BUSY_GROUPS} groups": statistics.median(beside)})
    total = BUSY_GROUPS * (BUSY_SHARDS + MEMBERS)
    scheduled = total * (ramp_up_s + options.seconds) / RENEW_S
    print(f"Beside the groups, p99 is {percentile(beside, 99):,.0f} ms, and the agent uses {percent:.0f}% of a core. The groups hold {leases:,.0f} of "
          f"{total:,} leases. They sent {results.total() / scheduled:.0%} of their scheduled requests, and {results[False]:,} failed.\n", flush=True)


async def follow(port: int, candidate: str, delay_s: float) -> None:
    await asyncio.sleep(delay_s)
    since = time.monotonic()
    async with connect(port) as client:
        while True:
            waited_ms = round((time.monotonic() - since) * 1000)
            await client.require("POST", "/election/scheduler", {"candidate": candidate, "term": TERM_MS, "wait": RENEW_S * 1000, "waited": waited_ms})


async def lead(port: int, path: str, candidate: str, delay_s: float) -> None:
    await asyncio.sleep(delay_s)
    start = time.monotonic()
    async with connect(port) as client:
        await client.require("POST", path, {"candidate": candidate, "term": TERM_MS})
        for i in itertools.count(1):
            await asyncio.sleep(start + i * RENEW_S - time.monotonic())
            await client.require("PATCH", path, {"leader": candidate, "term": TERM_MS, "priority": 0})


async def keep_membership(port: int, name: str, delay_s: float) -> None:
    await asyncio.sleep(delay_s)
    fields = {"member": name, "shards": SHARDS, "term": TERM_MS, "wait": RENEW_S * 1000}
    async with connect(port) as client:
        while await client.assign(0, fields):
            pass
    raise SystemExit(f"an Assign call of member {name} failed")


async def transactions_per_second(deployment: OnPostgres, seconds: int) -> float:
    """Sends the requests of the client libraries, spread evenly over the renewal interval."""
    async def transactions() -> list[float]:
        query = "SELECT xact_commit + xact_rollback, extract(epoch FROM now()) FROM pg_stat_database WHERE datname = 'app'"
        return [float(field) for field in (await asyncio.to_thread(deployment.primary.sql, query, "postgres")).split("|")]

    ports = [agent.http_port for agent in deployment.agents]
    n = len(ports)
    async with asyncio.TaskGroup() as group:
        clients = [group.create_task(client) for client in (
            lead(ports[0], "/election/scheduler", "c0", 0),
            *(follow(ports[i], f"c{i}", 1 + i * RENEW_S / n) for i in range(1, n)),
            *(keep_membership(ports[i], f"m{i}", i * RENEW_S / n) for i in range(n)),
            *(lead(ports[i % n], shard_path(0, i, SHARDS), f"m{i % n}", i * RENEW_S / SHARDS) for i in range(SHARDS)))]
        await asyncio.sleep(SETTLE_S)
        before, start = await transactions()
        await asyncio.sleep(seconds)
        after, end = await transactions()
        for client in clients:
            client.cancel()
    return (after - before) / (end - start)


def agents(options: argparse.Namespace) -> None:
    rates = {}
    for count in options.agents:
        with OnPostgres(options.build, count) as deployment:
            rates[count] = asyncio.run(transactions_per_second(deployment, options.seconds))
    print_table(["Agents", "Transactions/s", "Per agent"], [[str(count), f"{rate:.0f}", f"{rate / count:.1f}"] for count, rate in rates.items()])


async def store_jobs(port: int, jobs: int) -> None:
    connections = 1000  # so that many writes share a commit

    async def store(first: int) -> None:
        async with connect(port) as client:
            for i in range(first, jobs, connections):
                await client.require("POST", f"/election/default/job-{i}", {"candidate": "a", "term": LONG_TERM_MS})
                await client.require("PUT", f"/elections/default/job-{i}/checkpoint", {"leader": "a", "value": JOB_RECORD})

    await asyncio.gather(*map(store, range(connections)))


def start_with_jobs(deployment: OnEmbedded, jobs: int, token: str) -> http.client.HTTPConnection:
    """Stores the jobs, and restarts the agent with a bearer token that has no permission to see them."""
    agent = deployment.agents[0]
    asyncio.run(store_jobs(agent.http_port, jobs))
    agent.stop()
    agent.settings["AUTH_TOKENS_FILE"] = tokens = deployment.directory / "tokens"
    tokens.write_text(f"{hashlib.sha256(token.encode()).hexdigest()} observer other\n")
    return deployment.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", agent.start().http_port, timeout=120)))


def jobs(options: argparse.Namespace) -> None:
    token, samples = "benchmark-token-of-another-team", collections.defaultdict(list)
    with contextlib.ExitStack() as stack:
        connections = {count: start_with_jobs(stack.enter_context(OnEmbedded(options.build)), count, token) for count in (10000, 100000)}
        end = time.monotonic() + options.seconds / 2
        while time.monotonic() < end:
            for count, connection in connections.items():
                start = time.monotonic()
                connection.request("GET", "/jobs", headers={"Authorization": f"Bearer {token}"})
                response = connection.getresponse()
                if json.load(response).get("jobs") or response.status != 200:
                    raise SystemExit(f"GET /jobs must return an empty list, got status {response.status}")
                samples[f"{count:,} jobs"].append((time.monotonic() - start) * 1000)
    print_comparison("GET /jobs", "Median (ms)", {name: statistics.median(each) for name, each in samples.items()})


def main() -> None:
    benchmarks = {"assign": assign, "renewal": renewal, "agents": agents, "jobs": jobs}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=benchmarks, default=list(benchmarks), help="run only these benchmarks")
    parser.add_argument("--build", type=pathlib.Path, default=BUILD, help="the build directory of the agent to measure")
    parser.add_argument("--seconds", type=int, default=15, help="duration of the longer measurements; best a multiple of the 5 s renewal interval")
    parser.add_argument("--agents", type=int, nargs="+", default=[3, 10, 30], help="the numbers of agents to compare")
    options = parser.parse_args()
    if options.seconds < 1:
        parser.error(f"--seconds: must be at least 1, got {options.seconds}")
    require_optimized(options.build)
    for name in options.only:
        benchmarks[name](options)


if __name__ == "__main__":
    main()
