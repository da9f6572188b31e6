#!/usr/bin/python3
"""Measures `electctl checkpoints`: an import into an empty store, and an export that must return the same values.

PostgreSQL and the embedded store sync to disk, and Redis has the shipped settings. The embedded store gets ten times as many
checkpoints. Exits with status 1 if a time on another store exceeds 30 s.
"""
import argparse
import contextlib
import json
import pathlib
import subprocess
import sys
import tempfile
import time

import common  # before the harness, which it finds
from harness.postgres import Postgres
from harness.program import BUILD

LIMIT_S = 30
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


def electctl(*words: str, stdin: str = "") -> tuple[float, str]:
    began = time.monotonic()
    output = subprocess.check_output([str(BUILD / "electctl"), "checkpoints", *words], input=stdin, text=True, timeout=600)
    return time.monotonic() - began, output


def measure(count: int, *target: str) -> tuple[float, float]:
    values = {f"tenant-{i:06}": f"offset={i}" for i in range(count)}
    file = json.dumps({"checkpoints": [{"election": name, "value": value} for name, value in values.items()]})
    import_s, _ = electctl("import", "-", *target, stdin=file)
    export_s, output = electctl("-o", "json", *target)
    assert {row["election"]: row["value"] for row in json.loads(output)["checkpoints"]} == values
    return import_s, export_s


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=10000)
    options = parser.parse_args()
    is_slow = False
    print(f"{'store':12} {'route':8} {'checkpoints':>12} {'import, s':>10} {'export, s':>10}")
    for store, route in CASES:
        count = options.count * (10 if store == "embedded" else 1)
        with tempfile.TemporaryDirectory() as tmp, contextlib.ExitStack() as stack:
            import_s, export_s = measure(count, route, start(store, route, pathlib.Path(tmp), stack))
        print(f"{store:12} {route:8} {count:12} {import_s:10.1f} {export_s:10.1f}", flush=True)
        is_slow |= store != "embedded" and max(import_s, export_s) > LIMIT_S
    sys.exit(is_slow)


if __name__ == "__main__":
    main()
