"""The schema "election": its creation on demand, and changes of the selected schema that must not create a second store."""
import concurrent.futures
import re
import subprocess

import pytest

from harness.postgres import PASSWORD, PgBouncer, program
from harness.previous import released
from harness.program import Program, wait_for
from harness.rest_calls import campaign, extend, leader_of, resign, says
from test_postgres import LONG, on, postgres, prefix  # noqa: F401
from test_postgres_clients import electctl, job_runs
from test_postgres_hosts import MANUAL
from test_postgres_tables import ONCE, database, schemas  # noqa: F401
from test_postgres_urls import fails_with

pytestmark = pytest.mark.xdist_group("postgres schema")

OWN = "--key-prefix", "election.ela"
IN_PUBLIC = "tables created in schema public"


def tables_in_public(server, name):
    return server.sql("SELECT tablename FROM pg_tables WHERE schemaname = 'public'", name).split()


def move_of_the_manual():
    return re.search(r"```sql\n([^`]*SET SCHEMA[^`]*)```", MANUAL.read_text())[1]


def old_agent(make, url, key_prefix):
    agent = make(url, KEY_PREFIX=key_prefix)
    agent.program = released("election-agent")
    return agent.start()


@pytest.mark.parametrize("query, options", [("", ()), ("?schema=public", ()), ("?schema=election", ()), ("?schema=public", OWN)],
                         ids=["default", "public", "url", "key prefix"])
@pytest.mark.repetition(quick="default")
def test_the_schema_is_created_and_public_stays_empty(postgres, database, query, options):  # noqa: F811
    url = postgres.url(database)
    assert electctl("elect", "leader", "backup", "--store", url + query, *options).returncode == 1
    assert postgres.sql("SELECT to_regnamespace('election')", database) == ""
    first = electctl("run", "--store", url + query, *options, *ONCE, "backup", "--", "echo", "ran")
    assert first.stdout == "ran\n" and "warning" not in first.stderr
    for other in "", "?schema=public", "?currentSchema=election", "?options=-csearch_path%3Delection":
        assert not job_runs(url + other, *ONCE)
    assert schemas(postgres, database) == ["election"] and tables_in_public(postgres, database) == []


def test_a_migration_that_drops_unknown_tables_keeps_the_checkpoints(postgres, database):  # noqa: F811
    """Like Alembic, the migration drops every table on the search path that the application has no model for."""
    url = postgres.url(database)
    assert job_runs(url, *ONCE)
    postgres.sql("CREATE TABLE obsolete ()", database, "app")
    postgres.sql(r"""SELECT format('DROP TABLE %I', relname) FROM pg_class
                     WHERE relkind = 'r' AND pg_table_is_visible(oid) AND relnamespace <> 'pg_catalog'::regnamespace \gexec""", database, "app")
    assert tables_in_public(postgres, database) == [] and not job_runs(url, *ONCE)


@pytest.mark.thorough
def test_many_processes_create_the_schema_through_pgbouncer(postgres, database):  # noqa: F811
    def run(key_prefix):
        return electctl("run", "--store", pooler.url(database), "--key-prefix", key_prefix, *ONCE, "backup", "--", "echo", "ran")

    with PgBouncer(postgres) as pooler, concurrent.futures.ThreadPoolExecutor(8) as pool:
        pooler.start()
        runs = list(pool.map(run, ["ela", "other", "election.ela", "election.other"] * 2))
    assert [done.returncode for done in runs] == [0] * 8 and "".join(done.stdout for done in runs) == "ran\n" * 2
    assert not any("duplicate key" in done.stderr for done in runs)


def test_simultaneous_first_starts_with_different_schemas_create_one_store(postgres, database, on):  # noqa: F811
    """Both agents find an empty database, and then wait for the lock."""
    agents = on(postgres.url(database), KEY_PREFIX="public.ela"), on(postgres.url(database), KEY_PREFIX=None)
    lock = Program().run(program("psql"), "-XqAt", postgres.url(database), stdin=subprocess.PIPE)
    try:
        lock.write_line("SELECT 'locked' FROM pg_advisory_lock(hashtext('election-agent DDL'));")
        lock.wait_for(lambda: "locked" in lock.output, "the lock")
        for agent in agents:
            agent.spawn()
        wait_for(lambda: postgres.sql("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted") == "2", "both agents")
    finally:
        lock.kill()
    wait_for(lambda: all(says(agent, "connected to PostgreSQL") or says(agent, "tables not created") for agent in agents), "both agents")
    assert len(schemas(postgres, database)) == 1


