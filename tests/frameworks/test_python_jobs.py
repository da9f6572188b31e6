"""The recipes for `Jobs` in docs/clients/python.md, with their commands. The first run in each process starts child processes."""
import functools
import os
import re
import shlex
import signal

import pytest

import job_recipes
import pypi
import python_programs
import recipes
from harness import sdk
from harness.postgres import PASSWORD, Postgres
from job_recipes import runs, runs_each_time_once_and_finishes_its_run_after_sigterm
from job_restarts import UTC, Restart
from job_stalls import STALLED, PrivateAgent

# With --preload, this creates the jobs in the master, as an application that reports their status does.
FLASK_APP = "import background, flask\napp = flask.Flask(__name__)\n"
WRITE_ASYNC = """
async def write_async(lease, at):
    await asyncio.to_thread(write, lease, at)
"""
# Eager tasks run in the process that sends them.
TASKS = """
import celery, reports
app = celery.Celery(broker="memory://")
app.conf.update(task_always_eager=True)

@app.task
def report(at):
    reports.write(None, at)
"""
# A run that does not return its connection leaves none for the next one.
DJANGO_DATABASE = """
DATABASES = {{"default": {{"ENGINE": "django.db.backends.postgresql", "HOST": "127.0.0.1", "PORT": {port}, "NAME": "app", "USER": "app",
                         "PASSWORD": "{password}", "CONN_HEALTH_CHECKS": True, "OPTIONS": {{"pool": {{"min_size": 1, "max_size": 1}}}}}}}}
"""
DJANGO_REPORTS = """
import psycopg
from django.contrib.auth.models import User  # fails before Django's setup
plain_write = write

def write(lease, at):
    [session] = User.objects.raw("SELECT pg_backend_pid() AS id")
    with psycopg.connect(os.environ["DATABASE"]) as other:  # as a restart of the database does
        other.execute("SELECT pg_terminate_backend(%s, 10000)", [session.id])
    plain_write(lease, at)
"""
# Opening the FIFO blocks with the interpreter lock.
STALLING_REPORTS = """
import ctypes, os

def write(lease, at):
    os.write(1, f"started {at} in {os.getpid()}\\n".encode())
    ctypes.PyDLL(None).open(b"input", os.O_RDONLY)
    os.write(1, f"valid: {lease.is_valid()}\\n".encode())
"""
preloads = pytest.mark.parametrize("options", ["", " --preload"], ids=["default", "preload"])


def write_reports(rig, more=""):
    (rig.directory / "reports.py").write_text(python_programs.with_children(rig.directory, job_recipes.REPORTS) + more)


@preloads
def test_gunicorn(bare_rig, options):
    job_recipes.write(bare_rig.directory, "background.py", "gunicorn_jobs.py")
    write_reports(bare_rig)
    (bare_rig.directory / "wsgi.py").write_text(FLASK_APP)
    runs_each_time_once_and_finishes_its_run_after_sigterm(bare_rig, pypi.spawn(bare_rig, python_programs.command("gunicorn_jobs") + options))


@preloads
def test_a_gunicorn_worker_in_a_c_call_keeps_its_job_under_exec(bare_rig, options):
    home, agent = bare_rig.directory, PrivateAgent("--store=memory")
    job_recipes.write(home, "background.py", "gunicorn_jobs.py")
    (home / "background.py").write_text((home / "background.py").read_text().replace("Jobs()", "Jobs(term=6)"))
    (home / "reports.py").write_text(STALLING_REPORTS)
    (home / "wsgi.py").write_text(FLASK_APP)
    os.mkfifo(home / "input")
    command = shlex.join(map(str, agent.prefix)) + " " + python_programs.command("gunicorn_jobs") + options + " --timeout 600"
    replica = pypi.spawn(bare_rig, command)
    stalled = replica.wait_for(lambda: re.search(r"started .* in (\d+)", replica.output), "a run to start", recipes.STARTUP)[1]
    agent.renews_for_a_term()
    replica.wait_for(lambda: re.search(f"{STALLED}.*{stalled}", replica.output), "the report of the stall")
    assert len(runs(replica, "started")) == 1

    os.kill(int(stalled), signal.SIGKILL)  # as Gunicorn does at its timeout
    replica.wait_for(lambda: len(runs(replica, "started")) == 2, "another worker to run the job", recipes.STARTUP)
    agent.renews_for_a_term()
    assert len(runs(replica, "started")) == 2
    (home / "input").write_text("")
    assert replica.wait_for(lambda: re.search(r"valid: (\w+)", replica.output), "the run to end")[1] == "True"


