"""The closing phase of a private agent. The test itself is the process that outlives the command."""
import contextlib
import json
import os
import queue
import re
import signal
import socket
import subprocess
import threading
import types

import pytest

from harness.agent import BUILD, free_port, wait_for
from harness.calls import Client
from harness.holders import Holder, stubs
from harness.program import SANITIZER, Program
from harness.previous import PREVIOUS, released
from test_exec import AGENT, Command, environment

EXITING = "election-agent/exiting"
TERM_S = 600
JOB = {"kind": "default", "election": "job"}
CAMPAIGN = {**JOB, "candidate": "alice", "term": TERM_S * 1000}
RENEWAL = {**JOB, "leader": "alice", "term": TERM_S * 1000}
WARNING = "work continues after the command has exited"


class Launcher(Command):
    def __init__(self, directory, stack, *flags, env=None):
        super().__init__(directory, [f"--store=embedded:{directory}/db", *flags], env=env)
        self.stack = stack
        port = int(self.env["ELECTION_ENDPOINTS"].rpartition(":")[2])
        self.address = types.SimpleNamespace(http_port=port, grpc_target=f"127.0.0.1:{port}")
        self.headers = {"authorization": f"Bearer {self.env['ELECTION_BEARER']}"}

    def client(self, protocol="http1.1"):
        return self.stack.enter_context(Client(self.address, protocol, self.headers))

    def exit(self):
        """Returns when the agent has noticed."""
        self.process.stdin.close()
        self.wait_for(lambda: self.call("GET", "/readyz")[0] == 503, "the closing phase")

    def disconnect_and_finish(self):
        """An agent that shuts down waits several seconds for idle connections."""
        self.stack.close()
        return self.finish()

    def kill_agent(self):
        [agent] = self.processes("election-agent")
        os.kill(agent, signal.SIGKILL)
        wait_for(lambda: agent not in self.processes(), "the agent to exit")


class PrivateHolder(Holder):
    """A gRPC Hold stream with the command's bearer token."""

    def __init__(self, launcher, **first):
        self.channel, self.out, self.told = launcher.client("grpc").channel, queue.Queue(), []
        self.send(**CAMPAIGN, **first)
        self.stream = stubs.ElectionStub(self.channel).Hold(iter(self.out.get, None), metadata=list(launcher.headers.items()))
        launcher.stack.callback(self.out.put, None)
        threading.Thread(target=self.read, daemon=True).start()


@pytest.fixture
def launch(tmp_path):
    launchers = []
    with contextlib.ExitStack() as stack:
        def make(*flags, **options):
            launchers.append(Launcher(tmp_path, stack, *flags, **options))
            return launchers[-1]

        yield make
    for launcher in launchers:
        while pids := launcher.processes():  # the supervisor can restart the agent in between
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
        launcher.ended()
        assert not SANITIZER.search(launcher.output), launcher.output


def lead(client):
    token = client.call("Campaign", **CAMPAIGN).responses[0]["token"]
    assert "successor" not in client.call("ExtendElectedTerm", **RENEWAL, priority=1).responses[0]
    return token


@pytest.mark.parametrize("protocol", ["http1.1", "grpc"])
def test_closing_work_keeps_its_lease_until_it_resigns(launch, clock, protocol):
    launcher = launch(env=clock.environment())
    client = launcher.client(protocol)
    token = lead(client)
    assert client.call("Resign", **JOB, leader="alice", token=int(token) - 1).code == "NOT_FOUND"
    waiting = client.start("Campaign", **{**CAMPAIGN, "candidate": "bob"}, wait=60_000)
    launcher.exit()
    clock.jump(6)
    assert waiting.end() == client.call("Campaign", **{**CAMPAIGN, "election": "other"}).code == "LEAVING"
    assert client.call("ExtendElectedTerm", **RENEWAL).code == "HELD"  # without a priority

    for step in range(1, 6):
        clock.jump(TERM_S / 3.5)
        client = launcher.client(protocol)  # the agent has closed the idle connection
        renewed = client.call("ExtendElectedTerm", **RENEWAL, priority=1).responses[0]
        assert (renewed["token"], renewed["successor"]) == (token, EXITING)
        assert step > 3 or launcher.warnings() == []
    assert client.call("SetCheckpoint", **JOB, leader="alice", token=token, value="done").code == "OK"
    assert client.call("Resign", **JOB, leader="alice", token=token).code == "OK"
    assert launcher.disconnect_and_finish() == 7
    [warning] = launcher.warnings()
    assert WARNING in warning and "alice" in warning


def test_a_handover_to_the_placeholder_is_a_resignation(launch):
    launcher = launch()
    client = launcher.client()
    token = lead(client)
    launcher.exit()
    handover = {**JOB, "leader": EXITING, "term": TERM_S * 1000, "token": token}
    assert client.call("Handover", **handover).code == "INVALID"
    assert client.call("Handover", **handover, **{"from": "alice"}).code == "OK"
    launcher.finish()
    assert launch().call("GET", "/election/job")[0] == 404


