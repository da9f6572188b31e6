#!/usr/bin/env python3
"""Restarts three Redis servers, or three etcd members, under a mixed workload. bench/README.md describes the rows and columns.

The exit status is 1 if a row cannot be measured, or has an overlap that the guarantees exclude.
"""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import fnmatch
import functools
import itertools
import multiprocessing
import pathlib
import random
import signal
import subprocess
import sys
import time
import traceback
from collections.abc import Callable, Iterable
from typing import Any

from common import BUILD, print_table, require_optimized, wait_for
from deployments import TIMEOUT_S, Etcd, OnRedis
from harness.ports import BLOCK, is_listening, reserve_block
from harness.program import allow_exit
from harness.redis import RedisError
from harness.slow_link import SlowLink
from restart_workload import SERVICES, TERM_S, AgentCandidate, EtcdCandidate, Workload, longest_gap, now

ALL = (0, 1, 2)
# With these settings, SIGKILL loses the same data as a power cut.
PERSISTENCE = {"none": ("--appendonly", "no", "--save", ""), "rdb": ("--appendonly", "no"), "aof": ()}  # changes to the shipped settings
SNAPSHOT_INTERVAL_S = 60
FINISHED_ELECTIONS = 100_000
OTHER_KEYS = 1_000_000
OTHER_KEYS_ROUND_TRIP_S = 0.002
FILL_BATCH = 10_000
WARM_UP_S = 10
STALL_MAX_S = 0.5
ROW_INTERVAL_S = 1.5  # keeps concurrent rows from starting all their processes at once


def concurrently(function: Callable[[Any], object], items: Iterable[object]) -> None:
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(function, items))


class RedisQuorum(OnRedis):
    client = AgentCandidate

    def __init__(self, build: pathlib.Path, persistence: str, round_trip_s: float) -> None:
        super().__init__(build, threads=2)
        self.OPTIONS, self.round_trip_s = PERSISTENCE[persistence], round_trip_s

    def start_agents(self, store: str) -> None:
        if self.round_trip_s:
            links = [self.enter_context(SlowLink(server.port)) for server in self.servers]
            for link in links:
                link.round_trip_s = self.round_trip_s
            store = ",".join(f"redis://127.0.0.1:{link.port}" for link in links)
        super().start_agents(store)
        self.ports = [agent.http_port for agent in self.agents]

    def process(self, server: int) -> subprocess.Popen[bytes]:
        return self.servers[server].process

    def start_server(self, server: int) -> None:
        def has_loaded() -> bool:
            with contextlib.suppress(RedisError):
                return self.servers[server].call("PING") == "PONG"
            return False

        self.servers[server].start()
        wait_for(has_loaded, "Redis to load its data")

    def fill(self, count: int, statement: str, *keys: str) -> None:
        """Runs the Lua statement on each server, with `i` from 1 to `count`."""
        for server, first in itertools.product(self.servers, range(1, count, FILL_BATCH)):
            server.call("EVAL", f"for i = {first}, {first + FILL_BATCH - 1} do {statement} end", len(keys), *keys)


