"""Who makes place for whom: by priority, and by handovers that let the leader finish; at one agent and over two."""
import threading
import time

import pytest

from harness.agent import SLOW, wait_for
from harness.holders import Beating, Shell
from test_observe import pair, servers  # noqa: F401


def test_the_preferred_candidate_takes_over_itself(pair):  # noqa: F811
    here, there = pair
    second = Beating(here, "second", priority=5)
    second.wait("elected")
    third = Beating(there, "third", priority=5)
    third.wait("standing")
    first = Beating(there, "first", priority=0)
    token = first.wait("elected").token
    assert second.wait("lost").token < token
    assert second.wait("drain").reason == "a preferred candidate is waiting"
    assert "elected" not in third.actions()
    changes = [(event["action"], event["leader"]) for event in here.json("GET", "/elections/default/job")[1]["events"]]
    assert changes == [("elected", "second"), ("handed_over", "first")]  # no third party, and nobody for a while
    time.sleep(1)
    assert first.actions().count("elected") == 1 and "drain" not in first.actions()
    first.end()
    for one in (second, third):
        one.end()


@pytest.mark.timed
def test_a_shell_answers_by_closing(agent):
    shell = Shell(agent, "shell", path="/election/default/job/hold")
    wait_for(shell.leads, "the shell to lead")
    first = Beating(agent, "first", priority=0)
    wait_for(lambda: "drain" in shell.actions(), "the shell to be asked")
    start = time.monotonic()
    shell.close()
    first.wait("elected")
    assert time.monotonic() - start < 1 * SLOW
    first.end()


def test_a_handover_waits_for_the_leader(pair):  # noqa: F811
    here, there = pair
    a = Beating(here, "a")
    a.wait("elected")
    b, c = Beating(there, "b"), Beating(there, "c")
    b.wait("standing")
    c.wait("standing")
    status, answer = there.json("PUT", "/election/job", {"leader": "c", "term": 3000, "from": "a", "drain": 2000})
    assert status == 200
    assert int(answer["token"]) == c.wait("elected").token
    assert a.wait("drain").reason == "a handover was requested" and a.wait("lost")
    assert "elected" not in b.actions()
    assert there.json("PUT", "/election/job", {"leader": "b", "term": 3000, "from": "a", "drain": 2000})[0] == 409
    time.sleep(1)
    assert c.actions().count("elected") == 1
    for one in (a, b, c):
        one.end()


@pytest.mark.timed
def test_a_handover_replaces_who_does_not_answer_when_its_validity_is_over(pair):  # noqa: F811
    here, there = pair
    a = Beating(here, "a", obeys=False, term=2000)
    a.wait("elected")
    start = time.monotonic()
    status, answer = there.json("PUT", "/election/job", {"leader": "x", "term": 60000, "drain": 1000})
    assert status == 200 and 1 <= time.monotonic() - start < 4 * SLOW
    assert a.wait("lost").reason == "the drain timed out"
    assert here.json("GET", "/election/job")[1]["leader"] == "x"
    a.end()


def test_who_does_not_finish_is_told_so_by_an_agent_that_was_kept_waiting(pair):  # noqa: F811
    """Which then finds both at once: that the time is over, and the store's word that the tenure is."""
    here, there = pair
    a = Beating(here, "a", obeys=False, term=2000)
    a.wait("elected")
    asks = threading.Thread(target=there.json, args=("PUT", "/election/job", {"leader": "x", "term": 60000, "drain": 1000}))
    asks.start()
    a.wait("drain")
    here.pause()
    time.sleep(2.2)
    here.go_on()
    asks.join()
    assert a.wait("lost").reason == "the drain timed out"
    a.end()


def test_a_shell_that_cannot_answer_leads_until_the_deadline(pair):  # noqa: F811
    here, there = pair
    shell = Shell(here, "shell", 2000, "/election/default/job/hold")
    wait_for(shell.leads, "the shell to lead")
    asked = time.monotonic()
    first = Beating(there, "first", priority=0)
    wait_for(lambda: "drain" in shell.actions(), "the shell to be asked")
    first.wait("elected")
    assert time.monotonic() - asked > 1.9, "it had its time"
    wait_for(lambda: shell.actions()[-2:] == ["lost", "standing"], "the shell to hear of it")
    events = here.json("GET", "/elections/default/job")[1]["events"]
    assert [event["action"] for event in events] == ["elected", "handed_over"], "nobody led for no moment"
    shell.close()
    first.end()