def test_a_handover_to_another_replica_ends_the_closing_phase(launch):
    launcher = launch()
    client = launcher.client()
    token = lead(client)
    launcher.exit()
    assert client.call("Handover", **{**RENEWAL, "leader": "bob", "from": "alice"}, token=token).code == "OK"
    assert launcher.disconnect_and_finish() == 7


@pytest.mark.parametrize("flag", ["--once", "--once-per=24h"])
def test_electctl_run_finishes_finite_work_during_the_closing_phase(launch, clock, request, flag):
    launcher = launch(env=clock.environment())
    job = Program().run(BUILD / "electctl", "run", "job", flag, "--term=30s", "--", "sh", "-c", "echo working; read line",
                        stdin=subprocess.PIPE, env=launcher.env)
    request.addfinalizer(job.kill)
    job.wait_for(lambda: "working" in job.log, "the command to start")
    launcher.exit()
    clock.advance(12)
    job.require_running()
    job.write_line("")
    assert job.ended() == 0


def test_an_agent_that_dies_during_the_closing_phase_restarts_without_the_admin_port(launch):
    port = free_port()
    launcher = launch(f"--admin.port={port}")
    client = launcher.client()
    token = lead(client)
    assert client.call("Campaign", **CAMPAIGN).responses[0]["token"] == token  # a renewal without a priority
    launcher.exit()

    def take_port():
        with contextlib.suppress(OSError):
            return socket.create_server(("127.0.0.1", port))

    with wait_for(take_port, "the agent to release admin.port"):
        for _ in range(2):
            launcher.kill_agent()
            client = launcher.client()
            renewed = client.call("ExtendElectedTerm", **RENEWAL, priority=1).responses[0]
            assert (renewed["token"], renewed["successor"]) == (token, EXITING)
            assert client.call("Campaign", **{**CAMPAIGN, "election": "other"}).code == "LEAVING"
    assert client.call("Resign", **JOB, leader="alice").code == "OK"
    launcher.disconnect_and_finish()
    assert len(launcher.warnings()) == 2 and all("the election agent died" in line for line in launcher.warnings())


def test_the_agent_does_not_wait_for_the_lease_of_a_client_that_died_with_the_command(launch):
    launcher = launch()
    client = launcher.client()
    lead(client)
    launcher.signal(signal.SIGKILL)
    client.close()
    assert launcher.finish() == -signal.SIGKILL


@pytest.mark.parametrize("connections", ["one for each request", "closed while idle"])
def test_a_leader_without_an_open_connection_keeps_the_agent(launch, clock, connections):
    launcher = launch("--grpc.max_connection_idle=30s", env=clock.environment())
    if connections == "closed while idle":
        with launcher.client() as client:
            lead(client)
            clock.jump(100)
            assert client.connection.sock.recv(1) == b""
        clock.advance(60, step=10)
    else:
        launcher.call("POST", "/election/job", CAMPAIGN)
        for _ in range(2):
            clock.jump(1)
            launcher.call("PATCH", "/election/job", {**RENEWAL, "priority": 1})
    launcher.process.stdin.close()
    launcher.process.wait(60)
    clock.advance(10, step=1)
    assert json.loads(launcher.call("PATCH", "/election/job", {**RENEWAL, "priority": 1})[1])["successor"] == EXITING
    clock.jump(TERM_S + 1)  # the client never resigns
    launcher.finish()


def test_an_idle_connection_stays_open_between_the_renewals_of_a_long_term(launch, clock):
    client = launch(env=clock.environment()).client()
    lead(client)
    connection = client.connection.sock
    clock.jump(1200)
    assert client.call("GetLeader", **JOB).code == "NOT_FOUND" and client.connection.sock is connection


def test_a_member_leaves_its_group_when_the_command_exits(launch, clock):
    launcher = launch(env=clock.environment())
    client = launcher.client()
    lead(client)
    member = {"kind": "default", "group": "orders", "member": "alice", "shards": 2, "term": TERM_S * 1000}
    joined = client.call("Assign", **member).responses[0]
    waiting = client.start("Assign", **member, wait=60_000, **{key: joined[key] for key in ("slot", "token", "version")})
    wait_for(lambda: re.search(r'requests_in_flight{.*assign.*} 1', launcher.call("GET", "/metrics")[1], re.I), "the call to wait")
    launcher.exit()
    wait_for(lambda: client.call("GetLeader", kind="default", election=joined["slot"]).code == "NOT_FOUND", "the slot's resignation")
    clock.jump(6)
    assert waiting.end() == "LEAVING"


