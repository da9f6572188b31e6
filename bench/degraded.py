#!/usr/bin/python3
"""Slows down a store, or saturates an agent, and counts the leases, calls and job runs that this costs.

Terms are 15 s. The agent comes from --build and the libraries from its checkout, so any release can be the control. Rows that are
nearly idle run side by side. A run takes about 5 minutes.
"""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import math
import pathlib
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Sequence

import pollers
from common import BUILD, ROOT, Agent, print_table, wait_for
from harness import sdk
from harness.postgres import PgBouncer, Postgres
from harness.program import Program
from harness.redis import Server
from harness.replicas import LEASES, SOURCES, Replicas
from harness.slow_link import SlowLink

sys.path.insert(0, str(ROOT / "tests" / "kube"))
from cluster import ADMIN, Cluster  # noqa: E402

TERM_S = 15
JOB_PERIOD_S = 20
DEAD_LEADERS = 20
START_INTERVAL_S = 3  # between rows, whose setup needs CPU time
FAILED = "request to agent failed"
COLUMNS = ["Leases lost", "Calls failed", "Runs completed", "Runs repeated", "Dead leaders replaced", "Writes per renewal"]

Result = dict[str, object]


@dataclasses.dataclass(frozen=True)
class Row:
    title: str
    run: Callable[["Trial"], Result]
    response_s: float = 0
    store: str = "postgres"  # or pgbouncer, standby (only commits are slow), redis or kubernetes
    count: int = 50  # of elections, jobs or polling clients
    agents: int = 1
    language: str = "go"
    runs_alone: bool = False


class Trial(contextlib.ExitStack):
    """One row on one build."""

    def __init__(self, row: Row, build: pathlib.Path, seconds: int) -> None:
        super().__init__()
        self.row, self.build, self.seconds = row, build, seconds
        self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="election-bench-")))

    def start_store(self) -> dict[str, object]:
        """Returns the agents' settings."""
        if self.row.store == "kubernetes":
            cluster = Cluster(self.directory / "cluster")
            self.callback(cluster.close)
            self.link = self.enter_context(SlowLink(cluster.start().port))
            config = cluster.kubeconfig(ADMIN, "agent")
            config.write_text(self.link.reroute(config.read_text()))
            return {"DRIVER": "kubernetes", "KUBE_IN_CLUSTER": "false", "KUBE_CONFIG": config}
        if self.row.store == "redis":
            self.redis = Server(self.directory / "redis")
            self.callback(self.redis.stop)
            self.link = self.enter_context(SlowLink(self.redis.start().port))
            return {"DRIVER": None, "STORE": self.link.reroute(self.redis.url) if self.row.response_s else self.redis.url}
        postgres = self.enter_context(Postgres()).start()
        self.link = self.enter_context(SlowLink(postgres.port))
        url = postgres.url()
        if self.row.store == "pgbouncer":
            url = self.enter_context(PgBouncer(self.link, default_pool_size=20)).start().url()
        elif self.row.store == "standby":
            self.enter_context(Postgres(postgres, primary_conninfo=self.link.reroute(postgres.url(user="postgres")))).start()
            postgres.configure("synchronous_standby_names", "*")
        elif self.row.response_s:
            url = self.link.reroute(url)
        return {"DRIVER": None, "STORE": url}

    def start_agents(self) -> list[Agent]:
        settings = self.start_store()
        agents = [Agent(self.directory / f"agent-{i}", **settings) for i in range(self.row.agents)]
        for agent in agents:
            agent.program = str(self.build / "election-agent")
            self.callback(agent.kill)
            agent.start()
        return agents

    def start_replicas(self, count: int, *arguments: object) -> Replicas:
        replicas = self.enter_context(Replicas(self.directory, [*worker(self.row, self.build), *arguments], self.start_store()["STORE"]))
        replicas.prefix[0] = self.build / "election-agent"
        for _ in range(count):
            replicas.add(TERM_S)
        return replicas

    def start_candidates(self, agents: Sequence[Agent], count: int, prefix: str) -> Program:
        endpoints = ",".join(agent.url for agent in agents)
        fleet = Program().run(*worker(self.row, self.build), "leaders", count, prefix, env=sdk.environment(ELECTION_ENDPOINTS=endpoints))
        self.callback(fleet.kill)
        return fleet

    def slow_down(self) -> None:
        self.link.round_trip_s = self.row.response_s


def worker(row: Row, build: pathlib.Path) -> Sequence[object]:
    source = f"services/{SOURCES[row.language]}" if row.run is private_leaders else "fleet/fleet.go"
    return sdk.program(row.language, ROOT / "tests/clients" / source, checkout=build.parent)


