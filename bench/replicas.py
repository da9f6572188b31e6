#!/usr/bin/env python3
"""Measures three replicas under `election-agent exec`. bench/README.md has the method.

`stops` compares their planned stops with those of three replicas that share one agent. `outages` measures how soon work that needs the
store's database resumes after a restart and after a crash of that database.
"""
import argparse
import collections
import contextlib
import datetime
import pathlib
import re
import signal
import statistics
import tempfile
import time

from common import BUILD, memory_mib, print_table, require_optimized
from deployments import Agents, OnPostgres, OnRedis
from harness.postgres import Postgres
from harness.replicas import LEASES, SOURCES, Replicas, service
from harness.writers import Writers

REPLICAS = 3
TARGET_MS = 1000
RESUME_TARGET_S = 3  # in addition to the hold-off
OUTAGE_S = 4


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


def measure_stops(options: argparse.Namespace) -> None:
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


class Outage:
    """One outage of a database of its own, so that the hold-offs of several outages can elapse together."""

    def __init__(self, stack: contextlib.ExitStack, language: str, term_s: int, is_crash: bool) -> None:
        self.title = f"{'Crash' if is_crash else 'Restart'}, {term_s} s term"
        self.is_crash, self.holdoff_s = is_crash, term_s if is_crash else 0
        self.database = stack.enter_context(Postgres(fsync="on", log_timezone="UTC")).start()
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="election-bench-")))
        self.writers = stack.enter_context(Writers(directory, language, self.database))
        self.writers.start(REPLICAS, term_s)
        self.writers.all_work_runs()

    def inject(self) -> None:
        self.database.shut_down(signal.SIGQUIT if self.is_crash else signal.SIGINT)
        time.sleep(OUTAGE_S)
        self.database.start()

    def resumed_after_s(self) -> dict[str, float]:
        """Returns the time from the server's log message that it accepts connections until the first row, by lease."""
        self.writers.all_work_runs(self.holdoff_s + 60)
        if overlaps := self.writers.overlaps():
            raise SystemExit(f"two replicas worked at the same time: {overlaps[0]}")
        [logged] = re.findall(r"^(.*) UTC .* is ready to accept connections", self.database.output, re.M)
        ready = datetime.datetime.fromisoformat(f"{logged}+00:00").timestamp()
        rows = self.writers.rows()
        return {name: min(row.at for row in rows if row.name == name and row.at > ready) - ready for name in LEASES}


def measure_outages(options: argparse.Namespace) -> None:
    with contextlib.ExitStack() as stack:
        outages = [Outage(stack, options.language, term_s, is_crash) for term_s in options.terms for is_crash in (False, True)]
        time.sleep(options.settle)
        for outage in sorted(outages, key=lambda one: -one.holdoff_s):
            outage.inject()
        time.sleep(max(outage.holdoff_s for outage in outages))  # polling for rows would compete with the replicas
        results = {outage: outage.resumed_after_s() for outage in outages}
    print_table(["", "Hold-off (s)", "Leader resumes (s)", "Last shard resumes (s)"],
                ([outage.title, str(outage.holdoff_s), f"{times['scheduler']:.1f}", f"{max(times[name] for name in LEASES[1:]):.1f}"]
                 for outage, times in results.items()))
    slowest = max(max(times.values()) - outage.holdoff_s for outage, times in results.items())
    if slowest > RESUME_TARGET_S:
        raise SystemExit(f"work resumed {slowest:.1f} s after the database and its hold-off; the target is {RESUME_TARGET_S} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=["stops", "outages"], help="run one of the two measurements")
    parser.add_argument("--language", choices=SOURCES, default="python", help="the language of the service")
    parser.add_argument("--rounds", type=int, default=20, help="planned stops in each deployment")
    parser.add_argument("--terms", type=int, nargs="+", default=[15, 120], metavar="SECONDS", help="the terms for the outages")
    parser.add_argument("--settle", type=int, default=65, metavar="SECONDS",
                        help="the time before the outages; a new agent probes its store more often than a settled one")
    options = parser.parse_args()
    for flag, value, least in ("--rounds", options.rounds, 1), ("--terms", min(options.terms), 1), ("--settle", options.settle, 0):
        if value < least:
            parser.error(f"{flag}: must be at least {least}, got {value}")
    require_optimized(BUILD)
    if options.only != "outages":
        measure_stops(options)
    if options.only != "stops":
        measure_outages(options)


if __name__ == "__main__":
    main()
