"""Streams by the hundred (thorough: by the thousand), whose clients stall, come back all at once, or vanish without a word."""
import contextlib
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import proto
from harness.agent import SLOW, wait_for
from harness.calls import Client
from harness.holders import Holder
from harness.redis_setup import on, servers  # noqa: F401
from harness.streams import Crowd, allow_files, vanish
from test_observe import events  # noqa: F401

pb, stubs = proto.load()

TERM_MS = 3600000  # these clients send no heartbeats
PATIENCE_S = 240


@pytest.fixture
def crowd():
    allow_files(12000)
    made = Crowd()
    yield made
    made.close()


def many(thorough):
    return pytest.mark.parametrize("count", [300, pytest.param(thorough, marks=pytest.mark.thorough)])


@contextlib.contextmanager
def bystander(agent):
    """Leads before the block, and campaigns throughout it. Every request must succeed."""
    over = threading.Event()

    def campaign():
        status, _, body = agent.http("POST", "/election/bystander", {"candidate": "x", "term": TERM_MS}, timeout=60)
        assert status == 200, body

    def ask():
        campaign()
        while not over.wait(0.05):
            campaign()

    campaign()
    with ThreadPoolExecutor(1) as pool:
        asking = pool.submit(ask)
        try:
            yield
        finally:
            over.set()
        asking.result()


def hold(number, **more):
    return pb.HoldRequest(election=f"held-{number}", candidate="a", term=TERM_MS, **more).SerializeToString()


@many(1000)
def test_observers_that_do_not_read_cost_little_and_delay_nobody(agents, crowd, events, count):  # noqa: F811
    """Who reads is told everything, and who begins to read again what is true now."""
    agent = agents(GRPC_MAX_CONNECTION_AGE="1h", EMBEDDED_PATH=":memory:").start()
    began = time.monotonic()
    for number in range(count):
        crowd.add(agent.grpc_port, reads=False).open("Observe", pb.ObserveRequest(kind="*").SerializeToString())
        if number % 100 == 99:
            crowd.hear(number + 1, "the present state", PATIENCE_S)
    before, reader = agent.memory(), events(agent, "/elections/default/events?prefix=job").wait("complete")
    name, rounds = "x" * 200, 250
    with bystander(agent), Client(agent, "http1.1") as client:
        for _ in range(rounds):
            assert client.call("Campaign", election=f"job-{name}", candidate=name, term=TERM_MS).responses[0]["elected"]
            assert client.call("Resign", election=f"job-{name}", leader=name).code == "OK"
    wait_for(lambda: len(reader.told) == 1 + 2 * rounds, "every change", 10 + count / 100)
    assert [event["action"] for event in reader.told[1:]] == ["elected", "resigned"] * rounds
    assert (agent.memory() - before) / count < 28 * 1024 or SLOW > 1
    late, told = next(iter(crowd.links.values())), []
    late.socket.settimeout(PATIENCE_S)
    try:
        late.go_on()
        while "lagged" not in told or told[-1] != "complete":
            told += [pb.ElectionEvent.FromString(message).action for _, message in late.read()]
    except ConnectionError:
        assert time.monotonic() - began > 20, "who takes nothing for 20 s is cut off, and not before"


@pytest.mark.skipif(SLOW > 1, reason="sanitizers change memory use")
def test_an_idle_connection_uses_at_most_13_kib(agent, crowd):
    def connect(total):
        while len(crowd.links) < total:
            for _ in range(50):
                crowd.add(agent.grpc_port).open("Campaign", pb.CampaignRequest(election="job", candidate="a", term=TERM_MS).SerializeToString())
            crowd.hear(len(crowd.links), "the responses", 60)
        return agent.memory()

    before = connect(200)
    assert (connect(1200) - before) / 1000 <= 13 * 1024


def test_who_reads_misses_nothing_when_hundreds_of_terms_end_at_once(agents, crowd, events, clock):  # noqa: F811
    agent = agents(EMBEDDED_PATH=":memory:").start()
    count, candidate, told = 500, "c" * 250, []
    plain = events(agent, "/elections/default/events").wait("complete")
    crowd.add(agent.grpc_port).open("Observe", pb.ObserveRequest(kind="*").SerializeToString())
    crowd.hear(1, "the present state")

    def read():
        told.extend(pb.ElectionEvent.FromString(message).action for message in crowd.read(0))
        return len(told)

    end = clock.monotonic() + 30
    with Client(agent, "http1.1") as client:
        for n in range(count):
            term = max(int((end - clock.monotonic()) * 1000), 1000)
            assert client.call("Campaign", election=f"e{n}", candidate=candidate, term=term).responses[0]["elected"]
            read()
    wait_for(lambda: read() >= count and len(plain.told) > count, "the grants")
    clock.advance(31, each=read)
    wait_for(lambda: read() >= 2 * count and len(plain.told) > 2 * count, "the expiries")
    for actions in (told, [event["action"] for event in plain.told[1:]]):
        assert actions.count("elected") == actions.count("expired") == count


