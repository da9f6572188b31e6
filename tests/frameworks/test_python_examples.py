"""The manual's Python programs and installation commands, on the newest Python."""
import os
import re
import shutil
import signal

import pytest

import pypi
import python_programs
from harness import sdk
from python_programs import snippet

PAGE = "docs/clients/python.md"
# The source of each program, and one of its elections.
PROGRAMS = {
    "readme": (snippet("README.md"), "scheduler"),
    "package": (snippet("clients/python/README.md"), "scheduler"),
    "scheduler": (snippet(PAGE, "scheduler.py"), "scheduler"),
    "asyncio": (snippet(PAGE, "async_scheduler.py"), "scheduler"),
    "sharded": ((sdk.ROOT / "examples/shards/sharded.py").read_text(), "tenants.member-0"),
    "poller": (snippet(PAGE, "poller.py"), "poller"),
    "shards-guide": (snippet("docs/guides/shards.md", "worker.py"), "orders.member-0"),
    "exec": ((sdk.ROOT / "examples/exec/app.py").read_text(), "scheduler"),
    "leader": ((sdk.ROOT / "examples/python/leader.py").read_text(), "job"),
}


@pytest.mark.parametrize("name", PROGRAMS)
def test_an_example_uses_child_processes_and_resigns_on_sigterm(bare_rig, name):
    source, election = PROGRAMS[name]
    (bare_rig.directory / "app.py").write_text(python_programs.with_children(bare_rig.directory, source))
    program = pypi.spawn(bare_rig, 'python app.py first job "$ELECTION_ENDPOINTS"')
    program.wait_for(lambda: "children done" in program.output, "the child processes to finish", 90)
    assert bare_rig.agent.json("GET", f"/election/default/{election}")[0] == 200
    program.signal(signal.SIGTERM)
    assert program.ended(60) == 0 and not re.search("Traceback|process forked", program.output), program.output
    assert bare_rig.agent.json("GET", f"/election/default/{election}")[0] == 404


def test_the_poller_resumes_from_the_checkpoint(bare_rig):
    agent, checkpoint = bare_rig.agent, "/elections/default/poller/checkpoint"
    assert agent.json("POST", "/election/default/poller", {"candidate": "old", "term": 60000})[1]["elected"]
    assert agent.json("PUT", checkpoint, {"leader": "old", "value": "41"})[0] == 200
    assert agent.json("DELETE", "/election/default/poller", {"leader": "old"})[0] == 200
    python_programs.write(bare_rig.directory, "poller.py")
    poller = pypi.spawn(bare_rig, "python poller.py")
    poller.wait_for(lambda: "importing page" in poller.output and int(agent.json("GET", checkpoint)[1]["value"]) > 41, "the poller to resume", 30)
    assert "importing page 1\n" not in poller.output


def test_the_installation_commands_work_with_an_empty_cache_beside_another_dependency(tmp_path):
    checkout = tmp_path / "checkout"
    shutil.copytree(sdk.ROOT / "clients/python", checkout / "clients/python", ignore=shutil.ignore_patterns("__pycache__"))
    sdk.execute("bash", "-ec", "git init; git add .; git -c user.name=test -c user.email=test@example.com commit -m test", cwd=checkout,
                GIT_CONFIG_GLOBAL=os.devnull)
    sdk.execute(sdk.ROOT / "tools/clients.sh", "build/clients", "python", cwd=checkout)
    check = "python -c 'import election_agent, six'; python -m pip check"
    script = [python_programs.command("-m venv"), f"python -m pip install -c '{pypi.REQUIREMENTS}' six", python_programs.command(".whl"), check,
              "python -m pip uninstall -y election-agent-client", python_programs.command("git+file"), check]
    sdk.execute("bash", "-ec", "\n".join(script), cwd=tmp_path, CHECKOUT=checkout, PIP_CACHE_DIR=tmp_path / "cache", **pypi.CERTIFICATES)
