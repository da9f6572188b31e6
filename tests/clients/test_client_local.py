"""The endpoint local:// serves every feature of a library from memory."""
import contextlib
import os
import pathlib
import re
import subprocess
import time

import pytest

from harness import sdk
from harness.program import BUILD, wait_for
from harness.shard_workers import VARIANTS, Group
from scenario import ask, with_asyncio

WARNING = "using local:// instead of an agent"
# Each of these would be an error with an agent.
UNUSABLE_CREDENTIALS = {"ELECTION_BEARER": "two words", "ELECTION_BEARER_FILE": "/nonexistent/bearer", "ELECTION_TLS_CA": "/nonexistent/ca.pem"}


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


@with_asyncio
def test_elections_with_one_name_take_turns_and_share_the_checkpoint(rig):
    process = rig.leader(endpoints="local://")
    ask(process, "write_checkpoint first", "written")
    process.send("run")  # later commands go to the newest election
    process.logs("waiting for leadership")
    assert not ask(process, "job return", "job_done")["ran"]
    assert ask(process, "leader")["fencing_token"] == process.token
    process.close()  # a follower's withdrawal leaves the lease alone
    process.expect("finished")
    assert ask(process, "leader")["fencing_token"] == process.token

    process.send("run")
    process.logs("waiting for leadership", times=2)
    assert len(process.all("started")) == 1
    ask(process, "return", "finished")
    assert process.expect("started")["token"] > process.token and read(process) == "first"
    assert "request to agent failed" not in process.output


@pytest.mark.parametrize("variant", VARIANTS)
def test_one_member_owns_every_shard(variant):
    with Group(["local://"], UNUSABLE_CREDENTIALS, count=4, term=600000, tick=20) as group:
        worker = group.worker(variant).join(mode="run")
        first = group.balanced(worker)
        assert worker.call("state") == {"held": [0, 1, 2, 3], "running": True, "leading": True, "contact": True, "last_error": ""}
        owner = worker.call("owner", 3)
        assert (owner["token"], owner["metadata"]) == (first[3].token, f"{worker.name}:80")
        assert not network_sockets(worker)
        worker.leave()
        worker.event("finished")
        assert worker.call("owner", 3) == {}

        second = group.balanced(worker.join(mode="supervise"))
        assert all(second[shard].token > first[shard].token for shard in first)
        worker.leave()
        worker.logs(WARNING)
        assert worker.output.count(WARNING) == 1 and "failed" not in worker.output


def test_local_is_never_a_fallback_and_keeps_the_size_limit(rig):
    for options, message in [
        ({"endpoints": f"{rig.agent.url},local://"}, "local:// must be the only endpoint"),
        ({"endpoints": f" local:// ,{rig.agent.url}", "ca_file": "/nonexistent/ca.pem"}, "local:// must be the only endpoint"),
        ({"endpoints": "local://name"}, 'or local://, got "local://name"'),
        ({"endpoints": " local://,", "metadata": "x" * 1025}, "metadata: must be between 0 and 1024 bytes, got 1025"),
    ]:
        candidate = rig.candidate(**options)
        error = candidate.expect("error")
        assert error["type"] == "config" and message in error["message"] and not candidate.all("started")
        rig.retire(candidate)


def test_a_forked_child_leads_although_its_parent_does(bare_rig):
    code = """if True:
        import os
        from election_agent import Election

        def fork(lease):
            lease.write_checkpoint("inherited")
            if os.fork() == 0:
                print(Election("job").run(lambda lease: lease.read_checkpoint()), flush=True)
                os._exit(0)
            os.wait()

        Election("job").run(fork)
    """
    program = bare_rig.spawn("/usr/bin/python3", "-c", code, PYTHONPATH=sdk.library("python"), ELECTION_ENDPOINTS="local://")
    assert program.ended(60) == 0 and "inherited" in program.output and program.output.count(WARNING) == 2, program.output


def test_a_lease_that_python_cannot_resign_expires(bare_rig):
    """The work of a closed event loop never returns. A second Ctrl-C also prevents the resignation."""
    code = """if True:
        import asyncio
        from election_agent import AsyncElection, Election

        async def abandon():
            leading = asyncio.Event()

            async def work(lease):
                leading.set()
                await asyncio.Event().wait()

            AsyncElection("job", term=1).supervise(work)
            await leading.wait()

        loop = asyncio.new_event_loop()
        loop.run_until_complete(abandon())
        loop.close()
        print(Election("job").run(lambda lease: "elected again"))
    """
    program = bare_rig.spawn("/usr/bin/python3", "-c", code, PYTHONPATH=sdk.library("python"), ELECTION_ENDPOINTS="local://")
    assert program.ended(60) == 0 and "elected again" in program.output, program.output


@pytest.mark.parametrize("command", ["electctl --host local:// elect leader job", "electctl --host local:// run job -- true",
                                     "example-either web --agent local://"])
def test_electctl_and_libelection_reject_local(command):
    name, *arguments = command.split()
    result = subprocess.run([BUILD / name, *arguments], capture_output=True, text=True, timeout=60)
    assert result.returncode > 0 and re.search("only the .* libraries support local://", result.stderr), result.stderr
