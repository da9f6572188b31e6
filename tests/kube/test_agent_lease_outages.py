"""Observers and readiness of an agent whose view of the Leases is delayed or interrupted."""
from harness.agent import wait_for
from harness.events import Events
from lease_agents import agents  # noqa: F401
from test_redis import campaign, extend, resign

PATH = "/election/default/job/events"


def test_observers_keep_the_leader_after_their_agent_stalls_for_a_term(agents, kube, clock):  # noqa: F811
    healthy, stalled = agents(kube).start(), agents(kube).start()
    with Events(stalled, PATH) as observer:
        observer.wait("vacant job")
        assert campaign(healthy, "job", "a", 20000)[1]["elected"]
        observer.wait("vacant job", "elected job a")
        stalled.pause()
        assert extend(healthy, "job", "a", 60000)[0] == 200
        clock.advance(25, step=1)
        stalled.go_on()
        assert campaign(stalled, "job", "b")[1]["leader"] == "a"
        with Events(stalled, PATH) as later:
            later.wait("leads job a")
        wait_for(lambda: observer.words()[-1] == "leads job a", "fresh state")
        assert resign(healthy, "job", "a")[0] == 200
        wait_for(lambda: observer.words()[-1] == "resigned job a", "the resignation")
        assert "expired job a" not in observer.words()


def test_silent_api_server_is_detected_without_any_request(agents, kube, clock):  # noqa: F811
    agent = agents(kube).start()
    clock.advance(30, step=1)
    assert campaign(agent, "job", "a", 60000)[1]["elected"]
    with Events(agent, PATH) as observer:
        observer.wait("leads job a")
        kube.fault(resource="leases", hang=True)  # the open watch stays connected
        clock.wait_for(lambda: not agent.ready(), "the store to be down", 10)
        assert agent.json("GET", "/elections/default")[0] == 412
        wait_for(lambda: observer.process.poll() is not None, "the stream to end")
    kube.heal()
    clock.wait_for(agent.ready, "the store to recover")
    assert agent.json("GET", "/elections/default")[0] == 200
    assert not campaign(agent, "job", "b")[1]["elected"]
