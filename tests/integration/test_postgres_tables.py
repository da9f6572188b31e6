"""Where the tables of the PostgreSQL store are found, and when they are created."""

import pytest

from harness.postgres import PASSWORD, PgBouncer
from harness.program import wait_for
from test_postgres import LONG, on, open_transaction, postgres, prefix  # noqa: F401
from test_postgres_clients import electctl, findings, job_runs
from test_postgres_urls import fails_with
from test_redis import campaign

pytestmark = pytest.mark.xdist_group("postgres tables")

ONCE = "--once-per", "24h"


@pytest.fixture
def database(postgres, prefix):  # noqa: F811
    postgres.sql(f"CREATE DATABASE {prefix} OWNER app")
    return prefix


def schemas(server, name):
    return server.sql("SELECT schemaname FROM pg_tables WHERE tablename = 'ela_records' ORDER BY 1", name).split()


def test_session_state_in_a_pool_does_not_select_other_tables(postgres, database):  # noqa: F811
    postgres.sql(f"CREATE ROLE {database} ROLE app; CREATE SCHEMA {database} AUTHORIZATION {database}; CREATE SCHEMA tenant AUTHORIZATION app", database)
    with PgBouncer(postgres, default_pool_size=1) as pooler:
        pooler.start().sql("SET search_path = tenant", database, "app")
        assert job_runs(pooler.url(database), *ONCE) and not job_runs(postgres.url(database), *ONCE)
        pooler.sql(f"RESET search_path; SET ROLE {database}; CREATE TEMPORARY TABLE ela_records ()", database, "app")
        assert not job_runs(pooler.url(database), *ONCE)
    assert [name for name in schemas(postgres, database) if "temp" not in name] == ["election"]


@pytest.mark.thorough
def test_tables_are_found_in_any_schema(postgres, database):  # noqa: F811
    url = postgres.url(database)
    postgres.sql('''CREATE SCHEMA "o'dd ""$R" AUTHORIZATION app; CREATE SCHEMA staging AUTHORIZATION app''', database)
    assert job_runs(url + "?schema=o'dd%20%22$R", *ONCE)
    assert not job_runs(url, *ONCE) and "wrong" not in findings(url)
    assert job_runs(url + "?options=-csearch_path%3Dstaging", *ONCE)  # an explicit path selects a separate store
    fails_with(url, "exists in schemas", "SCHEMA.ela")
    postgres.sql(f"ALTER ROLE app IN DATABASE {database} SET search_path = public, staging")
    assert not job_runs(url, *ONCE) and "also has a table ela_records" in findings(url)
    assert schemas(postgres, database) == ["o'dd", '"$R', "staging"]


@pytest.mark.repetition
def test_commands_that_only_read_create_nothing(postgres, database):  # noqa: F811
    url = postgres.url(database)
    for command in ("leader", "info"):
        done = electctl("elect", command, "backup", "--store", url)
        assert done.returncode == 1 and 'nothing is stored under key prefix "ela"' in done.stderr, done
    assert "does not exist yet" in findings(url) and schemas(postgres, database) == []
    assert job_runs(url, "--once", "--term", "10m")
    postgres.sql(f"CREATE ROLE {database} LOGIN PASSWORD '{PASSWORD}'; GRANT USAGE ON SCHEMA election TO {database};"
                 f"GRANT SELECT ON election.ela_records, election.ela_epoch TO {database}", database)
    assert electctl("elect", "leader", "backup", "--store", postgres.url(database, database)).returncode == 0


@pytest.mark.thorough
@pytest.mark.parametrize("scope", ["ALL TABLES", "TABLES IN SCHEMA election"])
def test_tables_are_not_created_under_a_publication(postgres, database, scope):  # noqa: F811
    if "SCHEMA" in scope and int(postgres.sql("SHOW server_version_num")) < 150000:
        pytest.skip("publications of a schema need PostgreSQL 15")
    url = postgres.url(database)
    postgres.sql(f"CREATE SCHEMA election AUTHORIZATION app; CREATE PUBLICATION everything FOR {scope}", database)
    fails_with(url, 'publication "everything"', "electctl store schema")
    assert 'wrong: tables not created: publication "everything"' in findings(url) and schemas(postgres, database) == []
    postgres.sql(electctl("store", "schema", "app").stdout, database)
    assert job_runs(url) and "note: publication everything includes" in findings(url)


@pytest.mark.thorough
def test_polls_skip_dead_rows_and_doctor_reports_them(postgres, on, prefix):  # noqa: F811
    one, two = on(postgres.url()).start(), on(postgres.url()).start()
    table = f"election.{prefix}_records"
    with open_transaction(postgres, "SELECT pg_current_xact_id()"):
        postgres.sql(f"""BEGIN; INSERT INTO {table} SELECT 'dead/' || n, repeat('x', 1000), '1', gen_random_uuid(), now() FROM generate_series(1, 12000) n;
                         DELETE FROM {table} WHERE key LIKE 'dead/%'; COMMIT""")
        assert campaign(one, "job", "a", LONG)[1]["elected"]
        wait_for(lambda: two.metric("election_agent_elections") == 1, "a poll")
        scans = f"FROM pg_stat_user_indexes WHERE indexrelname = '{prefix}_version'"
        wait_for(lambda: int(postgres.sql(f"SELECT idx_scan {scans}")) > 10, "polls that use the index", 30)
        assert int(postgres.sql(f"SELECT idx_tup_read {scans}")) < 12000
        assert "is bloated" in findings(postgres.url(), "--redis-prefix", prefix)
    postgres.sql(f"VACUUM FULL {table}")
    assert "is bloated" not in findings(postgres.url(), "--redis-prefix", prefix)