class EtcdCluster(Etcd):
    client = EtcdCandidate
    agents = ()

    def process(self, server: int) -> subprocess.Popen[bytes]:
        return self.members[server]

    def start_server(self, server: int) -> None:
        self.members[server] = self.enter_context(subprocess.Popen(self.members[server].args, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.callback(self.members[server].kill)
        wait_for(lambda: is_listening(self.ports[server]), "etcd to listen")


@dataclasses.dataclass
class Events:
    """Each event returns as soon as all three servers run again."""

    store: Any  # RedisQuorum or EtcdCluster
    workload: Workload
    has_snapshots: bool
    rng: random.Random

    def stop(self, *servers: int, how: int = signal.SIGTERM) -> None:
        processes = [self.store.process(server) for server in servers]
        for process in processes:
            allow_exit(process)
            process.send_signal(how)
        for process in processes:
            process.wait(TIMEOUT_S)

    def start(self, *servers: int) -> None:
        concurrently(self.store.start_server, servers)

    def restart(self, *servers: int, down_s: float = 1, how: int = signal.SIGTERM) -> None:
        self.stop(*servers, how=how)
        time.sleep(down_s)
        self.start(*servers)

    def shutdown(self) -> None:
        for server in ALL:
            self.stop(server)
            time.sleep(3)
        self.start(*ALL)

    def rolling(self) -> None:
        for server in ALL:
            self.restart(server, down_s=2)

    def power(self, with_agents: bool = False) -> None:
        if self.has_snapshots:
            began = now()
            for server, at in zip(self.store.servers, sorted(self.rng.uniform(0, SNAPSHOT_INTERVAL_S) for _ in ALL)):
                time.sleep(max(0, began + at - now()))
                server.call("SAVE")
            time.sleep(max(0, began + SNAPSHOT_INTERVAL_S - now()))
        agents = self.store.agents if with_agents else []
        for agent in agents:
            agent.kill()
        self.restart(*ALL, down_s=3, how=signal.SIGKILL)
        for agent in agents:
            agent.spawn()

    def blackout(self) -> None:
        self.power(with_agents=True)

    def flapping(self) -> None:
        for cycle in range(12):
            time.sleep(2)
            if cycle == 3:
                self.restart(1, down_s=0)
            self.restart(0, down_s=2, how=signal.SIGKILL)

    def two(self) -> None:
        for agent in self.store.agents:
            agent.stop()
            agent.start()
        time.sleep(TERM_S / 3 + 1)  # the new agents learn of every lease that is renewed
        self.restart(0, 1)

    def snapshot(self) -> None:
        """The election has no candidate, whose lease would supersede the pause."""
        operator, server = self.workload.pause("resumed"), self.store.servers[0]
        wait_for(lambda: server.call("GET", "ela/resumed"), "the pause")
        server.call("SAVE")
        self.workload.release(operator)
        self.stop(0, how=signal.SIGKILL)
        self.stop(1, 2)
        self.start(*ALL)

    def finished(self) -> None:
        candidate = self.workload.candidate("order", TERM_S)
        candidate.campaign()
        candidate.resign()
        self.store.fill(FINISHED_ELECTIONS, "for _, key in ipairs(KEYS) do assert(redis.call('COPY', key, key .. i) == 1) end",
                        "ela/meta/default/order", "ela/fence/default/order")
        self.restart(*ALL, down_s=0)

    def keys(self) -> None:
        self.store.fill(OTHER_KEYS, "redis.call('SET', 'session:' .. i, 'x')")
        self.restart(*ALL, down_s=0)


@dataclasses.dataclass(frozen=True)
class Row:
    event: str
    store: str  # a key of PERSISTENCE, or "etcd"

    def __str__(self) -> str:
        return f"{self.event}-{self.store}"

    @property
    def allows_overlap(self) -> bool:
        """The guarantees do not cover a majority that loses data before any of its servers has recovered."""
        return self.store == "none" or (self.store == "rdb" and self.event in ("power", "blackout"))

    @property
    def needs_cpu(self) -> bool:
        return self.event in ("finished", "keys")


# The rows that take longest come first.
STORES = {"power": "none rdb aof etcd", "blackout": "none rdb aof", "flapping": "none aof etcd", "shutdown": "none rdb aof etcd",
          "rolling": "none rdb aof etcd", "two": "none aof etcd", "snapshot": "rdb", "finished": "rdb", "keys": "rdb"}
ROWS = [Row(event, store) for event, stores in STORES.items() for store in stores.split()]
HEAD = ["Row", "No elections after the restart (s)", "Including the restart (s)", "Leases lost", "Forbidden overlaps", "Allowed overlaps"]


def is_settled(probes: list[float], restarted: float, at: float) -> bool:
    """Elections must work for more than a term, because a leader notices the loss of its lease only within that time."""
    return any(restarted < probe < at - TERM_S - 2 for probe in probes) and at - probes[-1] < 1


def save_logs(store: RedisQuorum, prefix: pathlib.Path) -> None:
    prefix.parent.mkdir(parents=True, exist_ok=True)
    for i, agent in enumerate(store.agents):
        prefix.with_suffix(f".agent-{i}.log").write_text(agent.output)


def measure(row: Row, options: argparse.Namespace) -> tuple[list[str], bool]:
    """Returns the row's cells, and whether it has failed."""
    rng = random.Random(f"{options.seed} {row.event}")
    store: Any = EtcdCluster(options.etcd) if row.store == "etcd" else RedisQuorum(options.build, row.store, OTHER_KEYS_ROUND_TRIP_S * (row.event == "keys"))
    with store, Workload(store.client, store.ports) as workload:
        if options.logs:
            store.callback(save_logs, store, options.logs / str(row))
        workload.start()
        time.sleep(WARM_UP_S + rng.uniform(0, TERM_S / 3))
        if workload.lost or workload.overlaps or not workload.probes or len(workload.leaders) <= len(SERVICES):
            raise RuntimeError("the workload failed before the restart; use a lower --parallel")
        began = now()
        getattr(Events(store, workload, row.store == "rdb", rng), row.event)()
        restarted = now()
        while not (settled := is_settled(workload.probes, restarted, now())) and now() < restarted + options.limit:
            time.sleep(0.5)
        end = workload.probes[-1] + 0.001 if settled else now()
        forbidden, allowed = (0, len(workload.overlaps)) if row.allows_overlap else (len(workload.overlaps), 0)
        gaps = [longest_gap(workload.probes, start, end) for start in (restarted, began)]
        print(f"{row}: {gaps[0]} s; lost {sorted(workload.lost)}; overlaps {sorted(workload.overlaps)}", file=sys.stderr)
        if workload.stall_s > STALL_MAX_S:
            print(f"{row}: unreliable result: the workload stalled for {workload.stall_s:.1f} s; use an idle machine or a lower --parallel", file=sys.stderr)
        return [*gaps, *map(str, (len(workload.lost), forbidden, allowed))], forbidden > 0


def try_measure(row: Row, options: argparse.Namespace) -> tuple[list[str], bool]:
    # The rows' processes have inherited one block of ports, so each starts in its own part.
    next(port for port in reserve_block() if port % BLOCK == ROWS.index(row) * (BLOCK // len(ROWS)))
    try:
        return measure(row, options)
    except Exception:  # the other rows are still worth their minutes
        print(f"{row}: {traceback.format_exc()}", file=sys.stderr)
        return ["failed"] * (len(HEAD) - 1), True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"rows: {' '.join(map(str, ROWS))}")
    parser.add_argument("--build", type=pathlib.Path, default=BUILD, help="the build directory of the agent")
    parser.add_argument("--etcd", default="etcd", metavar="PROGRAM")
    parser.add_argument("--only", nargs="+", default=["*"], metavar="PATTERN", help="measure only these rows, such as 'power-*'")
    parser.add_argument("--skip", nargs="+", default=[], metavar="PATTERN", help="leave out these rows, such as '*-etcd'")
    parser.add_argument("--parallel", type=int, default=len(ROWS), metavar="N", help="rows at a time (default: all); those with a large store run alone")
    parser.add_argument("--limit", type=float, default=135, metavar="SECONDS", help="the longest observation after a restart (default: %(default)s)")
    parser.add_argument("--seed", type=int, default=1, help="varies the times of the events and snapshots")
    parser.add_argument("--logs", type=pathlib.Path, metavar="DIRECTORY", help="save the agents' logs here")
    options = parser.parse_args()
    for pattern in options.only + options.skip:
        if not fnmatch.filter(map(str, ROWS), pattern):
            parser.error(f'no row matches "{pattern}"; --help lists the rows')
    if options.parallel < 1:
        parser.error(f"--parallel: must be at least 1, got {options.parallel}")
    require_optimized(options.build)

    def matches(row: Row, patterns: list[str]) -> bool:
        return any(map(functools.partial(fnmatch.fnmatch, str(row)), patterns))

    rows, futures = [row for row in ROWS if matches(row, options.only) and not matches(row, options.skip)], {}
    reserve_block()
    # In one process, the hundreds of candidates would stall each other at the interpreter's lock.
    with concurrent.futures.ProcessPoolExecutor(min(options.parallel, len(ROWS)), multiprocessing.get_context("fork")) as pool:
        for row in rows:
            if not row.needs_cpu:
                futures[row] = pool.submit(try_measure, row, options)
                time.sleep(ROW_INTERVAL_S)
    results = {row: futures[row].result() if row in futures else try_measure(row, options) for row in rows}
    print_table(HEAD, ([str(row), *cells] for row, (cells, _) in results.items()))
    return int(any(failed for _, failed in results.values()))


if __name__ == "__main__":
    sys.exit(main())
