"""An overloaded agent serves existing leases first, and reports the overload. bench/overload.py measures it under a CPU quota."""
import contextlib
import pathlib
import re
import socket
import ssl
import threading
import time

import grpc
import pytest

from harness import h2, proto
from harness.program import VARIANT
from harness.redis_setup import managed, on  # noqa: F401
from harness.replicated import Endpoint
from harness.rest_calls import campaign, extend, resign, says
from harness.secure import pki, secure  # noqa: F401

WARNING = "agent is overloaded"
METRIC = "election_agent_overloaded_total"
FLOOD = 900
TERM = 600000


class StalledRedis(Endpoint):
    """Records the commands as the agent sends them. While `is_stalled` is set, Redis receives none."""

    def __init__(self, target):
        self.commands, self.held, self.is_stalled, self.lock = b"", [], False, threading.Lock()
        super().__init__(target)

    def relay(self, data, source, sink):
        with self.lock:
            is_command = source in self.sockets[::2]
            self.commands += data if is_command else b""
            if is_command and self.is_stalled:
                self.held.append((sink, data))
            else:
                sink.sendall(data)

    def resume(self):
        with self.lock:
            self.is_stalled = False
            for sink, data in self.held:
                sink.sendall(data)
            self.held.clear()


@pytest.fixture
def store(redis, managed):  # noqa: F811
    return managed(StalledRedis(redis))


@pytest.fixture
def busy_agent(agents, store):
    return agents(**on([store], REDIS_OPERATION_TIMEOUT="60s", LEASE_MAX_TERM="1h")).start()


@pytest.fixture
def election(busy_agent, store):
    with grpc.insecure_channel(busy_agent.grpc_target) as channel:
        yield proto.load()[1].ElectionStub(channel)
        store.resume()


def flood(agent, store, election, pb, name="flood"):
    """Stalls Redis, and returns the calls once the agent has received them all."""
    store.is_stalled = True
    calls = [election.Campaign.future(pb.CampaignRequest(election=f"{name}-{i}-", candidate="a", term=TERM)) for i in range(FLOOD)]
    agent.wait_for(lambda: agent.metric("election_agent_requests_in_flight", action="campaign") == FLOOD, "the campaigns", 25)
    return calls


def test_leaders_go_ahead_of_other_campaigns(busy_agent, store, election, pb):
    for name in "renewing", "campaigning", "resigning", "leaving":
        assert campaign(busy_agent, name, "a", TERM)[1]["elected"]
    calls = flood(busy_agent, store, election, pb)
    before = len(store.commands)
    urgent = {
        "renewing": election.ExtendElectedTerm.future(pb.ExtendElectedTermRequest(election="renewing", leader="a", term=TERM)),
        "campaigning": election.Campaign.future(pb.CampaignRequest(election="campaigning", candidate="a", term=TERM)),
        "resigning": election.Resign.future(pb.ResignRequest(election="resigning", leader="a")),
        "leaving": election.Handover.future(pb.HandoverRequest(election="leaving", leader="b", term=TERM)),
    }
    # The handover needs a new fencing token. After a stall of more than a second, Redis may first have to confirm a higher ceiling.
    busy_agent.wait_for(lambda: all(name.encode() in store.commands[before:] for name in urgent.keys() - {"leaving"}), "the leaders' commands")
    assert sum(f"flood-{i}-".encode() in store.commands for i in range(FLOOD)) < FLOOD / 3
    store.resume()
    assert urgent.pop("campaigning").result(60).elected
    assert all(call.result(60).value for call in urgent.values())
    assert all(call.result(60).elected for call in calls)
    ahead_of_handover = store.commands[:store.commands.index(b"leaving", before)]
    assert not all(f"flood-{i}-".encode() in ahead_of_handover for i in range(FLOOD))
    assert busy_agent.metric(METRIC) == 0 and not says(busy_agent, WARNING)


def test_excess_requests_fail_and_the_overload_is_reported_each_time(busy_agent, store, election, pb, clock):
    assert campaign(busy_agent, "job", "a", TERM)[1]["elected"]
    rejected = 0
    for episode in 1, 2:
        calls = flood(busy_agent, store, election, pb, f"flood-{episode}")
        clock.advance(31, step=1)
        busy_agent.wait_for(lambda: busy_agent.metric("election_agent_requests_in_flight", action="campaign") < FLOOD / 3, "the rejections")
        assert busy_agent.ready()
        store.resume()
        errors = [error for call in calls if (error := call.exception(60))]
        assert FLOOD * 2 / 3 < len(errors) < FLOOD
        assert {(error.code(), error.details().split(":")[0]) for error in errors} == {(grpc.StatusCode.FAILED_PRECONDITION, "overloaded")}
        rejected += len(errors)
        assert busy_agent.metric(METRIC, resource="store") == rejected
        assert extend(busy_agent, "job", "a", TERM)[0] == 200
        clock.wait_for(lambda: busy_agent.output.count("no longer overloaded") == episode, "the end of the overload", step=1)
        assert busy_agent.output.count(WARNING) == episode
    assert busy_agent.metric("election_agent_unavailable_total") == 0 and not busy_agent.metric("election_agent_leaderless_elections")
    assert not says(busy_agent, "campaign failed")
    assert resign(busy_agent, "job", "a")[0] == 200


