#!/usr/bin/env python3
"""Measures Jobs in three Python replicas under `election-agent exec`, with the default term. The jobs write to the store's database.

The measurements run side by side, each with its own PostgreSQL servers, and take about 9 minutes:

  faults    lost and repeated runs, while replicas are killed and replaced and the database restarts and crashes
  outage    completed runs of a function that ignores its lease, if the database is down for 20 s during the run
  pooled    the same through PgBouncer, in transaction mode and otherwise with its defaults
  delay     time from the scheduled time to the start of the run, if the replica of the last run was killed 0.3 s earlier
  takeover  time from a kill just after the start of a run to the start of the next attempt
  request   time from the start of `electctl jobs run` to the start of the run
  memory    memory of the thread that renews leases while Node.js's event loop is blocked, with 200 runs
  daily     commits of 20 daily jobs between their runs
  minutely  commits of 20 jobs that run every minute, with four workers per replica

These two follow one at a time, with one process of each library, and take about 17 minutes:

  scale     cost of a `put`, an idle minute and a time at which all jobs are due, with 300 and 3,000 jobs
  lock      requests, time and CPU time of `try_run`, through a shared agent

Measure the times and `minutely` on an idle machine. Under load, more processes campaign for each run, and a lost campaign can cost a commit.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import dataclasses
import itertools
import json
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

from common import BUILD, ROOT, print_table, wait_for
from harness import sdk
from harness.postgres import PgBouncer, Postgres
from harness.replicas import Replica, Replicas
from jobs_scale import LIBRARIES, Row, lock, scale

TERM_S = 15
FAULT_INTERVAL_S = 15
# Different intervals spread the runs over the faults. The shortest leaves time for a retry after a term or a hold-off.
INTERVALS_S = range(45, 80)
# The success is stored one request after the work is complete.
RESULT_WINDOW_S = 1
# Between two renewals and the grace period, a lease is only certain to survive half of its term.
SURVIVABLE_OUTAGE_S = TERM_S / 2
OUTAGE_S = 20
LONG_RUN_S = 75  # outlasts the outage, PgBouncer's server_login_retry and a hold-off
COMMITS_OF_WORK = 2  # that a run makes in the table `runs`


@dataclasses.dataclass
class Run:
    job: str
    scheduled: int
    replica: int
    started: float
    finished: float | None


def sleep_until(at: float) -> None:
    time.sleep(max(at - time.time(), 0))


@dataclasses.dataclass
class Service:
    database: Postgres
    replicas: Replicas
    workers: int
    killed: dict[int, float] = dataclasses.field(default_factory=dict)  # the time, by replica
    outages: list[tuple[float, float]] = dataclasses.field(default_factory=list)

    def add(self) -> None:
        replica = self.replicas.add()
        replica.wait_for(lambda: replica.output.count("worker started") == self.workers, "the replica to start", 60)

    def runs(self) -> list[Run]:
        return [Run(**json.loads(line)) for line in self.database.sql("SELECT row_to_json(runs) FROM runs ORDER BY started").splitlines()]

    def command(self, *words: str) -> list[str]:
        return [str(BUILD / "electctl"), "jobs", *words, "--store", self.database.url()]

    def job_states(self) -> list[str]:
        time.sleep(1)
        output = subprocess.run(self.command("-o", "json"), capture_output=True, timeout=60).stdout
        return [job["state"] for job in json.loads(output or "{}").get("jobs", [])]

    def wait_for_runs(self, condition: Callable[[list[Run]], object], what: str) -> list[Run]:
        def poll() -> list[Run] | None:
            time.sleep(0.5)
            return runs if condition(runs := self.runs()) else None

        return wait_for(poll, what, 3 * LONG_RUN_S)

    def last_runner(self) -> Replica:
        replicas = [self.replicas.all[run.replica] for run in reversed(self.runs())] + self.replicas.all
        return next(replica for replica in replicas if replica.running())

    def kill(self, replica: Replica, at: float = 0) -> None:
        """Kills its agent too, as the loss of a container does."""
        helpers = replica.helpers()
        sleep_until(at)
        os.killpg(replica.pid, signal.SIGKILL)
        self.killed[self.replicas.all.index(replica)] = time.time()
        for pid in helpers:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        replica.ended()

    def kill_and_replace(self) -> None:
        self.kill(self.last_runner())
        self.add()

    def roll_out(self) -> None:
        for replica in self.replicas.running:
            self.add()
            replica.signal(signal.SIGTERM)
            if replica.ended(60) != 0:
                raise SystemExit(f"a replica failed during a rollout:\n{replica.output}")

    def crash_database(self) -> None:
        began = time.time()
        self.database.crash()
        self.outages.append((began, time.time()))

    def restart_database(self) -> None:
        began = time.time()
        self.database.shut_down()
        time.sleep(2)
        self.database.start()
        self.outages.append((began, time.time()))

    def may_repeat(self, run: Run) -> bool:
        """Whether the lease of this complete run can have ended before its success was stored, which is the documented limit."""
        stored_by = run.finished + RESULT_WINDOW_S
        outages = [(began, ended) for began, ended in self.outages if began < stored_by and ended > run.started]
        stored_by = max([stored_by, *(ended + RESULT_WINDOW_S for _, ended in outages)])
        return self.killed.get(run.replica, stored_by) < stored_by or any(ended - began > SURVIVABLE_OUTAGE_S for began, ended in outages)


@contextlib.contextmanager
def deployed(schedules: dict[str, str], workers: int = 1, run_seconds: float = 0, ignore_lease: bool = False, pooled: bool = False) -> Iterator[Service]:
    with tempfile.TemporaryDirectory() as directory, Postgres(autovacuum="off") as database, PgBouncer(database, pool_mode="transaction") as pooler:
        database.start().sql("CREATE TABLE runs (job text, scheduled bigint, replica int, started float8, finished float8)", user="app")
        store = (pooler.start() if pooled else database).url()
        with Replicas(pathlib.Path(directory), [sys.executable, "-B", ROOT / "bench/jobs_service.py"], store, DATABASE=database.url(),
                      PYTHONPATH=ROOT / "clients/python/src", SCHEDULES=json.dumps(schedules), WORKERS=workers, RUN_SECONDS=run_seconds,
                      IGNORE_LEASE="1" if ignore_lease else "") as replicas:
            service = Service(database, replicas, workers)
            for _ in range(3):
                service.add()
            wait_for(lambda: len(service.job_states()) == len(schedules), "the jobs to be registered", 60)
            yield service


def faults(options: argparse.Namespace) -> list[Row]:
    with deployed({f"job-{seconds}": f"@every {seconds}s" for seconds in INTERVALS_S}, run_seconds=2) as service:
        times = ((f"job-{seconds}", at) for at in itertools.count(int(time.time()) + 1) for seconds in INTERVALS_S if at % seconds == 0)
        expected = list(itertools.islice(times, options.times))
        end = expected[-1][1]
        kinds = itertools.cycle([service.kill_and_replace, service.roll_out, service.crash_database, service.restart_database])
        count = 0
        while time.time() < end:
            began = time.time()
            next(kinds)()
            count += 1
            sleep_until(began + FAULT_INTERVAL_S)
        sleep_until(end + 2 * TERM_S)  # for the last retries and repetitions
        runs = service.runs()
        complete = collections.defaultdict(list)
        for run in runs:
            if run.finished:
                complete[run.job, run.scheduled].append(run)
        lost = [key for key in expected if not complete[key]]
        repeated = [run for key in expected for run in complete[key][:-1]]
        unexplained = [run for run in repeated if not service.may_repeat(run)]
        if lost or unexplained:
            print(f"lost: {lost}\nrepeated: {unexplained}\nkills: {service.killed}\noutages: {service.outages}",
                  *(replica.output for replica in service.replicas.all), sep="\n", file=sys.stderr)
    interrupted = sum(not run.finished and (run.job, run.scheduled) in expected for run in runs)
    return [(f"Runs lost in {len(expected)} scheduled times, with {count} faults", str(len(lost)), "0"),
            ("Runs repeated outside the documented limits", str(len(unexplained)), "0"),
            ("Runs repeated within those limits", str(len(repeated) - len(unexplained)), ""),
            ("Attempts that a fault interrupted", str(interrupted), "")]


def distant_schedule(minute: int = 0) -> str:
    return f"{minute} {(time.gmtime().tm_hour + 12) % 24} * * *"


def one_time_schedule() -> str:
    """Its time comes when the replicas have started, and the next follows in hours."""
    return next(f"@every {n}s" for at in itertools.count(int(time.time()) + 20) for n in range(7200, 80000) if at % n == 0)


def trials(options: argparse.Namespace, trial: Callable[[int], float]) -> list[float]:
    with concurrent.futures.ThreadPoolExecutor(options.parallel) as pool:
        return list(pool.map(trial, range(options.trials)))


def runs_after_outage(options: argparse.Namespace, pooled: bool) -> list[Row]:
    def trial(number: int) -> int:
        """Restarts and crashes alternate, and begin at different times between two renewals."""
        with deployed({"job": one_time_schedule()}, run_seconds=LONG_RUN_S, ignore_lease=True, pooled=pooled) as service:
            run = service.wait_for_runs(bool, "the run")[0]
            sleep_until(run.started + 1 + TERM_S / 3 * number / options.trials)
            service.database.shut_down(signal.SIGQUIT if number % 2 else signal.SIGINT)
            time.sleep(OUTAGE_S)
            service.database.start()
            sleep_until(run.started + LONG_RUN_S)
            wait_for(lambda: service.job_states() == ["ok"], "the success to be stored", 3 * LONG_RUN_S)
            runs = service.wait_for_runs(lambda runs: all(run.finished for run in runs), "all runs to complete")
            if len(runs) != 1:
                print(f"trial {number}: {runs}", *(replica.output + replica.agent_log for replica in service.replicas.all), sep="\n", file=sys.stderr)
            return len(runs)

    what = f"Completed runs if the database is down for {OUTAGE_S} s during a run{', through PgBouncer' if pooled else ''}"
    return [(what, ", ".join(map(str, trials(options, trial))), "1 in each trial")]


def outage(options: argparse.Namespace) -> list[Row]:
    return runs_after_outage(options, pooled=False)


def pooled(options: argparse.Namespace) -> list[Row]:
    return runs_after_outage(options, pooled=True)


def delay_rows(what: str, delays: list[float], target: str) -> list[Row]:
    return [(f"{what}, p50 (s)", f"{statistics.median(delays):.2f}", target), (f"The same, slowest of {len(delays)} (s)", f"{max(delays):.2f}", "")]


def delay(options: argparse.Namespace) -> list[Row]:
    interval, delays = 5, []
    with deployed({"job": f"@every {interval}s"}) as service:
        for _ in range(options.kills):
            at = (int(time.time() + 1) // interval + 1) * interval
            sleep_until(at - 1)
            service.kill(service.last_runner(), at - 0.3)
            sleep_until(at + 1)  # polling would compete with the run
            runs = wait_for(lambda: [run for run in service.runs() if run.scheduled >= at], "the run", 60)
            delays.append(runs[0].started - at)
            service.add()
    return delay_rows("Delay after a replica is killed just before the run", delays, "0.35")


def takeover(options: argparse.Namespace) -> list[Row]:
    def trial(_: int) -> float:
        with deployed({"job": one_time_schedule()}, run_seconds=LONG_RUN_S) as service:
            runner = service.wait_for_runs(bool, "the run")[0].replica
            service.kill(service.replicas.all[runner])
            time.sleep(TERM_S)
            return service.wait_for_runs(lambda runs: len(runs) > 1, "the next attempt")[1].started - service.killed[runner]

    return delay_rows("Delay after a replica is killed during the run", trials(options, trial), "16")


def request(options: argparse.Namespace) -> list[Row]:
    delays = []
    with deployed({"job": distant_schedule()}) as service:
        for number in range(options.trials):
            time.sleep(3)  # until no replica is about to check the job anyway
            began = time.time()
            subprocess.run(service.command("run", "job"), capture_output=True, check=True, timeout=60)
            delays.append(service.runs()[number].started - began)
    return delay_rows("Delay from `electctl jobs run` to the run", delays, "1")


def memory(options: argparse.Namespace) -> list[Row]:
    def resident_mib(*arguments: str) -> float:
        with Postgres() as database:
            command = [BUILD / "election-agent", "exec", f"--store={database.start().url()}", "--", *program, *arguments]
            return int(sdk.execute(*command, cwd=ROOT)) / 2**20

    program = sdk.program("typescript", ROOT / "bench/jobs_memory.mjs")
    added = statistics.median(resident_mib() - resident_mib("without-worker") for _ in range(3))
    return [("Memory that Node.js needs to renew 200 leases while its event loop is blocked (MiB)", f"{added:.1f}", "20")]


def commits(service: Service, minutes: int) -> int:
    """Counts every transaction that writes. An agent without candidates writes nothing, so there is no idle rate to subtract."""
    next_id = "SELECT pg_snapshot_xmax(pg_current_snapshot())"
    first = int(service.database.sql(next_id))
    time.sleep(minutes * 60)
    return int(service.database.sql(next_id)) - first


def daily(options: argparse.Namespace) -> list[Row]:
    with deployed({f"job-{n}": distant_schedule(n) for n in range(20)}) as service:
        time.sleep(TERM_S)  # the replicas that lost a registration check again
        rate = commits(service, options.minutes) / (options.minutes * 60)
    return [("Commits/s for 20 daily jobs, between runs", f"{rate:.2g}", "0")]


def minutely(options: argparse.Namespace) -> list[Row]:
    with deployed({f"job-{n}": "* * * * *" for n in range(20)}, workers=4) as service:
        time.sleep((45 - time.time()) % 60)  # so that no run is counted in part
        began = time.time()
        total = commits(service, options.minutes)
        runs = sum(run.scheduled > began and bool(run.finished) for run in service.runs())
        if runs != 20 * options.minutes:
            raise SystemExit(f"expected {20 * options.minutes} runs of the jobs that run every minute, got {runs}")
    rate = (total - COMMITS_OF_WORK * runs) / (options.minutes * 60)
    return [("Commits/s for 20 jobs every minute, with four workers per replica", f"{rate:.2f}", "3")]


def main() -> None:
    measurements = {measure.__name__: measure for measure in (faults, outage, pooled, delay, takeover, request, memory, daily, minutely, scale, lock)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=measurements, default=list(measurements), help="measurements to run")
    parser.add_argument("--times", type=int, default=200, help="scheduled times of `faults`")
    parser.add_argument("--kills", type=int, default=20, help="samples of `delay`")
    parser.add_argument("--trials", type=int, default=10, help="samples of `outage`, `pooled`, `takeover` and `request`")
    parser.add_argument("--parallel", type=int, default=2, help="concurrent trials of `outage`, `pooled` and `takeover`")
    parser.add_argument("--minutes", type=int, default=5, help="duration of `daily` and `minutely`; an idle job is checked every 5 minutes")
    parser.add_argument("--libraries", nargs="+", choices=LIBRARIES, default=LIBRARIES, help="libraries of `scale` and `lock`")
    parser.add_argument("--idle", type=int, default=60, help="seconds for which `scale` measures an idle process")
    options = parser.parse_args()
    if min(options.times, options.kills, options.trials, options.parallel, options.minutes, options.idle) < 1:
        parser.error("--times, --kills, --trials, --parallel, --minutes and --idle must be at least 1")
    alone = [name for name in options.only if name in ("scale", "lock")]
    results = []
    for names in filter(None, [[name for name in options.only if name not in alone], *([name] for name in alone)]):
        with concurrent.futures.ProcessPoolExecutor(len(names)) as pool:
            results += [pool.submit(measurements[name], options) for name in names]
    print_table(["", "Result", "Target"], [row for result in results if not result.exception() for row in result.result()])
    for result in results:
        result.result()  # reports a failed measurement


if __name__ == "__main__":
    main()
