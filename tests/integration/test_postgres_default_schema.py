"""The schema that PostgreSQL's tables get by default. Two sets of tables would mean two leaders."""
import concurrent.futures
import contextlib
import subprocess
from collections.abc import Callable, Iterator

import pytest

from harness.agent import Agent
from harness.election import Node
from harness.postgres import PASSWORD, PgBouncer, Postgres, program
from harness.previous import released
from harness.program import BUILD, Program, wait_for
from harness.rest_calls import campaign, extend, resign, says
from test_postgres import LONG, on, postgres, prefix  # noqa: F401
from test_postgres_clients import electctl, findings, job_runs
from test_postgres_schema import OWN, is_notified, old_agent
from test_postgres_tables import ONCE, database, schemas  # noqa: F401
from test_postgres_urls import fails_with

pytestmark = pytest.mark.xdist_group("postgres default schema")

Agents = Callable[..., Agent]
REPLICAS = "new", "new with flag", "previous", "previous with flag"
TWO_SETS = "tables exist in two schemas"


def run_job(replica: str, url: str) -> str:
    """Returns "ran", "skipped", or "rejected" if the flag conflicts with tables in public."""
    path = released("electctl") if replica.startswith("previous") else BUILD / "electctl"
    options = OWN if replica.endswith("flag") else ()
    done = subprocess.run([path, "run", "--store", url, "--term", "2s", *options, "--once-per", "7d", "backup", "--", "echo", "ran"],
                          capture_output=True, text=True, timeout=120)
    if options and done.returncode == 78 and "they exist in schema public" in done.stderr:
        return "rejected"
    assert done.returncode == 0, done.stderr
    return done.stdout.strip() or "skipped"


def add_role(server: Postgres, name: str, options: str = "") -> str:
    server.sql(f"""CREATE ROLE "{name}" LOGIN PASSWORD '{PASSWORD}' {options}""")
    return name


def dump_of(server: Postgres, schema: str, name: str) -> str:
    """Returns the file of a dump in which the job has run."""
    server.sql(f"CREATE DATABASE {name}_source OWNER app")
    url = server.url(f"{name}_source")
    assert job_runs(url, "--key-prefix", f"{schema}.ela", "--term", "2s", "--once-per", "7d")
    server.tool("pg_dump", "-Fc", "-f", f"{name}.dump", url)
    return f"{name}.dump"


def restore(server: Postgres, dump: str, name: str) -> None:
    server.tool("pg_restore", "--clean", "--if-exists", "--single-transaction", "-d", server.url(name), dump)


@contextlib.contextmanager
def queued_starts(server: Postgres, name: str) -> Iterator[Callable[..., concurrent.futures.Future]]:
    """Yields a function that starts a process and waits until it has found no tables. They continue in order when the block ends."""
    started: list[concurrent.futures.Future] = []

    def start(function: Callable, *arguments: str) -> concurrent.futures.Future:
        started.append(pool.submit(function, *arguments))
        wait_for(lambda: server.sql("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted") == str(len(started)),
                 "the process to wait for the lock", 60)
        return started[-1]

    with concurrent.futures.ThreadPoolExecutor(len(REPLICAS)) as pool:
        lock = Program().run(program("psql"), "-XqAt", server.url(name), stdin=subprocess.PIPE)
        try:
            lock.write_line("SELECT 'locked' FROM pg_advisory_lock(hashtext('election-agent DDL'));")
            lock.wait_for(lambda: "locked" in lock.output, "the lock")
            yield start
        finally:
            lock.kill()


