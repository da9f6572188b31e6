"""Ordinary events in a database that is shared with applications do not stop leaders."""
import socket

import pytest

from harness.postgres import PASSWORD, Postgres
from harness.program import wait_for
from harness.rest_calls import campaign, extend, says
from test_postgres import on, postgres, prefix  # noqa: F401
from test_postgres_clients import electctl, findings, job_runs

pytestmark = pytest.mark.xdist_group("postgres events")

LONG = 600000
SESSIONS = "FROM pg_stat_activity WHERE application_name = 'election-agent'"
REVOKED = ["pg_roles", "pg_settings", "pg_publication", "pg_publication_tables", "pg_stat_activity", "pg_stat_replication",
           "pg_attribute", "FUNCTION pg_stat_get_activity", "FUNCTION pg_stat_get_wal_senders"]


def before_writes(server, name, statement):
    """Runs a PL/pgSQL statement in the agent's session at each write, until the function `name` is dropped."""
    server.sql(f"""CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {statement}; RETURN NULL; END $$;
                   CREATE TRIGGER injected BEFORE INSERT OR UPDATE ON election.{name}_records EXECUTE FUNCTION {name}();""")


def leader(make_agent, url):
    """Returns an agent, and a function that renews a lease through it."""
    agent = make_agent(url, LEASE_MAX_TERM="1h").start()
    token = campaign(agent, "job", "a", LONG)[1]["token"]
    return agent, lambda: extend(agent, "job", "a", LONG, token=token)[0] == 200


@pytest.mark.parametrize("hosts", ["one", pytest.param("two", marks=pytest.mark.thorough)])
def test_the_session_outlives_sql_errors_when_no_connection_is_free(on, prefix, clock, hosts):  # noqa: F811
    """These are the errors of a locked table. The server's timeouts do not follow the test clock, so a trigger raises them."""
    with Postgres() as server, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        url = server.start().url()
        agent, renews = leader(on, url if hosts == "one" else url.replace("@", f"@127.0.0.1:{closed.getsockname()[1]},"))
        session = server.sql(f"SELECT pid {SESSIONS}")
        server.sql("ALTER ROLE app CONNECTION LIMIT 0")
        for error in ("query_canceled", "lock_not_available"):
            before_writes(server, prefix, f"RAISE {error}")
            assert not renews()
            clock.wait_for(lambda: says(agent, "PostgreSQL is unavailable", error), "the outage to be reported")
            clock.advance(8)
            server.sql(f"DROP FUNCTION {prefix} CASCADE")
            clock.wait_for(renews, "the leader to renew")
        assert server.sql(f"SELECT pid {SESSIONS}") == session
        assert not says(agent, "no longer prepared")


def test_a_session_that_keeps_failing_is_replaced(postgres, on, prefix, clock):  # noqa: F811
    """Behind a load balancer, a new session can lead to a new primary."""
    agent, renews = leader(on, postgres.url())
    before_writes(postgres, prefix, "IF (SELECT backend_start FROM pg_stat_activity WHERE pid = pg_backend_pid()) < "
                  f"'{postgres.sql('SELECT now()')}' THEN RAISE disk_full; END IF")
    clock.wait_for(renews, "a new session")
    wait_for(lambda: postgres.sql(f"SELECT count(*) {SESSIONS}") == "1", "the old session to close")


def test_an_unrelated_warning_is_no_outage(postgres, on, prefix):  # noqa: F811
    agent, renews = leader(on, postgres.url())
    before_writes(postgres, prefix, "RAISE WARNING 'database must be vacuumed within 35000000 transactions'")
    assert renews() and campaign(agent, "other", "a", LONG)[1]["elected"] and job_runs(postgres.url(), "--key-prefix", prefix)
    assert not says(agent, "unavailable")


@pytest.mark.parametrize("error", ["duplicate_prepared_statement", "invalid_sql_statement_name"])
@pytest.mark.repetition(quick="duplicate")
def test_a_clash_of_prepared_statements_turns_preparation_off(postgres, on, prefix, error):  # noqa: F811
    """The trigger fails in a session that has prepared statements, as a pooler does that shares sessions without resetting them."""
    agent, renews = leader(on, postgres.url())
    before_writes(postgres, prefix, f"IF EXISTS (SELECT FROM pg_prepared_statements) THEN RAISE {error}; END IF")
    assert job_runs(postgres.url(), "--key-prefix", prefix)
    wait_for(renews, "the leader to renew")
    wait_for(lambda: says(agent, "no longer prepared"), "the log message")
    assert renews() and not says(agent, "PostgreSQL is unavailable")


@pytest.mark.parametrize("revoked", [REVOKED, pytest.param(["FUNCTION pg_show_all_settings"], marks=pytest.mark.thorough)], ids=["views", "function"])
def test_revoked_catalogs_do_not_prevent_startup(postgres, on, prefix, revoked):  # noqa: F811
    postgres.sql(f"CREATE DATABASE {prefix} OWNER app")
    postgres.sql("".join(f"REVOKE ALL ON {name} FROM PUBLIC;" for name in revoked) + "CREATE SCHEMA staging AUTHORIZATION app", prefix)
    url = postgres.url(prefix)
    agent, renews = leader(on, url)
    assert renews() and not says(agent, "unavailable")
    found = findings(url, "--key-prefix", prefix)
    assert "wrong" not in found and "has 1 elections" in found and ("some checks were skipped" in found) == (revoked == REVOKED)
    once = "--key-prefix", prefix, "--once-per", "24h"
    assert job_runs(url, *once) and not job_runs(url, *once)
    separate = electctl("run", "--store", url + "?options=-csearch_path%3Dstaging", *once, "backup", "--", "true")
    assert "choose another prefix" in separate.stderr, "an explicit search path does not lead to the tables in election"
    postgres.sql(f"ALTER TABLE election.{prefix}_epoch SET LOGGED", prefix)
    assert "starts no hold-off" in findings(url, "--key-prefix", prefix)


def test_the_script_grants_a_revoked_public_schema(postgres, prefix):  # noqa: F811
    postgres.sql(f"CREATE DATABASE {prefix}; CREATE ROLE {prefix} LOGIN PASSWORD '{PASSWORD}'")
    postgres.sql("REVOKE ALL ON SCHEMA public FROM PUBLIC;" + electctl("store", "schema", prefix, "public.ela").stdout, prefix)
    assert job_runs(postgres.url(prefix, prefix))