def test_renewals_are_batched_while_redis_is_behind(busy_agent, store, election, pb, clock):
    names = [f"lease-{i}-" for i in range(40)]
    for name in names:
        assert campaign(busy_agent, name, "a", TERM)[1]["elected"]

    def renew(name):
        return election.ExtendElectedTerm.future(pb.ExtendElectedTermRequest(election=name, leader="a", term=TERM))

    store.is_stalled = True
    calls = [renew(names[0])]
    busy_agent.wait_for(lambda: any(names[0].encode() in data for _, data in list(store.held)), "the first renewal")
    clock.advance(1)
    before, began = len(store.commands), clock.monotonic()
    for name in names[1:]:
        calls.append(renew(name))
        while busy_agent.metric("election_agent_requests_in_flight", action="extend_elected_term") < len(calls):
            assert clock.monotonic() < began + 25
    batches = (clock.monotonic() - began) / 0.05 + 2  # each waits for 50 ms
    busy_agent.wait_for(lambda: names[-1].encode() in store.commands[before:], "the last renewal")
    scripts = [command for command in store.commands[before:].split(b"EVALSHA") if b"lease-" in command]
    assert 1 <= len(scripts) <= batches
    store.resume()
    assert all(call.result(60).value for call in calls)


def test_memory_does_not_grow_with_the_input_that_waits(agent, pb):
    connections, streams = 200, 400
    assert campaign(agent, "job", "a", TERM)[1]["elected"]
    headers = h2.request(b"/grpc.election_agent.v1.Election/Campaign", b"POST", h2.GRPC)
    message = pb.CampaignRequest(election="job", candidate="b", term=TERM).SerializeToString()
    body = b"\0" + len(message).to_bytes(4, "big") + message
    requests = b"".join(h2.frame(h2.HEADERS, h2.END_HEADERS, stream, headers) + h2.frame(h2.DATA, h2.END_STREAM, stream, body)
                        for stream in range(1, 2 * streams, 2))
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(contextlib.closing(h2.Connection(agent.grpc_port, timeout=120))) for _ in range(connections)]
        assert all(client.until(lambda kind, *_: kind == h2.SETTINGS) for client in clients)
        agent.pause()
        assert all(client.send(requests) for client in clients)
        time.sleep(0.1)  # the agent then counts as stalled, and reads as much as it may
        agent.go_on()
        assert extend(agent, "job", "a", TERM)[0] == 200
        agent.wait_for(lambda: agent.metric("election_agent_request_duration_seconds_count", action="campaign") > connections * streams,
                       "all responses", 60)
    peak_kib = int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{agent.pid}/status").read_text())[1])
    assert VARIANT in ("asan", "tsan") or peak_kib < 64 * 1024, peak_kib


def client_hello(context):
    output = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), output, server_hostname="localhost").do_handshake()
    return output.read()


@pytest.mark.parametrize("mutual", [False, True], ids=["tls", "mutual-tls"])
@pytest.mark.repetition(quick="mutual")
def test_abandoned_handshakes_are_skipped_and_reported(secure, pki, mutual):  # noqa: F811
    agent = secure(TLS_CLIENT_CA=pki / "ca.crt" if mutual else None).start()
    hello = client_hello(agent.context("worker"))
    with contextlib.ExitStack() as stack:
        def connect(count):
            return [stack.enter_context(socket.create_connection(("127.0.0.1", agent.http_port), 60)) for _ in range(count)]

        accepted = connect(50)
        assert agent.ready()  # its connection is accepted after the others
        agent.pause()
        clients = accepted + connect(50)
        for client in clients:
            client.sendall(hello)
            client.shutdown(socket.SHUT_WR)  # looks like a disconnect to the agent, but its response would still arrive
        agent.go_on()
        assert not any(client.recv(1) for client in clients)
    assert agent.ready()
    agent.wait_for(lambda: says(agent, WARNING), "the warning")
    metrics = agent.curl("/metrics", "--cert", pki / "worker.crt", "--key", pki / "worker.key")[1]
    assert int(re.search(METRIC + r'\{.*resource="tls".*\} (\d+)', metrics)[1]) > 0
