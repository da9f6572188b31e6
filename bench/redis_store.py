"""The cost of each kind of request on one agent and three Redis servers. run.py runs this benchmark."""
import argparse
import subprocess

from common import BUILD, CONNECTIONS, cpu_seconds, print_table
from deployments import LONG_TERM_S, OnRedis

TERM = f"--term {LONG_TERM_S * 1000}"
# The arguments of grpc_load, and whether the responses must begin with `true`. Grants come last, because their leases expire later on.
CASES = {
    "Get leader": ("--method GetLeader --election led --spread", False),
    "Lost campaign": (f"--method Campaign --election led --spread --candidate b {TERM}", False),
    "Renewal": (f"--method ExtendElectedTerm --election led --spread --candidate a {TERM}", True),
    "Grant in a new election": ("--method Campaign --election new --fresh --candidate a --term 10000", True),
}


class OnTunedRedis(OnRedis):
    OPTIONS = ("--hz", "100")  # docs/stores/redis.md, Sizing


def measure(deployment: OnRedis, name: str, seconds: int) -> list[str]:
    arguments, succeeds = CASES[name]
    command = [str(BUILD / "bench/grpc_load"), *f"--port {deployment.ports[0]} --connections {CONNECTIONS} --seconds {seconds} {arguments}".split()]
    lines, cpu = [], []
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as load:
        for line in load.stdout or ():  # BEGIN, END, the result
            lines.append(line)
            cpu.append(list(map(cpu_seconds, deployment.pids())))
    if load.returncode != 0:
        raise SystemExit(f"{name}: grpc_load failed")
    requests, elapsed, _, p99_us, _, failed, succeeded = map(float, lines[2].split())
    if failed or succeeded != (requests if succeeds else 0):
        raise SystemExit(f"{name}: of {requests:.0f} requests, {failed:.0f} failed and {succeeded:.0f} returned true")
    agent_us, *redis_us = ((after - before) * 1e6 / requests for before, after in zip(cpu[0], cpu[1]))
    return [name, f"{round(requests / elapsed, -2):,.0f}", f"{p99_us / 1000:.1f}", f"{agent_us:.0f}", f"{sum(redis_us):.0f}"]


def requests(options: argparse.Namespace) -> None:
    with OnTunedRedis(count=1) as deployment:
        for i in range(CONNECTIONS):
            deployment.campaign(0, f"led-{i}", "a", LONG_TERM_S)
        print_table(["gRPC request", "Requests/s", "p99 latency (ms)", "Agent CPU (µs)", "CPU of all Redis servers (µs)"],
                    [measure(deployment, name, options.rounds * options.seconds) for name in CASES])
