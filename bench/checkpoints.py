#!/usr/bin/env python3
"""Measures `electctl checkpoints`: an import into an empty store, and an export that must return the same values.

It then measures `electctl jobs` and `electctl pause --all`, which find no work among those checkpoints. The CPU time in
parentheses is the total of electctl, the agent and the store's servers.

PostgreSQL and the embedded store sync to disk, and Redis has the shipped settings. The embedded store gets ten times as many
checkpoints. Exits with status 1 if a time on another store exceeds 30 s, or 5 s for the pause (5.5 s on PostgreSQL).
"""
import argparse
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import typing

import common  # before the harness, which it finds
from harness.postgres import Postgres
from harness.program import BUILD

LIMITS_S: dict[str, float] = {"import": 30, "export": 30, "jobs": 30, "pause": 5}
POSTGRESQL_PAUSE_LIMIT_S = 5.5  # The pause also lists the fencing tokens twice.
CASES = [("postgresql", "--store"), ("postgresql", "--host"), ("redis", "--store"), ("redis", "--host"), ("embedded", "--host")]


def start(store: str, route: str, directory: pathlib.Path, stack: contextlib.ExitStack) -> str:
    """Returns the value of the option `route`."""
    if store == "embedded":
        agent = common.Agent(directory / "agent")
    else:
        if store == "postgresql":
            url = stack.enter_context(Postgres(fsync="on", synchronous_commit="on")).start().url()
        else:
            servers = [common.redis_server(directory / f"redis-{i}") for i in range(3)]
            for server in servers:
                stack.callback(server.stop)
            url = ",".join(server.start().url for server in servers)
        if route == "--store":
            return url
        agent = common.Agent(directory / "agent", DRIVER=None, EMBEDDED_PATH=None, STORE=url)
    stack.callback(agent.stop)
    return str(agent.start().url)


def cpu_s(pid: int) -> float:
    """Returns the CPU time of a process's descendants, including those that have exited."""
    def total(child: str) -> float:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            fields = pathlib.Path(f"/proc/{child}/stat").read_text().rpartition(")")[2].split()
            return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK") + cpu_s(int(child))
        return 0

    return sum(total(child) for path in pathlib.Path(f"/proc/{pid}/task").glob("*/children") for child in path.read_text().split())


class Cost(typing.NamedTuple):
    elapsed_s: float
    cpu_s: float


def electctl(*words: str, stdin: str = "") -> tuple[Cost, str]:
    def used_s() -> float:
        return cpu_s(os.getpid()) + os.times().children_user + os.times().children_system

    began, before_s = time.monotonic(), used_s()
    done = subprocess.run([str(BUILD / "electctl"), *words], input=stdin, capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0, done.stderr
    return Cost(time.monotonic() - began, used_s() - before_s), done.stdout


def measure(count: int, *target: str) -> dict[str, Cost]:
    values = {f"tenant-{i:06}": f"offset={i}" for i in range(count)}
    file = json.dumps({"checkpoints": [{"election": name, "value": value} for name, value in values.items()]})
    costs = {"import": electctl("checkpoints", "import", "-", *target, stdin=file)[0]}
    costs["export"], output = electctl("checkpoints", "-o", "json", *target)
    assert {row["election"]: row["value"] for row in json.loads(output)["checkpoints"]} == values
    return costs | {"jobs": electctl("jobs", *target)[0], "pause": electctl("pause", "--all", *target, "--", "true")[0]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=10000)
    parser.add_argument("--only", choices=sorted({store for store, _ in CASES}))
    options = parser.parse_args()
    is_slow = False
    print(f"{'store':12} {'route':8} {'checkpoints':>12}", *(f"{name + ', s (CPU)':>16}" for name in LIMITS_S))
    for store, route in CASES:
        if options.only not in (None, store):
            continue
        count = options.count * (10 if store == "embedded" else 1)
        with tempfile.TemporaryDirectory() as tmp, contextlib.ExitStack() as stack:
            costs = measure(count, route, start(store, route, pathlib.Path(tmp), stack))
        print(f"{store:12} {route:8} {count:12}", *(f"{cost.elapsed_s:.2f} ({cost.cpu_s:.2f})".rjust(16) for cost in costs.values()), flush=True)
        limits_s = {**LIMITS_S, "pause": POSTGRESQL_PAUSE_LIMIT_S} if store == "postgresql" else LIMITS_S
        is_slow |= store != "embedded" and any(costs[name].elapsed_s > limit_s for name, limit_s in limits_s.items())
    sys.exit(is_slow)


if __name__ == "__main__":
    main()