MAY_CREATE = "GRANT CREATE ON DATABASE {0} TO {0}; GRANT CREATE ON SCHEMA public TO {0};"
PLACES = {
    "no public schema": ("GRANT CREATE ON DATABASE {0} TO {0}; DROP SCHEMA public", "", ["election"]),
    "schema of the URL": (MAY_CREATE + "CREATE SCHEMA shop; GRANT ALL ON SCHEMA shop TO {0}", "?schema=shop", ["shop"]),
    "schema of the role": (MAY_CREATE + "CREATE SCHEMA shop; GRANT ALL ON SCHEMA shop TO {0}; ALTER ROLE {0} SET search_path = shop, public", "", ["shop"]),
    "only public is writable": ("GRANT CREATE ON SCHEMA public TO {0}", "", ["public"]),
    "only election is writable": ("CREATE SCHEMA election; GRANT ALL ON SCHEMA election TO {0}", "", ["election"]),
    "election is not writable": (MAY_CREATE + "CREATE SCHEMA election; GRANT USAGE ON SCHEMA election TO {0}", "", ["public"]),
    "election is not usable": (MAY_CREATE + "CREATE SCHEMA election; GRANT CREATE ON SCHEMA election TO {0}", "", ["public"]),
    "a store of another role": (MAY_CREATE + "CREATE SCHEMA shop; CREATE TABLE shop.ela_records ()", "", ["public", "shop"]),
    "public is published": (MAY_CREATE + "CREATE PUBLICATION orders FOR TABLES IN SCHEMA public", "", ["election"]),
    "default privileges are unreadable": (MAY_CREATE + "REVOKE ALL ON pg_default_acl FROM PUBLIC", "", ["election"]),
}


@pytest.mark.parametrize("creator", ["process", "script"])
@pytest.mark.parametrize("case", PLACES)
@pytest.mark.repetition(quick="URL")
def test_the_schema_of_new_tables(postgres: Postgres, database: str, case: str, creator: str) -> None:  # noqa: F811
    setup, query, expected = PLACES[case]
    if "PUBLICATION" in setup and int(postgres.sql("SHOW server_version_num")) < 150000:
        pytest.skip("publications of a schema need PostgreSQL 15")
    role = add_role(postgres, database)
    postgres.sql(setup.format(role), database)
    if creator == "script":
        postgres.sql(query.replace("?schema", "SET search_path") + ";" + electctl("store", "schema", role).stdout, database, role)
    assert job_runs(postgres.url(database, role) + query) and schemas(postgres, database) == expected


@pytest.mark.repetition
def test_libelection_uses_the_default_schema(postgres: Postgres, database: str) -> None:  # noqa: F811
    node = Node("", "a", store=postgres.url(database))
    try:
        node.wait("start")
    finally:
        node.kill()
    assert schemas(postgres, database) == ["election"]


def test_superusers_and_members_of_the_owner_find_the_tables(postgres: Postgres, database: str) -> None:  # noqa: F811
    assert job_runs(postgres.url(database), *OWN, *ONCE)
    for role in "postgres", add_role(postgres, database, "IN ROLE app"):
        url = postgres.url(database, role)
        assert "backup" in electctl("jobs", "--store", url).stdout and not job_runs(url + "?schema=public", *ONCE)
        assert "wrong" not in findings(url)


@pytest.mark.repetition
def test_tables_of_a_superuser_work_after_the_suggested_script(postgres: Postgres, database: str) -> None:  # noqa: F811
    assert job_runs(postgres.url(database, "postgres"), *ONCE)
    fails_with(postgres.url(database), "permission denied for schema election", "electctl store schema ROLE")
    postgres.sql(electctl("store", "schema", "app").stdout, database)
    assert not job_runs(postgres.url(database), *ONCE) and schemas(postgres, database) == ["election"]


