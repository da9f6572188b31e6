#!/usr/bin/python3
"""Measures how long three new replicas need to hold 64 shards, after a day during which a PostgreSQL transaction stayed open.

The day is simulated: each shard's row gets the old versions that its renewals would have left, one for every 5 s.
"""
import argparse
import contextlib
import os
import pathlib
import subprocess
import sys
import time

from common import BUILD, ROOT
from harness.postgres import Postgres, program
from harness.program import Program

SHARDS, REPLICAS = 64, 3
RENEWAL_S = 5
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
RENEWALS = """ALTER TABLE election.ela_records DROP CONSTRAINT ela_records_pkey;
DO $$DECLARE rows tid[] := ARRAY(SELECT ctid FROM election.ela_records WHERE key LIKE 'election/%%'); BEGIN
  FOR i IN 1..%d LOOP
    WITH renewed AS (UPDATE election.ela_records SET version = (3 + i %% 2)::text::xid8 WHERE ctid = ANY (rows) RETURNING ctid)
    SELECT array_agg(ctid) INTO rows FROM renewed;
  END LOOP;
END$$;
ALTER TABLE election.ela_records ADD PRIMARY KEY (key);
VACUUM ANALYZE election.ela_records"""


def count_held(replicas: list[Program]) -> int:
    return sum(replica.output.count("started ") - replica.output.count("stopped ") for replica in replicas)


def deploy(build: pathlib.Path, url: str, limit_s: float) -> tuple[int, float]:
    """Returns the number of shards that new replicas hold, and how long that took."""
    env = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "clients/python/src"), "EA_STORE": url, "EA_KEY_PREFIX": "election.ela"}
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
            psql = stack.enter_context(subprocess.Popen([program("psql"), "-XqAt", server.url()], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            assert psql.stdin and psql.stdout
            print("BEGIN; SELECT pg_current_xact_id();", file=psql.stdin, flush=True)
            psql.stdout.readline()
            server.sql(RENEWALS % (options.hours * 3600 / RENEWAL_S))
            size = server.sql("SELECT pg_size_pretty(pg_total_relation_size('election.ela_records'))")
            held, seconds = deploy(build.resolve(), server.url(), options.limit)
        print(f"{build}: {held} of {SHARDS} shards after {seconds:.1f} s with a table of {size}, and {healthy_s:.1f} s with a new one", flush=True)
        misses += held < SHARDS or seconds > TARGET_S
    return 1 if misses else 0


if __name__ == "__main__":
    sys.exit(main())
