"""The service of jobs.py. Each call of a job adds a row to the table `runs`, and sets `finished` when its work is complete."""
import contextlib
import datetime
import functools
import json
import logging
import os
import signal
import time

import psycopg2
from election_agent import Jobs, Lease

REPLICA = int(os.environ["REPLICA"])


def execute(statement: str, *values: object) -> None:
    with contextlib.closing(psycopg2.connect(os.environ["DATABASE"], connect_timeout=5)) as database:
        database.autocommit = True
        database.cursor().execute(statement, values)


def work(job: str, lease: Lease, scheduled_at: datetime.datetime) -> None:
    if os.environ["IGNORE_LEASE"]:
        lease = Lease(0)  # is never canceled
    started = time.time()
    execute("INSERT INTO runs VALUES (%s, %s, %s, %s)", job, scheduled_at.timestamp(), REPLICA, started)
    lease.wait(float(os.environ["RUN_SECONDS"]))
    # A statement can commit although its connection fails. Failing then would repeat complete work, which is not the library's fault.
    while lease.is_valid():
        with contextlib.suppress(psycopg2.OperationalError):
            return execute("UPDATE runs SET finished = %s WHERE job = %s AND started = %s", time.time(), job, started)
        lease.wait(0.2)


def serve(workers: int) -> None:
    """Each process starts the next one, and forwards SIGTERM to it."""
    child = os.fork() if workers > 1 else None
    if child == 0:
        return serve(workers - 1)
    with Jobs(name=f"replica-{REPLICA}") as jobs:
        for job, schedule in json.loads(os.environ["SCHEDULES"]).items():
            jobs.add(job, schedule, functools.partial(work, job))
        jobs.supervise()
        os.write(1, b"worker started\n")
        signal.sigwait([signal.SIGTERM])
        if child:
            os.kill(child, signal.SIGTERM)
    if child:
        os.waitpid(child, 0)


if __name__ == "__main__":
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    logging.basicConfig(level=logging.WARNING, format="%(created).3f %(message)s")
    serve(int(os.environ["WORKERS"]))