@preloads
def test_django_with_a_connection_pool_and_lost_connections(bare_rig, options):
    home = bare_rig.directory
    sdk.execute("django-admin", "startproject", "shop", ".", cwd=home, **pypi.variables())
    job_recipes.write(home, "background.py", "gunicorn_jobs.py")
    write_reports(bare_rig, DJANGO_REPORTS)
    constructor = re.search(r"`(Jobs\(after_run=.*?)`", (sdk.ROOT / "docs/clients/python.md").read_text())[1]
    (home / "background.py").write_text("import django.db\n" + (home / "background.py").read_text().replace("Jobs()", constructor))
    with Postgres() as database:
        with open(home / "shop/settings.py", "a") as settings:
            settings.write(DJANGO_DATABASE.format(port=database.start().port, password=PASSWORD))
        replica = pypi.spawn(bare_rig, python_programs.command("gunicorn_jobs").replace("wsgi:app", "shop.wsgi:application") + options,
                             DATABASE=database.url())
        runs_each_time_once_and_finishes_its_run_after_sigterm(bare_rig, replica)


def test_celery(bare_rig):
    job_recipes.write(bare_rig.directory, "beat.py")
    write_reports(bare_rig)
    (bare_rig.directory / "tasks.py").write_text(TASKS)
    runs_each_time_once_and_finishes_its_run_after_sigterm(bare_rig, pypi.spawn(bare_rig, python_programs.command("beat.py")))


def test_fastapi(bare_rig):
    job_recipes.write(bare_rig.directory, "asgi.py")
    write_reports(bare_rig, WRITE_ASYNC)
    runs_each_time_once_and_finishes_its_run_after_sigterm(bare_rig, pypi.spawn(bare_rig, python_programs.command("uvicorn")))


def test_each_recipe_completes_once_through_a_restart_of_the_database(bare_rig):
    python_programs.write(bare_rig.directory, "background.py", "gunicorn_jobs.py", "beat.py", "asgi.py")
    for name, text in {"reports.py": job_recipes.REPORTS + WRITE_ASYNC, "wsgi.py": FLASK_APP, "tasks.py": TASKS}.items():
        (bare_rig.directory / name).write_text(text)
    with Restart(bare_rig) as restart:
        for name, word in {"gunicorn": "gunicorn_jobs", "celery": "beat.py", "fastapi": "uvicorn"}.items():
            restart.add(name, UTC, functools.partial(pypi.spawn, bare_rig, python_programs.command(word)))
        restart.check_each_completes_once()


def test_a_timeout_ends_only_the_gunicorn_worker_that_hangs(bare_rig, clock):
    job_recipes.write(bare_rig.directory, "background.py", "gunicorn_jobs.py", arguments=", timeout=1")
    (bare_rig.directory / "reports.py").write_text(job_recipes.REPORTS)
    (bare_rig.directory / "wsgi.py").write_text(FLASK_APP)
    hold = bare_rig.directory / "hold"
    hold.touch()
    replica = pypi.spawn(bare_rig, python_programs.command("gunicorn_jobs"))
    hung = replica.wait_for(lambda: re.search(r"started .* in (\d+)", replica.output), "a run to start", recipes.STARTUP)[1]
    replica.wait_for(lambda: int(hung) not in recipes.descendants(replica.pid), "the worker to exit", recipes.STARTUP)
    hold.unlink()
    assert runs(replica, "completed") == []
    clock.jump(recipes.DEFAULT_TERM_S)
    replica.wait_for(lambda: runs(replica, "completed"), "another worker to run the job", recipes.STARTUP)