@many(10000)
@pytest.mark.repetition
def test_holders_of_an_agent_that_died_go_on_at_another_all_at_once(agents, servers, crowd, count):  # noqa: F811
    nodes = servers(3)
    # The whole burst is queued at once, and on a busy machine its last request waits for many seconds.
    settings = on(nodes, LEASE_MAX_TERM="1h", REDIS_OPERATION_TIMEOUT="60s", GRPC_MAX_CONNECTION_AGE="1h")
    first, second = (agents(name, **settings).start() for name in ("one", "two"))

    def hold_all(crowd, agent, action, tokens):
        """Returns the token of each first response. The agent closes a connection that leaves a ping unanswered for 30 s, so the
        connections are read while more are opened. An overloaded agent may reject new campaigns, so those are paced and repeated.
        Holders resume all at once, and none may be rejected."""
        found, until = {}, time.monotonic() + PATIENCE_S
        while len(found) < count:
            assert time.monotonic() < until, f"{len(found)} of {count} were {action}"
            for number in range(len(crowd.links), min(len(crowd.links) + 500 if tokens else len(found) + 200, count)):
                link = crowd.add(agent.grpc_port)
                link.number = number
                link.open("Hold", hold(number, token=tokens.get(number)), last=False)
            for link in crowd.ready(0.05 if len(crowd.links) == count else 0):
                for _, message in link.read():
                    response = pb.HoldResponse.FromString(message)
                    assert response.action == action, response
                    found[link.number] = response.token
                if link.ended == link.streams:
                    assert not tokens and link.number not in found, f"the stream of holder {link.number} has ended"
                    link.open("Hold", hold(link.number), last=False)
        return found

    tokens = hold_all(crowd, first, "elected", {})
    first.kill()
    crowd.close()
    with bystander(second), contextlib.closing(Crowd()) as again:
        assert hold_all(again, second, "renewed", tokens) == tokens
    wait_for(lambda: second.metric("election_agent_streams", type="hold") == 0, "the streams to end", PATIENCE_S / 4)


@pytest.mark.timed
def test_a_holder_over_http_that_vanishes_is_replaced_after_its_validity(agent):
    """It can send no heartbeats, and its connection looks open. The kernel's timeout, which runs on real time, ends it."""
    term, body = 1500, b'{"candidate":"a","term":1500}'
    client = socket.create_connection(("127.0.0.1", agent.http_port))
    client.sendall(b"POST /election/job/hold HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n" % len(body) + body)
    heard = b""
    while b"event: elected" not in heard:
        heard += client.recv(4096)
    heir = Holder(agent, "b", 60000)
    heir.wait("standing")
    start = time.monotonic()
    vanish(client)
    heir.wait("elected")
    assert time.monotonic() - start > term / 3000
    heir.end()
    client.close()


@pytest.mark.thorough
def test_streams_that_vanish_are_forgotten(agent, crowd, clock):
    """Over gRPC and as server-sent events."""
    for number in range(50):
        link = crowd.add(agent.grpc_port)
        link.open("Observe", pb.ObserveRequest(election="job").SerializeToString())
    crowd.hear(50, "the present state")
    plain = [socket.create_connection(("127.0.0.1", agent.http_port)) for _ in range(50)]
    for client in plain:
        client.sendall(b"GET /election/default/job/events HTTP/1.1\r\nHost: x\r\n\r\n")
        assert b"200" in client.recv(4096)
    wait_for(lambda: agent.metric("election_agent_streams", type="observe") == 100, "all to observe")
    for client in [*plain, *(link.socket for link in crowd.links.values())]:
        vanish(client)
    clock.advance(45)
    wait_for(lambda: agent.metric("election_agent_streams", type="observe") <= 50, "the gRPC streams to miss a ping")
    wait_for(lambda: agent.metric("election_agent_streams", type="observe") == 0, "the kernel to give up on the others", 30)
    for client in plain:
        client.close()
