"""Findings of `electctl doctor` about the database that the store shares with an application."""
import pytest

from harness.postgres import PASSWORD, Postgres
from test_postgres import postgres, prefix  # noqa: F401
from test_postgres_clients import electctl, findings, job_runs
from test_postgres_tables import database  # noqa: F401

pytestmark = pytest.mark.xdist_group("postgres doctor")


def problems(url, *options):
    return "\n".join(line for line in findings(url, *options).splitlines() if not line.startswith("ok: "))


@pytest.fixture
def url(postgres, database):  # noqa: F811
    assert job_runs(postgres.url(database)) and problems(postgres.url(database)) == ""
    return postgres.url(database)


def test_tables_beside_a_migration_history(postgres, database):  # noqa: F811
    url = postgres.url(database)
    assert job_runs(url, "--key-prefix", "public.ela")
    postgres.sql("CREATE SCHEMA shop; CREATE TABLE shop.flyway_schema_history (); CREATE TABLE django_migrations ()", database)
    assert problems(url) == ""
    postgres.sql("CREATE TABLE alembic_version ()", database)
    assert problems(url).startswith("note: Alembic manages schema public") and "#moving-the-tables" in problems(url)


def test_own_schema_is_healthy_beside_a_migration_history(postgres, database):  # noqa: F811
    store = postgres.url(database)
    postgres.sql("CREATE TABLE _prisma_migrations ()", database)
    assert problems(store) == "note: schema election does not exist yet; it is created on first use"
    assert job_runs(store) and problems(store) == ""


def test_other_key_prefixes_in_the_schema(postgres: Postgres, database: str, url: str) -> None:  # noqa: F811
    postgres.sql("CREATE TABLE election.sales_records ()", database)
    assert job_runs(url, "--key-prefix", "eal") and job_runs(url, "--key-prefix", "staging")
    assert problems(url).startswith("note: schema election also has tables for the key prefix election.eal, election.staging;")
    assert "prefix election.eal, election.ela, election.staging;" in problems(url, "--key-prefix", "unused")


def test_a_hold_off_lists_the_longest_waits_first(postgres: Postgres, database: str, url: str) -> None:  # noqa: F811
    postgres.sql("""INSERT INTO election.ela_records SELECT 'election/k/a%2F' || n, regexp_replace(value, '"longest":\\d+', '"longest":' || n * 3600000),
                    version, epoch, written FROM election.ela_records, generate_series(1, 11) n WHERE key LIKE 'election/%'; DELETE FROM election.ela_epoch""", database)
    blocked = [line for line in problems(url).splitlines() if "hold-off blocks" in line]
    assert len(blocked) == 11 and blocked[0].endswith("election k/a/11 for another 39600 s")
    assert blocked[-1].endswith("2 more elections for up to 3600 s")


def test_write_access_for_everyone(postgres, database, url):  # noqa: F811
    postgres.sql("CREATE ROLE anon; GRANT USAGE ON SCHEMA election TO PUBLIC; GRANT SELECT ON election.ela_records TO PUBLIC", database)
    assert problems(url) == ""
    postgres.sql("GRANT UPDATE ON election.ela_records TO anon", database)
    assert problems(url).startswith('wrong: anon can write to "election"."ela_records"')
    postgres.sql("ALTER TABLE election.ela_records ENABLE ROW LEVEL SECURITY", database)
    assert problems(url) == ""
    postgres.sql("CREATE POLICY open ON election.ela_records USING (true)", database)
    postgres.sql(problems(url).split(" run ")[1] + "; DROP ROLE anon; GRANT DELETE ON election.ela_epoch TO PUBLIC", database)
    assert problems(url).startswith('note: PUBLIC can write to "election"."ela_epoch"')
    postgres.sql(problems(url).split(" run ")[1], database)
    assert problems(url) == ""


def test_row_security_without_a_policy(postgres, database, url):  # noqa: F811
    postgres.sql(f"""CREATE ROLE {database} LOGIN PASSWORD '{PASSWORD}'; GRANT USAGE ON SCHEMA election TO {database};
                     GRANT ALL ON election.ela_records, election.ela_epoch TO {database};
                     ALTER TABLE election.ela_epoch ENABLE ROW LEVEL SECURITY; CREATE POLICY owner ON election.ela_epoch TO app USING (true)""", database)
    other = postgres.url(database, database)
    assert problems(url) == "" and problems(other).startswith('wrong: row security on "election"."ela_epoch"')
    assert electctl("doctor", "--store", other).returncode == 1
    postgres.sql(f"CREATE POLICY other ON election.ela_epoch TO {database} USING (true)", database)
    assert problems(other) == "" and job_runs(other)


def test_ignored_parameter_and_password_file(url, tmp_path):
    assert problems(url + "?TimeZone=UTC").startswith('note: parameter "TimeZone": ignoring')
    passfile = tmp_path / "pgpass"
    passfile.write_text(f"*:*:*:app:{PASSWORD}\n")
    store = url.replace(":" + PASSWORD, "") + f"?passfile={passfile}"
    passfile.chmod(0o440)
    assert "because its mode is 0440; use 0600" in problems(store)
    passfile.chmod(0o400)
    assert problems(store) == ""


def test_server_that_is_only_compatible(postgres, database, url):  # noqa: F811
    postgres.sql(f"""ALTER DATABASE {database} SET search_path = public, pg_catalog;
                     CREATE FUNCTION version() RETURNS text LANGUAGE sql AS $$SELECT 'PostgreSQL 15.2-YB-2.25.0.0-b0'$$""", database)
    assert problems(url).startswith("wrong: this server is only compatible")


@pytest.mark.parametrize("patroni", [True, pytest.param(False, marks=pytest.mark.thorough)])
def test_logged_epoch_on_a_primary_that_has_lost_its_standby(patroni):
    warning = "this primary commits without a standby"
    with Postgres(cluster_name="main", **({"hot_standby": "on"} if patroni else {})) as server:
        url = server.start().url()
        assert job_runs(url) and problems(url) == ""
        server.sql("ALTER TABLE election.ela_epoch SET LOGGED")
        assert (f"note: {warning}" in problems(url)) == patroni
        server.sql("SELECT pg_create_physical_replication_slot('standby')")
        assert f"{'wrong' if patroni else 'note'}: {warning}" in problems(url) and "synchronous_mode_strict" in problems(url)
        server.configure("synchronous_standby_names", "*")  # as in Patroni's strict mode
        assert warning not in problems(url)


@pytest.mark.parametrize("term_s, effect", [
    (1, "can stop in any restart or failover"), (5, "can stop in any restart or failover"),
    *((term_s, f"survive a restart or failover of up to {outage_s} s") for term_s, outage_s in [(6, 1), (15, 5), (64, 30)])])
def test_the_survivable_outage_leaves_time_to_reconnect(postgres: Postgres, database: str, url: str, term_s: int, effect: str) -> None:  # noqa: F811
    postgres.sql(f"""UPDATE election.ela_records SET value = regexp_replace(value, '"term":\\d+', '"term":{term_s * 1000}')""", database)
    assert f"ok: leaders with a term of {term_s} s {effect}; for a failover of 30 s, use a term of 64 s" in findings(url)
