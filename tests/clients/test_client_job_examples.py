"""The manual's job examples complete once through a restart of the database. tests/frameworks has those that need a framework."""
import functools
import shutil

import pytest

import job_recipes
import python_programs
import recipes
from harness import sdk
from harness.agent import free_port, wait_for
from job_programs import last_attempt
from job_restarts import BERLIN, UTC, Restart
from test_client_exactly_once import recipe

pytestmark = pytest.mark.thorough

GUIDE = """
import time
from election_agent import Jobs
from reports import write as write_report
sweep = lambda lease, at: None
{}
time.sleep(600)
"""
BILLING = """
import os, time, psycopg2
from contextlib import closing
from election_agent import Jobs
DATABASE_URL = os.environ["DATABASE_URL"]
def create_invoices(cursor, since, until):
    cursor.execute("INSERT INTO invoices VALUES (%s)", [until])
    print("started", until, flush=True)
    while os.path.exists("hold"):
        time.sleep(0.1)
jobs = Jobs()
jobs.add("report", "0 2 * * *", bill)
jobs.run()
"""
REPORT_MJS = """
import { existsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
export async function report(lease, scheduledAt) {
  console.log('started', scheduledAt.toISOString())
  while (existsSync('hold')) await sleep(100)
  console.log('completed', scheduledAt.toISOString())
}
"""
MAIN_GO = """
package main
import ("context"; "os"; "time")
func waitForRelease() {
    for _, err := os.Stat("hold"); err == nil; _, err = os.Stat("hold") { time.Sleep(100 * time.Millisecond) }
}
func main() { panic(runJobs(context.Background())) }
"""


def build_go(directory):
    """The example's job returns immediately, so a wait is added to it."""
    recipes.write_files("go", directory, "jobs.go")
    source, line = (directory / "jobs.go").read_text(), 'fmt.Println("report for", scheduledAt.Format(time.DateOnly))'
    assert line in source
    (directory / "jobs.go").write_text(source.replace(line, 'fmt.Println("started", scheduledAt); waitForRelease(); fmt.Println("completed", scheduledAt)'))
    (directory / "main.go").write_text(MAIN_GO)
    shutil.copy(sdk.library("go") / "go.mod", directory)
    sdk.execute(sdk.go(), "build", "-ldflags=-s -w", "-o", "main", ".", cwd=directory)


def test_each_example_completes_once(bare_rig):
    home = bare_rig.directory
    build_go(home)
    python_programs.write(home, "background.py", "uwsgi_jobs.py")
    recipes.write_files("typescript", home, "jobs.mjs")
    sdk.install_typescript(home)
    for name, text in {"reports.py": job_recipes.REPORTS, "report.mjs": REPORT_MJS, "wsgi.py": "from wsgiref.simple_server import demo_app as app\n",
                       "billing.py": recipe("python") + BILLING, "guide.py": GUIDE.format(python_programs.snippet("docs/guides/jobs.md"))}.items():
        (home / name).write_text(text)
    spawn = functools.partial(bare_rig.spawn, PYTHONPATH=sdk.library("python"), PORT=free_port())
    with Restart(bare_rig) as restart:
        restart.add("guide", BERLIN, functools.partial(spawn, "python3", "guide.py"))
        restart.add("uwsgi", UTC, functools.partial(spawn, "bash", "-c", f"exec {python_programs.command('uwsgi')}"))
        restart.add("go", UTC, functools.partial(spawn, "./main"))
        for runtime in "node", "bun", "deno":
            restart.add(runtime, BERLIN, functools.partial(bare_rig.spawn, *sdk.javascript_runtime(runtime), "jobs.mjs"))
        restart.database.sql(recipe("sql") + "UPDATE progress SET done_until = '2020-01-01'; CREATE TABLE invoices (until timestamptz)", user="app")
        restart.add("billing", UTC, functools.partial(spawn, "python3", "billing.py", DATABASE_URL=restart.database.url()))
        restart.check_each_completes_once(retried={"billing"})  # the restart ends its transaction
        wait_for(lambda: last_attempt(restart.agents["billing"])[0] == "succeeded", "the retry", 3 * recipes.STARTUP)
        assert restart.database.sql("SELECT count(*) FROM invoices") == "1"