@pytest.mark.parametrize("bystander", [False, True])
def test_a_handover_reaches_a_leader_at_any_agent(pair, bystander):  # noqa: F811
    """A leader without a stream, which extends at another agent than the one that is asked to hand over."""
    here, there = pair
    term, told = 3000, []
    assert here.json("POST", "/election/job", {"candidate": "x", "term": term})[1]["elected"]
    assert here.json("PATCH", "/election/job", {"leader": "x", "term": term})[0] == 200
    waiting = Beating(here, "y") if bystander else None
    if bystander:
        waiting.wait("standing")
    asks = threading.Thread(target=lambda: told.append(
        there.json("PUT", "/election/job", {"leader": "z", "term": 60000, "from": "x", "drain": 500})))
    asks.start()
    until = time.monotonic()

    def is_refused():
        nonlocal until
        asked = time.monotonic()
        status, answer = here.json("PATCH", "/election/job", {"leader": "x", "term": term})
        if status == 200:
            until = asked + answer["expires_in"] / 1000
        return status == 409

    wait_for(is_refused, "its extension to be refused")
    asks.join(10 * SLOW)
    assert told and told[0][0] == 200, told
    assert time.monotonic() >= until, "it may have led until then"
    assert here.json("GET", "/election/job")[1]["leader"] == "z"
    if bystander:
        assert "elected" not in waiting.actions()
        waiting.end()


def test_who_only_waits_sets_the_options_too(pair):  # noqa: F811
    here, there = pair
    assert here.json("POST", "/election/job", {"candidate": "x", "term": 60000})[1]["elected"]
    a = Beating(there, "a", min_tenure=4321)
    a.wait("standing")
    wait_for(lambda: here.json("GET", "/elections/default/job")[1]["min_tenure"] == 4321, "its options to be the election's")
    a.end()


def test_an_override_tells_its_candidate_too(pair):  # noqa: F811
    here, there = pair
    a, b = Beating(here, "a"), None
    a.wait("elected")
    b = Beating(there, "b")
    b.wait("standing")  # its agent may not hear the others yet
    assert here.json("PUT", "/election/job", {"leader": "b", "term": 3000})[0] == 200
    token = b.wait("elected").token
    wait_for(lambda: int(here.json("GET", "/election/job")[1]["token"]) == token, "one token")
    assert a.wait("lost").token < token
    for one in (a, b):
        one.end()


def test_who_made_place_for_a_shutdown_does_not_win_again_elsewhere(pair):  # noqa: F811
    here, there = pair
    if here is there:
        return  # there is nobody else to go to
    a = Beating(here, "a")
    a.wait("elected")
    b = Beating(there, "b")
    b.wait("standing")
    time.sleep(0.5)
    stopping = threading.Thread(target=here.stop)
    stopping.start()
    a.wait("lost")
    again = Beating(there, "a")
    b.wait("elected")
    stopping.join()
    assert "elected" not in again.actions()
    for one in (b, again):
        one.end()


OPTIONS = {"fail_back_delay": 1000, "min_tenure": 2000, "lock_delay": 1500}


def test_the_first_candidates_options_hold_at_every_agent(pair):  # noqa: F811
    here, there = pair
    first = {"candidate": "a", "term": 1000, **OPTIONS}
    began = time.monotonic()
    assert here.json("POST", "/election/job", first)[1]["elected"]
    for agent in pair:
        info = agent.json("GET", "/elections/default/job")[1]
        assert {name: info[name] for name in OPTIONS} == OPTIONS
    answer = there.json("POST", "/election/job", {"candidate": "b", "term": 5000, "wait": 60000})[1]
    assert answer["elected"] and time.monotonic() - began >= 1 + 1.5, "it names no lock_delay, and is under it"
    assert there.json("DELETE", "/election/job", {"leader": "b"})[0] == 200
    assert here.json("POST", "/election/job", {"candidate": "c", "term": 5000})[1]["elected"], "a resignation locks nobody out"


def test_a_leader_without_options_keeps_its_min_tenure(pair):  # noqa: F811
    here, there = pair
    assert here.json("POST", "/election/job", {"candidate": "a", "term": 5000, "min_tenure": 2000})[1]["elected"]
    assert here.json("DELETE", "/election/job", {"leader": "a"})[0] == 200
    start = time.monotonic()
    second = Beating(there, "second", priority=5)
    second.wait("elected")
    first = Beating(here, "first", priority=0)
    first.wait("elected")
    assert time.monotonic() - start > 1.9
    for one in (first, second):
        one.end()
