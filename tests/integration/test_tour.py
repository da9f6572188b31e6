"""Runs the example programs and the commands of the protocol guide."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from harness import sdk, servers
from harness.agent import SLOW, wait_for
from harness.js import MODULES, needs_packages
from harness.program import Program

ROOT = pathlib.Path(__file__).resolve().parents[2]


@pytest.mark.skipif(not shutil.which("grpc_python_plugin"), reason="grpc_python_plugin is not installed")
def test_the_client_for_python_is_made_as_the_documents_say(tmp_path):
    (tmp_path / "api").symlink_to(ROOT / "api")
    (tmp_path / "examples" / "python").mkdir(parents=True)
    command = re.search(r"^protoc .*?election_agent\.proto$", (ROOT / "docs/clients/protocol.md").read_text(), re.M | re.S)[0]
    subprocess.run(["bash", "-c", command], cwd=tmp_path, check=True)
    assert (tmp_path / "examples/python/election_agent_pb2_grpc.py").exists()


@pytest.mark.thorough
@needs_packages
def test_the_types_for_typescript_are_made_as_the_document_says(tmp_path):
    page = (ROOT / "docs/clients/protocol.md").read_text().replace("\\\n", "")
    command = re.search(r"^npx (proto-loader-gen-types .*) +--outDir=types (\S+)$", page, re.M)
    tool, *options = command[1].split()
    subprocess.run([MODULES / ".bin" / tool, *options, f"--outDir={tmp_path}", command[2]], cwd=ROOT, check=True,
                   capture_output=True)
    result = (tmp_path / "grpc/election_agent/v1/CampaignResult.ts").read_text()
    assert re.search(r"CampaignResult__Output \{[^}]*'token': \(string\)", result)


@pytest.mark.thorough
def test_grpcurl_lists_describes_and_calls_everything(agent):
    tool = servers.program("grpcurl", "grpcurl")
    page = (ROOT / "docs/clients/protocol.md").read_text().replace("\\\n", "")
    listing, campaign = [command.replace("localhost:50051", agent.grpc_target) for command in re.findall(r"^grpcurl .*$", page, re.M)]

    def say(command):
        return subprocess.run(["bash", "-c", command], env={**os.environ, "PATH": f"{tool.parent}:{os.environ['PATH']}"}, capture_output=True, text=True,
                              timeout=20 * SLOW)

    names = say(listing).stdout.split()
    assert "grpc.election_agent.v1.Election" in names
    assert json.loads(say(campaign).stdout)["elected"]
    called = []
    for service in names:
        description = say(f"grpcurl -plaintext {agent.grpc_target} describe {service}").stdout
        for method, asks, takes, tells in re.findall(r"rpc (\w+) \( (stream )?(\S+) \) returns \( (stream )?", description):
            assert "Message template" in say(f"grpcurl -plaintext -msg-template {agent.grpc_target} describe {takes}").stdout
            called.append(method)
            command = [tool, "-plaintext", "-d", "{}", agent.grpc_target, f"{service}/{method}"]
            if tells and not asks:
                stream = Program().run(*command)
                wait_for(lambda: "}" in stream.log, f"what {method} tells first")
                stream.kill()
            else:  # nothing is asked, which some refuse
                answer = subprocess.run(command, capture_output=True, text=True, timeout=20 * SLOW)
                assert answer.returncode == 0 or re.search("Code: InvalidArgument|Kubernetes is not enabled|stores can list fencing tokens", answer.stderr), (method, answer.stderr)
    assert {"Campaign", "Observe", "Hold", "GetStatus", "Watch", "ServerReflectionInfo"} <= set(called)

    holder = Program().run(tool, "-plaintext", "-d", "@", agent.grpc_target, "grpc.election_agent.v1.Election/Hold", stdin=subprocess.PIPE)
    for message, action in [({"election": "held", "candidate": "a", "term": 60000}, "elected"), ({"heartbeat": 7}, "renewed"), ({"leaving": True}, None)]:
        holder.process.stdin.write(json.dumps(message) + "\n")
        holder.process.stdin.flush()
        if action:
            wait_for(lambda: f'"action": "{action}"' in holder.output, f"{action}, got {holder.output}")
    holder.process.stdin.close()
    assert holder.ended() == 0, holder.output


@pytest.mark.thorough
def test_the_examples_in_go_are_as_go_wants_them():
    tool = sdk.go()
    files = sorted(ROOT.glob("examples/*/*.go"))
    assert len(files) >= 2
    for file in files:
        subprocess.run([tool, "vet", file], cwd=ROOT, check=True)
    assert subprocess.run([tool.with_name("gofmt"), "-d", *files], capture_output=True, text=True, check=True).stdout == ""


@pytest.fixture
def only_leader():
    """Starts examples/shell/only-leader.sh, and ends what is left of it."""
    started = []

    def start(agent, election, term, *command, **env):
        script = [str(ROOT / "examples/shell/only-leader.sh"), election, str(term), "--", *map(str, command)]
        started.append(subprocess.Popen(script, env={**os.environ, "AGENT": agent.url, **env}, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                        text=True))
        return started[-1]

    yield start
    for process in started:
        if process.poll() is None:
            process.terminate()
            process.communicate(timeout=20 * SLOW)


def test_the_shell_example_runs_its_command_on_one_machine_only(agent, only_leader, tmp_path):
    script = f"echo token=$ELECTION_TOKEN; until [ -e {tmp_path}/end ]; do sleep 0.1; done; exit 3"
    first = only_leader(agent, "nightly", 600000, "bash", "-c", script, CANDIDATE="one")
    wait_for(lambda: agent.json("GET", "/election/nightly")[0] == 200, "the first to lead")
    second = only_leader(agent, "nightly", 600000, "echo", "must not run", CANDIDATE="two")
    out, words = second.communicate(timeout=20 * SLOW)
    assert (second.returncode, out) == (0, "")
    assert re.fullmatch(r"one\.[0-9a-f]{8} is the leader of nightly\n", words)
    (tmp_path / "end").touch()
    out, words = first.communicate(timeout=30 * SLOW)
    assert first.returncode == 3, words
    assert re.fullmatch(r"token=\d+\n", out)
    assert agent.json("GET", "/election/nightly")[0] == 404


def ticks(file):
    """A pipeline whose programs go on when only their shell is ended."""
    return "sh", "-c", f"(while sleep 0.05; do date +%s.%N; done) | cat >{file}; true"


def times(file):
    return [float(line) for line in file.read_text().splitlines()] if file.exists() else []


def test_the_shell_example_ends_all_of_its_command_when_somebody_else_leads(agent, only_leader, tmp_path):
    job = only_leader(agent, "job", 4000, *ticks(tmp_path / "out"))
    wait_for(lambda: times(tmp_path / "out"), "the command to run")
    assert agent.json("PUT", "/election/job", {"leader": "two", "term": 60000})[0] == 200
    _, words = job.communicate(timeout=20 * SLOW)  # ends when nobody writes there any more
    assert "leadership of job is lost" in words and job.returncode != 0
    assert agent.json("GET", "/election/job")[1]["leader"] == "two"


def test_the_shell_example_resigns_during_a_handover(agent, only_leader, tmp_path):
    job = only_leader(agent, "job", 4000, *ticks(tmp_path / "out"))
    wait_for(lambda: times(tmp_path / "out"), "the command to run")
    assert agent.json("PUT", "/election/job", {"leader": "two", "term": 60000, "drain": 300000})[0] == 200
    assert "leadership of job is lost" in job.communicate(timeout=20 * SLOW)[1]


def test_under_the_shell_example_no_command_outlives_its_lease(agents, redis, only_leader, tmp_path):
    """The script of one election is killed, and the agent of another hangs. Both commands ignore SIGTERM."""
    healthy, hung = (agents(name, REDIS_URLS=redis.url, DRIVER="redis").start() for name in ("healthy", "hung"))
    jobs = {name: only_leader(agent, name, 5000, "bash", "-c", f"trap '' TERM; while sleep 0.05; do echo $EPOCHREALTIME >>{tmp_path}/{name}; done",
                              LC_ALL="C") for name, agent in (("killed", healthy), ("isolated", hung))}
    wait_for(lambda: all(times(tmp_path / name) for name in jobs), "the commands to run")
    jobs["killed"].kill()
    hung.pause()
    with contextlib.closing(redis.client()) as client:
        expiry = {name: client.expiry(f"ela/{name}") / 1000 for name in jobs}
    for name, job in jobs.items():
        job.communicate(timeout=60)  # returns when the last process of the command has exited
        assert times(tmp_path / name)[-1] < expiry[name] - 0.1, "SIGKILL leaves no time for scheduling delays"
    hung.kill()


def test_the_shell_example_does_not_start_its_command_after_the_deadline(agent, only_leader, tmp_path):
    slow_curl = tmp_path / "curl"
    slow_curl.write_text(f'#!/bin/sh\n{shutil.which("curl")} "$@"\ncase $* in *POST*) sleep 0.8; esac\n')
    slow_curl.chmod(0o755)
    job = only_leader(agent, "job", 1000, "echo", "must not run", PATH=f"{tmp_path}:{os.environ['PATH']}")
    out, errors = job.communicate(timeout=20 * SLOW)
    assert (job.returncode, out) == (1, "")
    assert "increase TERM_MS" in errors
