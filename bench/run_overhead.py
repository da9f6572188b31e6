"""Wall time of an uncontended `electctl run -- true`, compared with `etcdctl lock true` in the same run."""
import argparse
import pathlib
import statistics
import subprocess
import time
from collections.abc import Callable

import common
from etcd_compare import Etcd
from harness.redis import Server
from harness.run import ELECTCTL

MAX_RATIO = 2
PEER = "etcdctl lock"


def elapsed_ms(command: list[str]) -> float:
    start = time.monotonic()
    subprocess.run(command, check=True)
    return (time.monotonic() - start) * 1000


def bench(make_agent: Callable[..., common.Agent], options: argparse.Namespace, tmp: str) -> None:
    directory = pathlib.Path(tmp) / "run-overhead"
    directory.mkdir()
    agent = make_agent("run-overhead-agent", EMBEDDED_PATH=directory / "db", EMBEDDED_SYNC="power")
    redis = Server(directory / "redis").start()
    etcd = Etcd(str(directory))
    commands = {
        PEER: ["etcdctl", "--endpoints", etcd.url, "lock"],
        "electctl run, Redis": [str(ELECTCTL), "run", "--store", redis.url],
        "electctl run --once-per, Redis": [str(ELECTCTL), "run", "--store", redis.url, "--once-per", "1d"],
        "electctl run, agent that syncs to disk": [str(ELECTCTL), "run", "--host", agent.url],
    }
    times: dict[str, list[float]] = {name: [] for name in commands}
    try:
        etcd.grant(60)  # waits until etcd is ready
        for run in range(options.runs):
            for name, command in commands.items():
                times[name].append(elapsed_ms([*command, f"job-{run}", "--", "true"]))
    finally:
        etcd.channel.close()
        etcd.process.kill()
        etcd.process.wait()
        redis.stop()
    for name, samples in times.items():
        print(f"{name:60} median {statistics.median(samples):.1f} ms")
        if name != PEER:
            common.report_limit(f"relative to {PEER}", statistics.median(samples) / statistics.median(times[PEER]), MAX_RATIO, "times")
