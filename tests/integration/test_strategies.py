"""Who makes place for whom: by priority, and by handovers that let the leader finish; at one agent and over two."""
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.agent import wait_for
from harness.holders import Holder, Obedient, Shell
from harness.pairs import LONG, duration, elapse, eventually, now, pair, quick_on_one_agent  # noqa: F401


def in_background(agent, method, **body):
    pool = ThreadPoolExecutor(1)
    result = pool.submit(agent.json, method, "/election/job", body)
    pool.shutdown(wait=False)
    return result


def leader(agent):
    return agent.json("GET", "/election/job")[1]["leader"]


def test_the_preferred_candidate_takes_over_itself(pair):  # noqa: F811
    here, there = pair
    second = Obedient(here, "second", priority=5)
    second.wait("elected")
    third = Obedient(there, "third", priority=5)
    third.wait("standing")
    first = Obedient(there, "first", priority=0)
    token = first.wait("elected").token
    assert second.wait("lost").token < token
    assert second.wait("drain").reason == "a preferred candidate is waiting"
    assert "elected" not in third.actions()
    changes = [(event["action"], event["leader"]) for event in here.json("GET", "/elections/default/job")[1]["events"]]
    assert changes == [("elected", "second"), ("handed_over", "first")]  # no third party, and nobody for a while
    elapse(1)
    assert first.actions().count("elected") == 1 and "drain" not in first.actions()
    first.end()
    for one in (second, third):
        one.end()


def test_a_shell_answers_by_closing(agent):
    shell = Shell(agent, "shell", path="/election/default/job/hold")
    wait_for(shell.leads, "the shell to lead")
    first = Obedient(agent, "first", priority=0)
    wait_for(lambda: "drain" in shell.actions(), "the shell to be asked")
    shell.close()
    first.wait("elected")  # long before the drain would time out
    first.end()


@pytest.mark.repetition(quick="embedded")
def test_a_handover_waits_for_the_leader(pair):  # noqa: F811
    here, there = pair
    a = Obedient(here, "a")
    a.wait("elected")
    b, c = Obedient(there, "b"), Obedient(there, "c")
    b.wait("standing")
    c.wait("standing")
    status, answer = there.json("PUT", "/election/job", {"leader": "c", "term": LONG, "from": "a", "drain": LONG})
    assert status == 200
    assert int(answer["token"]) == c.wait("elected").token
    assert a.wait("drain").reason == "a handover was requested" and a.wait("lost")
    assert "elected" not in b.actions()
    assert there.json("PUT", "/election/job", {"leader": "b", "term": LONG, "from": "a", "drain": LONG})[0] == 409
    elapse(1)
    assert c.actions().count("elected") == 1
    for one in (a, b, c):
        one.end()


@quick_on_one_agent
def test_a_handover_replaces_who_does_not_answer_when_its_validity_is_over(pair):  # noqa: F811
    here, there = pair
    began = now()
    a = Holder(here, "a", 15000)
    deadline = began + a.wait("elected").expires_in / 1000
    handover = in_background(there, "PUT", leader="x", term=LONG, drain=5000)
    a.wait("drain")
    eventually(lambda: leader(there) == "x", "the handover")
    assert now() >= deadline and handover.result()[0] == 200
    assert a.wait("lost").reason == "the drain timed out"
    assert leader(here) == "x"
    a.end()


@pytest.mark.repetition(quick="embedded")
def test_who_does_not_finish_is_told_so_by_an_agent_that_was_kept_waiting(pair):  # noqa: F811
    """Which then finds both at once: that the time is over, and the store's word that the tenure is."""
    here, there = pair
    a = Holder(here, "a", 15000)
    a.wait("elected")
    handover = in_background(there, "PUT", leader="x", term=LONG, drain=5000)
    a.wait("drain")
    here.pause()
    elapse(17)
    here.go_on()
    handover.result()
    assert a.wait("lost").reason == "the drain timed out"
    a.end()


@quick_on_one_agent
def test_a_shell_that_cannot_answer_leads_until_the_deadline(pair):  # noqa: F811
    here, there = pair
    shell = Shell(here, "shell", 15000, "/election/default/job/hold")
    wait_for(shell.leads, "the shell to lead")
    asked = now()
    first = Obedient(there, "first", priority=0)
    wait_for(lambda: "drain" in shell.actions(), "the shell to be asked")
    eventually(lambda: leader(here) == "first", "the deadline")
    first.wait("elected")
    assert now() - asked > 14, "it had its time"
    wait_for(lambda: shell.actions()[-2:] == ["lost", "standing"], "the shell to hear of it")
    events = here.json("GET", "/elections/default/job")[1]["events"]
    assert [event["action"] for event in events] == ["elected", "handed_over"], "nobody led for no moment"
    shell.close()
    first.end()


