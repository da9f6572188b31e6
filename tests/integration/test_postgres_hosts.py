"""The choice of a PostgreSQL server, slow and full servers, and the manual's PgBouncer recipe."""
import configparser
import contextlib
import os
import pathlib
import re
import signal

import pytest

from harness.clock import environment
from harness.postgres import PASSWORD, PgBouncer, Postgres, program
from harness.program import BUILD, Program, wait_for
from harness.replicated import Endpoint
from test_postgres import on, postgres, prefix  # noqa: F401
from test_postgres_clients import findings, job_runs
from test_postgres_faults import LONG, primary  # noqa: F401
from test_redis import campaign, extend, says

pytestmark = pytest.mark.thorough

MANUAL = pathlib.Path(__file__).resolve().parents[2] / "docs/stores/postgresql.md"


def url_of(*servers):
    return f"postgres://app:{PASSWORD}@" + ",".join(f"127.0.0.1:{server.port}" for server in servers) + "/app"


@contextlib.contextmanager
def background(*command):
    process = Program()
    process.run(*command, env={**os.environ, **environment()})
    try:
        yield process
    finally:
        if process.running():
            process.signal(signal.SIGTERM)
        process.ended(60)


def job(store, *options):
    return background(BUILD / "electctl", "run", "--store", store, *options, "job", "--", "sh", "-c", "echo started >&2; exec sleep 600")


def renewed(server, table="ela"):
    return server.sql(f"SELECT value::json->>'renewed' FROM election.{table}_records WHERE key = 'election/default/job'")


def renews(agent, election, token, term=LONG):
    return extend(agent, election, "a", term, token=token)[0] == 200


# --- several hosts ---

@pytest.mark.parametrize("other_standby", [False, True], ids=["no standby left", "asynchronous standby left"])
def test_former_primary_that_cannot_commit_is_left(primary, on, other_standby, clock):  # noqa: F811
    """With another standby attached, only a write that times out reveals the former primary."""
    with Postgres(primary, cluster_name="sync") as standby, contextlib.ExitStack() as stack:
        standby.start()
        if other_standby:
            stack.enter_context(Postgres(primary)).start()
        primary.configure("synchronous_standby_names", "sync")
        url = url_of(primary, standby)
        agent = on(url, LEASE_MAX_TERM="1h").start()
        token = campaign(agent, "job", "a", LONG)[1]["token"]
        wait_for(lambda: standby.sql("SELECT pg_last_wal_replay_lsn() = pg_last_wal_receive_lsn()") == "t", "replication")
        assert standby.sql("SELECT pg_promote()") == "t"
        clock.wait_for(lambda: clock.call(renews, agent, "job", token), "a renewal on the new primary", 60)
        assert says(agent, "connected to PostgreSQL", str(standby.port))
        assert clock.call(job_runs, url, "--term", "15s", "--wait", "120s")
        assert ("second writable primary" if other_standby else "no synchronous standby is connected") in findings(url)


def test_promoted_standby_behind_pgbouncer_and_doctor_on_every_host(primary, clock):  # noqa: F811
    with Postgres(primary) as standby, PgBouncer(standby) as pooler:
        standby.start()
        url = url_of(pooler.start(), primary)
        assert clock.call(job_runs, url, "--wait", "60s", "--term", "15s")
        found = findings(url)
        assert f"ok: 127.0.0.1:{pooler.port}: standby" in found and "writable primary" in found and "wrong" not in found
        assert "the same server" in findings(url_of(primary, primary))
        primary.shut_down()
        found = findings(url)
        assert f"wrong: 127.0.0.1:{primary.port}: cannot use this host: Connection refused" in found and "no host is a usable primary" in found
        assert standby.sql("SELECT pg_promote()") == "t"
        assert clock.call(job_runs, url, "--wait", "60s", "--term", "15s")


# --- slow and full servers ---

def test_slow_login(primary, clock, request):  # noqa: F811
    slow = Endpoint(primary)
    request.addfinalizer(slow.stop)
    slow.hold = lambda data: b"\0database\0" in data and clock.sleep(4)  # the startup message
    assert clock.call(job_runs, url_of(slow), "--wait", "120s", "--term", "60s")
    assert clock.call(job_runs, url_of(slow), "--wait", "120s", "--term", "9s", PGCONNECT_TIMEOUT="30")


