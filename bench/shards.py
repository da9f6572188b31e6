#!/usr/bin/env python3
"""Measures how shards move when workers join, leave, are replaced and crash, next to kazoo's SetPartitioner on ZooKeeper.

    moved       shards that changed their owner; in a rolling update, every change counts
    stopped     times that running work was stopped, including on a worker that left or crashed
    idle        median time from the end of a shard's work, or the crash, to its next start
    settled     time from the event to the last start of work

No server syncs to disk. The comparison needs the Debian package zookeeper.
"""
import argparse
import contextlib
import pathlib
import socket
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

import common  # before the harness, which it finds
from harness.postgres import Postgres
from harness.program import Program
from harness.shard_workers import VARIANTS, Group, Worker, command

AGENTS = 3
QUIET_PERIOD_S = 3  # kazoo's default is 30 s, for which all shards stop
ROLLOUT_STEP_S = 2  # between the start of a new worker and the end of an old one, and again before the next pair
TICK_MS = 1000
ZOOKEEPER_JAR = "/usr/share/java/zookeeper.jar"


def start_agents(directory: pathlib.Path, stack: contextlib.ExitStack, store: str) -> list[str]:
    agents = [common.Agent(directory / f"agent-{i}", DRIVER=None, EMBEDDED_PATH=None, STORE=store) for i in range(AGENTS)]
    for agent in agents:
        stack.callback(agent.stop)
        agent.start()
    return [agent.url for agent in agents]


def redis(directory: pathlib.Path, stack: contextlib.ExitStack) -> list[str]:
    servers = [common.redis_server(directory / f"redis-{i}") for i in range(3)]
    for server in servers:
        stack.callback(server.stop)
        server.start()
    return start_agents(directory, stack, ",".join(server.url for server in servers))


def postgresql(directory: pathlib.Path, stack: contextlib.ExitStack) -> list[str]:
    return start_agents(directory, stack, stack.enter_context(Postgres()).start().url())


def zookeeper(directory: pathlib.Path, stack: contextlib.ExitStack) -> list[str]:
    if not pathlib.Path(ZOOKEEPER_JAR).exists():
        raise SystemExit(f"{ZOOKEEPER_JAR} is missing; install zookeeper, or select other --stores")
    port = common.free_port()
    config = directory / "zoo.cfg"
    config.write_text(f"dataDir={directory}\nclientPortAddress=127.0.0.1\nclientPort={port}\ntickTime=1000\nadmin.enableServer=false\nforceSync=no\n")
    server = Program().run("java", "-cp", ZOOKEEPER_JAR, "org.apache.zookeeper.server.ZooKeeperServerMain", config)
    stack.callback(server.kill)

    def listens() -> bool:
        assert server.running(), server.output
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    common.wait_for(listens, "ZooKeeper to start")
    return [f"127.0.0.1:{port}"]


STORES: dict[str, Callable[[pathlib.Path, contextlib.ExitStack], list[str]]] = {"redis": redis, "postgresql": postgresql, "zookeeper": zookeeper}


class Run:
    """One group of workers on one store."""

    def __init__(self, store: str, endpoints: list[str], group: Group, options: argparse.Namespace) -> None:
        self.store, self.endpoints, self.group, self.options = store, endpoints, group, options
        self.members: list[Worker] = []

    def spawn(self) -> Worker:
        program = [sys.executable, pathlib.Path(__file__).with_name("kazoo_worker.py")] if self.store == "zookeeper" else None
        return self.group.worker(self.options.language, program)

    def join(self, worker: Worker) -> None:
        first = self.group.workers.index(worker) % len(self.endpoints)
        self.members.append(worker.join(endpoints=",".join(self.endpoints[first:] + self.endpoints[:first])))

    def settle(self, quiet_s: float) -> None:
        """Waits until the group is balanced and no work has started for this long."""
        def settled() -> bool:
            time.sleep(0.25)  # frequent checks would compete with the workers
            return bool(self.group.balance(self.members)) and time.monotonic() - max(one.began for one in self.group.tenures()) > quiet_s

        common.wait_for(settled, "the group to settle", 10 * self.options.term)

    @contextlib.contextmanager
    def measure(self, event: str, quiet_s: float = 2) -> Iterator[None]:
        latest, began = self.group.owners(), time.monotonic()
        yield
        self.settle(quiet_s)
        moved, idle = 0, []
        started = sorted((one for one in self.group.tenures() if one.began > began), key=lambda one: one.began)
        for tenure in started:
            previous, latest[tenure.shard] = latest[tenure.shard], tenure
            moved += previous.worker is not tenure.worker
            idle.append(tenure.began - (previous.stopped or began))
        settled = started[-1].began - began if started else 0
        print(f"{self.store:12} {event:16} {moved:6} {len(started):8} {statistics.median(idle or [0]) * 1000:10.0f} {settled:11.1f}", flush=True)

    def all_events(self) -> None:
        # The processes start in advance, so that their start does not delay a measured move.
        spare = [self.spawn() for _ in range(2 * self.options.workers + 1)]
        for _ in range(self.options.workers):
            self.join(spare.pop())
        self.settle(2)
        with self.measure("join"):
            self.join(spare.pop())
        with self.measure("leave"):
            self.members.pop(0).leave()
        with self.measure("rolling update", self.options.term * 4 / 3):
            while spare:
                self.join(spare.pop())
                time.sleep(ROLLOUT_STEP_S)
                self.members.pop(0).leave()
                time.sleep(ROLLOUT_STEP_S)
        with self.measure("crash"):
            self.members.pop(0).kill()


def measure_events(store: str, directory: pathlib.Path, options: argparse.Namespace) -> None:
    with contextlib.ExitStack() as stack:
        endpoints = STORES[store](directory, stack)
        group = Group(endpoints, count=options.shards, term=round(options.term * 1000), fail_back_delay=None, tick=TICK_MS, quiet_period=QUIET_PERIOD_S)
        Run(store, endpoints, stack.enter_context(group), options).all_events()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--shards", type=int, default=64)
    parser.add_argument("--workers", type=int, default=8)
    parser.add_argument("--term", type=float, default=15, help="in seconds; also ZooKeeper's session timeout")
    parser.add_argument("--language", choices=VARIANTS, default="python", help="of the workers")
    parser.add_argument("--stores", nargs="+", choices=STORES, default=list(STORES))
    options = parser.parse_args()
    if options.workers < 2:
        parser.error(f"--workers: must be at least 2, got {options.workers}")
    with tempfile.TemporaryDirectory() as tmp:
        command(options.language)  # compiles
        print(f"{options.shards} shards, {options.workers} {options.language} workers, {AGENTS} agents, term {options.term:g} s; "
              f"kazoo with one ZooKeeper server and a quiet period of {QUIET_PERIOD_S} s")
        print(f"{'store':12} {'event':16} {'moved':>6} {'stopped':>8} {'idle, ms':>10} {'settled, s':>11}", flush=True)
        for store in options.stores:
            (directory := pathlib.Path(tmp, store)).mkdir()
            measure_events(store, directory, options)


if __name__ == "__main__":
    main()
