"""Observers: what they are told over gRPC and as server-sent events, on every store, whichever agent decided."""
import contextlib
import itertools
import urllib.request

import grpc
import pytest

from harness import proto
from harness.agent import wait_for
from harness.events import Events
from harness.pairs import LONG, duration, pair, skip  # noqa: F401


@pytest.fixture
def events():
    made = []

    def make(agent, path, *options):
        made.append(Events(agent, path, *options))
        return made[-1]

    yield make
    for one in made:
        one.close()


def campaign(agent, election, candidate, term=LONG):
    status, answer = agent.json("POST", f"/election/{election}", {"candidate": candidate, "term": term})
    assert status == 200 and answer["elected"]
    return answer["token"]


def tells_every_change(here, there, events):
    """Observers of `here` learn what `there` decides."""
    campaign(there, "k/before", "x", duration(15000, 5000))  # for longer than it takes to begin
    one = events(here, "/election/default/job/events").wait("vacant job")
    http2 = events(here, "/election/job/events", "--http2-prior-knowledge", "-H", "Accept: text/event-stream").wait("vacant job")
    kind = events(here, "/elections/default/events?prefix=j").wait("complete")
    every = events(here, "/elections/*/events").wait("leads before x", "complete")
    token = campaign(there, "job", "a", duration(15000, 5000))
    assert there.json("PUT", "/election/job", {"leader": "b", "term": 1000, "from": "a", "token": token})[0] == 200
    campaign(there, "other", "z", 60000)
    skip(16)
    changes = ["elected job a", "handed_over job b", "expired job b"]
    one.wait("vacant job", *changes)
    http2.wait("vacant job", *changes)
    kind.wait("complete", *changes)
    wait_for(lambda: len(every.told) >= 7, "all changes of all kinds")
    assert sorted(every.words()[2:]) == sorted([*changes, "expired before x", "elected other z"])
    assert one.told[1]["token"] == token and one.told[2]["previous"] == "a"
    assert here.metric("election_agent_streams", type="observe") == 4
    http2.close()
    wait_for(lambda: here.metric("election_agent_streams", type="observe") == 3, "a stream to be forgotten")


@pytest.mark.repetition(quick="redis")
def test_every_change_is_told_wherever_it_was_decided(pair):  # noqa: F811
    with contextlib.ExitStack() as stack:
        tells_every_change(*pair, lambda *args: stack.enter_context(Events(*args)))


def test_an_observer_that_comes_back_is_told_what_it_missed(agent, events):
    first = events(agent, "/elections/default/events").wait("complete")
    campaign(agent, "job", "a")
    first.wait("complete", "elected job a")
    first.close()
    agent.json("DELETE", "/election/job", {"leader": "a"})
    campaign(agent, "job", "b")
    again = events(agent, "/elections/default/events", "-H", f"Last-Event-ID: {first.ids[-1]}")
    again.wait("resigned job a", "elected job b")


def test_over_grpc(agent):
    pb, stubs = proto.load()
    with grpc.insecure_channel(agent.grpc_target) as channel:
        stub = stubs.ElectionStub(channel)
        stream = stub.Observe(pb.ObserveRequest(election="job"))
        assert next(stream).action == "vacant"
        token = int(campaign(agent, "job", "a"))
        event = next(stream)
        assert (event.action, event.leader, event.token) == ("elected", "a", token)
        later = stub.Observe(pb.ObserveRequest(election="job"))
        assert next(later).action == "leads"
        with pytest.raises(grpc.RpcError) as error:
            next(stub.Observe(pb.ObserveRequest(kind="*", election="job")))
        assert error.value.code() == grpc.StatusCode.INVALID_ARGUMENT
        agent.stop()
        with pytest.raises(grpc.RpcError) as error:
            next(stream)
        assert error.value.code() == grpc.StatusCode.UNAVAILABLE


def test_head_tells_the_type_and_ends(agent):
    status, headers, body = agent.http("HEAD", "/election/default/job/events")
    assert (status, headers["content-type"], body) == (200, "text/event-stream", "")


@pytest.mark.parametrize(("days", "empty_lines"), [(39, 1), (45, 2)])
def test_an_idle_stream_gets_an_empty_line_only_after_40_days(agent, clock, days, empty_lines):
    """httpx-sse reports that line as an event without data, but Spring WebFlux needs one within 45 days."""
    with urllib.request.urlopen(agent.url + "/election/default/job/events", timeout=30) as stream:
        clock.advance(days * 86400, step=3 * 86400)
        campaign(agent, "job", "a")
        lines = list(itertools.takewhile(lambda line: line != b"event: elected\n", stream))
    assert sum(line.isspace() for line in lines) == empty_lines, "the first one ends the snapshot"