@pytest.mark.repetition
def test_a_typo_or_another_schema_creates_no_second_store(postgres, database):  # noqa: F811
    url = postgres.url(database)
    fails_with(url, "create the schema", options=["--key-prefix", "elections.ela"])
    fails_with(url + "?schema=Election", "create the schema")
    assert job_runs(url, *OWN)
    postgres.sql(f"CREATE SCHEMA shop AUTHORIZATION app; CREATE ROLE {database} LOGIN PASSWORD '{PASSWORD}'; GRANT ALL ON SCHEMA public TO {database}", database)
    for store, options in (url + "?schema=shop", []), (url, ["--key-prefix", "public.ela"]):
        fails_with(store, "tables not created", "key prefix election.ela", options=options)
    fails_with(postgres.url(database, database), "permission denied for schema election", "store schema ROLE")
    assert schemas(postgres, database) == ["election"]


@pytest.mark.parametrize("existing, query, key_prefix", [("election.ela", "", "election.eal"), ("public.ela", "?schema=shop", "ela")], ids=["prefix", "schema"])
@pytest.mark.repetition(quick="prefix")
def test_the_creation_of_a_second_store_is_reported(postgres, database, existing, query, key_prefix):  # noqa: F811
    def warnings(query, key_prefix):
        done = electctl("run", "--store", postgres.url(database) + query, "--key-prefix", key_prefix, "backup", "--", "true")
        assert done.returncode == 0, done.stderr
        return [line for line in done.stderr.splitlines() if "tables created beside another store" in line]

    postgres.sql("CREATE SCHEMA shop; CREATE TABLE medical_records ()", database, "app")
    assert warnings("", existing) == []
    (warning,) = warnings(query, key_prefix)
    assert existing in warning and warnings(query, key_prefix) == []


@pytest.mark.parametrize("schema, other, advice", [
    ("election", [], None), ("public", [], None), ("election", ["public.ela"], "add the key prefix election.ela"),
    ("public", ["election.ela"], "move them")], ids=["no prefix", "no prefix and old tables", "public", "election"])
@pytest.mark.repetition(quick="election")
def test_the_script_creates_no_second_store(postgres, database, schema, other, advice):  # noqa: F811
    """psql continues after an error, unless ON_ERROR_STOP is set."""
    def psql(*key_prefix):
        return subprocess.run([program("psql"), "-Xq", postgres.url(database)], input=electctl("store", "schema", "app", *key_prefix).stdout,
                              capture_output=True, text=True, timeout=120).stderr

    postgres.sql("CREATE SCHEMA election", database, "app")
    assert "ERROR" not in psql(f"{schema}.ela") + psql(f"{schema}.ela")
    assert advice in psql(*other) if advice else "ERROR" not in psql(*other)
    assert postgres.sql("SELECT DISTINCT schemaname FROM pg_tables WHERE tablename LIKE 'ela%'", database) == schema


@pytest.mark.thorough
def test_a_second_role_is_referred_to_the_owner_of_the_schema(postgres, database):  # noqa: F811
    first, second = f"{database}_1", f"{database}_2"
    for role in first, second:
        postgres.sql(f"CREATE ROLE {role} LOGIN PASSWORD '{PASSWORD}' IN ROLE app")
    assert job_runs(postgres.url(database, first), *OWN)
    fails_with(postgres.url(database, second), "the schema's owner", "store schema ROLE [PREFIX]", options=OWN)
    postgres.sql(electctl("store", "schema", second, "election.ela").stdout, database, first)
    assert job_runs(postgres.url(database, second), *OWN)


def test_a_role_that_may_not_create_the_schema(postgres, database):  # noqa: F811
    postgres.sql(f"CREATE ROLE {database} LOGIN PASSWORD '{PASSWORD}'")
    url = postgres.url(database, database)
    fails_with(url, "permission denied to create schema election", "electctl store schema ROLE election.ela", options=OWN)
    for _ in range(2):
        postgres.sql(electctl("store", "schema", database, "election.ela").stdout, database, "app")
    assert job_runs(url, *OWN)
    postgres.sql(f"GRANT CREATE ON SCHEMA election TO {database}", database)
    assert job_runs(url, "--key-prefix", "election.other")


