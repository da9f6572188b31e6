"""The manual's code for schedules that follow a table, and for a lock in a request."""

import pytest

import python_programs
from harness import sdk
from harness.agent import free_port, wait_for
from harness.postgres import Postgres
from job_scenario import listed

REPORTS = """
import os
def write(tenant, lease, at):
    os.write(1, f"report for {tenant}\\n".encode())
"""
SERVICE = """
import os, re, time, psycopg2, tenants
from contextlib import closing
from election_agent import Jobs
query = re.search("SELECT .*", open("tenants.py").read())[0]
jobs = Jobs()
jobs.supervise()
while True:
    with closing(psycopg2.connect(os.environ["DATABASE_URL"])) as connection, connection.cursor() as cursor:
        cursor.execute(query)
        tenants.apply(jobs, cursor.fetchall())
    time.sleep(0.2)
"""
HANDLER = """
from election_agent import Election, UnavailableError
tenant, export = "acme", print
{}
print(status)
"""


@pytest.fixture
def python(bare_rig):
    """Runs Debian's Python, which has pytest and psycopg2, beside the recipe's files."""
    for name in "tenants.py", "test_tenants.py":
        (bare_rig.directory / name).write_text(python_programs.snippet("docs/guides/jobs.md", name))
    (bare_rig.directory / "reports.py").write_text(REPORTS)
    return lambda *arguments, **variables: bare_rig.spawn("python3", *arguments, PYTHONPATH=sdk.library("python"),
                                                          **variables)


def test_the_test_of_a_retry_passes(python):
    program = python("-m", "pytest", "test_tenants.py")
    assert program.ended(120) == 0 and "1 passed" in program.output


@pytest.mark.thorough
def test_the_jobs_follow_the_table(bare_rig, python):
    agent = bare_rig.agent

    def schedules():
        return {name: job["schedule"] for name, job in listed(agent).items()}

    with Postgres() as database:
        database.start().sql("""CREATE TABLE schedules (tenant text, cron text, zone text, enabled boolean);
                                INSERT INTO schedules VALUES ('typo', '0 25 * * *', 'UTC', true), ('Müller & Co', '0 2 * * *', 'UTC', true)""", user="app")
        replicas = [python("-c", SERVICE, DATABASE_URL=database.url(), ELECTION_ENDPOINTS=agent.url) for _ in range(2)]
        wait_for(lambda: schedules() == {"report-Müller & Co": "CRON_TZ=UTC 0 2 * * *"}, "the registration")
        wait_for(lambda: all("tenant typo: invalid schedule" in replica.output for replica in replicas), "the reports of the invalid row")
        database.sql("UPDATE schedules SET cron = '@every 1s', zone = NULL")
        wait_for(lambda: all(f"report for {tenant}" in replicas[0].output + replicas[1].output for tenant in ("typo", "Müller")), "the runs")
        database.sql("UPDATE schedules SET enabled = false")
        wait_for(lambda: not schedules(), "the retirements")
        assert all(replica.running() for replica in replicas)


def test_the_lock_tells_a_conflict_from_an_outage(bare_rig, python):
    def status(endpoint):
        program = python("-c", HANDLER.format(python_programs.snippet("docs/clients/libraries.md")), ELECTION_ENDPOINTS=endpoint)
        assert program.ended(60) == 0
        return program.final_output().split()[-1]

    assert status(bare_rig.agent.url) == "200" and status(f"127.0.0.1:{free_port()}") == "503"
    assert bare_rig.agent.json("POST", "/election/locks/export-acme", {"candidate": "rival", "term": 600000})[1]["elected"]
    assert status(bare_rig.agent.url) == "409"
