"""Two agents on one store, and the passing of time in scenarios that use them.

Other files run these scenarios with their own `pair`, which may be on real time. The functions here work either way.
"""
import contextlib
import time

import pytest

from harness import clock as clocks
from harness.postgres import Postgres
from harness.program import wait_for
from harness.redis import Server

LONG = 60000  # a term that no test outlasts in real time


def on_redis(urls, **settings):
    return {"DRIVER": "redis", "REDIS_URLS": ",".join(urls), "LEASE_MAX_TERM": "60s", **settings}


@contextlib.contextmanager
def on_quorum(agents, directory):
    """Two agents on three Redis servers."""
    with contextlib.ExitStack() as stack:
        nodes = [Server(directory / f"node-{i}") for i in range(3)]
        for node in nodes:
            stack.callback(node.stop)
            node.start()
        both = tuple(agents(name, **on_redis([node.url for node in nodes], THREADS=2)).start() for name in ("one", "two"))
        yield both
        for agent in both:
            agent.stop()


@pytest.fixture(params=["embedded", "redis"])
def pair(request, agents, tmp_path, clock):
    """Two agents on a Redis quorum, or the same agent twice on the embedded store. test_topologies.py covers the other stores."""
    if request.param == "embedded":
        yield (agents(DRIVER="embedded", THREADS=3).start(),) * 2
    else:
        with on_quorum(agents, tmp_path) as both:
            yield both


# For a scenario whose messages between agents another quick test covers.
quick_on_one_agent = pytest.mark.parametrize("pair", ["embedded", pytest.param("redis", marks=pytest.mark.thorough)], indirect=True)


def postgres_for(request):
    """A PostgreSQL server that stops at the end of the test."""
    server = Postgres()
    request.addfinalizer(server.stop)
    return server.start()


def duration(on_clock, real):
    """A time that the scenario waits out: long where waiting is free, and short where it is not."""
    return on_clock if clocks.current else real


def now():
    return clocks.current.monotonic() if clocks.current else time.monotonic()


def skip(seconds):
    """Shortens the wait that follows. On real time it does nothing."""
    if clocks.current:
        clocks.current.advance(seconds)


def elapse(seconds):
    """Lets time pass, to show that nothing happens in it."""
    (clocks.current.advance if clocks.current else time.sleep)(seconds)


def eventually(condition, what):
    """Waits for something that takes time. Up to a minute passes on the clock, so the condition must not lag behind the agent."""
    return (clocks.current.wait_for if clocks.current else wait_for)(condition, what)