def lines_with(text: str, programs: Sequence[Program]) -> list[str]:
    return [line for program in programs for line in list(program.log) if text in line]


def elect(agent: Agent, prefix: str, count: int, term_s: int) -> None:
    """These leaders never renew."""
    for i in range(count):
        request = "POST", f"/election/default/{prefix}{i}", {"candidate": "leader", "term": term_s * 1000}
        wait_for(lambda: agent.json(*request)[1].get("elected"), "a leader")


def private_leaders(trial: Trial) -> Result:
    """Two replicas share an election and three shards."""
    replicas = trial.start_replicas(2)
    for replica in replicas.all:
        replica.serves()
    replicas.all_work_runs()
    time.sleep(3)
    began, failed = time.monotonic(), len(lines_with(FAILED, replicas.all))
    trial.slow_down()
    time.sleep(trial.seconds)
    if replicas.overlaps():
        raise AssertionError(f"two leaders: {replicas.overlaps()}")
    lost = sum(len({tick.token for tick in replicas.ticks(name, began)}) - bool(replicas.ticks(name, time.monotonic() - 3)) for name in LEASES)
    return {"Leases lost": lost, "Calls failed": len(lines_with(FAILED, replicas.all)) - failed}


def jobs(trial: Trial) -> Result:
    """Three replicas run the same short jobs. An unrecorded run is repeated within one period."""
    replicas = trial.start_replicas(3, "jobs", trial.row.count, f"@every {JOB_PERIOD_S}s").all
    wait_for(lambda: len(lines_with("ready", replicas)) == len(replicas), "the replicas")
    time.sleep(3 + trial.row.count / 100)
    failed, first = len(lines_with(FAILED, replicas)), math.ceil(time.time() / JOB_PERIOD_S) * JOB_PERIOD_S
    times = range(first, first + trial.seconds // JOB_PERIOD_S * JOB_PERIOD_S, JOB_PERIOD_S)
    trial.slow_down()
    time.sleep(times.stop - time.time())
    runs = [line for line in lines_with("completed job-", replicas) if int(line.split()[2]) in times]
    return {"Runs completed": f"{len(set(runs)):,} of {len(times) * trial.row.count:,}", "Runs repeated": len(runs) - len(set(runs)),
            "Calls failed": len(lines_with(FAILED, replicas)) - failed}


def shared_leaders(trial: Trial) -> Result:
    """Each election has a leader and a waiter. The dead leaders' successors start while the store is slow."""
    agents, count = trial.start_agents(), trial.row.count
    fleets = [trial.start_candidates(order, count, "live-") for order in (agents, agents[::-1])]
    fleets[0].wait_for(lambda: len(lines_with("started live-", fleets)) >= count, f"all leaders ({trial.row.title})")
    time.sleep(1)
    elect(agents[0], "dead-", DEAD_LEADERS, TERM_S)

    def totals() -> list[float]:
        writes = [agent.metric("election_agent_store_operation_duration_seconds_count", operation=name) or 0
                  for agent in agents for name in ("update", "set")]
        return [sum(writes), *(len(lines_with(text, fleets)) for text in ("renewed ", "started ", "stopped ", FAILED))]

    before = totals()
    trial.slow_down()
    fleets.append(trial.start_candidates(agents, DEAD_LEADERS, "dead-"))
    time.sleep(trial.seconds)
    writes, renewed, started, lost, failed = (after - start for after, start in zip(totals(), before))
    return {"Leases lost": lost, "Calls failed": failed, "Writes per renewal": f"{writes / (renewed + started):.1f}" if renewed else "",
            "Dead leaders replaced": f"{len(set(lines_with('started dead-', fleets)))} of {DEAD_LEADERS}"}


def failed_share(responses: Sequence[tuple[int, int, bytes]]) -> Result:
    failed = sum(status != 200 for _, status, _ in responses)
    return {"Calls failed": f"{failed / len(responses):.1%}" if failed else 0}


def polls(trial: Trial) -> Result:
    """Without a response time, Redis stalls twice instead."""
    (agent,) = trial.start_agents()
    elect(agent, "e", 50, 60)
    trial.slow_down()
    for at in () if trial.row.response_s else (3, 12):
        threading.Timer(at, trial.redis.pause).start()
        threading.Timer(at + 2, trial.redis.go_on).start()
    requests = [pollers.LIST, *(pollers.campaign(f"e{i % 50}", f"c{i}") for i in range(trial.row.count))]
    return failed_share(pollers.poll(agent.http_port, requests, min(trial.seconds, 30)))


def fleet_start(trial: Trial) -> Result:
    (agent,) = trial.start_agents()
    elect(agent, "first", 1, TERM_S)
    return failed_share(pollers.poll(agent.http_port, [pollers.campaign(f"e{i}", "c") for i in range(trial.row.count)], 0))


def saturation(trial: Trial) -> Result:
    (agent,) = trial.start_agents()
    elect(agent, "e", 1, 60)
    cores = pollers.cpu_per_request(agent, pollers.campaign("e0", "c")) * trial.row.count / 2
    elect(agent, "dead-", DEAD_LEADERS, TERM_S)
    with pollers.cpu_limit(agent.pid, cores):
        requests = [pollers.campaign(f"dead-{i % DEAD_LEADERS}", f"c{i}") for i in range(trial.row.count)]
        responses = pollers.poll(agent.http_port, requests, 2 * TERM_S)
    replaced = {index % DEAD_LEADERS for index, _, body in responses if b'"elected":true' in body}
    return {**failed_share(responses), "Dead leaders replaced": f"{len(replaced)} of {DEAD_LEADERS}"}


ROWS = {
    "kubernetes": Row("50 elections on Kubernetes, 1 s", shared_leaders, 1, "kubernetes"),
    **{f"exec-{name.lower()}": Row(f"`exec`, {name}, 1.4 s", private_leaders, 1.4, language=name.lower())
       for name in ("Java", "Go", "Python", "TypeScript")},
    "exec-job": Row("`exec`, a job, 1 s", jobs, 1, count=1),
    "exec-commits": Row("`exec`, a job, commits of 1.5 s", jobs, 1.5, "standby", count=1),
    **{f"shared-{seconds}": Row(f"50 elections, {seconds} s", shared_leaders, seconds) for seconds in (0.7, 1, 1.4)},
    "two-agents": Row("50 elections at two agents, 1 s", shared_leaders, 1, agents=2),
    "pgbouncer": Row("50 elections through PgBouncer, 1 s", shared_leaders, 1, "pgbouncer"),
    "commits": Row("50 elections, commits of 1 s", shared_leaders, 1, "standby"),
    "redis": Row("50 elections on Redis, 1 s", shared_leaders, 1, "redis"),
    "polls": Row("200 polls/s and a list, 0.2 s", polls, 0.2, count=200),
    "stall": Row("200 polls/s on Redis, stalls of 2 s", polls, store="redis", count=200),
    "start": Row("3,000 new elections at once on Redis", fleet_start, store="redis", count=3000, runs_alone=True),
    "saturated": Row("2,000 pollers at twice the agent's capacity", saturation, store="redis", count=2000, runs_alone=True),
    "jobs": Row("`exec`, 1,000 jobs due together", jobs, count=1000, runs_alone=True),
}


def measure(row: Row, build: pathlib.Path, seconds: int, delay_s: float = 0) -> list[str]:
    time.sleep(delay_s)
    with Trial(row, build, seconds) as trial:
        result = row.run(trial)
    return [row.title, *(str(result.get(column, "")) for column in COLUMNS)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=ROWS, default=list(ROWS), help="measure only these rows")
    parser.add_argument("--build", type=pathlib.Path, default=BUILD, help="a build directory inside a checkout")
    parser.add_argument("--seconds", type=int, default=60, help="how long the store is slow")
    parser.add_argument("--response", type=float, nargs="+", help="run each row with these response times, in seconds")
    parser.add_argument("--count", type=int, help="the number of elections, jobs or polling clients")
    options = parser.parse_args()
    build, rows = options.build.resolve(), [ROWS[name] for name in options.only]
    if not (build / "election-agent").exists():
        parser.error(f"{build} has no election-agent; run `make build` in its checkout")
    if options.response or options.count:
        rows = [dataclasses.replace(row, title=f"{name}: {count} at {seconds} s", response_s=seconds, count=count)
                for name, row in zip(options.only, rows) for seconds in options.response or [row.response_s] for count in [options.count or row.count]]
    for row in rows:
        worker(row, build)  # compiles it
    with concurrent.futures.ProcessPoolExecutor(len(rows)) as pool:
        trials = [pool.submit(measure, row, build, options.seconds, i * START_INTERVAL_S) for i, row in enumerate(rows) if not row.runs_alone]
    results = [trial.result() for trial in trials] + [measure(row, build, options.seconds) for row in rows if row.runs_alone]
    print_table(["Situation", *COLUMNS], results)


if __name__ == "__main__":
    main()
