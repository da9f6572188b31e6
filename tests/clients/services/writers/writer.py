"""A service whose work writes to PostgreSQL. tests/integration/harness/writers.py describes it."""
import contextlib
import logging
import os
import signal
import time

import psycopg2
from election_agent import Election, Shards


def work(name, lease):
    with contextlib.closing(psycopg2.connect(os.environ["DATABASE"])) as database:
        database.autocommit = True
        step = int(lease.read_checkpoint() or 0)
        is_last = False
        while not is_last:
            if is_last := lease.wait(0.1):
                time.sleep(0.5)
            step += 1
            row = (str(name), lease.fencing_token, os.environ["REPLICA"], step)
            database.cursor().execute("INSERT INTO work VALUES (%s, %s, %s, %s)", row)
            lease.write_checkpoint(str(step))


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
logging.basicConfig(level=logging.WARNING)
term = int(os.environ["TERM_MS"]) / 1000
election, shards = Election("scheduler", term=term), Shards("tenants", 3, term=term, fail_back_delay=600)
election.supervise(lambda lease: work("scheduler", lease))
shards.supervise(work)
os.write(1, b"started\n")
signal.sigwait([signal.SIGTERM])
election.close()
shards.close()