@pytest.mark.parametrize("creator", ["process", "script"])
def test_default_privileges_of_public_apply(postgres: Postgres, database: str, creator: str) -> None:  # noqa: F811
    """The many roles with long names need more SQL than a small buffer would hold."""
    writers = [add_role(postgres, f"{database}$1 {'x' * 45}{n}") for n in range(2)]
    others = [f"{database}_{'x' * 45}{n}" for n in range(40)]
    backup = add_role(postgres, f"{database}_backup")
    postgres.sql("".join(f"CREATE ROLE {role};" for role in others) + "DO 'BEGIN CREATE ROLE anon; EXCEPTION WHEN duplicate_object THEN END'")
    postgres.sql(f"""ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO "{'", "'.join(writers + others)}", anon;
                     ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO {backup}""", database, "app")
    if creator == "script":
        postgres.sql(electctl("store", "schema", "app").stdout, database, "app")
    assert job_runs(postgres.url(database), *ONCE) and schemas(postgres, database) == ["election"]
    assert not job_runs(postgres.url(database, writers[0].replace(" ", "%20")), *ONCE)
    assert "election/default/backup" in postgres.tool("pg_dump", postgres.url(database, backup))
    assert postgres.sql(f"SELECT has_table_privilege(r, 'election.ela_records', 'UPDATE'), has_schema_privilege(r, 'election', 'USAGE')"
                        f" FROM unnest('{{anon, {backup}, {others[-1]}}}'::name[]) r", database).split() == ["f|f", "f|t", "t|t"]


@pytest.mark.repetition
def test_a_role_that_loses_the_race_uses_the_tables_of_the_winner(postgres: Postgres, database: str) -> None:  # noqa: F811
    role = add_role(postgres, database)
    postgres.sql(MAY_CREATE.format(role) + "ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO PUBLIC", database, "app")
    with queued_starts(postgres, database) as start:
        runs = [start(run_job, "new", postgres.url(database, user)) for user in ("app", role)]
    assert sorted(run.result() for run in runs) == ["ran", "skipped"]


def test_the_script_can_be_part_of_a_migration(postgres: Postgres, database: str) -> None:  # noqa: F811
    script = electctl("store", "schema", add_role(postgres, f"{database}$$")).stdout
    postgres.sql(f"BEGIN; {script} CREATE TABLE orders (); COMMIT", database, "app")
    assert postgres.sql("SELECT to_regclass('public.orders')", database) and job_runs(postgres.url(database, f"{database}$$"))
    assert schemas(postgres, database) == ["election"]


@pytest.mark.parametrize("schema", ["election", "public"])
@pytest.mark.repetition(quick="public")
def test_dropped_tables_are_created_again_in_their_schema(postgres: Postgres, database: str, on: Agents, schema: str) -> None:  # noqa: F811
    postgres.sql(electctl("store", "schema", "app", f"{schema}.ela").stdout, database, "app")
    agent = on(postgres.url(database), KEY_PREFIX=None).start()
    assert campaign(agent, "job", "a", LONG)[1]["elected"]
    postgres.sql("DROP SCHEMA election CASCADE" if schema == "election" else "DROP TABLE ela_records, ela_epoch", database)
    wait_for(lambda: not campaign(agent, "job", "b", LONG)[1].get("elected") and says(agent, "may have lost commits"), "the hold-off")
    assert schemas(postgres, database) == [schema]


@pytest.mark.parametrize("route", ["direct", "pooled"])
@pytest.mark.repetition(quick="direct")
def test_processes_follow_tables_that_are_restored_to_public_or_stop(postgres: Postgres, database: str, on: Agents, route: str) -> None:  # noqa: F811
    """Any process that starts without the flag would use the restored tables."""
    dump = dump_of(postgres, "public", database)
    with PgBouncer(postgres) as pooler:
        url = (pooler.start() if route == "pooled" else postgres).url(database)
        agents = plain, flagged = on(url, KEY_PREFIX=None).start(), on(url, KEY_PREFIX="election.ela").start()
        tokens = [campaign(agent, f"job{n}", "a", LONG)[1]["token"] for n, agent in enumerate(agents)]
        restore(postgres, dump, database)
        assert extend(flagged, "job1", "a", LONG, token=tokens[1])[0] != 200
        plain.wait_for(lambda: extend(plain, "job0", "a", LONG, token=tokens[0])[0] == 200, "a renewal")
        assert postgres.sql("SELECT value::json->>'leader' FROM public.ela_records WHERE key LIKE 'election/%/job0'", database) == "a"
        assert not campaign(plain, "job0", "b", LONG)[1].get("elected")
        flagged.wait_for(lambda: says(flagged, TWO_SETS), "the error")
        plain.wait_for(lambda: says(plain, TWO_SETS, "using those in public"), "the warning")
        fails_with(url, TWO_SETS, options=OWN)
        fails_with(url + "?schema=election", TWO_SETS)
        assert f"wrong: {TWO_SETS}" in findings(url, *OWN) and f"wrong: {TWO_SETS}" in findings(url)
        assert electctl("elect", "leader", "job1", "--store", url, *OWN).stdout == "a\n", "the other set stays readable"

        for agent in agents:
            agent.stop()
        postgres.sql("DROP TABLE public.ela_records, public.ela_epoch", database, "app")
        assert job_runs(url, *OWN, *ONCE) and not job_runs(url, *ONCE)
        assert TWO_SETS not in findings(url)


