"""Runs the snippets under "Usage" in the README. Only the database URL and the agent's address are replaced."""
import importlib.util
import os
import pathlib
import re
import signal
import time

import pytest

from harness import sdk
from harness.postgres import Postgres
from harness.program import BUILD, Program, wait_for
from test_docs import CODE_BLOCK, blocks, command, pointed_at
from test_tour import ROOT

URL = "postgres://app@db/app"
SYSTEM_PATH = "/usr/bin:/bin"
needs_checkout = pytest.mark.xdist_group("readme")


@pytest.fixture(scope="module")
def checkout(tmp_path_factory):
    """Runs the setup commands in a stand-in for a checkout. Returns its directory and the shell's variables afterward."""
    home = tmp_path_factory.mktemp("checkout")
    (home / "clients").symlink_to(ROOT / "clients")
    (home / "Makefile").write_text(f".PHONY: build\nbuild:\n\tln -s {BUILD} build\n")
    (home / "scheduler.py").write_text(blocks("README.md", "python")[0])
    (home / "shards.py").write_text(blocks("README.md", "python")[1])
    # pip would download the build back end, so offer it the system's. For pip, the value 0 turns isolation off.
    (home / "backend").mkdir()
    (home / "backend/flit_core").symlink_to(pathlib.Path(importlib.util.find_spec("flit_core").origin).parent)
    script = "set -e\n" + command("README.md", "make build").replace(" && ", "\n") + "env -0 >variables"
    sdk.execute("bash", "-c", script, cwd=home, PATH=SYSTEM_PATH, PYTHONPATH=home / "backend", PIP_NO_INDEX=1, PIP_NO_BUILD_ISOLATION=0)
    variables = dict(entry.split("=", 1) for entry in (home / "variables").read_text().split("\0") if entry)
    del variables["PYTHONPATH"]
    return home, {**variables, "PYTHONUNBUFFERED": "1"}  # a terminal would flush each line


@pytest.fixture
def terminal(checkout):
    home, variables = checkout
    started = []

    def run(line, **more):
        started.append(Program().run("bash", "-c", f"exec env {line}", cwd=home, env={**variables, **more}, start_new_session=True))
        return started[-1]

    yield run
    for program in started:
        program.kill()


@pytest.fixture
def database():
    with Postgres() as server:
        yield server.start().url()


def token(program):
    program.wait_for(lambda: "leading with fencing token" in program.output, "the example to lead", 30)
    return int(re.search(r"leading with fencing token (\d+)", program.output)[1])


def test_every_snippet_is_covered():
    """A new snippet needs a test. tools/readme_commands.sh runs the first two, and test_container.py the Compose file."""
    readme = (ROOT / "README.md").read_text()
    assert [code.split()[0] for _, code in CODE_BLOCK.findall(readme)] == [
        "make", "curl", "make", "import", "ELECTION_ENDPOINTS=local://", "election-agent", "ELECTION_ENDPOINTS=localhost:8080", "import",
        "PATH=/usr/local/bin:/usr/bin:/bin", "electctl", "flowchart"]
    assert re.search(r"`(docker compose .*?)`", readme)[1] + "\n" in (ROOT / "deploy/compose.yaml").read_text()


@pytest.mark.thorough
@needs_checkout
def test_every_process_leads_without_an_agent(terminal):
    for program in [terminal(command("README.md", "ELECTION_ENDPOINTS=local://")) for _ in range(2)]:
        token(program)
        program.interrupt(signal.SIGTERM)


@pytest.mark.thorough
@needs_checkout
def test_one_replica_leads_under_exec_and_electctl_reports_it(terminal, database):
    line = command("README.md", "election-agent exec").replace(URL, database)
    jobs, info = command("README.md", "electctl jobs").replace(URL, database).splitlines()

    def output(line):
        program = terminal(line)
        assert program.ended() == 0, program.output
        return program.output

    first = terminal(line)
    first_token = token(first)
    second = terminal(line)
    wait_for(lambda: len(set(re.findall(r"\.[0-9a-f]{8,}\b", output(info)))) == 2, "the second candidate", 30)
    assert str(first_token) in output(info) and "leading" not in second.output
    output(jobs)
    first.interrupt(signal.SIGTERM)
    assert token(second) > first_token
    second.interrupt(signal.SIGTERM)


@pytest.mark.thorough
@needs_checkout
def test_the_example_leads_at_a_shared_agent(terminal, agent):
    program = terminal(pointed_at(agent, command("README.md", "ELECTION_ENDPOINTS=localhost")))
    assert token(program) == int(agent.json("GET", "/election/scheduler")[1]["token"])


@pytest.mark.thorough
@needs_checkout
def test_the_shards_example_works_on_every_shard(terminal, agent):
    program = terminal("python shards.py", ELECTION_ENDPOINTS=f"127.0.0.1:{agent.http_port}")
    program.wait_for(lambda: len(set(re.findall(r"relaying shard (\d+) with", program.output))) == 64, "all shards", 60)
    program.interrupt(signal.SIGTERM)
    assert agent.json("GET", "/election/default/orders.0-of-64")[0] == 404


@pytest.mark.thorough
def test_the_cron_job_runs_once_and_is_listed(database):
    (entry,) = blocks("README.md", "crontab")
    path, prefix, job = entry.splitlines()
    *fields, line = job.split(maxsplit=5)
    assert f"--schedule '{' '.join(fields)}'" in line
    env = {**os.environ, "PATH": path.removeprefix("PATH=").replace("/usr/local/bin", str(BUILD)), **dict([prefix.split("=")]),
           "TZ": f"NOON{time.gmtime().tm_hour - 12:+}"}  # keeps the next scheduled time away from the test

    def start(line):
        return Program().run("sh", "-c", line.replace(URL, database), env=env, start_new_session=True)

    hosts = [start(line) for _ in range(2)]
    assert [host.ended() for host in hosts] == [0, 0], [host.output for host in hosts]
    assert sum(host.log.count("done") for host in hosts) == 1
    jobs = start(command("README.md", "electctl jobs").splitlines()[0])
    assert jobs.ended() == 0 and re.search(r"report +ok", jobs.output), jobs.output
