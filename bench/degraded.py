#!/usr/bin/env python3
"""Slows down a store, saturates an agent or takes a server down, and measures what this costs leaders and jobs.

Terms are 15 s, except in the rows down-FAULT-TERM. The programs come from --build and the libraries from its checkout, so any release can
be the control. Rows that are nearly idle run side by side. A run takes about 6 minutes.
"""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import fnmatch
import itertools
import math
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Sequence

import pytest

import pollers
from common import BUILD, ROOT, Agent, print_table, redis_server, wait_for
from harness import sdk
from harness.postgres import PgBouncer, Postgres
from harness.program import Program
from harness.replicas import LEASES, SOURCES, Replicas
from harness.run import keeper_of
from harness.slow_link import SlowLink

sys.path[:0] = [str(ROOT / "tests/kube"), str(ROOT / "tests/clients")]
from cluster import ADMIN, Cluster  # noqa: E402
from relay import Relay  # noqa: E402

TERM_S = 15
CRON_TERM_S = 120  # the default with --schedule
JOB_PERIOD_S = 20
DEAD_LEADERS = 20
START_INTERVAL_S = 3  # between rows, whose setup needs CPU time
FAILED = "request to agent failed"
COLUMNS = ["Leases lost", "Calls failed", "Runs completed", "Runs repeated", "Dead leaders replaced", "Writes per renewal"]
DOWN_COLUMNS = ["Leader starts (s)", "Cron job starts (s)", "Checkpoint written (s)", "Job's result stored (s)", "Leases lost", "Lines of cron mail"]
DOWN_LIMIT_S = 90  # for each delay
FAULTS = {"dead": "First of two agents dead", "frozen": "First of two agents frozen", "silent": "Silent connections", "dns": "DNS outage"}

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
    fault: str = ""  # a key of FAULTS
    term_s: int = TERM_S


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
            self.redis = redis_server(self.directory / "redis")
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


class Outage:
    """The path from a row's clients to its agents. Only the first address fails."""

    def __init__(self, trial: Trial) -> None:
        self.trial, self.fault, self.agents = trial, trial.row.fault, trial.start_agents()
        port = self.agents[0].http_port
        self.relay = Relay(port, port)
        self.relay.choices = itertools.repeat(0)
        trial.callback(lambda: self.relay.close())
        endpoints, variables = ",".join([self.relay.url, *(agent.url for agent in self.agents[1:])]), {}
        if self.fault == "dns":
            variables["LD_PRELOAD"] = resolver = trial.directory / "faulty_host.so"
            subprocess.run(["cc", "-shared", "-fPIC", "-D_GNU_SOURCE", "-o", resolver, ROOT / "tests/clients/faulty_host.c"], check=True)
            (trial.directory / "agent.test").write_text("0 127.0.0.1")
            endpoints = endpoints.replace("127.0.0.1", "agent.test")
        self.environment = sdk.environment(ELECTION_ENDPOINTS=endpoints, ELECTCTL_HOST=endpoints, **variables)

    def run(self, *command: object) -> Program:
        program = Program().run(*command, stdin=subprocess.PIPE, cwd=self.trial.directory, env=self.environment)
        self.trial.callback(self.kill, program)
        return program

    @staticmethod
    def kill(program: Program) -> None:
        if program.running() and (keeper := keeper_of(program.pid)):  # it would outlive electctl to resign
            with contextlib.suppress(ProcessLookupError):
                os.kill(keeper, signal.SIGKILL)
        program.kill()

    def leader(self, name: str) -> Program:
        program = self.run(*worker(self.trial.row, self.trial.build), name, self.trial.row.term_s)
        program.wait_for(lambda: "ready" in program.log, "the leader's process")
        return program

    def cron_job(self, name: str, script: str) -> Program:
        return self.run(self.trial.build / "electctl", "run", "--once-per=1d", f"--term={self.trial.row.term_s}s", name, "--", "sh", "-c",
                        f"echo started; {script}")

    def begin(self) -> None:
        if self.fault == "dead":
            self.relay.go_down()
        elif self.fault == "frozen":
            self.agents[0].signal(signal.SIGSTOP)
        elif self.fault == "silent":  # new connections work
            self.relay.choices = itertools.repeat(1)
            self.relay.silent.add(0)
        else:  # lookups report "no such name", and the clients must reconnect
            (self.trial.directory / "agent.test").write_text("0?")
            self.relay.close()
            self.relay = Relay(*self.relay.ports, port=self.relay.port)


def worker(row: Row, build: pathlib.Path) -> Sequence[object]:
    if row.fault:
        return sdk.program("python", ROOT / "bench/outage_leader.py", checkout=build.parent)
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


