"""The application takes all connections of the server or the pooler that it shares with the agent."""
import configparser
import contextlib
import os
import re
import signal

import pytest

from harness import certificates
from harness.postgres import PgBouncer, Postgres, program
from harness.program import wait_for
from harness.rest_calls import campaign, extend, says
from test_postgres import on, prefix  # noqa: F401
from test_postgres_clients import findings
from test_postgres_faults import TERM, primary, settle  # noqa: F401
from test_postgres_hosts import MANUAL, background

BACKENDS = "FROM pg_stat_activity WHERE usename = 'app'"
FULL_POOL = "pool may be full, so connect directly or use a separate pool"


def renew(clock, agent, token):
    return clock.call(extend, agent, "job", "a", TERM, token=token)[0] == 200


@contextlib.contextmanager
def stalled(pid):
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


@contextlib.contextmanager
def full_pool(postgres, pooler):
    """Occupies the only connection of the application's pool."""
    sleeping = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    with background(program("psql"), "-Xq", pooler.url(), "-c", "SELECT pg_sleep(600)"):
        wait_for(lambda: postgres.sql(f"SELECT count(*) {sleeping}") == "1", "the application's query", 60)
        yield
        postgres.sql(f"SELECT pg_cancel_backend(pid) {sleeping}")


@pytest.mark.parametrize("tls", [False, pytest.param(True, marks=pytest.mark.thorough)])
def test_a_stall_at_the_connection_limit_does_not_cost_the_connection(clock, on, tmp_path, tls):  # noqa: F811
    with Postgres() as server:
        if tls:
            certificates.make(tmp_path, "IP:127.0.0.1")
            server.use_tls(tmp_path / "server.crt", tmp_path / "server.key")
        agent = on(server.start().url() + ("?sslmode=require" if tls else "")).start()
        backend = server.sql(f"ALTER ROLE app CONNECTION LIMIT 0; SELECT pid {BACKENDS}")
        token = campaign(agent, "job", "a", TERM)[1]["token"]
        for _ in range(2):
            assert renew(clock, agent, token)
            rejections = server.output.count("too many connections")
            with stalled(int(backend)):
                assert not renew(clock, agent, token)
                clock.wait_for(lambda: server.output.count("too many connections") > rejections, "a rejected login")
                assert not agent.ready()
            clock.wait_for(lambda: renew(clock, agent, token), "a renewal", 5)
        assert says(agent, "PostgreSQL is unavailable", "no response within") and not says(agent, "pool may be full")
        assert server.sql(f"SELECT pid {BACKENDS}") == backend and agent.metric("election_agent_store_polling_only") == 0


@pytest.mark.thorough
@pytest.mark.parametrize("end", ["a new login", "the server ends it"])
def test_a_silent_connection_is_replaced(clock, primary, on, end):  # noqa: F811
    agent = on(primary.url()).start()
    settle(clock)
    backend = primary.sql(f"ALTER ROLE app CONNECTION LIMIT 0; SELECT pid {BACKENDS}")
    token = campaign(agent, "job", "a", TERM)[1]["token"]
    with stalled(int(backend)):
        assert not renew(clock, agent, token)
        clock.wait_for(lambda: says(agent, "too many connections"), "a rejected login")
        if end == "a new login":
            primary.sql("ALTER ROLE app CONNECTION LIMIT -1")
            clock.wait_for(agent.ready, "the new connection", 2)
        else:
            primary.sql(f"SELECT pg_terminate_backend({backend})")
    wait_for(lambda: backend not in primary.sql(f"SELECT pid {BACKENDS}").split(), "the old connection to close")
    clock.advance(0.5)
    primary.sql("ALTER ROLE app CONNECTION LIMIT -1")
    clock.wait_for(lambda: renew(clock, agent, token), "a renewal", 5)


def test_a_full_pool_is_reported_as_the_cause(clock, primary, on):  # noqa: F811
    with PgBouncer(primary, default_pool_size=1) as pooler:
        agent = on(pooler.start().url()).start()
        assert campaign(agent, "job", "a", TERM)[1]["elected"] and not says(agent, "pool may be full")
        assert re.search("^note: .*the application fills a pool", findings(pooler.url()), re.MULTILINE)
        with full_pool(primary, pooler):
            newcomer = on(pooler.url()).spawn()
            assert re.search(f"^wrong: .*{FULL_POOL}", clock.call(findings, pooler.url()), re.MULTILINE)
            clock.wait_for(lambda: all(says(each, "PostgreSQL is unavailable", FULL_POOL) for each in (agent, newcomer)), "the warnings")
        clock.wait_for(lambda: agent.ready() and newcomer.ready(), "the recovery")


@pytest.mark.thorough
def test_the_separate_pool_of_the_manual_keeps_leases(clock, primary, on):  # noqa: F811
    recipe = configparser.ConfigParser()
    recipe.read_string(re.search(r"```ini\n(.*?)```", MANUAL.read_text(), re.DOTALL)[1])
    (name, target), = recipe["databases"].items()
    with PgBouncer(primary, default_pool_size=1, **recipe["pgbouncer"]) as pooler:
        line = f"{name} = " + target.replace("host=db", f"host=127.0.0.1 port={primary.port}")
        pooler.write("pgbouncer.ini", (pooler.directory / "pgbouncer.ini").read_text().replace("[databases]", f"[databases]\n{line}"))
        agent = on(pooler.start().url(name)).start()
        token = campaign(agent, "job", "a", TERM)[1]["token"]
        with full_pool(primary, pooler):
            for _ in range(4):
                clock.advance(5)
                assert renew(clock, agent, token)
        assert not says(agent, "PostgreSQL is unavailable")
