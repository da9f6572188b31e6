"""The recipes in docs/clients/python.md, with their commands."""
import os
import re
import signal
import time

import pytest

import recipes
from harness import sdk
from harness.agent import free_port, wait_for
from job_programs import last_attempt

pytestmark = pytest.mark.thorough

# A run waits while the file "hold" exists. It uses a thread pool, whose threads Python joins before it runs atexit.
REPORTS = """
import asyncio, os, time
from concurrent.futures import ThreadPoolExecutor

def wait():
    while os.path.exists("hold"):
        time.sleep(0.02)

def write(lease, at):
    os.write(1, f"started {at} in {os.getpid()}\\n".encode())
    with ThreadPoolExecutor() as pool:
        pool.submit(wait).result()
    os.write(1, f"completed {at}\\n".encode())

async def write_async(lease, at):
    await asyncio.to_thread(write, lease, at)
"""
# Django keeps one connection per thread. The reference keeps the garbage collector from closing it.
DJANGO_REPORTS = REPORTS + """
from django.db import connections
used, plain_write = [], write

def write(lease, at):
    assert all(one.connection is None for one in used), "a connection was left open"
    used.append(connections["default"])
    used[-1].cursor().execute("SELECT 1")
    plain_write(lease, at)
"""
DJANGO_SETTINGS = """
SECRET_KEY = "test"
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "database"}}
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


def prepare(rig, server, arguments=""):
    """Writes the recipes with a short interval and more arguments for add(), and returns the page's command for this server."""
    recipes.write_files("python", rig.directory, "wsgi.py", "django_wsgi.py", "gunicorn.conf.py", "beat.py", "asgi.py")
    for file in rig.directory.glob("*.py"):
        file.write_text(re.sub(r'"0 2 \* \* \*"(.*)\)', rf'"@every 1s"\1{arguments})', file.read_text()))
    (rig.directory / "reports.py").write_text(DJANGO_REPORTS if server == "django" else REPORTS)
    (rig.directory / "settings.py").write_text(DJANGO_SETTINGS)
    (rig.directory / "tasks.py").write_text(TASKS)
    page = (sdk.ROOT / "docs/clients/python.md").read_text().partition("\n## Recipes\n")[2]
    return next(command for command in re.findall(r"^```sh\n(.*?)^```", page, re.M | re.S) if server in command)


def spawn(rig, command, **variables):
    venv = sdk.project("python") / "venv"
    return rig.spawn("bash", "-c", f"exec {command}", PATH=f"{venv}/bin:{os.environ['PATH']}", TZ="UTC", DJANGO_SETTINGS_MODULE="settings",
                     PYTHONPATH=next(venv.glob("lib/*/site-packages")), PORT=free_port(), **variables)


def runs(replica, event):
    return re.findall(rf"{event} (\S{{10}}.\S+)", replica.output)


@pytest.mark.parametrize("server", ["gunicorn", "uwsgi", "django", "beat", "uvicorn"])
def test_a_recipe_runs_each_time_once_and_finishes_its_run_after_sigterm(bare_rig, pki, server):
    command, hold = prepare(bare_rig, server), bare_rig.directory / "hold"
    if server == "uwsgi":
        variables = {"ELECTION_ENDPOINTS": bare_rig.secure_agent(pki), "ELECTION_TLS_CA": pki / "ca.crt"}
        bare_rig.agent = bare_rig.servers[-1]
    else:
        variables = {"ELECTION_ENDPOINTS": bare_rig.agent.url}
    replica = spawn(bare_rig, command, **variables)
    replica.wait_for(lambda: len(runs(replica, "completed")) >= 3, "three runs", recipes.STARTUP)  # one worker has two of them
    hold.touch()
    before = len(runs(replica, "started"))
    replica.wait_for(lambda: len(started := runs(replica, "started")) > len(runs(replica, "completed")) and len(started) >= before, "a run to start")
    replica.signal(signal.SIGTERM)
    time.sleep(1)  # time for a recipe that does not wait for its run to exit
    hold.unlink()
    replica.ended(120)
    completed = runs(replica, "completed")
    assert completed == runs(replica, "started") == sorted(set(completed)), replica.output
    assert last_attempt(bare_rig.agent)[:3] == ("succeeded", 0, 1) and bare_rig.agent.json("GET", "/election/report")[0] == 404
    # The master exits normally after a worker's crash.
    assert not re.search("may not run in uWSGI|Segmentation Fault|job failed|process forked", replica.output), replica.output


def test_a_timeout_ends_only_the_gunicorn_worker_that_hangs(bare_rig, clock):
    command, hold = prepare(bare_rig, "gunicorn", ", timeout=1"), bare_rig.directory / "hold"
    hold.touch()
    replica = spawn(bare_rig, command, ELECTION_ENDPOINTS=bare_rig.agent.url)
    hung = replica.wait_for(lambda: re.search(r"started .* in (\d+)", replica.output), "a run to start", recipes.STARTUP)[1]
    replica.wait_for(lambda: int(hung) not in recipes.descendants(replica.pid), "the worker to exit")
    hold.unlink()
    assert runs(replica, "completed") == []
    clock.jump(recipes.DEFAULT_TERM_S)
    replica.wait_for(lambda: runs(replica, "completed"), "another worker to run the job")


@pytest.mark.parametrize("option", ["--enable-threads", "--lazy-apps"])
@pytest.mark.parametrize("constructor", ["Election('scheduler')", "Jobs()"])
def test_uwsgi_without_a_required_option_gets_a_warning(bare_rig, option, constructor):
    command = prepare(bare_rig, "uwsgi").replace(option, "")
    (bare_rig.directory / "wsgi.py").write_text(f"import election_agent\napp = election_agent.{constructor}.supervise()\n")
    server = spawn(bare_rig, command, ELECTION_ENDPOINTS=bare_rig.agent.url)
    wait_for(lambda: "the election may not run in uWSGI workers" in server.output, "the warning")
