"""Elections under Gunicorn: the web service of docs/clients/python.md, and the Deployment of docs/guides/kubernetes.md."""
import contextlib
import http.client
import os
import re
import signal
import urllib.request

import pytest
import yaml

import pypi
import python_programs
import recipes
from harness import sdk
from harness.agent import BUILD, free_port
from harness.postgres import PASSWORD, Postgres
from harness.replicas import STARTUP_S, Replicas

# Reports its steps as harness.replicas expects them.
SCHEDULER = """
import os, time

def schedule(lease):
    while not lease.wait(0.1):
        at = time.monotonic_ns()
        if lease.is_valid():
            os.write(1, b"work scheduler %d %d %d\\n" % (lease.fencing_token, os.getpid(), at))
"""
REPORT_READY = """
import os
start_election = post_worker_init

def post_worker_init(worker):
    start_election(worker)
    os.write(1, b"worker ready\\n")
"""


def get(address, path):
    with contextlib.suppress(ConnectionError), contextlib.closing(http.client.HTTPConnection(address, timeout=30)) as connection:
        connection.request("GET", path)
        return connection.getresponse().read().decode()


def test_the_web_service_uses_child_processes_reports_the_leader_and_hands_over(bare_rig):
    home, command = bare_rig.directory, python_programs.command("web:app")
    python_programs.write(home, "web.py", "gunicorn.conf.py", "scheduler.py", "follow.py")
    (home / "scheduler.py").write_text(python_programs.with_children(home, (home / "scheduler.py").read_text()))
    first, second = (f"127.0.0.1:{free_port()}" for _ in range(2))
    leader = pypi.spawn(bare_rig, command, ADDRESS=first)
    leader.wait_for(lambda: "scheduling with token" in leader.output and get(first, "/leader") in ("this worker", first), "the first leader", 90)
    follower = pypi.spawn(bare_rig, f"{command} --preload", ADDRESS=second)
    observer = pypi.spawn(bare_rig, "python follow.py")
    follower.wait_for(lambda: get(second, "/leader") == first, "the follower to report the leader's address", STARTUP_S)
    follower.wait_for(lambda: get(first, "/health") == get(second, "/health") == "ok", "the health checks to pass", STARTUP_S)
    observer.wait_for(lambda: f"leader: {first}" in observer.output, "the observer to report the leader", STARTUP_S)
    assert "scheduling" not in follower.output and len(set(re.findall(r"token (\d+)", leader.output))) == 1
    leader.interrupt(signal.SIGTERM)
    follower.wait_for(lambda: "scheduling with token" in follower.output, "the follower to lead", 90)
    follower.interrupt(signal.SIGTERM)
    assert bare_rig.agent.json("GET", "/election/scheduler")[0] == 404
    assert "expired" not in [event["action"] for event in bare_rig.agent.json("GET", "/elections/default/scheduler")[1]["events"]]


@pytest.mark.parametrize("options", ["", " --preload"], ids=["default", "preload"])
def test_gunicorn_reloads_and_stops_under_exec(tmp_path, options):
    python_programs.write(tmp_path, "web.py", "gunicorn.conf.py")
    # Waiting for this term to expire fails the test.
    (tmp_path / "web.py").write_text((tmp_path / "web.py").read_text().replace("metadata=", "term=600, metadata="))
    (tmp_path / "scheduler.py").write_text(SCHEDULER)
    with open(tmp_path / "gunicorn.conf.py", "a") as settings:
        settings.write(REPORT_READY)
    command = ["sh", "-c", f'export ADDRESS="127.0.0.1:$PORT"; exec {python_programs.command("web:app")}{options}']

    def workers(replica):
        return set(recipes.descendants(replica.pid)[1:])

    def wait_for_workers(replica, started=2):
        """Gunicorn can lose a signal to a worker that is still starting."""
        replica.wait_for(lambda: replica.output.count("worker ready") == started and len(workers(replica)) == 2, "two new workers", STARTUP_S)
        replica.serves()

    with Postgres() as database, Replicas(tmp_path, command, database.start().url(), **pypi.variables()) as replicas:
        first = replicas.add()
        wait_for_workers(first)
        assert replicas.next_tick().pid in workers(first)
        agent = first.agent_pid()
        for started in 4, 6:
            first.signal(signal.SIGHUP)
            wait_for_workers(first, started)
            assert replicas.next_tick().pid in workers(first)
        assert first.agent_pid() == agent

        second = replicas.add()
        wait_for_workers(second)
        first.interrupt(signal.SIGTERM)
        first.has_exited()
        assert replicas.next_tick().pid in workers(second)
        second.shut_down()
        assert replicas.overlaps() == []
        assert first.agent_log + second.agent_log == ""


def test_the_startup_probe_of_the_deployment_passes_only_with_a_usable_store(bare_rig):
    guide = (sdk.ROOT / "docs/guides/kubernetes.md").read_text()
    manifest, route = (re.search(rf"^```{language}\n(.*?)^```", guide, re.M | re.S)[1] for language in ("yaml", "python"))
    [container] = yaml.safe_load(manifest)["spec"]["template"]["spec"]["containers"]
    probe = container["startupProbe"]["httpGet"]
    (bare_rig.directory / "app.py").write_text("import election_agent, flask\napp = flask.Flask(__name__)\n"
                                               f"election = election_agent.Election('job')\nelection.supervise()\n{route}")

    def start_pod(secret):
        variables, port = {}, free_port()
        for entry in container["env"]:  # as the kubelet expands them
            variables[entry["name"]] = re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], entry["value"]) if "value" in entry else secret
        arguments = [word.replace(f"0.0.0.0:{probe['port']}", f"127.0.0.1:{port}") for word in container["args"]]
        pod = bare_rig.spawn(BUILD / "election-agent", "exec", "--", *arguments, **pypi.variables(), **variables)

        def status():
            try:
                with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{port}{probe['path']}", timeout=60) as reply:
                    return reply.status
            except OSError as error:
                return getattr(error, "code", None)
        return pod, status, variables

    with Postgres() as database:
        url = database.start().url()
        rejected, rejected_status, _ = start_pod(url.replace(f":{PASSWORD}@", ":wrong@"))
        pod, status, variables = start_pod(url)
        pod.wait_for(lambda: status() == 200, "the probe to pass", STARTUP_S)
        command = re.search(r"^kubectl exec \S+ -- (.*)", guide, re.M)[1].split()
        pod.wait_for(lambda: "job" in sdk.execute(*command, cwd=bare_rig.directory, PATH=f"{BUILD}:{os.environ['PATH']}", **variables), "a leader")
        rejected.wait_for(lambda: "request to agent failed" in rejected.output, "a failed campaign", STARTUP_S)
        assert rejected_status() == 503
        for program in rejected, pod:
            program.interrupt(signal.SIGTERM)