UNRELATED = {
    "table": "TABLE public.ela_records (id int, version int)",
    "view": "VIEW public.ela_records AS SELECT * FROM election.ela_records",
}


@pytest.mark.parametrize("route", ["direct", "pooled"])
@pytest.mark.parametrize("kind", UNRELATED)
@pytest.mark.repetition(quick="table")
def test_an_unrelated_relation_in_public_is_no_second_set(postgres: Postgres, database: str, on: Agents, kind: str, route: str) -> None:  # noqa: F811
    dump = dump_of(postgres, "public", database)
    with PgBouncer(postgres) as pooler:
        url = (pooler.start() if route == "pooled" else postgres).url(database)
        agents = _, flagged = on(url, KEY_PREFIX=None).start(), on(url, KEY_PREFIX="election.ela").start()
        tokens = [campaign(agent, f"job{n}", "a", LONG)[1]["token"] for n, agent in enumerate(agents)]
        postgres.sql("CREATE " + UNRELATED[kind], database, "app")
        for n, agent in enumerate(agents):
            agent.wait_for(lambda: extend(agent, f"job{n}", "a", LONG, token=tokens[n])[0] == 200, "a renewal")
            assert not says(agent, TWO_SETS)
        postgres.sql(electctl("store", "schema", "app").stdout, database, "app")
        assert job_runs(url, *OWN, *ONCE) and not job_runs(url, *ONCE) and TWO_SETS not in findings(url)
        assert postgres.sql("SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace", database) == "ela_records"

        postgres.sql(f"DROP {kind} public.ela_records", database)
        restore(postgres, dump, database)
        assert extend(flagged, "job1", "a", LONG, token=tokens[1])[0] != 200
        flagged.wait_for(lambda: says(flagged, TWO_SETS), "the error")


@pytest.mark.thorough
@pytest.mark.parametrize("kind", UNRELATED)
def test_the_previous_release_cannot_lead_in_an_unrelated_relation(postgres: Postgres, database: str, kind: str) -> None:  # noqa: F811
    url = postgres.url(database)
    assert run_job("new", url) == "ran"
    postgres.sql("CREATE " + UNRELATED[kind], database, "app")
    previous = Program().run(released("electctl"), "run", "--store", url, "--term", "2s", "other", "--", "echo", "is leading")
    try:
        previous.wait_for(lambda: "ela_records" in previous.output or "column" in previous.output, "the error")
        assert "is leading" not in previous.output
        # Beside a table, that process has created an epoch table, so the pair looks like a restored set.
        done = electctl("run", "--store", url, *OWN, "other", "--", "echo", "ran")
        assert TWO_SETS in done.stderr if kind == "table" else done.stdout == "ran\n", done
    finally:
        previous.kill()


def test_a_view_in_election_is_no_second_set(postgres: Postgres, database: str) -> None:  # noqa: F811
    url = postgres.url(database)
    assert job_runs(url, "--key-prefix", "public.ela")
    postgres.sql("CREATE SCHEMA election; CREATE VIEW election.ela_records AS SELECT * FROM public.ela_records", database, "app")
    assert TWO_SETS not in findings(url)


