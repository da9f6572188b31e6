"""Failing notifications, old transactions and deleted rows, which must not stop elections."""
import concurrent.futures
import contextlib
import os
import signal
import subprocess

import pytest

from harness.events import Events
from harness.postgres import PgBouncer, Postgres, program
from harness.program import wait_for
from harness.replicated import Endpoint
from harness.rest_calls import campaign, extend, resign, says
from test_postgres import LONG, on, prefix  # noqa: F401
from test_postgres_clients import electctl, findings, job_runs
from test_postgres_faults import primary  # noqa: F401
from test_postgres_hosts import url_of
from test_postgres_logged_epoch import replicate_synchronously

FAILING, RESUMED = "PostgreSQL notifications fail", "PostgreSQL notifications work again"
POLLING_ONLY = "election_agent_store_polling_only"


class Censor(Endpoint):
    """While `is_active`, a message with `word` fails with the SQLSTATE, or else loses its connection."""

    def __init__(self, target, word, sqlstate):
        self.word, self.sqlstate, self.is_active = word.encode(), sqlstate, False
        super().__init__(target)
        self.url = url_of(self) + "?sslmode=disable&gssencmode=disable"

    def relay(self, data, source, sink):
        if self.is_active and data.startswith(b"Q") and self.word in data:
            if self.sqlstate is None:
                raise ConnectionResetError
            query = f"DO $$BEGIN RAISE 'injected error' USING ERRCODE = '{self.sqlstate}'; END$$\0".encode()
            data = b"Q" + (len(query) + 4).to_bytes(4, "big") + query
        sink.sendall(data)


@pytest.fixture
def censor(request, primary):  # noqa: F811
    def make(word, sqlstate):
        endpoint = Censor(primary, word, sqlstate)
        request.addfinalizer(endpoint.stop)
        return endpoint

    return make


def elect_and_observe(clock, agent, observer, election):
    with Events(observer, f"/election/default/{election}/events") as events:
        events.wait(f"vacant {election}")
        assert clock.call(campaign, agent, election, "a", LONG)[1]["elected"]
        assert clock.call(extend, agent, election, "a", LONG)[0] == 200
        clock.wait_for(lambda: f"elected {election} a" in events.words(), "the event", 15)


@pytest.mark.parametrize("word, sqlstate, fix", [
    ("LISTEN", "58P01", "pg_notification_queue_usage"),
    pytest.param("pg_notify", "54000", "end the transaction of the listener", marks=pytest.mark.thorough),
    pytest.param("LISTEN", "0A000", "also in any proxy", marks=pytest.mark.thorough),
    pytest.param("LISTEN", None, "also in any proxy", marks=pytest.mark.thorough),
], ids=["listen-bug", "full-queue", "unsupported", "disconnection"])
def test_elections_continue_while_notifications_fail(clock, on, prefix, censor, word, sqlstate, fix):  # noqa: F811
    link = censor(word, sqlstate)
    link.is_active = True
    one, two = on(link.url).start(clock=clock), on(link.url).start(clock=clock)
    monitor = on(link.url).as_monitor().start(clock=clock)
    elect_and_observe(clock, one, two, "first")
    clock.wait_for(lambda: says(one, FAILING, fix) and one.metric(POLLING_ONLY) == 1, "the warning")
    assert clock.call(job_runs, link.url, "--key-prefix", prefix) and monitor.ready()
    report = clock.call(findings, link.url, "--key-prefix", prefix)
    assert report.count("wrong: ") == 1 and "wrong: notifications fail" in report and fix in report

    clock.advance(130, step=1)
    assert one.output.count(FAILING) == 1 and (sqlstate is None or not says(one, "PostgreSQL is unavailable"))
    link.is_active = False
    clock.wait_for(lambda: says(one, RESUMED) and one.metric(POLLING_ONLY) == 0, "notifications", 75, step=1)
    assert "wrong" not in clock.call(findings, link.url, "--key-prefix", prefix)

    link.is_active = True
    link.disconnect(*link.sockets)
    clock.wait_for(lambda: one.output.count(FAILING) == 2 or extend(one, "second", "a")[0] == 404, "the reconnection")
    clock.advance(10)
    elect_and_observe(clock, one, two, "second")
    clock.wait_for(lambda: one.output.count(FAILING) == 2, "the second warning")


@pytest.mark.parametrize("pooled", [False, pytest.param(True, marks=pytest.mark.thorough)], ids=["direct", "pooled"])
def test_a_leader_change_succeeds_when_notify_begins_to_fail(clock, primary, on, pooled):  # noqa: F811
    with PgBouncer(primary) as pooler:
        url = (pooler.start() if pooled else primary).url()
        one, two = on(url).start(), on(url).start()
        clock.advance(3)
        primary.sql("REVOKE EXECUTE ON FUNCTION pg_notify FROM PUBLIC")
        elect_and_observe(clock, one, two, "job")
        clock.wait_for(lambda: says(one, FAILING, "permission denied for function pg_notify"), "the warning")
        assert resign(one, "job", "a")[0] == 200 and not says(one, "PostgreSQL is unavailable")


