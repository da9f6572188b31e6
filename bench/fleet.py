#!/usr/bin/env python3
"""Measures what a fleet costs at its real cadence, beside three etcd members, and prints the first table of docs/performance.md.

Each election has a leader and a waiting candidate, with a 15 s term and a connection each. A deployment is started for each
measurement, and runs alone. The traffic is that of the whole loopback interface, so the machine should be otherwise idle.
"""
import argparse
import contextlib
import functools
import json
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable

from common import BUILD, LOADGEN, alternate, build_loadgen, cpu_seconds, go, memory_mib, print_table, require_optimized, wait_for
from deployments import Agents, Deployment, Etcd, OnPostgres, OnRedis, OnRedisEverysec

ETCD_MODULE, ETCD_VERSION = "go.etcd.io/etcd/server/v3", "v3.7.4"
AGENTS: dict[str, type[Agents]] = {"redis": OnRedis, "redis-everysec": OnRedisEverysec, "postgres": OnPostgres}
TITLES = {**{name: make.title for name, make in AGENTS.items()}, "etcd": Etcd.title, "etcd-leader": "The same, all clients at the Raft leader"}
PREVIOUS = ", previous"
SETTLE_S = 11.5  # a waiting candidate is announced to other agents until its third call
ROWS = {
    "cpu": ("CPU of all servers (% of a core)", ".1f"), "agent_cpu": ("Of which the agents", ".1f"),
    "etcd": ("CPU relative to etcd", ".2f"), "etcd-leader": ("CPU relative to etcd's best case", ".2f"), "memory": ("Memory of all servers (MiB)", ".0f"),
    "traffic": ("Traffic (kB/s)", ",.0f"), "commits": ("Commits/s", ".0f"),
    "client_cpu": ("CPU of all clients (% of a core)", ".1f"), "handover": ("Handover, p50 (ms)", ".1f"),
}

Figures = dict[str, float]


def build_etcd() -> pathlib.Path:
    """`go install` rejects the module because of its replace directives, so it is built as a dependency."""
    program = BUILD / f"bench/etcd-{ETCD_VERSION}"
    if not program.exists():
        with tempfile.TemporaryDirectory() as directory:
            for command in ["mod", "init", "bench"], ["get", f"{ETCD_MODULE}@{ETCD_VERSION}"], ["build", "-mod=mod", "-o", str(program), ETCD_MODULE]:
                go(pathlib.Path(directory), *command)
    return program


class Fleet:
    """The candidates, which run until the deployment is closed."""

    def __init__(self, deployment: Deployment, client: str, ports: list[int], elections: int, loadgen: pathlib.Path = LOADGEN) -> None:
        addresses = ",".join(f"127.0.0.1:{port}" for port in ports)
        command = [str(loadgen), "fleet", f"-address={addresses}", f"-client={client}", f"-elections={elections}"]
        self.process = deployment.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        deployment.callback(self.process.kill)

    def query(self, command: str) -> list[float]:
        assert self.process.stdout
        print(command, file=self.process.stdin, flush=True)
        if not (line := self.process.stdout.readline()):
            raise SystemExit(f"loadgen exited with status {self.process.wait()}")
        return [float(field) for field in line.split()]


def read_each(read: Callable[[int], float], pids: Iterable[int]) -> dict[int, float]:
    values = {}
    for pid in pids:
        with contextlib.suppress(OSError, IndexError):  # PostgreSQL has short-lived processes
            values[pid] = read(pid)
    return values


def loopback_bytes() -> int:
    return int(pathlib.Path("/proc/self/net/dev").read_text().split(" lo:")[1].split()[0])


def commits(deployment: Deployment) -> int:
    return int(deployment.primary.sql("SELECT pg_snapshot_xmax(pg_current_snapshot())")) if isinstance(deployment, OnPostgres) else 0