def test_a_role_that_cannot_use_public_also_stops(postgres: Postgres, database: str, on: Agents) -> None:  # noqa: F811
    role = add_role(postgres, database)
    postgres.sql(electctl("store", "schema", role).stdout, database, "app")
    agent = on(postgres.url(database, role), KEY_PREFIX="election.ela").start()
    token = campaign(agent, "job", "a", LONG)[1]["token"]
    postgres.sql("REVOKE ALL ON SCHEMA public FROM PUBLIC", database)
    agent.wait_for(lambda: extend(agent, "job", "a", LONG, token=token)[0] == 200, "a renewal")
    postgres.sql("CREATE TABLE public.ela_records (); CREATE TABLE public.ela_epoch ()", database)
    assert extend(agent, "job", "a", LONG, token=token)[0] != 200
    agent.wait_for(lambda: says(agent, TWO_SETS), "the error")


@pytest.mark.thorough
@pytest.mark.parametrize("route", ["direct", "pooled"])
@pytest.mark.parametrize("start", ["in turn", "simultaneous"])
@pytest.mark.parametrize("first", REPLICAS)
def test_releases_share_the_tables_of_a_new_database(postgres: Postgres, database: str, first: str, start: str, route: str) -> None:  # noqa: F811
    released("electctl")
    order = sorted(REPLICAS, key=lambda replica: replica != first)
    with PgBouncer(postgres) as pooler:
        url = (pooler.start() if route == "pooled" else postgres).url(database)
        if start == "in turn":
            results = [run_job(replica, url) for replica in order]
        else:
            with queued_starts(postgres, database) as queue:
                runs = [queue(run_job, replica, url) for replica in order]
            results = [run.result() for run in runs]
    [schema] = schemas(postgres, database)
    assert results.count("ran") == 1 and results.count("rejected") == (2 if schema == "public" else 0)


@pytest.mark.thorough
@pytest.mark.parametrize("schema", ["election", "public"])
@pytest.mark.parametrize("origin", ["existing", "restored", "restored after a first start"])
def test_releases_share_existing_tables(postgres: Postgres, database: str, schema: str, origin: str) -> None:  # noqa: F811
    dump = dump_of(postgres, schema, database)
    url = postgres.url(f"{database}_source" if origin == "existing" else database)
    if origin == "restored after a first start":
        assert electctl("run", "--store", url, "--term", "2s", "other", "--", "true").returncode == 0
    restore(postgres, dump, database)
    if len(schemas(postgres, database)) == 2:
        assert [run_job(replica, url) for replica in ("new", "previous")] == ["skipped"] * 2
        fails_with(url, TWO_SETS, options=OWN)
        postgres.sql("DROP TABLE election.ela_records, election.ela_epoch", database, "app")  # as the runbook says
    with_flag = "rejected" if schema == "public" else "skipped"
    assert [run_job(replica, url) for replica in REPLICAS] == ["skipped", with_flag] * 2
    assert schemas(postgres, database) == [schema]


@pytest.mark.thorough
def test_notifications_and_drains_pass_between_releases(postgres: Postgres, database: str, on: Agents) -> None:  # noqa: F811
    """Only a peer message tells the leader's agent of a drain that another agent has started."""
    url = postgres.url(database)
    postgres.sql(f"ALTER DATABASE {database} SET log_statement = 'all'")
    postgres.log.clear()
    agents = [on(url, KEY_PREFIX=key_prefix).start() for key_prefix in (None, "election.ela")]
    agents += [old_agent(on, url, key_prefix) for key_prefix in (None, "election.ela")]
    listen = 'LISTEN "election.ela_changes"'
    wait_for(lambda: sum(listen in line for line in list(postgres.log)) >= len(agents), "all agents to listen")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        for n, sender in enumerate(agents):
            assert is_notified(postgres, database, sender, listen)
            for m, receiver in enumerate(agents):
                job = f"job{n}{m}"
                token = campaign(receiver, job, "a", LONG)[1]["token"]
                handover = pool.submit(sender.json, "PUT", f"/election/{job}", {"leader": "b", "term": LONG, "drain": LONG})
                wait_for(lambda: extend(receiver, job, "a", LONG, token=token)[0] == 409, "the drain")
                resign(receiver, job, "a", token=token)
                assert handover.result()[0] == 200
