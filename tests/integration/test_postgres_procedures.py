"""Follows the instructions that change a running PostgreSQL, beside an application's data, and then restarts the servers."""
import configparser
import re
import subprocess

import pytest

from harness.electctl import Electctl
from harness.postgres import PASSWORD, PgBouncer, Postgres, program
from harness.procedures import LONG_TERMS, Leader, quoted, section, steps
from harness.program import Program, wait_for
from harness.redis_setup import managed  # noqa: F401
from harness.rest_calls import campaign, says

pytestmark = pytest.mark.thorough
PAGE = "stores/postgresql.md"
SETTINGS = {"DRIVER": None, **LONG_TERMS}


@pytest.fixture
def database(managed):
    """Starts a server that has a table of the application."""
    def start(**settings):
        server = managed(Postgres(**settings)).start()
        server.sql("CREATE TABLE orders (id int PRIMARY KEY)", user="app")
        return server
    return start


def restart(*servers):
    for server in servers:
        server.shut_down()
        server.start()


def setup_script(prefix):
    return Electctl().run("store", "schema", "app", prefix)[1]


def add_the_agents_pool(pooler, server, admin="app"):
    recipe = re.search(r"```ini\n(.*?)```", section(PAGE, "PgBouncer and other poolers"), re.S)[1]
    merged = configparser.ConfigParser()
    merged.read(pooler.directory / "pgbouncer.ini")
    merged.read_string(recipe.replace("host=db", f"host=127.0.0.1 port={server.port}"))
    with open(pooler.directory / "pgbouncer.ini", "w") as file:
        merged.write(file)
    pooler.sql("RELOAD", "pgbouncer", admin)


def test_the_agents_pool_leaves_the_applications_sessions_separate(agents, database, managed, request):
    server = database()
    pooler = managed(PgBouncer(server, pool_mode="session", admin_users="app")).start()
    add_the_agents_pool(pooler, server)

    def takes_lock():
        session = Program().run(program("psql"), "-XqAt", pooler.url(), stdin=subprocess.PIPE)
        request.addfinalizer(session.kill)
        session.write_line("SELECT pg_try_advisory_lock(1);")
        return session.wait_for(lambda: session.log, "the result")[0]

    assert [takes_lock(), takes_lock()] == ["t", "f"]
    fleet = [agents(f"agent-{i}", STORE=pooler.url("election"), **SETTINGS).start() for i in range(3)]  # more than the pool's size
    leader = Leader(fleet[0])
    restart(server, pooler)
    for agent in fleet:
        leader.check(agent)
    assert [takes_lock(), takes_lock()] == ["t", "f"]


def test_the_agents_pool_keeps_the_poolers_monitoring_user(database, managed):
    server = database()
    pooler = managed(PgBouncer(server, admin_users="admin", stats_users="monitor"))
    pooler.write("users", "".join(f'"{user}" "{PASSWORD}"\n' for user in ("app", "admin", "monitor")))
    add_the_agents_pool(pooler.start(), server, "admin")
    assert "election" in pooler.sql("SHOW DATABASES", "pgbouncer", "monitor")

    def doctor():
        return Electctl().run("doctor", "--store", pooler.url("election"), host="none")[1]

    advice = "add this role to stats_users"
    assert advice in doctor()
    pooler.write("pgbouncer.ini", (pooler.directory / "pgbouncer.ini").read_text().replace("stats_users = monitor", "stats_users = monitor, app"))
    restart(server, pooler)
    assert advice not in doctor() and "election" in pooler.sql("SHOW DATABASES", "pgbouncer", "monitor")


def test_agents_behind_a_pooler_resume_after_a_read_only_period(agents, database, managed):
    server = database()
    pooler = managed(PgBouncer(server, admin_users="app")).start()
    add_the_agents_pool(pooler, server)
    agent = agents(STORE=pooler.url("election"), **SETTINGS).start()
    leader = Leader(agent)
    server.sql("ALTER DATABASE app SET default_transaction_read_only = on", "postgres")
    server.sql("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = 'app'", "postgres")
    agent.wait_for(lambda: campaign(agent, "other", "a")[0] != 200 and says(agent, "session is read-only"), "the message")
    server.sql("ALTER DATABASE app RESET default_transaction_read_only", "postgres")
    assert pooler.sql("SHOW transaction_read_only", "election", "app") == "on"

    [row] = [line for line in section(PAGE, "Troubleshooting").splitlines() if line.startswith("| `session is read-only`")]
    pooler.sql(quoted(row)[1], "pgbouncer", "app")
    leader.check(agent)
    restart(server, pooler)
    leader.check(agent)


def test_logical_replication_resumes_after_the_tables_have_moved(agents, database):
    publisher, subscriber = database(wal_level="logical"), database(wal_retrieve_retry_interval="200ms")
    agent = agents(STORE=publisher.url(), KEY_PREFIX="public.ela", **SETTINGS).start()
    leader = Leader(agent)
    subscriber.sql(setup_script("public.ela"), user="app")
    publisher.sql("CREATE PUBLICATION everything FOR ALL TABLES")
    subscriber.sql(f"CREATE SUBSCRIPTION everything CONNECTION '{publisher.url(user='postgres')}' PUBLICATION everything")

    def replicate(order):
        publisher.sql(f"INSERT INTO orders VALUES ({order})")
        wait_for(lambda: subscriber.sql("SELECT count(*) FROM orders") == str(order), "the application's row")

    replicate(1)
    wait_for(lambda: subscriber.sql("SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel") == "t", "the initial copy")
    statements = re.search(r"```sql\n(.*?)```", section(PAGE, "Moving the tables"), re.S)[1]
    publisher.sql(statements, user="app")
    leader.check(agent)
    for step in steps(PAGE, "Moving the tables"):
        if "subscriber" in step:
            subscriber.wait_for(lambda: says(subscriber, "ERROR", quoted(step)[0]), "the subscriber's error")
            subscriber.sql(statements, user="app")
    replicate(2)
    agent.stop()
    agent.settings["KEY_PREFIX"] = quoted(steps(PAGE, "Moving the tables")[-1])[0] + "ela"
    agent.start()
    restart(publisher, subscriber)
    leader.check(agent)
    replicate(3)


def test_revoking_public_access_keeps_a_role_that_depended_on_it(agents, database):
    server = database()
    tables = "election.ela_records, election.ela_epoch"
    server.sql(setup_script("ela") + f"REVOKE ALL ON {tables} FROM app; GRANT ALL ON {tables} TO PUBLIC")
    server.sql("GRANT USAGE ON SCHEMA election TO PUBLIC")
    agent = agents(STORE=server.url(), **SETTINGS).start()
    leader = Leader(agent)

    def advice():
        return re.search("PUBLIC can write(.*) run (.*)", Electctl().run("doctor", "--store", server.url())[1])

    condition, statement = advice().groups()
    if "its own grant" in condition:
        server.sql(setup_script("ela"))
    server.sql(statement)
    restart(server)
    leader.check(agent)
    assert not advice()
