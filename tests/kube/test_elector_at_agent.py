"""Electors that hold their election at real agents: they succeed each other, and the agents restart, hang and are replaced."""
import signal
import time

import pytest

from elector import SLOW, Elector, Subscriber, leading, one_leads, wait_for
from harness.agent import Agent
from harness.electctl import Electctl
from harness.faulty_proxy import FaultyProxy, LingeringProxy
from harness.redis import Server
from harness.rest_calls import campaign


@pytest.fixture
def programs(tmp_path):
    """Keeps what was started. What still runs at the end is stopped, the last one first, and must end cleanly."""
    made = []

    def keep(program):
        made.append(program)
        return program

    yield keep
    for program in reversed(made):
        program.stop()


@pytest.fixture
def stand(programs, tmp_path):
    """Starts an elector at these agents."""
    def start(name, *agents, folder=None, **flags):
        flags = {"election_namespace": None, "backend": "agent", "lease_duration": "30s",
                 "agent": ",".join(f"127.0.0.1:{agent.http_port}" for agent in agents), **flags}
        return programs(Elector(tmp_path / (folder or name), name, None, election="Nightly backup", **flags)).start()
    return start


@pytest.fixture
def agent(programs, tmp_path):
    return programs(Agent(tmp_path / "agent").start())


@pytest.fixture
def pair(programs, tmp_path):
    """Two agents on one Redis."""
    redis = programs(Server(tmp_path / "redis").start())
    return [programs(Agent(tmp_path / f"agent-{i}", DRIVER="redis", REDIS_URLS=redis.url).start()) for i in range(2)]


def test_the_next_one_leads_when_the_leader_stops(agent, stand):
    first = stand("Host_A", agent, lease_duration="1h")
    wait_for(first.leads, "the first to lead")
    second = stand("Host_B", agent)
    assert one_leads([first, second]) is first
    subscriber = Subscriber(second)
    assert first.get("/readyz", "probes")[0] == second.get("/readyz", "probes")[0] == 200
    assert (first.metric("elector_is_leader"), second.metric("elector_is_leader")) == (1, 0)
    assert first.memory_kib() < 3 * 1024 or SLOW > 1
    wait_for(lambda: subscriber.names, "the subscription")
    stopped = time.monotonic()
    first.signal(signal.SIGTERM)
    wait_for(second.leads, "the second to lead")
    assert first.ended() == 0
    wait_for(lambda: subscriber.names[-1:] == ["Host_B"], "the change")
    assert subscriber.names == ["Host_A", "Host_B"] or subscriber.events[-1][0] - stopped > 1, "a short vacancy is not shown"
    subscriber.close()
    second.stop()
    assert agent.json("GET", "/election/Nightly%20backup")[0] == 404  # nothing is left to run out


def test_a_step_down_moves_the_lease_before_the_drain_timeout(agent, stand, clock):
    first = stand("a", agent, lease_duration="15s")
    wait_for(first.leads, "the first to lead")
    second = stand("b", agent)
    wait_for(lambda: len(agent.json("GET", "/elections/default/Nightly%20backup")[1]["candidates"]) == 2, "the second to wait")
    command = clock.background(Electctl(agent).run, "elect", "step-down", "Nightly backup", "--drain", "5m")
    clock.wait_for(command.done, "the step-down")
    assert command.result()[0] == 0
    assert one_leads([first, second]) is second


def test_a_stopped_follower_is_not_elected_behind_a_proxy(agent, stand, programs):
    leader = stand("a", agent, lease_duration="1h")
    wait_for(leader.leads, "the first to lead")
    proxy = programs(LingeringProxy(agent))
    follower = stand("b", lease_duration="1h", agent=proxy.url)
    wait_for(lambda: agent.metric("election_agent_requests_in_flight", action="campaign") == 1, "a waiting campaign")
    follower.stop()
    leader.stop()
    assert campaign(agent, "Nightly%20backup", "c", wait=5000)[1]["elected"]


def test_a_failed_resignation_is_repeated(agent, stand, programs):
    proxy = programs(FaultyProxy(agent))
    leader = stand("a", lease_duration="1h", agent=proxy.url)
    wait_for(leader.leads, "it to lead")
    outage = proxy.fail("DELETE", times=2)
    leader.stop()
    assert outage.hits == 2 and agent.json("GET", "/election/Nightly%20backup")[0] == 404


def test_two_of_one_name_are_never_taken_for_each_other(agent, stand, clock):
    twins = [stand("same", agent, folder=f"twin-{i}") for i in range(2)]
    clock.wait_for(lambda: all(twin.leader for twin in twins), "a result", 5)
    leaders = [twin for twin in twins if twin.leads()]
    assert len(leaders) == 1
    leaders[0].kill()  # its next life has to wait for the end of the former one
    again = stand("same", agent, folder="again")
    others = [twin for twin in twins if twin is not leaders[0]] + [again]
    clock.advance(4)
    assert leading(others) == []
    clock.wait_for(lambda: leading(others), "the next one", step=1)
    clock.advance(30, each=lambda: leading(others), step=2)


def test_a_restart_of_the_agent_takes_leadership_from_nobody(agent, stand, clock):
    first = stand("a", agent)
    wait_for(first.leads, "the first to lead")
    second = stand("b", agent)
    assert one_leads([first, second]) is first
    token = agent.json("GET", "/election/Nightly%20backup")[1]["token"]
    agent.stop()
    agent.start()
    clock.advance(35, step=1)
    assert one_leads([first, second]) is first
    assert agent.json("GET", "/election/Nightly%20backup")[1]["token"] == token
    assert first.metric("elector_elections_lost") == 0


def test_nobody_is_named_when_no_agent_can_tell(agent, stand, clock):
    first = stand("a", agent)
    wait_for(first.leads, "it to lead")
    subscriber = Subscriber(first)
    agent.pause()
    clock.advance(30, step=1)
    assert first.get()[0] == 503
    assert first.get()[1] == "{}" and first.metric("elector_is_leader") == 0
    assert first.get("/readyz", "probes")[0] == 200  # its pod goes on serving
    agent.go_on()
    clock.wait_for(first.leads, "it to lead again")
    wait_for(lambda: subscriber.names == ["a", "", "a"], "all changes")
    subscriber.close()


def test_an_elector_fails_over_to_another_agent_and_back(pair, stand, clock):
    first = stand("a", *pair)
    wait_for(first.leads, "the first to lead")
    second = stand("b", *pair)
    clock.advance(30, step=0.8)
    assert one_leads([first, second]) is first
    token = pair[1].json("GET", "/election/Nightly%20backup")[1]["token"]
    for fail, recover, healthy in (pair[0].kill, pair[0].start, pair[1]), (pair[1].pause, pair[1].go_on, pair[0]):
        fail()
        clock.advance(32, each=lambda: leading([first, second]), step=0.8)
        assert healthy.json("GET", "/election/Nightly%20backup")[1]["token"] == token
        assert first.metric("elector_elections_lost") == 0 and not second.leads()
        recover()
    first.stop()
    clock.wait_for(second.leads, "the second to lead", 15)


def test_an_elector_that_ends_resigns_at_another_agent_when_its_own_hangs(pair, stand):
    elector = stand("a", *pair, lease_duration="1m")
    wait_for(elector.leads, "it to lead")
    pair[0].pause()
    elector.stop()
    assert pair[1].json("GET", "/election/Nightly%20backup")[0] == 404
