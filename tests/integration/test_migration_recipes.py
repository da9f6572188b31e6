"""Runs the deployment step and the entry point of "Migrate the schema" in docs/operations/runbooks.md."""
import os
import pathlib
import re
import signal
import sys

import pytest

from harness.electctl import Electctl
from harness.pairs import postgres_for
from harness.postgres import program
from harness.previous import ROOT
from harness.procedures import section
from harness.program import BUILD, wait_for
from harness.transcript import steps
from test_docs import blocks
from test_pause import NOT_STOPPED, REJECTED, shows, start  # noqa: F401
from test_pause_pipeline import store_of

pytestmark = [pytest.mark.timed, pytest.mark.thorough]

PAGE = "docs/operations/runbooks.md"
[STEP] = steps(PAGE, "Migrate the schema")
[ENTRY_POINT] = blocks(PAGE, "sh")
TEXT = section("operations/runbooks.md", "Migrate the schema")
EXEC = (BUILD / "election-agent", "exec", "--admin.port=none", "--")
OPERATOR = re.findall(r"(\w+)=", steps(PAGE, "Connect and check")[0].command)  # the variables that the page exports
# If the file `long-job` exists at startup, the service also has a job, which runs until that file is deleted.
APP = f"""#!{sys.executable} -B
import os, signal, time
from election_agent import Election, Jobs
def work(lease):
    os.write(journal, b"+work ")
    lease.wait()
    time.sleep(0.2)
    os.write(journal, b"-work ")
def report(lease, scheduled_at):
    if os.path.exists("long-job"):
        os.write(journal, b"+job ")
        while os.path.exists("long-job") and not lease.wait(0.1):
            pass
        os.write(journal, b"-job ")
journal = os.open("journal", os.O_WRONLY | os.O_APPEND)
if os.path.exists("long-job"):
    jobs = Jobs()
    jobs.add("report", "@every 2s", report)
    jobs.supervise()
with Election("scheduler") as election:
    election.close_on(signal.SIGTERM)
    print("serving", flush=True)
    election.run(work)
"""
# The tool survives the signal that ends its script.
MIGRATION = """#!/bin/sh
if [ "$1" = --check ]; then exec test ! -e pending; fi
sh -c 'trap "" TERM; echo +migration >>journal; echo migrating; read line; rm -f pending; echo -migration >>journal'
"""


class Service:
    def __init__(self, directory, url, launch):
        self.directory, self.url, self.launch = directory, url, launch
        (directory / "journal").touch()
        for name, text in ("app", APP), ("migrate", MIGRATION):
            (directory / name).write_text(text)
            (directory / name).chmod(0o755)

    def run(self, script, launcher=EXEC, variables=("EA_STORE",)):
        """By default, runs the script as a replica."""
        env = dict.fromkeys(variables, self.url)
        return self.launch(*launcher, "sh", "-c", f'cd "$0"; {script}', self.directory, **env,
                           PATH=f"{BUILD}:{os.environ['PATH']}", PYTHONPATH=str(ROOT / "clients/python/src"))

    def deploy(self):
        """Starts a replica of a release that has a new migration."""
        (self.directory / "pending").touch()
        return self.run(ENTRY_POINT)

    def complete(self, replica):
        shows(replica, "migrating").write_line("")
        shows(replica, "serving")
        self.wait_for_work()
        return replica

    def journal(self):
        return (self.directory / "journal").read_text().split()

    def wait_for_work(self):
        wait_for(lambda: [step for step in self.journal() if "job" not in step][-1:] == ["+work"], "the work", 30)


@pytest.fixture(params=["postgres", "redis"])
def service(request, tmp_path):
    return Service(tmp_path, store_of(request, request.param), request.getfixturevalue("start"))


