"""Observers of an agent that stalls or loses its store."""
import signal
import subprocess

import pytest

from harness.agent import wait_for
from test_observe import campaign, events, servers  # noqa: F401
from test_redis import on

pytestmark = pytest.mark.thorough
STREAM = "/election/default/job/events"


def test_streams_end_when_the_store_stops_responding(agents, redis, events):  # noqa: F811
    agent = agents(**on([redis], THREADS=2)).start()
    campaign(agent, "job", "a", 60000)
    streams = [events(agent, path).wait("leads job a") for path in (STREAM, "/elections/*/events")]
    redis.process.send_signal(signal.SIGSTOP)
    try:
        for stream in streams:
            wait_for(lambda: stream.told[-1].get("code") == "UNAVAILABLE" and stream.process.poll() == 0, "the stream to end")
        assert agent.http("GET", STREAM)[0] == 412
    finally:
        redis.process.send_signal(signal.SIGCONT)
    wait_for(agent.ready, "the store to recover")
    events(agent, STREAM).wait("leads job a")


def test_a_stalled_agent_neither_invents_expiries_nor_drops_changes_silently(agents, servers, events):  # noqa: F811
    settings = on(servers(3))
    stalled, other = agents("stalled", **settings).start(), agents("other", **settings).start()
    stream = events(stalled, STREAM).wait("vacant job")
    campaign(other, "job", "a", 60000)
    stream.wait("vacant job", "elected job a")
    stalled.process.send_signal(signal.SIGSTOP)
    try:
        for successor in ["a"] * 99 + ["last"]:
            assert other.json("DELETE", "/election/job", {"leader": "a"})[0] == 200
            campaign(other, "job", successor, 60000)
    finally:
        stalled.process.send_signal(signal.SIGCONT)
    wait_for(lambda: stream.told[-1]["leader"] == "last", "the observer to converge")
    assert "expired job a" not in stream.words()
    assert "lagged job" in stream.words() or stream.words().count("resigned job a") == 100


def test_a_leader_elected_while_the_subscription_was_down_is_reported(agents, redis, events):  # noqa: F811
    stalled, other = (agents(name, **on([redis])).start() for name in ("stalled", "other"))
    stream = events(stalled, STREAM).wait("vacant job")
    stalled.process.send_signal(signal.SIGSTOP)
    try:
        subprocess.run(["redis-cli", "-p", str(redis.port), "client", "kill", "type", "pubsub"], check=True, timeout=60)
        campaign(other, "job", "a", 60000)
    finally:
        stalled.process.send_signal(signal.SIGCONT)
    wait_for(lambda: stream.told[-1]["leader"] == "a", "the observer to converge")
