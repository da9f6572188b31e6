#!/usr/bin/python3
"""Compares three replicas under `election-agent exec` with three replicas that share one agent. docs/performance.md has the method."""
import argparse
import collections
import contextlib
import statistics
import time

from common import BUILD, memory_mib, print_table, require_optimized
from deployments import Agents, OnPostgres, OnRedis
from harness.replicas import LEASES, SOURCES, Replicas, service

REPLICAS = 3
TARGET_MS = 1000


class Column:
    """The replicas of one deployment, and their samples by measure."""

    def __init__(self, deployment: Agents, language: str) -> None:
        self.deployment = deployment
        self.samples: dict[str, list[float]] = collections.defaultdict(list)
        command = service(language)
        if deployment.agents:
            self.replicas = Replicas(deployment.directory, command, ELECTION_ENDPOINTS=deployment.agents[0].url)
        else:
            self.replicas = Replicas(deployment.directory, command, deployment.store)
        deployment.enter_context(self.replicas)
        for _ in range(REPLICAS):
            self.replicas.add().serves()

    def replace_leader(self) -> None:
        tick = self.replicas.all_work_runs()
        old = tick.replica
        held = [self.replicas.ticks(name)[-1] for name in LEASES]
        signaled = time.monotonic()
        old.shut_down()
        self.replicas.all_work_runs()
        for last in held:
            if last.replica is old:
                first = next(one for one in self.replicas.ticks(last.name, signaled) if one.replica is not old)
                self.samples["leader" if last.name == "scheduler" else "shard"].append((first.at - signaled) * 1000)

        new = self.replicas.add()
        new.wait_for(lambda: int(new.get() or 0), "the new replica to report the leader")
        self.samples["start"].append((time.monotonic() - new.started) * 1000)

    def connections(self) -> int:
        """To one server."""
        if isinstance(self.deployment, OnPostgres):
            return int(self.deployment.primary.sql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'"))
        assert isinstance(self.deployment, OnRedis)
        return len(self.deployment.servers[0].call("CLIENT", "LIST").splitlines()) - 1

    def results(self) -> dict[str, float]:
        if overlaps := self.replicas.overlaps():
            raise SystemExit(f"two replicas worked at the same time: {overlaps[0]}")
        agents = [agent.pid for agent in self.deployment.agents] or [replica.agent_pid() for replica in self.replicas.running]
        return {
            "Planned stop to the next leader, p50 (ms)": statistics.median(self.samples["leader"]),
            "Planned stop to the next leader, slowest (ms)": max(self.samples["leader"]),
            "Planned stop to a shard's next owner, slowest (ms)": max(self.samples["shard"], default=float("nan")),
            "Start to the first response, p50 (ms)": statistics.median(self.samples["start"]),
            "Peak resident memory per agent (MiB)": max(memory_mib(pid, peak=True) for pid in agents),
            "Connections per agent and server": self.connections() / len(agents),
        }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=20, help="planned stops in each deployment")
    parser.add_argument("--language", choices=SOURCES, default="python", help="the language of the service")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error(f"--rounds: must be at least 1, got {options.rounds}")
    require_optimized(BUILD)
    results = {}
    stores: dict[str, type[Agents]] = {"PostgreSQL": OnPostgres, "Redis": OnRedis}
    for name, store in stores.items():
        with contextlib.ExitStack() as stack:
            columns = {f"{name}, {mode}": Column(stack.enter_context(store(count=agents)), options.language)
                       for mode, agents in (("exec", 0), ("shared agent", 1))}
            for _ in range(options.rounds):
                for column in columns.values():
                    time.sleep(0.3)  # for the newest replica to become a waiting candidate
                    column.replace_leader()
            time.sleep(1)
            results.update({title: column.results() for title, column in columns.items()})
    measures = next(iter(results.values()))
    print_table(["", *results], ([measure, *(f"{one[measure]:,.0f}" for one in results.values())] for measure in measures))
    slowest = max(one["Planned stop to the next leader, slowest (ms)"] for one in results.values())
    if slowest >= TARGET_MS:
        raise SystemExit(f"a planned stop left {slowest:,.0f} ms without a leader; the target is under {TARGET_MS:,} ms")


if __name__ == "__main__":
    main()
