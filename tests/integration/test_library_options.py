"""libelection's close, step-down, retry and failure paths, as leader and as waiter, under each option that changes them.

Leases do not expire unless a test advances the clock beyond TTL, so any other failover is the result of a resignation.
"""
import contextlib
import os
import signal

import pytest

from harness.election import Node, boot_us, check_succession, overlap
from harness.election_fixtures import LONG_TTL, TTL
from harness.postgres import Postgres
from harness.run import children

TTL_S = TTL / 1000
NOT_LEADING, CLOSED, ABANDONED = 7, 6, 9


class Election:
    """Starts nodes that share the options under test."""

    def __init__(self, url, options, interrupt, resume):
        self.url, self.options, self.interrupt, self.resume, self.nodes = url, options, interrupt, resume, []

    def join(self, name, **settings):
        self.nodes.append(Node(self.url, name, **{"ttl": LONG_TTL, **self.options, **settings}))
        return self.nodes[-1]

    def leader(self, **settings):
        leader = self.join("a", **settings)
        leader.wait("start")
        return leader

    def waiter(self, name="b", **settings):
        waiter = self.join(name, **settings)
        waiter.wait("change a ")
        return waiter


def signal_all(server, number):
    server.signal(number)
    for backend in children(server.pid):
        with contextlib.suppress(ProcessLookupError):
            os.kill(backend, number)


@pytest.fixture(params=["default", "program's loop", "priority", "agent", pytest.param("postgres", marks=pytest.mark.thorough)])
def election(request, clock):
    if request.param == "postgres":
        server = Postgres().__enter__().start()
        request.addfinalizer(lambda: server.__exit__(None, None, None))
        made = Election("", {"store": server.url()}, lambda: signal_all(server, signal.SIGSTOP), lambda: signal_all(server, signal.SIGCONT))
    elif request.param == "proxy":
        server = request.getfixturevalue("redis")
        made = Election(*request.getfixturevalue("proxied_agents"), server.pause, server.go_on)
    else:
        server = request.getfixturevalue("agent" if request.param == "agent" else "redis")
        options = {"default": {}, "program's loop": {"loop": 1}, "priority": {"priority": 5}, "agent": {"by": "agent"}}[request.param]
        made = Election(server.url, options, server.pause, server.go_on)
    yield made
    made.resume()
    for node in made.nodes:
        node.end()
    check_succession(made.nodes)


# For behavior that does not depend on the strategy.
any_strategy = pytest.mark.parametrize("election", ["default", "program's loop", "agent", *(
    pytest.param(name, marks=pytest.mark.thorough) for name in ("priority", "postgres"))], indirect=True)


@pytest.fixture
def gate(election, tmp_path):
    """The callbacks that wait for this file return once it exists."""
    yield tmp_path / "gate"
    (tmp_path / "gate").touch()


@pytest.mark.parametrize("command", ["close", "down", "hand b"])
def test_a_leader_keeps_its_lease_until_its_work_has_stopped(election, clock, gate, command):
    a, b = election.leader(start_gate=gate), election.waiter()
    token = a.token()
    a.tell(command)
    a.wait("over")
    clock.advance(2)
    assert b.find("start") is None
    gate.touch()
    assert b.advance_to("start", seconds=3)[1] > a.wait("stopped")[1] and b.token() > token
    assert a.callbacks() == [f"start {token}", f"over {token} 0", f"returns {token}", f"stop {token}", f"stopped {token}"]
    assert a.ask("close", "closed") == "closed 0 0 leader 0"
    clock.advance(2)
    assert b.leads() and b.find("over") is None, "closing the former leader ended its successor's lease"