def test_the_step_needs_exec_only_in_the_first_deployment(service):
    def migrate(**options):
        step = shows(service.run(STEP.command, **options), "migrating")
        step.write_line("")
        assert step.ended() == 0, step.output

    assert service.run(STEP.command, launcher=(), variables=OPERATOR).ended() == REJECTED
    migrate(variables=OPERATOR + re.findall(r"`(EA_\w+)`", TEXT))
    service.run("exec ./app")
    service.wait_for_work()
    migrate(launcher=(), variables=OPERATOR)
    service.wait_for_work()
    assert service.journal() == "+migration -migration +work -work +migration -migration +work".split()


def test_the_time_limit_cancels_the_migrations_statement(request, tmp_path):
    def statements():
        return database.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'")

    database = postgres_for(request)
    if int(database.sql("SHOW server_version_num")) < 140000:
        pytest.skip("the setting requires PostgreSQL 14")
    database.sql("CREATE TABLE orders AS SELECT 1 AS id", user="app")
    service = Service(tmp_path, database.url(), request.getfixturevalue("start"))
    settings = "".join(f"{command};\n" for command in re.findall(r"`(SET [^`]+)`", TEXT))
    (tmp_path / "migration.sql").write_text(f"{settings}UPDATE orders SET id = 2 FROM pg_sleep(3600);\n")
    (tmp_path / "migrate").write_text(f"#!/bin/sh\necho $PPID >timeout.pid\nexec {program('psql')} -X {database.url()} -f migration.sql\n")
    service.run("exec ./app")
    service.wait_for_work()
    step = service.run(STEP.command, launcher=(), variables=OPERATOR)
    step.wait_for(lambda: statements() == "1", "the statement", 60)
    os.kill(int((tmp_path / "timeout.pid").read_text()), signal.SIGALRM)  # as when the limit expires
    assert step.ended() == 124, step.output
    wait_for(lambda: statements() == "0", "the statement to be canceled")
    service.wait_for_work()
    database.shut_down()
    assert database.start().sql("SELECT id FROM orders") == "1"


def test_the_entry_point_migrates_in_first_rolling_stopped_and_canceled_deployments(service):
    first = service.complete(service.deploy())
    second = service.complete(service.deploy())
    assert "electctl:" not in second.output
    first.stop()
    service.wait_for_work()
    second.stop()
    assert service.journal()[-1] == "-work"
    third = service.complete(service.deploy())
    assert "electctl:" not in third.output

    canceled = shows(service.deploy(), "migrating")
    [electctl] = pathlib.Path(f"/proc/{canceled.pid}/task/{canceled.pid}/children").read_text().split()
    os.kill(int(electctl), signal.SIGTERM)
    shows(canceled, "for its processes to exit: sh (PID")
    assert service.journal()[-1] == "+migration"
    canceled.write_line("")
    assert canceled.ended() == 128 + signal.SIGTERM and "serving" not in canceled.output
    service.wait_for_work()
    third.stop()
    assert re.fullmatch(r"(\+migration -migration( \+work -work)+ ?){4}", " ".join(service.journal())), service.journal()


def test_a_killed_leader_fails_only_the_first_start_that_migrates(service):
    service.complete(service.deploy()).kill()
    restarted = shows(service.run(ENTRY_POINT), "serving")
    restarted.wait_for(lambda: service.journal() == "+migration -migration +work +work".split(), "the work to resume", 30)

    restarted.signal(signal.SIGKILL)
    failed = service.deploy()
    assert failed.ended(90) == NOT_STOPPED and "serving" not in failed.output
    service.complete(service.deploy())
    assert service.journal()[4:] == "+migration -migration +work".split()


def test_a_long_job_delays_only_a_start_that_migrates(service):
    (service.directory / "long-job").touch()
    service.complete(service.deploy()).wait_for(lambda: "+job" in service.journal(), "the job")
    before = service.journal()
    shows(service.run(ENTRY_POINT), "serving")
    migrating = service.deploy()
    migrating.wait_for(lambda: "pause@" in Electctl().run("elect", "info", "report", "--store", service.url, host="none")[1], "the pause", 60)
    assert service.journal() == before

    (service.directory / "long-job").unlink()
    service.complete(migrating)
    assert service.journal()[len(before):] == "-job -work +migration -migration +work".split()