@pytest.mark.parametrize("statements", ["error", pytest.param("manual", marks=pytest.mark.thorough)])
def test_tables_are_moved_under_a_running_leader(postgres, database, on, statements):  # noqa: F811
    url = postgres.url(database)
    postgres.sql(f"REVOKE CREATE ON DATABASE {database} FROM app")
    creator = on(url + "?schema=public", KEY_PREFIX=None).start()
    postgres.sql(f"GRANT CREATE ON DATABASE {database} TO app")
    agents = [creator, on(url, KEY_PREFIX="public.ela").start(), on(url, KEY_PREFIX=None).start()]
    assert [says(agent, IN_PUBLIC) for agent in agents] == [True, False, False]
    token = campaign(creator, "job", "a", LONG)[1]["token"]
    with pytest.raises(AssertionError, match="the tables exist in another schema"):
        postgres.sql(electctl("store", "schema", "app", "election.ela").stdout, database, "app")
    early = on(url, KEY_PREFIX="election.ela").spawn()
    why = wait_for(lambda: [event["why"] for event in early.events() if "tables not created" in event.get("why", "")], "the error")[0]
    assert schemas(postgres, database) == ["public"]
    if statements == "error":
        postgres.sql(f"BEGIN; {why.partition('transaction: ')[2]} COMMIT", database, "app")
    else:
        postgres.sql(move_of_the_manual(), database, "app")
    for agent in *agents, early:
        wait_for(lambda: any(event.get("schema") == "election" for event in agent.events()), "the new schema")
        wait_for(lambda: extend(agent, "job", "a", LONG, token=token)[0] == 200, "a renewal")
        assert not says(agent, "may have lost commits")
    assert schemas(postgres, database) == ["election"]


def is_notified(server, name, sender, channel):
    """Whether a session that runs the LISTEN statement `channel` is notified of a leader change at the sender."""
    listener = Program().run(program("psql"), "-XqAt", server.url(name), stdin=subprocess.PIPE)
    try:
        listener.write_line(f"{channel}; SELECT 'listening';")
        listener.wait_for(lambda: "listening" in listener.output, "the listener")
        assert campaign(sender, "wake", "a", LONG)[1]["elected"] and resign(sender, "wake", "a")[0] == 200
        listener.write_line("LISTEN done; NOTIFY done;")  # notifications arrive in commit order
        listener.wait_for(lambda: "done" in listener.output, "the listener")
        return 'payload "election/default/wake"' in listener.output
    finally:
        listener.kill()


def test_processes_that_select_the_tables_differently_share_their_channels(postgres, database, on):  # noqa: F811
    url, channels = postgres.url(database), ['LISTEN "election.ela_changes"']
    postgres.sql(f"ALTER DATABASE {database} SET log_statement = 'all'")
    for query, key_prefix in ("", "election.ela"), ("?schema=election", None), ("", None):
        postgres.log.clear()
        agent = on(url + query, KEY_PREFIX=key_prefix).start()
        wait_for(lambda: says(postgres, *channels), "the agent to listen")
        assert all(is_notified(postgres, database, agent, channel) for channel in channels)
        agent.stop()


@pytest.mark.thorough
def test_separate_stores_do_not_wake_each_other_and_a_long_schema_name_works(postgres, database, on):  # noqa: F811
    url, long = postgres.url(database), "s" * 63
    postgres.sql(f"CREATE SCHEMA tenant AUTHORIZATION app; CREATE SCHEMA {long} AUTHORIZATION app", database)
    assert is_notified(postgres, database, on(f"{url}?schema={long}", KEY_PREFIX=None).start(), f"LISTEN {long}")
    assert not is_notified(postgres, database, on(url, KEY_PREFIX="tenant.ela").start(), f'LISTEN {long}')


@pytest.mark.thorough
def test_beside_the_previous_release_on_its_tables_before_and_after_a_move(postgres, database, on):  # noqa: F811
    def take_turns(old, new, token):
        for one, two in (new, old), (old, new):
            for agent in one, two:
                wait_for(lambda: extend(agent, "job", "a", LONG, token=token)[0] == 200, "a renewal")
            assert not campaign(two, "job", "b", LONG)[1]["elected"] and resign(one, "job", "a")[0] == 200
            wait_for(lambda: not two.metric("election_agent_elections"), "the resignation to be polled")
            previous, token = token, campaign(one, "job", "a", LONG)[1]["token"]
            wait_for(lambda: two.metric("election_agent_elections") == 1, "the grant to be polled")
            assert token > previous and leader_of(two, "job") == "a"
        return token

    url = postgres.url(database)
    old = old_agent(on, url, None)
    token = campaign(old, "job", "a", LONG)[1]["token"]
    subprocess.run([released("electctl"), "run", "--store", url, *ONCE, "backup", "--", "true"], check=True, timeout=120)
    new = on(url, KEY_PREFIX=None).start()
    assert not job_runs(url, *ONCE) and not says(new, "warning")
    token = take_turns(old, new, token)
    postgres.sql(move_of_the_manual(), database, "app")
    token = take_turns(old, on(url, KEY_PREFIX="election.ela").start(), token)
    take_turns(old_agent(on, url, "election.ela"), new, token)
    assert not job_runs(url, *OWN, *ONCE) and schemas(postgres, database) == ["election"]
