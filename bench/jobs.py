#!/usr/bin/python3
"""Measures Jobs in three Python replicas under `election-agent exec`, with the default term. The jobs write to the store's database.

The measurements run side by side, each with its own PostgreSQL server, and take about 7 minutes:

  faults    lost and repeated runs, while replicas are killed and replaced and the database restarts and crashes
  delay     time from the scheduled time to the start of the run, if the replica of the last run was killed 0.3 s earlier
  daily     commits of 20 daily jobs between their runs
  minutely  commits of 20 jobs that run every minute, with four workers per replica

Measure `delay` and `minutely` on an idle machine. Under load, more processes campaign for each run, and a lost campaign can cost a commit.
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
from collections.abc import Iterator

from common import BUILD, ROOT, print_table, wait_for
from harness.postgres import Postgres
from harness.replicas import Replica, Replicas

TERM_S = 15
FAULT_INTERVAL_S = 15
# Different intervals spread the runs over the faults. The shortest leaves time for a retry after a term or a hold-off.
INTERVALS_S = range(45, 80)
# The success is stored one request after the work is complete.
RESULT_WINDOW_S = 1
# Between two renewals and the grace period, a lease is only certain to survive half of its term.
SURVIVABLE_OUTAGE_S = TERM_S / 2
COMMITS_OF_WORK = 2  # that a run makes in the table `runs`

Row = tuple[str, str, str]  # what was measured, the result and the target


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

    def registered_jobs(self) -> int:
        time.sleep(1)
        command = [BUILD / "electctl", "jobs", "--store", self.database.url(), "--key-prefix", "election.ela", "-o", "json"]
        return len(json.loads(subprocess.run(command, capture_output=True, timeout=60).stdout or "{}").get("jobs", []))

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
def deployed(schedules: dict[str, str], workers: int = 1, run_seconds: float = 0) -> Iterator[Service]:
    with tempfile.TemporaryDirectory() as directory, Postgres(autovacuum="off") as database:
        database.start().sql("CREATE TABLE runs (job text, scheduled bigint, replica int, started float8, finished float8)", user="app")
        with Replicas(pathlib.Path(directory), [sys.executable, "-B", ROOT / "bench/jobs_service.py"], database.url(), DATABASE=database.url(),
                      PYTHONPATH=ROOT / "clients/python/src", SCHEDULES=json.dumps(schedules), WORKERS=workers, RUN_SECONDS=run_seconds) as replicas:
            service = Service(database, replicas, workers)
            for _ in range(3):
                service.add()
            wait_for(lambda: service.registered_jobs() == len(schedules), "the jobs to be registered", 60)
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
    return [("Delay after a replica is killed just before the run, p50 (s)", f"{statistics.median(delays):.2f}", "0.35"),
            (f"The same, slowest of {len(delays)} (s)", f"{max(delays):.2f}", "")]


def commits(service: Service, minutes: int) -> int:
    """Counts every transaction that writes. An agent without candidates writes nothing, so there is no idle rate to subtract."""
    next_id = "SELECT pg_snapshot_xmax(pg_current_snapshot())"
    first = int(service.database.sql(next_id))
    time.sleep(minutes * 60)
    return int(service.database.sql(next_id)) - first


def daily(options: argparse.Namespace) -> list[Row]:
    hour = (time.gmtime().tm_hour + 12) % 24
    with deployed({f"job-{n}": f"{n} {hour} * * *" for n in range(20)}) as service:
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
    measurements = {measure.__name__: measure for measure in (faults, delay, daily, minutely)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=measurements, default=list(measurements), help="measurements to run")
    parser.add_argument("--times", type=int, default=200, help="scheduled times of `faults`")
    parser.add_argument("--kills", type=int, default=20, help="samples of `delay`")
    parser.add_argument("--minutes", type=int, default=5, help="duration of `daily` and `minutely`; an idle job is checked every 5 minutes")
    options = parser.parse_args()
    if min(options.times, options.kills, options.minutes) < 1:
        parser.error("--times, --kills and --minutes must be at least 1")
    with concurrent.futures.ProcessPoolExecutor(len(options.only)) as pool:
        results = [pool.submit(measurements[name], options) for name in options.only]
    print_table(["", "Result", "Target"], [row for result in results if not result.exception() for row in result.result()])
    for result in results:
        result.result()  # reports a failed measurement


if __name__ == "__main__":
    main()
