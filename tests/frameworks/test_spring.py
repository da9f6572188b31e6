"""The Spring Boot recipe of the Java page, from `mvn install` to replicas under `exec`. spring/ is the rest of the application."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal

import psycopg2
import pytest

import recipes
from harness import sdk
from harness.postgres import PASSWORD, Postgres
from harness.program import BUILD, wait_for
from job_programs import checkpoint, last_attempt
from job_restarts import UTC, Restart

pytestmark = pytest.mark.xdist_group("spring")

PAGE = (sdk.ROOT / "docs/clients/java.md").read_text()
STARTUP = 120


def block(kind, word):
    [text] = [text for text in re.findall(rf"^```{kind}\n(.*?)^```", PAGE, re.M | re.S) if word in text]
    return text


def replace(file, old, new):
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    home = tmp_path_factory.mktemp("spring")
    project, repository = home / "shop", sdk.ROOT / ".deps/maven"
    shutil.copytree(sdk.ROOT / "clients/java", home / "checkout/clients/java", ignore=shutil.ignore_patterns("target"))
    shutil.copytree(pathlib.Path(__file__).parent / "spring", project)
    replace(project / "pom.xml", "</dependencies>", block("xml", "<dependency>") + "</dependencies>")
    recipes.write_files("java", project / "src/main/java", "Background.java", "Orders.java")
    replace(project / "src/main/java/Background.java", '"0 2 * * *"', 'System.getenv("SCHEDULE")')
    shutil.rmtree(repository / "electionagent", ignore_errors=True)  # an earlier run has installed it
    sdk.execute("bash", "-ec", block("sh", "mvn ") + "mvn package", cwd=project, CHECKOUT=home / "checkout",
                MAVEN_OPTS=" ".join([*sdk.JVM, f"-Dmaven.repo.local={repository}"]))
    return project


class Shop:
    def __init__(self, rig, project, database):
        self.rig, self.project, self.database, self.sql = rig, project, database, database.sql

    def start(self, schedule, command=block("sh", "SPRING_DATASOURCE_URL"), **variables):
        replica = self.rig.spawn(
            "bash", "-c", command, cwd=self.project, PATH=f"{BUILD}:{os.environ['PATH']}", SCHEDULE=schedule,
            SPRING_DATASOURCE_URL=f"jdbc:postgresql://127.0.0.1:{self.database.port}/app?reWriteBatchedInserts=true",
            SPRING_DATASOURCE_USERNAME="app", SPRING_DATASOURCE_PASSWORD=PASSWORD, JDK_JAVA_OPTIONS=" ".join(sdk.JVM), **variables)
        prints(replica, "shop is ready")
        return replica

    def observer(self):
        return self.rig.new_agent(DRIVER=None, STORE=self.database.url()).start()

    def has(self, query, expected):
        wait_for(lambda: self.sql(query) == expected, f"{query} to return {expected}", STARTUP)

    @contextlib.contextmanager
    def blocked(self, table):
        """Makes the next write to the table wait."""
        with contextlib.closing(psycopg2.connect(self.database.url())) as connection, connection.cursor() as cursor:
            cursor.execute(f"LOCK {table} IN SHARE MODE")
            yield lambda: self.has(f"SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = '{table}'::regclass", "1")


@pytest.fixture
def shop(bare_rig, project):
    with Postgres() as database:
        yield Shop(bare_rig, project, database.start())


def prints(replica, text):
    replica.wait_for(lambda: text in replica.output, repr(text), STARTUP)


def has_stopped(replica):
    assert replica.ended(STARTUP) == 128 + signal.SIGTERM and "client has stopped" in replica.final_output(), replica.output


def test_canceled_work_is_rolled_back_and_resumes_on_another_replica(shop):
    first = shop.start("@yearly")
    shop.has("SELECT count(*) FROM archive", "1")  # Flyway's first migration has inserted the order
    assert shop.sql("SELECT schemaname FROM pg_tables WHERE tablename = 'ela_epoch'") == "election"

    with shop.blocked("archive") as wait_for_write:
        shop.sql("INSERT INTO orders (done) VALUES (true)")
        wait_for_write()
        first.signal(signal.SIGTERM)
        prints(first, "work is interrupted")
        assert "client has stopped" not in first.output
    has_stopped(first)
    assert shop.sql("SELECT count(*) FROM orders") == shop.sql("SELECT count(*) FROM archive") == "1"
    assert "work failed" not in first.output

    shop.start("@every 1s", RESTART=1, SPRING_MAIN_LAZY_INITIALIZATION="true")
    shop.sql("INSERT INTO orders (done) VALUES (true)")
    shop.has("SELECT max(archived) FROM reports", "3")


def test_a_job_completes_through_a_shutdown_even_if_it_loses_its_lease(shop):
    agent, first = shop.observer(), shop.start("@every 1s")

    def shut_down(replica):
        """Until Spring has stopped the loop, it has not closed the jobs, and another run could start."""
        wait_for(lambda: agent.json("GET", "/election/archiver")[0] == 200, "the loop to start", STARTUP)
        replica.signal(signal.SIGTERM)
        prints(replica, "shutting down")
        wait_for(lambda: agent.json("GET", "/election/archiver")[0] == 404, "the loop to stop", STARTUP)

    def recorded_runs():
        period = json.loads(checkpoint(agent))["job"]["attempt"]["period"]
        return shop.sql(f"SELECT count(*) FROM reports WHERE scheduled_at = '{period}'")

    with shop.blocked("reports") as wait_for_write:
        wait_for_write()
        shut_down(first)
        assert "client has stopped" not in first.output
    has_stopped(first)
    assert last_attempt(agent)[0] == "succeeded" and recorded_runs() == "1"

    second = shop.start("@every 1s")
    with shop.blocked("reports") as wait_for_write:
        wait_for_write()
        shut_down(second)
        leader = agent.json("GET", "/election/default/report")[1]["leader"]
        assert agent.json("DELETE", "/election/default/report", {"leader": leader})[0] == 200
        prints(second, "WARNING: stepping down")  # although Logback's bridge has been removed
    has_stopped(second)
    assert last_attempt(agent)[:3] == ("succeeded", 0, 1) and recorded_runs() == "1"
    agent.stop()


def test_a_job_completes_once_through_a_restart_of_the_store(shop):
    """The store is another database here. A restart of the application's own would fail the transaction, and so the attempt."""
    migrating = shop.start("@yearly")
    migrating.signal(signal.SIGTERM)
    has_stopped(migrating)
    with Restart(shop.rig) as restart:
        with shop.blocked("reports") as wait_for_write:
            restart.add("spring", UTC, lambda **variables: shop.start(UTC, "exec java -jar target/shop.jar", **variables))
            wait_for_write()
            restart.interrupt()
        restart.check_first_attempts_succeed()
    assert shop.sql("SELECT count(*) FROM reports") == "1"
