"""The movable clock. Other tests conclude from an advance that nothing happened, so it must really reach the programs."""
import contextlib

import pytest

from harness.events import Events
from harness.postgres import Postgres
from harness.redis import Server
from test_redis import campaign


@pytest.mark.parametrize("store", ["embedded", "redis", "postgres"])
def test_a_lease_expires_on_the_clock_without_a_request(agents, clock, tmp_path, store):
    with contextlib.ExitStack() as stack:
        settings = {}
        if store == "redis":
            server = Server(tmp_path / "redis").start()
            stack.callback(server.stop)
            settings = {"DRIVER": "redis", "REDIS_URLS": server.url}
        elif store == "postgres":
            settings = {"DRIVER": None, "EMBEDDED_PATH": None, "STORE": stack.enter_context(Postgres()).start().url()}
        agent = agents(THREADS=2, **settings).start()
        observer = stack.enter_context(Events(agent, "/election/default/job/events"))
        observer.wait("vacant job")
        assert campaign(agent, "job", "a", 60000)[1]["elected"]
        before = len(agent.log)
        clock.advance(30)
        assert campaign(agent, "job", "b", 60000)[1]["expires_in"] <= 30000
        clock.advance(31)
        observer.wait("vacant job", "elected job a", "expired job a")
        assert [event for event in agent.events()[before:] if event["level"] != "info"] == []
        agent.stop()
