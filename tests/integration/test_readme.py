"""Runs the README's examples and the troubleshooting commands. Only the addresses of the stores and the agent are replaced."""
import importlib.util
import pathlib
import re
import signal

import pytest

from harness import proto, sdk
from harness.agent import Agent
from harness.postgres import Postgres
from harness.program import BUILD, Program, wait_for
from harness.redis_setup import servers  # noqa: F401
from test_docs import CODE_BLOCK, blocks, command, pointed_at
from test_tour import ROOT

URL = "postgres://app@db/app"
REDIS_URLS = "redis://r1,redis://r2,redis://r3"
SYSTEM_PATH = "/usr/bin:/bin"
needs_checkout = pytest.mark.xdist_group("readme")


@pytest.fixture(scope="module")
def checkout(tmp_path_factory):
    """Runs the setup commands in a stand-in for a checkout. Returns its directory and the shell's variables afterward."""
    home = tmp_path_factory.mktemp("checkout")
    (home / "clients").symlink_to(ROOT / "clients")
    (home / "Makefile").write_text(f".PHONY: build\nbuild:\n\tln -s '{BUILD}' build\n")
    (home / "scheduler.py").write_text(blocks("README.md", "python")[0])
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
    """A new snippet needs a test. tools/readme_commands.sh runs `make run`, `curl` and `make test`, and test_container.py the Compose file."""
    readme = (ROOT / "README.md").read_text()
    assert [code.split()[0] for _, code in CODE_BLOCK.findall(readme)] == [
        "make", "election-agent", f"EA_REDIS_URLS={REDIS_URLS}", "curl", "make", "import", "ELECTION_ENDPOINTS=localhost:8080", "export"]
    assert re.search(r"`(docker compose .*?)`", readme)[1] + "\n" in (ROOT / "deploy/compose.yaml").read_text()


@pytest.mark.thorough
@needs_checkout
@pytest.mark.parametrize("page", ["README.md", "docs/operations/troubleshooting.md"])
def test_one_replica_leads_under_exec_and_an_operator_moves_the_leader(terminal, database, page):
    line = command("README.md", "election-agent exec").replace(URL, database)
    export, *reads, step_down = command(page, "export").replace(URL, database).splitlines()
    (info,) = (read for read in reads if "elect info" in read)

    def output(line):
        # These commands try localhost:8080 first, which is not this test's port. test_default_agent.py covers that.
        host = {"ELECTCTL_HOST": "none"} if re.match("electctl elect (leaders|shards)", line) else {}
        program = terminal(f"{export.removeprefix('export')} {line}", **host)
        assert program.ended() == 0, program.output
        return program.output

    first = terminal(line)
    first_token = token(first)
    second = terminal(line)
    wait_for(lambda: len(set(re.findall(r"\.[0-9a-f]{8,}\b", output(info)))) == 2, "the second candidate", 30)
    for read in reads:
        assert (str(first_token) in output(read)) == read.startswith("electctl elect"), read
    assert "leading" not in second.output
    output(step_down)
    assert token(second) > first_token
    history = output(info)
    assert history.count("electctl/step-down") == 1 and re.search(rf"resigned +\S+ +{first_token}", history), history
    first.interrupt(signal.SIGTERM)
    second.interrupt(signal.SIGTERM)


@pytest.mark.thorough
@needs_checkout
def test_the_example_leads_at_a_shared_agent(terminal, agent):
    program = terminal(pointed_at(agent, command("README.md", "ELECTION_ENDPOINTS=localhost")))
    assert token(program) == int(agent.json("GET", "/election/scheduler")[1]["token"])
    program.interrupt()
    assert "Traceback" not in program.output


@pytest.mark.thorough
@needs_checkout
def test_a_shared_agent_on_redis_serves_both_apis_probes_and_metrics(terminal, servers, tmp_path, pb):  # noqa: F811
    """tests/kube covers pod discovery, which the agent disables outside a cluster."""
    import grpc
    from test_streams import SERVING, check

    nodes, agent = servers(3), Agent(tmp_path)  # only a client of the README's process
    line = command("README.md", "EA_REDIS_URLS").replace(REDIS_URLS, ",".join(node.url for node in nodes))
    line = line.replace("=8080", f"={agent.http_port}").replace("=50051", f"={agent.grpc_port}")
    shared = terminal(f"-u KUBERNETES_SERVICE_HOST {line}", EA_BIND="127.0.0.1", HOME=str(tmp_path))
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
