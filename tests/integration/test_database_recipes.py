"""The manual's recipes that need only the database: staging, removing the tables, alerts without Prometheus, and stopped commands."""
import os
import re
import signal
import subprocess
import sys

import pytest

from harness.electctl import Electctl
from harness.pairs import postgres_for
from harness.postgres import Postgres
from harness.program import BUILD, Program, wait_for
from test_docs import ROOT, blocks, command, prose

pytestmark = pytest.mark.thorough
PAGE = "docs/stores/postgresql.md"
URL = "postgres://app@db/app"
ENVIRONMENT = {"PATH": f"{BUILD}:{os.path.dirname(sys.executable)}:/usr/bin:/bin", "PYTHONPATH": str(ROOT / "clients/python/src")}
APP = """#!/usr/bin/env -S python3 -B
import signal
from election_agent import Election, Shards

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
election, shards = Election("scheduler", term=60), Shards("orders", 2, term=60)
election.supervise(lambda lease: print("leading", flush=True))
shards.supervise(lambda shard, lease: None)
signal.sigwait([signal.SIGTERM])
election.close()
shards.close()
"""


@pytest.fixture
def server(request):
    return postgres_for(request)


@pytest.fixture
def replica(server, tmp_path):
    """Starts the manual's command with this key prefix, and waits until it leads."""
    (tmp_path / "app").write_text(APP)
    (tmp_path / "app").chmod(0o755)
    started = []

    def start(prefix=""):
        line = command(PAGE, f"election-agent exec --store={URL} " + (f"--key-prefix={prefix} " if prefix else "-- ")).replace(URL, server.url())
        started.append(program := Program().run("bash", "-c", f"exec {line}", cwd=tmp_path, env=ENVIRONMENT))
        program.wait_for(lambda: "leading" in program.log, "the leader", 30)
        return program

    yield start
    for program in started:
        if program.running():
            stop(program)


def stop(program):
    """The private agent outlives its command briefly, and has the same output."""
    program.interrupt(signal.SIGTERM)
    wait_for(lambda: not program.reader.is_alive(), "the private agent to exit", 30)


def electctl(server, prefix, *words):
    return Electctl().run(*words, host="none", ELECTCTL_STORE=server.url(), ELECTCTL_KEY_PREFIX=prefix)


def test_staging_has_its_own_leader_and_removal_leaves_nothing(server, replica):
    def objects():
        return server.sql("SELECT oid FROM pg_class UNION ALL SELECT oid FROM pg_namespace UNION ALL SELECT oid FROM pg_proc ORDER BY 1")

    before = objects()
    production, staging = replica(), replica("staging")
    assert [program.output.count("tables created beside another store") for program in (production, staging)] == [0, 1]
    leaders = [electctl(server, prefix, "elect", "leader", "scheduler")[:2] for prefix in ("ela", "staging")]
    assert [status for status, _ in leaders] == [0, 0] and leaders[0] != leaders[1]

    (removal,) = (code for code in blocks(PAGE, "sql") if code.startswith("DROP TABLE election."))
    stop(staging)
    with pytest.raises(AssertionError, match="cannot drop schema election"):
        server.sql(removal.replace("ela_", "staging_"), user="app")
    assert electctl(server, "ela", "elect", "leader", "scheduler")[:2] == leaders[0]
    stop(production)
    server.sql(removal, user="app")
    assert objects() == before


def test_the_cron_script_prints_only_problems(server, replica):
    script = command("docs/operations/monitoring.md", "export ELECTCTL_STORE").replace(URL, server.url())

    def mail():
        return subprocess.check_output(["sh", "-c", script], env=ENVIRONMENT, stderr=subprocess.STDOUT, text=True, timeout=120)

    def failed():
        return [line.partition(" failed: ")[0] for line in mail().splitlines() if line.startswith("electctl ") and " failed: " in line]

    def run_job(program):
        return electctl(server, "ela", "run", "report", "--once-per=1d", "--", program)[0]

    leader, shards = "electctl elect leader scheduler", "electctl elect shards orders"
    program = replica()
    wait_for(lambda: mail() == "", "both shards to have an owner", 30)
    assert run_job("false") == 1 and failed() == ["electctl jobs"]
    assert run_job("true") == 0 and mail() == ""
    stop(program)
    assert failed() == [leader, shards]
    server.shut_down()
    assert failed() == ["electctl jobs", leader, shards]


@pytest.mark.timed
@pytest.mark.parametrize("remedy", ["SET client_connection_check_interval", "--stop-signal"])
def test_a_stopped_command_leaves_no_statement_running(request: pytest.FixtureRequest, server: Postgres, remedy: str) -> None:
    def statements() -> int:
        return int(server.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"))

    [advice] = re.findall(f"`({remedy} [^`]+)`", prose(ROOT / "docs/guides/cron-and-commands.md"))
    options, setup = (advice.split(), []) if advice.startswith("--") else ([], ["-c", advice])
    run = Program().run(BUILD / "electctl", "run", "--store", server.url(), *options, "refresh", "--",
                        "psql", server.url(), *setup, "-c", "SELECT pg_sleep(3600)", env=ENVIRONMENT)
    request.addfinalizer(run.kill)
    wait_for(lambda: statements() == 1, "the statement to start")
    subprocess.run([BUILD / "electctl", "elect", "step-down", "refresh", "--store", server.url()], check=True, env=ENVIRONMENT, timeout=60)
    assert run.ended(60) == 75
    wait_for(lambda: statements() == 0, "PostgreSQL to cancel the statement")