def test_leases_are_renewed_through_a_busy_pool(primary, on, prefix, clock):  # noqa: F811
    """Every transaction waits 3.2 s for the only connection, which exceeds the initial time limits."""
    with PgBouncer(primary, default_pool_size=1) as pooler, job(pooler.start().url(), "--redis-prefix", prefix, "--term", "120s") as leader:
        agent = on(pooler.url(), LEASE_MAX_TERM="1h").start()
        token = campaign(agent, "other", "a", LONG)[1]["token"]
        wait_for(lambda: "started" in leader.output, "the job", 60)
        with background(program("psql"), "-Xq", pooler.url(), *["-c", "SELECT pg_sleep(3.2)"] * 100):
            wait_for(lambda: primary.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "1", "the load", 60)
            before = renewed(primary, prefix)
            body = {"leader": "a", "term": LONG, "token": token}
            clock.wait_for(lambda: agent.ready() and clock.call(agent.http, "PATCH", "/election/other", body, timeout=60)[0] == 200, "the agent to renew", 90)
            clock.wait_for(lambda: clock.advance(4) or renewed(primary, prefix) != before, "electctl to renew", 10)
            assert leader.running()


def test_waiters_leave_connection_slots_to_the_leader_after_a_restart(on, prefix, clock):  # noqa: F811
    with Postgres(max_connections=10, superuser_reserved_connections=2, log_connections="on") as server, contextlib.ExitStack() as stack:
        def waiters_have_returned():
            connected = server.sql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'app' AND backend_start < now() - interval '1 s'")
            return connected == "3" or server.output.count("connection authorized: user=app") >= 9

        agent = on(server.start().url(), LEASE_MAX_TERM="1h").start()
        token = campaign(agent, "job", "a", LONG)[1]["token"]
        for _ in range(3):
            stack.enter_context(job(server.url(), "--redis-prefix", prefix, "--term", "90s"))
        wait_for(lambda: server.sql(f"SELECT count(*) FROM election.{prefix}_records WHERE key LIKE 'alive/default/job/%'") == "3", "the waiters", 60)
        agent.pause()  # so that it reconnects last
        server.shut_down()
        server.settings["max_connections"] = 5
        server.start()
        clock.wait_for(waiters_have_returned, "the waiters to reconnect", 25)
        agent.go_on()
        clock.wait_for(lambda: clock.call(renews, agent, "job", token), "a renewal", 15)


# --- PgBouncer ---

def test_pgbouncer_recipe_keeps_leases_through_a_restart(primary, on, clock):  # noqa: F811
    recipe = configparser.ConfigParser()
    recipe.read_string(re.search(r"```ini\n(.*?)```", MANUAL.read_text(), re.DOTALL)[1])
    with PgBouncer(primary, **recipe["pgbouncer"], stats_users="app") as pooler, job(pooler.start().url()) as leader:
        agent = on(pooler.url()).start()
        wait_for(lambda: "started" in leader.output, "the job", 60)
        assert "ok: " + f"127.0.0.1:{pooler.port}: PgBouncer retries a failed login after 1000 ms" in findings(pooler.url())
        token = campaign(agent, "other", "a", 15000)[1]["token"]
        primary.shut_down()
        # The agent reports this 5 s later if PgBouncer has queued its query. An outage that long can end a lease of 15 s.
        clock.wait_for(lambda: "server_login_retry" in pooler.output, "PgBouncer to fail a login")
        before = renewed(primary.start())
        clock.wait_for(lambda: clock.call(renews, agent, "other", token, 15000), "the agent to renew", 15)
        clock.wait_for(lambda: renewed(primary) != before, "electctl to renew", 15)
        assert leader.running() and leader.output.count("started") == 1
        primary.shut_down()
        clock.wait_for(lambda: says(agent, "server_login_retry"), "the agent to report the failed login")


def test_doctor_reports_the_default_login_retry_of_pgbouncer(postgres, prefix):  # noqa: F811
    advice = "set server_login_retry = 1, or use a term of at least 34 s"
    for settings, grade in (({"stats_users": "app"}, "wrong"), ({"pool_mode": "transaction"}, "note")):
        with PgBouncer(postgres, **settings) as pooler:
            assert re.search(f"^{grade}: .*{advice}", findings(pooler.start().url(), "--redis-prefix", prefix), re.MULTILINE)
    with PgBouncer(postgres, stats_users="app") as pooler:
        assert job_runs(pooler.start().url(), "--redis-prefix", prefix, "--once", "--term", "10m")
        assert advice not in findings(pooler.url(), "--redis-prefix", prefix)


def test_doctor_reports_the_term_that_a_slow_database_needs(primary, prefix, clock):  # noqa: F811
    with PgBouncer(primary, default_pool_size=1) as pooler:
        pooler.start().sql("SELECT 1", user="app")
        with background(program("psql"), "-Xq", pooler.url(), *["-c", "SELECT pg_sleep(2)"] * 100):
            wait_for(lambda: re.search(r"wrong: a query takes \d+ ms, so leaders need a term of at least \d+ s", clock.call(findings, pooler.url(), "--redis-prefix", prefix)),
                     "the finding", 60)