def observe(deployment: Deployment, fleet_pid: int, seconds: int) -> Figures:
    first_commit, first_byte, began = commits(deployment), loopback_bytes(), time.monotonic()
    before = read_each(cpu_seconds, [fleet_pid, *deployment.pids()])
    time.sleep(seconds)
    after = read_each(cpu_seconds, [fleet_pid, *deployment.pids()])
    elapsed = time.monotonic() - began
    cpu = {pid: 100 * (used - before.get(pid, 0)) / elapsed for pid, used in after.items()}
    figures = {"client_cpu": cpu.pop(fleet_pid), "traffic": (loopback_bytes() - first_byte) / elapsed / 1000}
    figures.update(cpu=sum(cpu.values()), memory=sum(read_each(memory_mib, cpu).values()))
    if isinstance(deployment, Agents):
        figures["agent_cpu"] = sum(cpu[agent.pid] for agent in deployment.agents)
    if isinstance(deployment, OnPostgres):
        figures["commits"] = (commits(deployment) - first_commit) / (time.monotonic() - began)
    return figures


def start(name: str, options: argparse.Namespace, stack: contextlib.ExitStack) -> tuple[Deployment, Fleet]:
    if name.startswith("etcd"):
        etcd = stack.enter_context(Etcd(str(options.etcd or build_etcd())))
        return etcd, Fleet(etcd, "etcd", etcd.ports if name == "etcd" else [etcd.ports[etcd.raft_leader()]], options.elections)
    build, loadgen = (options.previous, options.previous / "bench/loadgen") if name.endswith(PREVIOUS) else (options.build, LOADGEN)
    agents = AGENTS[name.removesuffix(PREVIOUS)](build, threads=options.threads)
    stack.enter_context(agents)
    return agents, Fleet(agents, "library", [agent.http_port for agent in agents.agents], options.elections, loadgen)


def measure(name: str, options: argparse.Namespace) -> Figures:
    with contextlib.ExitStack() as stack:
        deployment, fleet = start(name, options, stack)
        wait_for(lambda: fleet.query("status")[0] == options.elections, "a leader in every election", 10)
        time.sleep(SETTLE_S)
        figures = observe(deployment, fleet.process.pid, options.seconds)
        if lost := fleet.query("status")[1]:
            print(f"warning: {name} lost {lost:.0f} leases; use an idle machine, or fewer --elections", file=sys.stderr)
        figures["handover"] = fleet.query("handover")[0]
    print(name, json.dumps({key: round(value, 1) for key, value in figures.items()}), file=sys.stderr)
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=TITLES, default=[name for name in TITLES if name != "redis-everysec"],
                        help="measure only these deployments")
    parser.add_argument("--rounds", type=int, default=3, help="measurements of each deployment")
    parser.add_argument("--seconds", type=int, default=10, help="duration of each measurement, which takes about 25 s more to prepare")
    parser.add_argument("--elections", type=int, default=1500, help="number of elections")
    parser.add_argument("--threads", type=int, default=1, help="worker threads of each agent")
    parser.add_argument("--build", type=pathlib.Path, default=BUILD, help="take the agent from this build directory")
    parser.add_argument("--previous", type=pathlib.Path, metavar="BUILD", help="also measure the agent and the loadgen of this build directory")
    parser.add_argument("--etcd", metavar="PROGRAM", help=f"use this server instead of building etcd {ETCD_VERSION}")
    options = parser.parse_args()
    require_optimized(options.build)
    build_loadgen()
    names = options.only + [name + PREVIOUS for name in options.only if options.previous and name in AGENTS]
    results = alternate(options.rounds, [functools.partial(measure, name, options) for name in names])
    columns = [{key: statistics.median(figures[key] for figures in rounds) for key in rounds[0]} for rounds in results]
    for peer in {"etcd", "etcd-leader"}.intersection(names):
        for column in columns:
            column[peer] = column["cpu"] / columns[names.index(peer)]["cpu"]
    rows = [[title, *(format(column[key], spec) if key in column else "" for column in columns)] for key, (title, spec) in ROWS.items()]
    print_table(["", *(TITLES.get(name, name) for name in names)], [row for row in rows if any(row[1:])])


if __name__ == "__main__":
    main()
