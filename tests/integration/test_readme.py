"""Runs the README's examples. Only the addresses of the stores and the agent are replaced."""
import re
import signal
import subprocess
import sys

import pytest

from harness import proto
from harness.agent import Agent
from harness.postgres import Postgres
from harness.program import BUILD, Program, wait_for
from harness.redis_setup import servers  # noqa: F401
from test_docs import CODE_BLOCK, blocks, command, pointed_at
from test_tour import ROOT
from test_tutorial import pip_environment

URL = "postgres://app@db/app"
REDIS_URLS = "redis://r1,redis://r2,redis://r3"


@pytest.fixture
def terminal(tmp_path):
    (tmp_path / "scheduler.py").write_text(blocks("README.md", "python")[0])
    (tmp_path / "python").symlink_to(sys.executable)
    variables = {"PATH": f"{tmp_path}:{BUILD}:/usr/bin:/bin", "PYTHONPATH": str(ROOT / "clients/python/src"), "PYTHONDONTWRITEBYTECODE": "1",
                 "PYTHONUNBUFFERED": "1"}  # a terminal would flush each line
    started = []

    def run(line, **more):
        started.append(Program().run("bash", "-c", f"exec env {line}", cwd=tmp_path, env={**variables, **more}, start_new_session=True))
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
    """A new snippet needs a test. tools/readme_commands.sh runs `make run`, `curl` and `make test`, and test_container.py the Compose file."""
    readme = (ROOT / "README.md").read_text()
    assert [code.split()[0] for _, code in CODE_BLOCK.findall(readme)] == [
        "make", "curl", "import", "ELECTION_ENDPOINTS=localhost:8080", "election-agent", f"EA_REDIS_URLS={REDIS_URLS}"]
    assert re.search(r"`(docker compose .*?)`", readme)[1] + "\n" in (ROOT / "deploy/compose.yaml").read_text()


@pytest.mark.thorough
def test_the_library_installs_without_a_build(tmp_path):
    """The directory has no Makefile, because a reader on macOS cannot build the programs."""
    (tmp_path / "clients").symlink_to(ROOT / "clients")
    (tmp_path / "scheduler.py").write_text(blocks("README.md", "python")[0])
    [install] = re.findall(r"`(pip install .*?)`", (ROOT / "README.md").read_text())
    script = f"python3 -m venv venv; . venv/bin/activate; {install}; python -c 'import scheduler'"
    result = subprocess.run(["bash", "-ec", script], cwd=tmp_path, env=pip_environment(tmp_path), capture_output=True, text=True, timeout=300)
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.thorough
def test_the_example_leads_under_exec(terminal, database):
    program = terminal(command("README.md", "election-agent exec").replace(URL, database))
    assert token(program) > 0
    program.interrupt(signal.SIGTERM)


@pytest.mark.thorough
def test_the_example_leads_at_a_shared_agent(terminal, agent):
    program = terminal(pointed_at(agent, command("README.md", "ELECTION_ENDPOINTS=localhost")))
    assert token(program) == int(agent.json("GET", "/election/scheduler")[1]["token"])
    program.interrupt()
    assert "Traceback" not in program.output


@pytest.mark.thorough
def test_a_shared_agent_on_redis_serves_both_apis_probes_and_metrics(terminal, servers, tmp_path, pb):  # noqa: F811
    """tests/kube covers pod discovery, which the agent disables outside a cluster."""
    import grpc
    from test_streams import SERVING, check

    nodes, agent = servers(3), Agent(tmp_path)  # only a client of the README's process
    line = command("README.md", "EA_REDIS_URLS").replace(REDIS_URLS, ",".join(node.url for node in nodes))
    line = line.replace("=8080", f"={agent.http_port}").replace("=50051", f"={agent.grpc_port}")
    line = line.replace("EA_BIND=::", "EA_BIND=127.0.0.1")  # tests/kube/test_reachability.py connects from another host
    shared = terminal(f"-u KUBERNETES_SERVICE_HOST {line}", HOME=str(tmp_path))
    shared.wait_for(agent.ready, "the agent to be ready")
    paths = re.findall(r"`(/\w+)`", (ROOT / "README.md").read_text())
    assert {path: agent.http("GET", path)[0] for path in paths} == {"/livez": 200, "/readyz": 200, "/metrics": 200}

    leader = terminal(pointed_at(agent, command("README.md", "ELECTION_ENDPOINTS=localhost")))
    assert token(leader) == int(agent.json("GET", "/election/scheduler")[1]["token"])
    with grpc.insecure_channel(agent.grpc_target) as channel:
        assert check(channel, "liveness") == check(channel, "readiness") == SERVING
        name = proto.load()[1].ElectionStub(channel).GetLeader(pb.GetLeaderRequest(election="scheduler"), timeout=60).value
    assert [node.call("GET", "ela/scheduler") for node in nodes].count(name) >= 2
    wait_for(lambda: agent.metric("election_agent_elections") == 1, "the election in the metrics")
    assert "pod lookup is disabled" in shared.output
    leader.interrupt(signal.SIGTERM)
    shared.interrupt(signal.SIGTERM)