def hands_over_by_rejecting_renewals(here, there):
    """A leader without a stream, which renews at another agent than the one that is asked to hand over."""
    until = 0

    def renew():
        nonlocal until
        sent = now()
        status, answer = here.json("PATCH", "/election/job", {"leader": "x", "term": 15000})
        if status == 200:
            until = sent + answer["expires_in"] / 1000
        return status

    assert renew() == 200
    handover = in_background(there, "PUT", leader="z", term=LONG, drain=500, **{"from": "x"})
    wait_for(lambda: renew() == 409, "its renewal to be rejected")
    eventually(lambda: leader(there) == "z", "the handover")
    assert now() >= until, "it may have led until then"
    assert handover.result()[0] == 200 and leader(here) == "z"


@pytest.mark.repetition(quick="redis")
def test_a_waiting_candidate_does_not_take_the_lease_during_a_handover(pair):  # noqa: F811
    assert pair[0].json("POST", "/election/job", {"candidate": "x", "term": 15000})[1]["elected"]
    waiting = Holder(pair[0], "y")
    waiting.wait("standing")
    hands_over_by_rejecting_renewals(*pair)
    assert "elected" not in waiting.actions()
    waiting.end()


def test_who_only_waits_sets_the_options_too(pair):  # noqa: F811
    here, there = pair
    assert here.json("POST", "/election/job", {"candidate": "x", "term": 60000})[1]["elected"]
    a = Obedient(there, "a", min_tenure=4321)
    a.wait("standing")
    wait_for(lambda: here.json("GET", "/elections/default/job")[1]["min_tenure"] == 4321, "its options to be the election's")
    a.end()


@pytest.mark.repetition(quick="embedded")
def test_an_override_tells_its_candidate_too(pair):  # noqa: F811
    here, there = pair
    a, b = Obedient(here, "a"), None
    a.wait("elected")
    b = Obedient(there, "b")
    b.wait("standing")  # its agent may not hear the others yet
    assert here.json("PUT", "/election/job", {"leader": "b", "term": LONG})[0] == 200
    token = b.wait("elected").token
    wait_for(lambda: int(here.json("GET", "/election/job")[1]["token"]) == token, "one token")
    assert a.wait("lost").token < token
    for one in (a, b):
        one.end()


@pytest.mark.parametrize("pair", ["redis"], indirect=True)
def test_who_made_place_for_a_shutdown_does_not_win_again_elsewhere(pair, clock):  # noqa: F811
    here, there = pair
    a = Obedient(here, "a")
    a.wait("elected")
    b = Obedient(there, "b")
    b.wait("standing")
    clock.advance(1)  # the leader's agent learns of the candidate
    here.signal(signal.SIGTERM)
    a.wait("lost")
    again = Obedient(there, "a")
    b.wait("elected")
    again.wait("standing")
    assert here.ended() == 0 and "elected" not in again.actions()
    for one in (again, b):
        one.end()


@pytest.mark.repetition(quick="redis")
def test_the_first_candidates_options_hold_at_every_agent(pair):  # noqa: F811
    here, there = pair
    term, options = duration(10000, 1000), {"fail_back_delay": 1000, "min_tenure": 2000, "lock_delay": duration(5000, 1500)}
    began = now()
    assert here.json("POST", "/election/job", {"candidate": "a", "term": term, **options})[1]["elected"]
    for agent in pair:
        info = agent.json("GET", "/elections/default/job")[1]
        assert {name: info[name] for name in options} == options
    waiting = in_background(there, "POST", candidate="b", term=LONG, wait=LONG)
    wait_for(lambda: waiting.done() or there.metric("election_agent_requests_in_flight", action="campaign"), "the candidate to wait")
    eventually(lambda: leader(there) == "b", "the lock delay to end")
    assert waiting.result()[1]["elected"] and now() - began >= (term + options["lock_delay"]) / 1000, "it names no lock_delay, and is under it"
    assert there.json("DELETE", "/election/job", {"leader": "b"})[0] == 200
    assert here.json("POST", "/election/job", {"candidate": "c", "term": LONG})[1]["elected"], "a resignation locks nobody out"


@quick_on_one_agent
def test_a_leader_without_options_keeps_its_min_tenure(pair):  # noqa: F811
    here, there = pair
    assert here.json("POST", "/election/job", {"candidate": "a", "term": LONG, "min_tenure": 10000})[1]["elected"]
    assert here.json("DELETE", "/election/job", {"leader": "a"})[0] == 200
    start = now()
    second = Obedient(there, "second", priority=5)
    second.wait("elected")
    first = Obedient(here, "first", priority=0)
    first.wait("standing")
    eventually(lambda: leader(here) == "first", "the preemption")
    assert now() - start >= 10
    for one in (first, second):
        one.end()