def server_down(trial: Trial) -> Result:
    """As the fault begins, a leader writes a checkpoint, a running cron job fails, and another leader and cron job start."""
    outage = Outage(trial)
    agent = outage.agents[-1]
    elect(agent, "probe", 1, 1)
    leader, new_leader, job = outage.leader("running"), outage.leader("new"), outage.cron_job("running-job", "read line; exit 3")
    leader.write_line("campaign")
    for program in leader, job:
        program.wait_for(lambda: "started" in program.log, f"the work to start ({trial.row.title})", CRON_TERM_S)
    leader.write_line("first")
    leader.wait_for(lambda: "written first" in leader.log, "the first checkpoint")
    time.sleep(1.5)

    outage.begin()
    began = time.monotonic()
    leader.write_line("second")
    job.write_line("")
    pending: dict[str, Callable[[], bool]] = {
        "Checkpoint written (s)": lambda: "written second" in leader.log,
        "Job's result stored (s)": lambda: "failed" in agent.json("GET", "/elections/default/running-job/checkpoint")[1]["value"]}
    new_jobs = []
    if trial.row.fault != "dns":  # a new process knows no address
        new_leader.write_line("campaign")
        new_jobs.append(outage.cron_job("new-job", "true"))
        pending.update({"Leader starts (s)": lambda: "started" in new_leader.log, "Cron job starts (s)": lambda: "started" in new_jobs[0].log})
    result: Result = dict.fromkeys(pending, "failed")
    while (elapsed := time.monotonic() - began) < (DOWN_LIMIT_S if pending else min(2 * trial.row.term_s, trial.seconds)):
        for column in [column for column, is_done in pending.items() if is_done()]:
            result[column] = f"{elapsed:.1f}"
            del pending[column]
        time.sleep(0.05)
    mail = [line for program in new_jobs for line in program.log if line != "started"]
    return {**result, "Leases lost": leader.log.count("stopped"), "Lines of cron mail": len(mail) if new_jobs else ""}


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
    **{f"down-{fault}-{name}": Row(f"{title}, term {term_s} s", server_down, store="redis", agents=2 if fault in ("dead", "frozen") else 1,
                                   fault=fault, term_s=term_s)
       for fault, title in FAULTS.items() for name, term_s in (("3", 3), ("15", 15), ("cron", CRON_TERM_S))},
    "start": Row("3,000 new elections at once on Redis", fleet_start, store="redis", count=3000, runs_alone=True),
    "saturated": Row("2,000 pollers at twice the agent's capacity", saturation, store="redis", count=2000, runs_alone=True),
    "jobs": Row("`exec`, 1,000 jobs due together", jobs, count=1000, runs_alone=True),
}


def measure(row: Row, build: pathlib.Path, seconds: int, delay_s: float = 0) -> Result:
    """Returns an empty result if a program is not installed."""
    time.sleep(delay_s)
    try:
        with Trial(row, build, seconds) as trial:
            return row.run(trial)
    except pytest.skip.Exception as reason:
        print(f'Skipped "{row.title}": {reason}', file=sys.stderr)
        return {}


def select_rows(pattern: str) -> list[str]:
    if names := fnmatch.filter(ROWS, pattern):
        return names
    raise argparse.ArgumentTypeError(f"no row matches {pattern!r}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", type=select_rows, default=[list(ROWS)], metavar="ROW",
                        help=f"measure only these rows, or those that match a pattern such as 'down-*': {', '.join(ROWS)}")
    parser.add_argument("--build", type=pathlib.Path, default=BUILD, help="a build directory inside a checkout")
    parser.add_argument("--seconds", type=int, default=60, help="how long the store is slow, or at most how long leases are watched with a server down")
    parser.add_argument("--response", type=float, nargs="+", help="run each row with these response times, in seconds")
    parser.add_argument("--count", type=int, help="the number of elections, jobs or polling clients")
    options = parser.parse_args()
    names = list(itertools.chain(*options.only))
    build, rows = options.build.resolve(), [ROWS[name] for name in names]
    if not (build / "election-agent").exists():
        parser.error(f"{build} has no election-agent; run `make build` in its checkout")
    if options.response or options.count:
        rows = [dataclasses.replace(row, title=f"{name}: {count} at {seconds} s", response_s=seconds, count=count)
                for name, row in zip(names, rows) for seconds in options.response or [row.response_s] for count in [options.count or row.count]]
    for row in rows:
        with contextlib.suppress(pytest.skip.Exception):  # measure() reports it
            worker(row, build)  # compiles it
    rows.sort(key=lambda row: row.runs_alone)
    with concurrent.futures.ProcessPoolExecutor(len(rows)) as pool:
        trials = [pool.submit(measure, row, build, options.seconds, i * START_INTERVAL_S) for i, row in enumerate(rows) if not row.runs_alone]
    results = [trial.result() for trial in trials] + [measure(row, build, options.seconds) for row in rows if row.runs_alone]
    for columns, is_down in (COLUMNS, False), (DOWN_COLUMNS, True):
        if table := [[row.title, *(str(result.get(column, "")) for column in columns)]
                     for row, result in zip(rows, results) if result and bool(row.fault) == is_down]:
            print_table(["Situation", *columns], table)


if __name__ == "__main__":
    main()
