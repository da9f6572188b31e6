"""Electors that hold their election at real agents: they succeed each other, and the agents restart, hang and are replaced."""
import signal
import time

import pytest

from elector import SLOW, Elector, Subscriber, wait_for
from harness.agent import Agent
from harness.redis import Server
from test_elector import Witness, one_leads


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
        flags = {"election_namespace": None, "backend": "agent", "lease_duration": "3s",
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


@pytest.mark.timed
def test_the_next_one_leads_when_the_leader_stops(agent, stand):
    first = stand("Host_A", agent)
    wait_for(first.leads, "the first to lead")
    second = stand("Host_B", agent)
    assert one_leads([first, second]) is first
    subscriber = Subscriber(second)
    assert first.get("/readyz", "probes")[0] == second.get("/readyz", "probes")[0] == 200
    assert (first.metric("elector_is_leader"), second.metric("elector_is_leader")) == (1, 0)
    assert first.memory_kib() < 3 * 1024 or SLOW > 1
    start = time.monotonic()
    first.signal(signal.SIGTERM)
    wait_for(second.leads, "the second to lead")
    assert time.monotonic() - start < 1 * SLOW
    assert first.ended() == 0
    wait_for(lambda: subscriber.names == ["Host_A", "Host_B"], "one change")
    subscriber.close()
    second.stop()
    assert agent.json("GET", "/election/Nightly%20backup")[0] == 404  # nothing is left to run out


def test_two_of_one_name_are_never_taken_for_each_other(agent, stand):
    twins = [stand("same", agent, folder=f"twin-{i}") for i in range(2)]
    witness = Witness(twins)
    wait_for(lambda: all(twin.leader for twin in twins), "a result")
    leaders = [twin for twin in twins if twin.leads()]
    assert len(leaders) == 1
    leaders[0].kill()  # its next life has to wait for the end of the former one
    again = stand("same", agent, folder="again")
    assert not again.leads()
    others = [twin for twin in twins if twin is not leaders[0]] + [again]
    wait_for(lambda: sum(other.leads() for other in others) == 1, "the next one")
    witness.end()


def test_a_restart_of_the_agent_takes_leadership_from_nobody(agent, stand):
    first, second = stand("a", agent, lease_duration="6s"), None
    wait_for(first.leads, "the first to lead")
    second = stand("b", agent, lease_duration="6s")
    assert one_leads([first, second]) is first
    agent.stop()
    agent.start()
    token = agent.json("GET", "/election/Nightly%20backup")[1]["token"]
    wait_for(lambda: first.leads() and second.leader == "a" and agent.json("GET", "/election/Nightly%20backup")[1]["expires_in"] > 5000,
             "a renewal")
    assert agent.json("GET", "/election/Nightly%20backup")[1]["token"] == token
    assert first.metric("elector_elections_lost") == 0


def test_nobody_is_named_when_no_agent_can_tell(agent, stand):
    first = stand("a", agent, lease_duration="2s")
    wait_for(first.leads, "it to lead")
    subscriber = Subscriber(first)
    agent.pause()
    wait_for(lambda: first.get()[0] == 503, "the end of its validity")
    assert first.get()[1] == "{}" and first.metric("elector_is_leader") == 0
    assert first.get("/readyz", "probes")[0] == 200  # its pod goes on serving
    agent.go_on()
    wait_for(first.leads, "it to lead again")
    wait_for(lambda: subscriber.names == ["a", "", "a"], "all changes")
    subscriber.close()


@pytest.mark.parametrize("end", ["kill", "pause"])
def test_an_elector_goes_on_at_another_agent(pair, stand, end):
    first = stand("a", *pair)
    wait_for(first.leads, "the first to lead")
    second = stand("b", *pair)
    assert one_leads([first, second]) is first
    token = pair[1].json("GET", "/election/Nightly%20backup")[1]["token"]
    witness = Witness([first, second])
    getattr(pair[0], end)()
    before = pair[1].json("GET", "/elections/default/Nightly%20backup")[1]["renewed_at"]
    now = wait_for(lambda: (found := pair[1].json("GET", "/elections/default/Nightly%20backup")[1])["renewed_at"] > before and found, "a renewal")
    assert now["token"] == token
    assert first.metric("elector_elections_lost") == 0
    first.stop()
    wait_for(second.leads, "the second to lead", 20)
    witness.end()


def test_an_elector_that_ends_resigns_at_another_agent_when_its_own_hangs(pair, stand):
    elector = stand("a", *pair, lease_duration="1m")
    wait_for(elector.leads, "it to lead")
    pair[0].pause()
    elector.stop()
    assert pair[1].json("GET", "/election/Nightly%20backup")[0] == 404
