"""Observers of an agent that stalls or loses its store."""
import subprocess

import pytest

from harness.agent import wait_for
from harness.redis_setup import make_cluster, on, servers  # noqa: F401
from harness.replicated import Endpoint
from test_observe import campaign, events  # noqa: F401

pytestmark = pytest.mark.thorough
OUTAGE_S = 6  # the store's timeout and the streams' grace period
STREAM = "/election/default/job/events"


def test_streams_end_when_the_store_stops_responding(agents, redis, events, clock):  # noqa: F811
    agent = agents(**on([redis], THREADS=2)).start()
    campaign(agent, "job", "a", 60000)
    streams = [events(agent, path).wait("leads job a") for path in (STREAM, "/elections/*/events")]
    redis.pause()
    try:
        clock.advance(OUTAGE_S)
        for stream in streams:
            wait_for(lambda: stream.told[-1].get("code") == "UNAVAILABLE" and stream.process.poll() == 0, "the stream to end")
        assert agent.http("GET", STREAM)[0] == 412
    finally:
        redis.go_on()
    clock.wait_for(agent.ready, "the store to recover")
    events(agent, STREAM).wait("leads job a")


def test_a_stream_resumed_after_an_outage_reports_the_new_leader(agents, redis, events, request, clock):  # noqa: F811
    link = Endpoint(redis)
    request.addfinalizer(link.stop)
    partitioned, other = agents("partitioned", **on([link])).start(), agents("other", **on([redis])).start()
    campaign(other, "job", "a", 60000)
    before = events(partitioned, STREAM).wait("leads job a")
    link.target = None
    link.disconnect(*link.sockets)
    clock.advance(OUTAGE_S)
    wait_for(lambda: before.process.poll() == 0, "the stream to end")
    assert other.json("PUT", "/election/job", {"leader": "b", "term": 60000})[0] == 200
    link.target = redis
    clock.wait_for(partitioned.ready, "the store to recover")
    events(partitioned, STREAM, "-H", f"Last-Event-ID: {before.ids[-1]}").wait("leads job b")


@pytest.mark.sanitized
@pytest.mark.parametrize("mode", ["sharding", "cluster"])
def test_the_outage_of_one_shard_ends_only_its_own_streams(agents, servers, events, clock, mode):  # noqa: F811
    healthy, failing = servers(2) if mode == "sharding" else make_cluster(servers, 2)
    healthy.call("CONFIG", "SET", "cluster-node-timeout", 600000)
    agent = agents(**on([f"{healthy.url}?addr=127.0.0.1:{failing.port}"], REDIS_MODE=mode)).start()
    names = [f"job{i}" for i in range(10)]
    for name in names:
        campaign(agent, name, "a", 60000)

    def open_streams(server):
        name = next(name for name in names if server.call("KEYS", f"*tenure*{name}*"))
        path = f"/election/default/{name}"
        return path, [events(agent, path + "/events").wait(f"leads {name} a"),
                      events(agent, path + "/hold", "-d", '{"candidate": "b", "term": 60000}').wait("standing a")]

    (path, kept), (_, ended) = open_streams(healthy), open_streams(failing)
    failing.kill()
    clock.advance(OUTAGE_S)
    wait_for(lambda: all(stream.process.poll() == 0 for stream in ended), "the failed shard's streams to end")
    kept.append(events(agent, path + "/events"))
    assert agent.json("DELETE", path, {"leader": "a"})[0] == 200
    wait_for(lambda: all(stream.told and stream.told[-1].get("leader") == "b" for stream in kept), "the next leader")
    healthy.kill()
    clock.advance(OUTAGE_S)
    wait_for(lambda: kept[0].process.poll() == 0, "the stream to end when its own shard fails")


def test_a_stalled_agent_neither_invents_expiries_nor_drops_changes_silently(agents, servers, events):  # noqa: F811
    settings = on(servers(3))
    stalled, other = agents("stalled", **settings).start(), agents("other", **settings).start()
    stream = events(stalled, STREAM).wait("vacant job")
    campaign(other, "job", "a", 60000)
    stream.wait("vacant job", "elected job a")
    stalled.pause()
    try:
        for successor in ["a"] * 99 + ["last"]:
            assert other.json("DELETE", "/election/job", {"leader": "a"})[0] == 200
            campaign(other, "job", successor, 60000)
    finally:
        stalled.go_on()
    wait_for(lambda: stream.told[-1]["leader"] == "last", "the observer to converge")
    assert "expired job a" not in stream.words()
    assert "lagged job" in stream.words() or stream.words().count("resigned job a") == 100


def test_a_leader_elected_while_the_subscription_was_down_is_reported(agents, redis, events):  # noqa: F811
    stalled, other = (agents(name, **on([redis])).start() for name in ("stalled", "other"))
    stream = events(stalled, STREAM).wait("vacant job")
    stalled.pause()
    try:
        subprocess.run(["redis-cli", "-p", str(redis.port), "client", "kill", "type", "pubsub"], check=True, timeout=60)
        campaign(other, "job", "a", 60000)
    finally:
        stalled.go_on()
    wait_for(lambda: stream.told[-1]["leader"] == "a", "the observer to converge")