def test_a_waiter_that_leaves_takes_nothing_with_it(election, clock):
    """One of the waiters has the leader's name."""
    a = election.leader()
    waiters = [election.waiter(), election.join("a")]
    waiters[1].wait("run")
    clock.advance(2)
    for waiter in waiters:
        assert waiter.ask("down", "down ") == f"down {NOT_LEADING}" and waiter.ask("hand c", "hand ") == f"hand {NOT_LEADING}"
        assert waiter.ask("close", "closed") == "closed 0 0 leader 0" and waiter.ask("down", "down ") == f"down {CLOSED}"
    c = election.waiter("c")
    clock.advance(2)
    assert a.leads() and a.find("over") is None and c.find("start") is None
    a.ask("close", "closed 0")
    c.advance_to("start", seconds=3)  # not granted to a waiter that has left
    assert not overlap(a, c) and [waiter.callbacks() for waiter in waiters] == [[], []]


def test_a_failed_start_resigns_and_campaigns_again(election):
    a = election.join("a", start=3)
    first = a.wait("start")[0]
    a.advance_to("start", first + 1, seconds=3)
    assert a.token(first + 1) > a.token() and a.find("log 2 election: start_failed")


@any_strategy
def test_close_abandons_a_slow_on_start_and_leaves_the_lease_to_expire(election, clock, gate):
    a, b = election.leader(start_gate=gate, close=1000, ttl=TTL), election.waiter(ttl=TTL)
    a.tell("close")
    a.wait("over")
    assert a.advance_to("closed", seconds=1.2)[2] == f"closed {ABANDONED} {ABANDONED} leader 0"
    clock.advance(3)
    assert b.find("start") is None and a.find("returns") is None
    b.advance_to("start", seconds=TTL_S)
    gate.touch()
    a.wait("stopped")


@any_strategy
def test_a_slow_on_stop_keeps_the_lease_for_a_term_and_then_sees_the_successor(election, gate):
    a, b = election.leader(stop_gate=gate, ttl=TTL), election.waiter(ttl=TTL)
    asked = boot_us()
    a.tell("down")
    a.wait("stop ")
    assert b.advance_to("start", seconds=3 * TTL_S)[1] >= asked + TTL_S * 1_000_000
    a.advance_to("change b", seconds=TTL_S)
    assert a.wait("log 2 election: stop_late") and a.find("stopped") is None


@any_strategy
@pytest.mark.repetition(quick="default")
def test_an_outage_in_the_steady_state_stops_the_leader_after_max_drift_and_a_leader_returns(election, clock):
    def starting():
        return [one for one in (a, b) if one.find("start", after[one])]

    a, b = election.leader(ttl=TTL, drift=6000), election.waiter(ttl=TTL, drift=6000)
    clock.advance(TTL_S + 1)
    assert a.leads() and b.find("start") is None
    leader, after = a, {a: 0, b: 0}
    for _ in range(2):
        token = leader.token(after[leader])
        election.interrupt()
        clock.advance(6.4)
        assert not leader.leads()
        after[leader] = leader.wait("stopped", after[leader])[0] + 1
        clock.advance(TTL_S)
        assert not starting()
        election.resume()
        [leader] = clock.wait_for(starting, "a leader")
        assert leader.token(after[leader]) > token


def test_close_returns_during_an_outage(election, clock):
    a, b = election.leader(ttl=TTL), election.waiter(ttl=TTL)
    election.interrupt()
    for node in (a, b):
        node.tell("close")
    a.wait("over")
    for node in (a, b):
        assert node.advance_to("closed", seconds=TTL_S)[2] == "closed 0 0 leader 0"


@pytest.mark.parametrize("election", ["priority", "agent"], indirect=True)
def test_a_preferred_waiter_that_leaves_during_the_handover_does_not_get_the_lease(election, clock, gate):
    a = election.leader(start_gate=gate, priority=5)
    preferred, other = election.waiter(priority=1), election.join("c", priority=9)
    a.advance_to("over", seconds=5)
    preferred.ask("close", "closed 0")
    clock.advance(4)
    gate.touch()
    after = a.wait("stopped")[0]
    clock.wait_for(lambda: a.find("start", after) or other.find("start"), "a leader", 10)
    assert preferred.callbacks() == []
