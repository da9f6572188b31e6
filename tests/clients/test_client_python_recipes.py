"""The uWSGI recipe in docs/clients/python.md, with its command. tests/frameworks covers the other recipes."""
import signal

import pytest

import job_recipes
import python_programs
from harness import sdk
from harness.agent import free_port, wait_for

pytestmark = pytest.mark.thorough


def spawn(rig, command, **variables):
    return rig.spawn("bash", "-c", f"exec {command}", TZ="UTC", PYTHONPATH=sdk.library("python"), PORT=free_port(), **variables)


def test_uwsgi_runs_each_time_once_and_finishes_its_run_after_sigterm(bare_rig, pki):
    job_recipes.write(bare_rig.directory, "background.py", "uwsgi_jobs.py")
    (bare_rig.directory / "reports.py").write_text(python_programs.with_children(bare_rig.directory, job_recipes.REPORTS))
    (bare_rig.directory / "wsgi.py").write_text("from wsgiref.simple_server import demo_app as app\n")
    url = bare_rig.secure_agent(pki)
    bare_rig.agent = bare_rig.servers[-1]
    replica = spawn(bare_rig, python_programs.command("uwsgi"), ELECTION_ENDPOINTS=url, ELECTION_TLS_CA=pki / "ca.crt")
    job_recipes.runs_each_time_once_and_finishes_its_run_after_sigterm(bare_rig, replica)


def test_uwsgi_loads_the_application_again_after_sighup(bare_rig):
    (bare_rig.directory / "uwsgi_jobs.py").write_text("from wsgiref.simple_server import demo_app as app\n")
    server = spawn(bare_rig, python_programs.command("uwsgi"))
    server.wait_for(lambda: server.output.count("WSGI app 0") == 2, "both workers")
    server.signal(signal.SIGHUP)
    server.wait_for(lambda: server.output.count("WSGI app 0") == 4, "the new workers", 60)


@pytest.mark.parametrize("constructor", ["Election('scheduler')", "Jobs()"])
def test_uwsgi_without_lazy_apps_gets_a_warning(bare_rig, constructor):
    (bare_rig.directory / "uwsgi_jobs.py").write_text(f"import election_agent\napp = election_agent.{constructor}.supervise()\n")
    server = spawn(bare_rig, python_programs.command("uwsgi").replace("--lazy-apps", ""), ELECTION_ENDPOINTS=bare_rig.agent.url)
    wait_for(lambda: "the election may not run in uWSGI workers" in server.output, "the warning")
