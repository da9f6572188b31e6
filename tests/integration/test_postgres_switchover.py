"""A move to another database by logical replication, which loses no commit."""
import pytest

from harness.postgres import Postgres
from harness.program import wait_for
from harness.rest_calls import campaign, extend
from test_postgres import on, prefix  # noqa: F401
from test_postgres_clients import electctl, job_runs

TERM_MS = 30000


@pytest.fixture
def server(clock):
    with Postgres(wal_level="logical", wal_retrieve_retry_interval=100, wal_sender_timeout=0, wal_receiver_timeout=0) as postgres:
        yield postgres.start()


def subscribe(server, clock, script):
    """Creates the database green with `script`, and makes it follow the database app."""
    server.sql("CREATE DATABASE green OWNER app")
    server.sql(script, "green", "app")
    server.sql("CREATE PUBLICATION everything FOR ALL TABLES; SELECT pg_create_logical_replication_slot('move', 'pgoutput')")
    server.sql(f"CREATE SUBSCRIPTION move CONNECTION '{server.url(user='postgres')}' PUBLICATION everything WITH (create_slot = false)", "green")
    clock.wait_for(lambda: server.sql("SELECT bool_and(srsubstate IN ('s', 'r')) FROM pg_subscription_rel", "green") == "t", "the copy", step=0.1)
    return server.url("green")


@pytest.mark.parametrize("first_user", ["agent", pytest.param("command", marks=pytest.mark.thorough),
                                        pytest.param("schema script", marks=pytest.mark.thorough)])
def test_successor_waits_for_the_old_leader_whoever_used_the_new_database(server, on, prefix, clock, first_user):  # noqa: F811
    def renew():
        assert extend(blue, "job", "old", TERM_MS)[0] == 200
        clock.wait_for(lambda: server.sql(row, "green") == server.sql(row), "replication", step=0.1)

    row = f"SELECT value FROM election.{prefix}_records WHERE key = 'election/default/job'"
    blue = on(server.url()).start()
    assert campaign(blue, "job", "old", TERM_MS)[1]["elected"]
    # The script declares a new store, which has no hold-off. A dump of the schema leaves the epoch table empty.
    script = electctl("store", "schema", "app", prefix).stdout
    url = subscribe(server, clock, script + ("" if first_user == "schema script" else f"DELETE FROM election.{prefix}_epoch"))
    green = on(url)
    if first_user == "command":
        electctl("elect", "resign", "other", "nobody", "--store", url, "--key-prefix", prefix)
    else:
        green.start()
    assert server.sql(f"SELECT count(*) FROM election.{prefix}_epoch", "green") == "1"
    for _ in range(4):
        renew()
        clock.advance(10, step=1)
    deadline = clock.monotonic() + TERM_MS / 1000
    renew()
    blue.kill()

    if first_user == "command":
        green.start()
    clock.wait_for(lambda: campaign(green, "job", "new", TERM_MS)[1].get("elected"), "a successor", step=1)
    assert clock.monotonic() >= deadline


def test_short_lived_process_does_not_wait_for_an_abandoned_inherited_lease(server, prefix, clock):  # noqa: F811
    assert job_runs(server.url(), "--key-prefix", prefix, "--once", "--term", "10m")
    server.sql(f"DELETE FROM election.{prefix}_epoch")
    electctl("elect", "resign", "other", "nobody", "--store", server.url(), "--key-prefix", prefix)
    clock.jump(660)
    assert job_runs(server.url(), "--key-prefix", prefix, "--once", "--term", "10m")


def test_waiting_candidate_is_written_every_ten_seconds(server, on, prefix, clock):  # noqa: F811
    agent = on(server.url()).start()
    assert campaign(agent, "job", "leader", 600000)[1]["elected"]
    server.sql(f"""CREATE TABLE writes (at timestamptz);
        GRANT INSERT ON writes TO app;
        CREATE FUNCTION count_write() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.writes VALUES (now()); RETURN NULL; END';
        CREATE TRIGGER counted AFTER INSERT OR UPDATE ON election.{prefix}_records FOR EACH ROW WHEN (NEW.key LIKE 'alive//%') EXECUTE FUNCTION count_write()""")
    started = clock.monotonic()
    for _ in range(9):
        assert not campaign(agent, "job", "waiter", 15000)[1]["elected"]
        clock.advance(5, step=1)
    wait_for(lambda: int(server.sql("SELECT count(*) FROM writes")) >= 5, "a write for every second call")
    assert int(server.sql("SELECT count(*) FROM writes")) <= 1 + (clock.monotonic() - started) / 9
