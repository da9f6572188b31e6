#!/usr/bin/env python3
"""Measures how long `electctl pause` takes to stop a shard group with the default term, and how soon the work resumes.

    stop      from the start of electctl to the start of its command
    resume    from the end of the command until every shard works

No server syncs to disk. Exits with status 1 if a time exceeds 10 s.
"""
import argparse
import contextlib
import pathlib
import subprocess
import sys
import tempfile
import time

import common  # before the harness, which it finds
from harness.postgres import Postgres
from harness.program import BUILD, Program
from harness.shard_workers import VARIANTS, Group
from shards import start_agents

LIMIT_S = 10


def start_store(store: str, directory: pathlib.Path, stack: contextlib.ExitStack) -> str:
    if store == "postgresql":
        return stack.enter_context(Postgres()).start().url()
    servers = [common.redis_server(directory / f"redis-{i}") for i in range(3)]
    for server in servers:
        stack.callback(server.stop)
    return ",".join(server.start().url for server in servers)


def measure(group: Group, shards: int, *target: str) -> tuple[float, float]:
    def working() -> int:
        time.sleep(0.2)
        return sum(not work.stopped for work in group.tenures())

    common.wait_for(lambda: working() == shards, "all shards", 120)
    began = time.monotonic()
    pause = Program().run(BUILD / "electctl", "pause", "--all", *target, "--", "sh", "-c", "echo paused; read line", stdin=subprocess.PIPE)
    pause.wait_for(lambda: "paused" in pause.log, "the command", 120)
    stop_s = time.monotonic() - began
    time.sleep(6)  # includes a renewal
    assert working() == 0
    began = time.monotonic()
    pause.write_line("")
    common.wait_for(lambda: working() == shards, "all shards", 120)
    resume_s = time.monotonic() - began
    assert pause.ended() == 0 and pause.log == ["paused"], pause.output
    return stop_s, resume_s


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--shards", type=int, default=256)
    parser.add_argument("--language", choices=VARIANTS, default="go", help="of the three workers")
    parser.add_argument("--rounds", type=int, default=3, help="the slowest is reported")
    options = parser.parse_args()
    worst_s = 0.0
    print(f"{'store':12} {'route':8} {'stop, s':>8} {'resume, s':>10}")
    for store in "postgresql", "redis":
        with tempfile.TemporaryDirectory() as tmp, contextlib.ExitStack() as stack:
            url = start_store(store, pathlib.Path(tmp), stack)
            endpoints = start_agents(pathlib.Path(tmp), stack, url)
            group = stack.enter_context(Group(endpoints, count=options.shards, term=15000, fail_back_delay=None, tick=5000))
            for worker, endpoint in [(group.worker(options.language), endpoint) for endpoint in endpoints]:
                worker.join(endpoints=endpoint)
            for route, address in ("--store", url), ("--host", ",".join(endpoints)):
                stops, resumes = zip(*(measure(group, options.shards, route, address) for _ in range(options.rounds)))
                print(f"{store:12} {route:8} {max(stops):8.1f} {max(resumes):10.1f}", flush=True)
                worst_s = max(worst_s, *stops, *resumes)
    sys.exit(worst_s > LIMIT_S)


if __name__ == "__main__":
    main()
