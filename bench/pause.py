#!/usr/bin/python3
"""Measures how long `electctl pause` takes to stop a shard group with the default term, and how soon the work resumes.

    stop      from the start of electctl to the start of its command
    resume    from the end of the command until every shard works

No server syncs to disk. Exits with status 1 if a time exceeds 10 s.
"""
import argparse
import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile
import time

import common  # before the harness, which it finds
from harness.postgres import Postgres
from harness.previous import ROOT
from harness.program import BUILD, Program
from harness.redis import Server
from shards import start_agents

LIMIT_S = 10
WORKER = """
import os, sys
from election_agent import Shards
def work(shard, lease):
    os.write(1, b"+\\n")
    lease.wait()
    os.write(1, b"-\\n")
Shards("orders", int(sys.argv[1])).run(work)
"""


def start_store(store: str, directory: pathlib.Path, stack: contextlib.ExitStack) -> str:
    if store == "postgresql":
        return stack.enter_context(Postgres()).start().url()
    servers = [Server(directory / f"redis-{i}") for i in range(3)]
    for server in servers:
        stack.callback(server.stop)
    return ",".join(server.start().url for server in servers)


def measure(workers: list[Program], shards: int, *target: str) -> tuple[float, float]:
    def working() -> int:
        time.sleep(0.05)
        return sum(worker.log.count("+") - worker.log.count("-") for worker in workers)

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
    parser.add_argument("--rounds", type=int, default=3, help="the slowest is reported")
    options = parser.parse_args()
    worst_s = 0.0
    print(f"{'store':12} {'route':8} {'stop, s':>8} {'resume, s':>10}")
    for store in "postgresql", "redis":
        with tempfile.TemporaryDirectory() as tmp, contextlib.ExitStack() as stack:
            url = start_store(store, pathlib.Path(tmp), stack)
            endpoints = start_agents(pathlib.Path(tmp), stack, url)
            env = {**os.environ, "PYTHONPATH": str(ROOT / "clients/python/src")}
            workers = [Program().run(sys.executable, "-Bc", WORKER, options.shards, env={**env, "ELECTION_ENDPOINTS": endpoint}) for endpoint in endpoints]
            for worker in workers:
                stack.callback(worker.kill)
            for route, address in ("--store", url), ("--host", ",".join(endpoints)):
                stops, resumes = zip(*(measure(workers, options.shards, route, address) for _ in range(options.rounds)))
                print(f"{store:12} {route:8} {max(stops):8.1f} {max(resumes):10.1f}", flush=True)
                worst_s = max(worst_s, *stops, *resumes)
    sys.exit(worst_s > LIMIT_S)


if __name__ == "__main__":
    main()
