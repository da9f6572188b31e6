"""Streams by the hundred (thorough: by the thousand), whose clients stall, come back all at once, or vanish without a word."""
import socket
import threading
import time

import pytest

from harness import proto
from harness.agent import SLOW, wait_for
from harness.holders import Holder
from harness.streams import Crowd, allow_files, vanish
from test_observe import events  # noqa: F401
from test_redis import on, servers  # noqa: F401

pb, stubs = proto.load()

MANY = pytest.mark.parametrize("count", [300, pytest.param(10000, marks=pytest.mark.thorough)])
TERM_MS = 60000


@pytest.fixture
def crowd():
    allow_files(12000)
    made = Crowd()
    yield made
    made.close()


class Bystander:
    """Asks all the while; `longest` is how long it waited for an answer."""

    def __init__(self, agent):
        self.agent, self.longest, self.asked = agent, 0.0, 0
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.ask)

    def ask(self):
        while not self.over.wait(0.02):
            start = time.monotonic()
            assert self.agent.http("POST", "/election/bystander", {"candidate": "x", "term": TERM_MS})[0] == 200
            self.longest, self.asked = max(self.longest, time.monotonic() - start), self.asked + 1

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.over.set()
        self.thread.join()


def hold(number, **more):
    return pb.HoldRequest(election=f"held-{number}", candidate="a", term=TERM_MS, **more).SerializeToString()


@pytest.mark.timed
@MANY
def test_observers_that_do_not_read_cost_little_and_delay_nobody(agents, crowd, events, count):  # noqa: F811
    """Who reads is told everything, and who begins to read again what is true now."""
    agent = agents(GRPC_MAX_CONNECTION_AGE="1h").start()
    for number in range(count):
        crowd.add(agent.grpc_port, reads=False).open("Observe", pb.ObserveRequest(kind="*").SerializeToString())
        if number % 100 == 99:
            crowd.hear(number + 1, "the present state", 60 * SLOW)
    before, reader = agent.memory(), events(agent, "/elections/default/events?prefix=job").wait("complete")
    name, rounds, began = "x" * 200, 250, time.monotonic()
    with Bystander(agent) as bystander:
        for n in range(rounds):
            token = agent.json("POST", f"/election/job-{name}", {"candidate": name, "term": TERM_MS})[1]["token"]
            assert agent.json("DELETE", f"/election/job-{name}", {"leader": name, "token": token})[0] == 200
    wait_for(lambda: len(reader.told) == 1 + 2 * rounds, "every change", 10 + count / 100)
    assert [event["action"] for event in reader.told[1:]] == ["elected", "resigned"] * rounds
    assert bystander.asked > rounds // 50 and bystander.longest < (3 + count / 2000) * SLOW
    assert (agent.memory() - before) / count < 28 * 1024 or SLOW > 1
    late, told = next(iter(crowd.links.values())), []
    late.socket.settimeout(10 * SLOW)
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


@pytest.mark.timed
def test_who_reads_misses_nothing_when_hundreds_of_terms_end_at_once(agent, crowd, events):  # noqa: F811
    count, candidate = 500, "c" * 250
    plain = events(agent, "/elections/default/events").wait("complete")
    crowd.add(agent.grpc_port).open("Observe", pb.ObserveRequest(kind="*").SerializeToString())
    crowd.hear(1, "the present state")
    end = time.monotonic() + 4 * SLOW
    for n in range(count):
        term = max(int((end - time.monotonic()) * 1000), 1000)
        assert agent.json("POST", f"/election/e{n}", {"candidate": candidate, "term": term})[1]["elected"]
    told = []
    while len(told) < 2 * count:
        assert time.monotonic() < end + 10 * SLOW, f"{len(told)} of {2 * count}"
        told += [pb.ElectionEvent.FromString(message).action for message in crowd.read(0.05)]
    wait_for(lambda: len(plain.told) == 1 + 2 * count, "every change")
    for actions in (told, [event["action"] for event in plain.told[1:]]):
        assert actions.count("elected") == actions.count("expired") == count


@pytest.mark.timed
@MANY
def test_holders_of_an_agent_that_died_go_on_at_another_all_at_once(agents, servers, crowd, count):  # noqa: F811
    nodes = servers(3)
    first, second = (agents(name, **on(nodes), GRPC_MAX_CONNECTION_AGE="1h").start() for name in ("one", "two"))
    tokens = {}

    def read(crowd, action, until):
        """Of each connection the answer, which is of this kind."""
        found = {}
        while len(found) < count:
            assert time.monotonic() < until, f"{len(found)} of {count} were {action}"
            for link in crowd.ready(0.05):
                for _, message in link.read():
                    response = pb.HoldResponse.FromString(message)
                    assert response.action == action, response
                    found[link.number] = response.token
        return found

    for number in range(count):
        link = crowd.add(first.grpc_port)
        link.number = number
        link.open("Hold", hold(number), last=False)
    tokens = read(crowd, "elected", time.monotonic() + 60 * SLOW)
    first.kill()
    crowd.close()
    again = Crowd()
    with Bystander(second) as bystander:
        for number in range(count):
            link = again.add(second.grpc_port)
            link.number = number
            link.open("Hold", hold(number, token=tokens[number]), last=False)
        assert read(again, "renewed", time.monotonic() + 50 * SLOW) == tokens
    assert bystander.longest < (1 + count / 2000) * SLOW
    again.close()


@pytest.mark.timed
def test_a_holder_over_http_that_vanishes_is_replaced_after_its_validity(agent):
    """It can send no heartbeats, and its connection looks open."""
    term, body = 1500, b'{"candidate":"a","term":1500}'
    client = socket.create_connection(("127.0.0.1", agent.http_port))
    client.sendall(b"POST /election/job/hold HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n" % len(body) + body)
    heard = b""
    while b"event: elected" not in heard:
        heard += client.recv(4096)
    heir = Holder(agent, "b", 60000)
    heir.wait("standing")
    vanish(client)
    start = time.monotonic()
    heir.wait("elected")
    assert term / 3000 < time.monotonic() - start < 4 * term / 1000 * SLOW
    heir.end()
    client.close()


@pytest.mark.thorough
def test_streams_that_vanish_are_forgotten(agent, crowd):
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
    wait_for(lambda: agent.metric("election_agent_streams", type="observe") == 0, "all to be forgotten", 75)
    for client in plain:
        client.close()
