"""The recipes in docs/clients/python.md, with their commands."""
import os
import re
import signal

import pytest

import recipes
from harness import sdk
from harness.agent import free_port, wait_for

pytestmark = pytest.mark.thorough

JOBS = """
import functools, os, psycopg2

@functools.cache
def connect():
    return psycopg2.connect(os.environ["DATABASE"])

def report(lease=None):
    token = lease.fencing_token if lease else 0
    try:
        with connect() as connection, connection.cursor() as cursor:
            cursor.execute("INSERT INTO ticks (pid, token) VALUES (%s, %s)", (os.getpid(), token))
    except psycopg2.Error:
        connect.cache_clear()
        raise

async def report_async(lease):
    report(lease)
"""
# Django keeps one connection per thread, and never replaces a broken one outside a request.
DJANGO_JOBS = """
import os
from django.db import connection

def report(lease):
    connection.cursor().execute("INSERT INTO ticks (pid, token) VALUES (%s, %s)", (os.getpid(), lease.fencing_token))
"""
DJANGO_SETTINGS = """
import os, urllib.parse
url = urllib.parse.urlsplit(os.environ["DATABASE"])
SECRET_KEY = "test"
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "app", "USER": url.username, "PASSWORD": url.password,
                         "HOST": url.hostname, "PORT": url.port}}
"""
# Python joins the pool's threads before it runs atexit.
JOB_IN_A_POOL = """
from concurrent.futures import ThreadPoolExecutor

def report(lease):
    print("job started", flush=True)
    with ThreadPoolExecutor() as pool:
        pool.submit(lease.wait).result()
    print("job canceled", flush=True)
"""
# Eager tasks run in the process that schedules them, which identifies the active scheduler.
TASKS = """
import celery, jobs
app = celery.Celery(broker="memory://")
app.conf.update(task_always_eager=True, beat_schedule={"report": {"task": "report", "schedule": 0.1}})
app.task(name="report")(jobs.report)
"""


def prepare(rig, server):
    """Writes the recipes with a short interval, and returns the page's command for this server."""
    recipes.write_files("python", rig.directory, "wsgi.py", "django_wsgi.py", "gunicorn.conf.py", "beat.py", "asgi.py")
    for file in rig.directory.glob("*.py"):
        file.write_text(re.sub(r"\b60\b", "0.1", file.read_text()))
    (rig.directory / "jobs.py").write_text(DJANGO_JOBS if server == "django" else JOBS)
    (rig.directory / "settings.py").write_text(DJANGO_SETTINGS)
    (rig.directory / "tasks.py").write_text(TASKS)
    page = (sdk.ROOT / "docs/clients/python.md").read_text().partition("\n## Recipes\n")[2]
    return next(command for command in re.findall(r"^```sh\n(.*?)^```", page, re.M | re.S) if server in command)


def spawn(rig, command, **variables):
    venv = sdk.project("python") / "venv"
    return rig.spawn("bash", "-c", f"exec {command}", PATH=f"{venv}/bin:{os.environ['PATH']}", TZ="UTC", DJANGO_SETTINGS_MODULE="settings",
                     PYTHONPATH=next(venv.glob("lib/*/site-packages")), **variables)


@pytest.mark.parametrize("server", ["gunicorn", "uwsgi", "django", "beat", "uvicorn"])
def test_a_recipe_survives_faults(bare_rig, clock, pki, server):
    command = prepare(bare_rig, server)
    recipes.survives_faults(bare_rig, clock, lambda env: spawn(bare_rig, command, **env), pki=pki if server == "uwsgi" else None)
    assert not any("may not run in uWSGI" in replica.output for replica in bare_rig.programs)
    # The master exits normally after a worker's crash, and the worker may have resigned on an open connection before it.
    assert not any("Segmentation Fault" in replica.output for replica in bare_rig.programs), "a uWSGI worker crashed"


@pytest.mark.parametrize("server", ["gunicorn", "uwsgi", "django"])
def test_sigterm_cancels_a_job_in_a_thread_pool(bare_rig, server):
    command = prepare(bare_rig, server)
    (bare_rig.directory / "jobs.py").write_text(JOB_IN_A_POOL)
    replica = spawn(bare_rig, command.replace(" 2 ", " 1 "), PORT=free_port(), ELECTION_ENDPOINTS=bare_rig.agent.url, DATABASE="postgres://unused")
    replica.wait_for(lambda: "job started" in replica.output, "the job to start", recipes.STARTUP)
    replica.signal(signal.SIGTERM)
    replica.ended(120)
    assert "job canceled" in replica.output and bare_rig.agent.json("GET", "/election/scheduler")[0] == 404, replica.output


@pytest.mark.parametrize("option", ["--enable-threads", "--lazy-apps"])
def test_uwsgi_without_a_required_option_gets_a_warning(bare_rig, option):
    command = prepare(bare_rig, "uwsgi").replace(option, "")
    (bare_rig.directory / "wsgi.py").write_text("import election_agent\napp = election_agent.Election('scheduler').supervise()\n")
    server = spawn(bare_rig, command, PORT=free_port(), ELECTION_ENDPOINTS=bare_rig.agent.url)
    wait_for(lambda: "the election may not run in uWSGI workers" in server.output, "the warning")
