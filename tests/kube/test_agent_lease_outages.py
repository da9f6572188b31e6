"""Observers and readiness of an agent whose view of the Leases is delayed or interrupted."""
import time

import pytest

from harness.agent import wait_for
from harness.events import Events
from test_agent_leases import agents  # noqa: F401
from test_redis import campaign, extend, resign

pytestmark = pytest.mark.thorough

PATH = "/election/default/job/events"


@pytest.mark.timed
def test_observers_keep_the_leader_after_their_agent_stalls_for_a_term(agents, kube):  # noqa: F811
    healthy, stalled = agents(kube).start(), agents(kube).start()
    with Events(stalled, PATH) as observer:
        observer.wait("vacant job")
        assert campaign(healthy, "job", "a", 3000)[1]["elected"]
        observer.wait("vacant job", "elected job a")
        stalled.pause()
        assert extend(healthy, "job", "a", 60000)[0] == 200
        time.sleep(3.5)
        stalled.go_on()
        assert campaign(stalled, "job", "b")[1]["leader"] == "a"
        with Events(stalled, PATH) as later:
            later.wait("leads job a")
        wait_for(lambda: observer.words()[-1] == "leads job a", "fresh state")
        assert resign(healthy, "job", "a")[0] == 200
        wait_for(lambda: observer.words()[-1] == "resigned job a", "the resignation")
        assert "expired job a" not in observer.words()


def test_silent_api_server_is_detected_without_any_request(agents, kube):  # noqa: F811
    agent = agents(kube).start()
    assert campaign(agent, "job", "a", 60000)[1]["elected"]
    with Events(agent, PATH) as observer:
        observer.wait("leads job a")
        kube.fault(resource="leases", hang=True)  # the open watch stays connected
        wait_for(lambda: not agent.ready(), "the store to be down")
        assert agent.json("GET", "/elections/default")[0] == 412
        wait_for(lambda: observer.process.poll() is not None, "the stream to end")
    kube.heal()
    wait_for(agent.ready, "the store to recover")
    assert agent.json("GET", "/elections/default")[0] == 200
