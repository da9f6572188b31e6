"""The endpoint local:// needs no network or credentials. Each library tests the rest of its behavior in its own directory."""
import contextlib
import os
import pathlib
import re
import subprocess
import time

import pytest

from harness.program import BUILD, wait_for
from scenario import ask, with_asyncio

WARNING = "using local:// instead of an agent"
# Each of these would be an error with an agent.
UNUSABLE_CREDENTIALS = {"ELECTION_BEARER": "two words", "ELECTION_BEARER_FILE": "/nonexistent/bearer", "ELECTION_TLS_CA": "/nonexistent/ca.pem",
                        "ELECTION_TLS_CERT": "/nonexistent/tls.crt"}


def local_leader(rig, **options):
    """Starts a new process, because the checkpoints and the warning belong to the process."""
    return rig.leader(endpoints=None, env={"ELECTION_ENDPOINTS": "local://", **UNUSABLE_CREDENTIALS}, **options)


def network_sockets(program):
    """Leaves out Unix sockets, because every asyncio loop has a pair."""
    process, files = pathlib.Path(f"/proc/{program.pid}"), []
    for descriptor in (process / "fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            files.append(os.readlink(descriptor))
    tables = [table.read_text() for table in (process / "net").iterdir() if table.name in ("tcp", "tcp6", "udp", "udp6")]
    return {f"socket:[{line.split()[9]}]" for table in tables for line in table.splitlines()[1:]}.intersection(files)


def read(adapter):
    return ask(adapter, "read_checkpoint", "checkpoint")["value"]


def watched(adapter, token):
    adapter.wait_for(lambda: [event.get("fencing_token") for event in adapter.all("watched")[-1:]] == [token], f"watch to report token {token}")


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_a_supervised_election_needs_no_agent(rig):
    began = time.time()
    leader = local_leader(rig, mode="supervise", name="web", metadata="web:80")
    assert began - 60 < leader.token / 1e6 < time.time() + 60, "a restart would not increase the token"
    assert ask(leader, "job return", "job_done")["ran"]
    status = ask(leader, "status")
    assert status["running"] and status["leading"] and status["last_contact"] and not status["last_error"]
    current = ask(leader, "leader")
    assert current["name"].startswith("web.") and (current["fencing_token"], current["metadata"]) == (leader.token, "web:80")
    leader.send("watch")
    watched(leader, leader.token)
    rig.renews(leader)
    assert not read(leader)
    assert ask(leader, "write_checkpoint " + "é" * 513, "error")["type"] == "config"
    ask(leader, "write_checkpoint " + "é" * 512, "written")

    ask(leader, "fail", "on_stop")
    token = leader.expect("started")["token"]
    assert token > leader.token and read(leader) == "é" * 512
    watched(leader, token)
    leader.send("many 3")
    wait_for(lambda: ask(leader, "census")["leading"] == 3, "the other elections to have leaders")
    assert not network_sockets(leader)

    leader.close()
    leader.expect("watch_ended")
    assert "name" not in ask(leader, "leader")
    assert ask(leader, "write_checkpoint stale", "error")["type"] == "lost"
    assert leader.output.count(WARNING) == 1 and "request to agent failed" not in leader.output


@pytest.mark.parametrize("command", ["electctl --host local:// elect leader job", "electctl --host local:// run job -- true",
                                     "example-either web --agent local://"])
def test_electctl_and_libelection_reject_local(command):
    name, *arguments = command.split()
    result = subprocess.run([BUILD / name, *arguments], capture_output=True, text=True, timeout=60)
    assert result.returncode > 0 and re.search("only the .* libraries support local://", result.stderr), result.stderr