def test_an_unrelated_error_is_not_blamed_on_notifications(clock, on, censor):  # noqa: F811
    link = censor("election/default/job", "53100")
    agent = on(link.url).start()
    link.is_active = True
    assert clock.call(campaign, agent, "job", "a", LONG)[0] == 412
    link.is_active = False
    clock.wait_for(lambda: campaign(agent, "job", "a", LONG)[1].get("elected"), "the recovery")
    clock.advance(10)
    assert not says(agent, "notifications fail") and agent.metric(POLLING_ONLY) == 0


@pytest.mark.thorough
def test_doctor_does_not_blame_permissions_for_a_stalled_commit(primary):  # noqa: F811
    primary.sql("CREATE TABLE orders ()")
    with Postgres(primary).start() as standby, concurrent.futures.ThreadPoolExecutor() as pool:
        replicate_synchronously(primary)
        receiver = int(standby.sql("SELECT pid FROM pg_stat_wal_receiver"))
        os.kill(receiver, signal.SIGSTOP)
        try:
            pool.submit(primary.sql, "BEGIN; INSERT INTO orders DEFAULT VALUES; NOTIFY orders; COMMIT")
            wait_for(lambda: primary.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'") == "1", "the commit")
            report = findings(primary.url())
        finally:
            os.kill(receiver, signal.SIGCONT)
    assert "another session's commit is slow" in report and "allow LISTEN" not in report, report


# --- old transactions ---

@contextlib.contextmanager
def transaction(url, statement):
    """Yields the process ID of a session that has run the statement, and stays in its transaction."""
    with subprocess.Popen([program("psql"), "-XqAt", url], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as psql:
        print(f"BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT pg_backend_pid(), {statement};", file=psql.stdin, flush=True)
        yield psql.stdout.readline().split("|")[0]


@pytest.mark.parametrize("database, statement, is_reported", [
    ("app", "1", True),
    pytest.param("postgres", "pg_current_xact_id()", True, marks=pytest.mark.thorough),
    pytest.param("postgres", "1", False, marks=pytest.mark.thorough),
], ids=["reader", "writer-elsewhere", "reader-elsewhere"])
def test_doctor_names_an_old_transaction(clock, primary, database, statement, is_reported):  # noqa: F811
    with transaction(primary.url(database), statement) as pid:
        assert job_runs(primary.url()) and "ok: the oldest snapshot" in findings(primary.url())
        clock.step_wall(3700)
        report = findings(primary.url())
    assert (f"held by a transaction of process {pid}, open for 01:0" in report) == is_reported and "wrong" not in report


@pytest.mark.thorough
def test_doctor_names_the_transaction_of_another_role_without_its_age(primary):  # noqa: F811
    with transaction(primary.url(user="postgres"), "pg_current_xact_id()") as pid:
        primary.sql("DO $$BEGIN FOR i IN 1..100001 LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END$$")
        assert f"held by a transaction of process {pid}; every renewal" in findings(primary.url())


def test_a_request_does_not_visit_old_row_versions(primary, on, prefix):  # noqa: F811
    versions = 2000

    def entries_read():
        """A session reports its statistics when it ends."""
        wait_for(lambda: primary.sql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'") == "0", "the end of the session")
        return int(primary.sql(f"SELECT idx_tup_read FROM pg_stat_user_indexes WHERE indexrelname = '{prefix}_records_pkey'"))

    agent = on(primary.url()).start()
    assert campaign(agent, "job", "a", LONG)[1]["elected"]
    with transaction(primary.url(user="postgres"), "pg_current_xact_id()"):
        for _ in range(versions):
            assert extend(agent, "job", "a", LONG)[0] == 200
        agent.stop()
        assert entries_read() < 20 * versions


def test_the_sweep_does_not_read_a_page_once_for_each_candidate(primary, on, prefix):  # noqa: F811
    table, candidates = f"{prefix}_records", 40

    def pages_read():
        wait_for(lambda: primary.sql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'") == "0", "the end of the session")
        return int(primary.sql(f"SELECT heap_blks_hit + heap_blks_read FROM pg_statio_user_tables WHERE relname = '{table}'"))

    on(primary.url()).start().stop()
    with transaction(primary.url(user="postgres"), "pg_current_xact_id()"):
        primary.sql(f"""
            SET search_path = election, public;
            INSERT INTO {table} SELECT (jsonb_populate_record(r, jsonb_build_object('key', 'alive/' || i))).*
              FROM {table} r, generate_series(1, {candidates}) i WHERE key = 'store/id';
            DO $$BEGIN FOR i IN 1..300 LOOP
              UPDATE {table} SET version = (3 + i % 2)::text::xid8 WHERE key LIKE 'alive/%';
            END LOOP; END$$;
            ANALYZE {table}""", user="app")
        pages, before = int(primary.sql(f"SELECT relpages FROM pg_class WHERE relname = '{table}'")), pages_read()
        on(primary.url()).start().stop()
        assert 100 < pages <= pages_read() - before < 10 * pages


@pytest.mark.thorough
def test_batches_shrink_after_a_timeout_and_grow_again(primary, on, prefix):  # noqa: F811
    agent, shards = on(primary.url()).start(), [f"shard-{i}" for i in range(64)]
    for shard in shards:
        assert campaign(agent, shard, "a", LONG)[1]["elected"] and resign(agent, shard, "a")[0] == 200
    # The second update ends as a statement timeout does. The first and the third are slow, so that the queue fills.
    primary.sql(f"""
        CREATE SEQUENCE updates; CREATE TABLE batches (id xid8); GRANT ALL ON updates, batches TO app;
        CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
            CASE nextval('public.updates')
            WHEN 1, 3 THEN PERFORM pg_sleep(1.5);
            WHEN 2 THEN RAISE 'canceling statement due to statement timeout' USING ERRCODE = 'query_canceled';
            ELSE INSERT INTO public.batches VALUES (pg_current_xact_id());
            END CASE;
            RETURN NEW;
        END$$;
        CREATE TRIGGER record BEFORE UPDATE ON election.{prefix}_records FOR EACH ROW WHEN (NEW.key LIKE 'election/%')
        EXECUTE FUNCTION record()""")

    def acquire(shard):
        wait_for(lambda: campaign(agent, shard, "b", LONG)[1].get("elected"), f"the lease of {shard}")

    with concurrent.futures.ThreadPoolExecutor(len(shards)) as pool:
        first = pool.submit(acquire, shards[0])
        wait_for(lambda: primary.sql("SELECT is_called FROM updates") == "t", "the first update")
        list(pool.map(acquire, shards[1:]))
        first.result()
    sizes = [int(size) for size in primary.sql("SELECT count(*) FROM batches GROUP BY id ORDER BY id").split()]
    assert sizes[0] <= 8 < max(sizes) and all(size <= 8 << i for i, size in enumerate(sizes)), sizes


# --- deleted rows ---

@pytest.mark.parametrize("role", ["monitor", pytest.param("agent", marks=pytest.mark.repetition)])
def test_a_deleted_job_is_no_longer_listed(clock, primary, on, prefix, role):  # noqa: F811
    for name in "deleted", "kept":
        assert electctl("run", "--store", primary.url(), "--key-prefix", prefix, "--once-per", "24h", name, "--", "true").returncode == 0
    process = on(primary.url())
    (process.as_monitor() if role == "monitor" else process).start()

    def is_listed(name):
        return f'election="{name}"' in "".join(line for line in process.http("GET", "/metrics")[2].splitlines() if "job_state{" in line)

    clock.wait_for(lambda: is_listed("deleted"), "the job")
    primary.sql(f"DELETE FROM election.{prefix}_records WHERE key LIKE '%/deleted'")
    clock.wait_for(lambda: not is_listed("deleted"), "the deletion", 90, step=1)
    assert is_listed("kept")


def test_a_campaign_does_not_restore_a_deleted_checkpoint(primary, on, prefix):  # noqa: F811
    agent, path = on(primary.url()).start(), "/elections/default/job/checkpoint"
    token = campaign(agent, "job", "a", LONG, min_tenure=5000)[1]["token"]
    assert agent.json("PUT", path, {"leader": "a", "token": token, "value": "bad"})[0] == 200
    assert resign(agent, "job", "a")[0] == 200
    primary.sql(f"DELETE FROM election.{prefix}_records WHERE key LIKE '%/job'")
    assert campaign(agent, "job", "b", LONG)[1]["elected"] and agent.json("GET", path)[0] == 404
    assert "tenure" not in primary.sql(f"SELECT value FROM election.{prefix}_records WHERE key LIKE 'election/%'")


@pytest.mark.thorough
def test_deleting_rows_lifts_the_checkpoint_limit(clock, primary, on, prefix):  # noqa: F811
    assert job_runs(primary.url(), "--key-prefix", prefix, "--once-per", "24h")
    primary.sql(f"""INSERT INTO election.{prefix}_records SELECT key || n, value, version, epoch, written
                    FROM election.{prefix}_records, generate_series(1, 20000) n WHERE key LIKE 'election/%'""")
    agent = on(primary.url()).start()

    def write():
        assert campaign(agent, "new", "a", LONG)[1]["elected"]
        return agent.json("PUT", "/elections/default/new/checkpoint", {"leader": "a", "value": "x"})
    assert "too many checkpoints" in write()[1]["message"]
    primary.sql(f"DELETE FROM election.{prefix}_records WHERE key NOT LIKE '%/new'")
    clock.wait_for(lambda: write()[0] == 200, "a new checkpoint", 60, step=1)
    clock.wait_for(lambda: agent.json("GET", "/jobs")[1].get("jobs", []) == [], "all deletions", 120, step=1)
