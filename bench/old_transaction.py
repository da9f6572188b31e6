#!/usr/bin/env python3
"""Measures how long three new replicas need to hold 64 shards, after a day during which a PostgreSQL transaction stayed open.

The day is simulated: each shard's row gets the old versions that its renewals would have left, one for every 5 s.
The rows of 180 waiting candidates in other elections get one for every 10 s.
"""
import argparse
import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile
import time

from common import BUILD, ROOT
from harness.agent import Agent
from harness.postgres import Postgres, program
from harness.program import Program, wait_for
from harness.rest_calls import campaign

SHARDS, REPLICAS = 64, 3
ELECTIONS, WAITERS = 20, 9
RENEWAL_S, REPORT_S = 5, 10
TARGET_S = 30
REPLICA = f"""import os, signal
from election_agent import Shards
def work(shard, lease):
    os.write(1, b"started %d\\n" % shard)
    lease.wait()
    os.write(1, b"stopped %d\\n" % shard)
shards = Shards("orders", {SHARDS})
shards.close_on(signal.SIGTERM)
shards.run(work)"""
# An update by key would itself walk all earlier versions, so the rows are updated by address and indexed afterward.
UPDATES = """DO $$DECLARE rows tid[] := ARRAY(SELECT ctid FROM election.ela_records WHERE key LIKE '%s'); BEGIN
  FOR i IN 1..%d LOOP
    WITH renewed AS (UPDATE election.ela_records SET version = (3 + i %% 2)::text::xid8 WHERE ctid = ANY (rows) RETURNING ctid)
    SELECT array_agg(ctid) INTO rows FROM renewed;
  END LOOP;
END$$"""
WAITER_KEYS = "alive//%task-%"


def add_waiters(server: Postgres) -> None:
    """Their rows are dated in the future, so that the sweep keeps them, as it does while the candidates wait."""
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        agent = Agent(directory, DRIVER=None, EMBEDDED_PATH=None, STORE=server.url()).start()
        stack.callback(agent.stop)
        for election in range(ELECTIONS):
            for replica in range(1 + WAITERS):
                campaign(agent, f"task-{election}", f"web-{replica}.3bb082905db6", 60000)
                time.sleep(0.01)  # An agent reports at most 200 candidates per second.
        count = f"SELECT count(*) FROM election.ela_records WHERE key LIKE '{WAITER_KEYS}'"
        wait_for(lambda: int(server.sql(count)) == ELECTIONS * WAITERS, "the rows of the candidates")
    server.sql(f"UPDATE election.ela_records SET written = now() + interval '1 day' WHERE key LIKE '{WAITER_KEYS}'")


def add_old_versions(server: Postgres, seconds: float) -> None:
    server.sql("ALTER TABLE election.ela_records DROP CONSTRAINT ela_records_pkey")
    for keys, interval_s in ("election/%orders%", RENEWAL_S), (WAITER_KEYS, REPORT_S):
        server.sql("SET enable_seqscan = off;" + UPDATES % (keys, seconds / interval_s))
    server.sql("ALTER TABLE election.ela_records ADD PRIMARY KEY (key); VACUUM ANALYZE election.ela_records")


def count_held(replicas: list[Program]) -> int:
    return sum(replica.output.count("started ") - replica.output.count("stopped ") for replica in replicas)


def deploy(build: pathlib.Path, url: str, limit_s: float) -> tuple[int, float]:
    """Returns the number of shards that new replicas hold, and how long that took."""
    env = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "clients/python/src"), "EA_STORE": url}
    began = time.monotonic()
    replicas = [Program().run(build / "election-agent", "exec", "--", sys.executable, "-c", REPLICA, env=env) for _ in range(REPLICAS)]
    while count_held(replicas) < SHARDS and time.monotonic() < began + limit_s:
        time.sleep(0.1)
    result = count_held(replicas), time.monotonic() - began
    for replica in replicas:
        replica.process.terminate()
    for replica in replicas:
        replica.ended(120)
    return result


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=pathlib.Path, nargs="+", default=[BUILD], help="the builds to measure, one after the other")
    parser.add_argument("--hours", type=float, default=24, help="the age of the transaction")
    parser.add_argument("--limit", type=float, default=60, help="seconds after which a measurement ends")
    options = parser.parse_args()
    misses = 0
    for build in options.build:
        with contextlib.ExitStack() as stack:
            server = stack.enter_context(Postgres(shared_buffers="128MB", max_wal_size="1GB")).start()
            _, healthy_s = deploy(build.resolve(), server.url(), options.limit)
            add_waiters(server)
            psql = stack.enter_context(subprocess.Popen([program("psql"), "-XqAt", server.url()], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            assert psql.stdin and psql.stdout
            print("BEGIN; SELECT pg_current_xact_id();", file=psql.stdin, flush=True)
            psql.stdout.readline()
            add_old_versions(server, options.hours * 3600)
            size = server.sql("SELECT pg_size_pretty(pg_total_relation_size('election.ela_records'))")
            held, seconds = deploy(build.resolve(), server.url(), options.limit)
        print(f"{build}: {held} of {SHARDS} shards after {seconds:.1f} s with a table of {size}, and {healthy_s:.1f} s with a new one", flush=True)
        misses += held < SHARDS or seconds > TARGET_S
    return 1 if misses else 0


if __name__ == "__main__":
    sys.exit(main())