@pytest.mark.parametrize("protocol", ["http1.1", "grpc"])
def test_a_process_has_time_to_close_before_its_waiting_calls_are_rejected(launch, clock, protocol):
    """A library logs each rejection as a failure, and its signal handler can run after the launcher has exited."""
    launcher = launch(env=clock.environment())
    client = launcher.client(protocol)
    token = lead(client)
    member = {"kind": "default", "group": "orders", "member": "alice", "shards": 2, "term": TERM_S * 1000}
    joined = client.call("Assign", **member).responses[0]
    member.update({key: joined[key] for key in ("slot", "token", "version")})

    def start_calls():
        return [client.start("Campaign", **{**CAMPAIGN, "candidate": "bob"}, wait=60_000), client.start("Assign", **member, wait=60_000)]

    calls = start_calls()
    wait_for(lambda: len(re.findall(r'requests_in_flight{.*(assign|campaign).*} 1', launcher.call("GET", "/metrics")[1], re.I)) == 2, "the calls")
    exiting = clock.monotonic()
    launcher.exit()
    calls += start_calls()
    for call in start_calls():
        call.close()
    assert client.call("Resign", **JOB, leader="alice", token=token).code == "OK"
    clock.wait_for(lambda: any(call.code for call in calls), "a rejection")
    assert clock.monotonic() - exiting > 4.9
    assert [call.end() for call in calls] == ["LEAVING"] * 4
    assert client.call("GetLeader", **JOB).code == "NOT_FOUND"
    assert client.call("Resign", kind="default", election=joined["slot"], leader="alice", token=joined["token"]).code == "NOT_FOUND"
    launcher.disconnect_and_finish()
    assert launcher.warnings() == []


def test_a_grpc_stream_is_drained_without_a_deadline_and_survives_a_crash(launch, clock):
    launcher = launch(env=clock.environment())
    holder = PrivateHolder(launcher)
    token = holder.wait("elected").token
    launcher.exit()
    assert holder.wait("drain").code == "HANDOVER"

    launcher.kill_agent()
    holder = PrivateHolder(launcher, token=token)
    holder.wait("drain")
    for beat in range(1, 7):
        clock.jump(TERM_S / 4)
        holder.send(heartbeat=beat)
        wait_for(lambda: holder.told[-1].heartbeat == beat and holder.told[-1].action == "renewed", "the reply to the heartbeat")
    assert "lost" not in holder.actions() and holder.told[-1].token == token
    holder.send(drained=True)
    assert holder.wait("lost").code == "RESIGNED"
    holder.vanish()
    launcher.finish()
    assert launch().call("GET", "/election/job")[0] == 404


@pytest.mark.parametrize("renews", [False, True], ids=["curl", "program"])
def test_an_http_stream_keeps_its_lease_only_while_its_client_renews(launch, clock, renews):
    launcher = launch(env=clock.environment())
    stream = launcher.client().start("Hold", **CAMPAIGN).wait("elected")
    launcher.exit()
    stream.wait("drain")
    for _ in range(4):
        if renews:
            assert launcher.call("PATCH", "/election/job", RENEWAL)[0] == 200
        events = len(stream.responses)
        clock.jump(TERM_S / 2.9)
        wait_for(lambda: len(stream.responses) > events or stream.code, "the next event")
    if renews:
        assert "lost" not in stream.actions()
        assert launcher.call("DELETE", "/election/job", {"leader": "alice"})[0] == 200
    else:
        stream.wait("lost")
        clock.jump(TERM_S)
    launcher.disconnect_and_finish()


SLOW_COMMAND = "trap 'echo canceled; exit' TERM; echo working; until [ -e finish ]; do sleep 0.1; done; echo finished"


@pytest.mark.thorough
@pytest.mark.timed
@pytest.mark.parametrize("release, flags", [(None, []), (None, ["--once-per=24h"]), (PREVIOUS, ["--priority=1"])],
                         ids=["service", "job", "released"])
def test_electctl_run_stops_a_service_and_finishes_a_job_after_its_launcher_has_exited(tmp_path, release, flags):
    electctl = released("electctl", release) if release else BUILD / "electctl"
    private = AGENT, "exec", f"--store=embedded:{tmp_path}/db", "--"
    launcher = Program().run(*private, "sh", "-c", '"$@" & wait', "sh", electctl, "run", "job", "--term=6s", *flags, "--",
                             "sh", "-c", SLOW_COMMAND, cwd=tmp_path, env=environment(), start_new_session=True)
    is_job = "--once-per=24h" in flags
    try:
        launcher.wait_for(lambda: "working" in launcher.log, "the command to start")
        launcher.signal(signal.SIGTERM)
        if is_job:
            launcher.wait_for(lambda: WARNING in launcher.output, "a renewal one term later")
            (tmp_path / "finish").touch()
        launcher.wait_for(lambda: ("finished" if is_job else "canceled") in launcher.log, "the command to end")

        def inspect(*arguments):
            """The store is busy until the first agent has exited."""
            result = subprocess.run([*private, BUILD / "electctl", *arguments], capture_output=True, text=True, timeout=60, env=environment())
            return result.returncode != 75 and result

        assert wait_for(lambda: inspect("elect", "leader", "job"), "the agent to exit").returncode == 1
        if is_job:
            again = wait_for(lambda: inspect("run", "job", *flags, "--", "echo", "repeated"), "a second invocation")
            assert again.returncode == 0 and "repeated" not in again.stdout
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(launcher.pid, signal.SIGKILL)
        launcher.ended()
