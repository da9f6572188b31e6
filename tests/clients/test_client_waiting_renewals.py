"""A renewal's first attempt waits at the agent during a store outage. clients/testdata/waiting.json has the conditions."""
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from fault_proxy import Exchange, delay, disconnect, forward, hang, unavailable
from harness import sdk
from harness.agent import wait_for
from harness.faulty_link import FaultyLink
from harness.redis import Server
from scenario import ask, with_asyncio

TERM = 30000  # the longest one whose renewals wait, which leaves the most time for a busy machine
COPIES_UNTIL_LIMIT = 14
RETRYING, RESTORED, SLOW = "request to agent failed; retrying", "connection to agent restored", "renewal is slow"

Fault = Callable[[Exchange], None]


@pytest.fixture
def link(rig: Any) -> Iterator[FaultyLink]:
    """Gives the rig an agent that reaches Redis through this link."""
    redis = Server(rig.directory / "redis").start()
    rig.servers.append(redis)
    link = FaultyLink(redis)
    rig.agent = rig.new_agent(DRIVER="redis", REDIS_URLS=link.url).start()
    yield link
    link.stop()


def begin_renewal(rig: Any, leader: sdk.Adapter, first: Fault, later: Fault) -> int:
    """Makes a renewal due, and waits for its second request. Returns the index of its first one."""
    index = len(rig.proxy.sent("PATCH"))
    rig.proxy.faults["PATCH"] = [first] + [later] * 1000
    leader.advance(TERM // 3)
    wait_for(lambda: len(rig.proxy.sent("PATCH")) >= index + 2, "two attempts")
    return index


def wait_for_renewal(leader: sdk.Adapter) -> None:
    wait_for(lambda: leader.query()["remaining"] > TERM * 2 // 3 or leader.all("canceled"), "the renewal")
    assert not leader.all("canceled"), leader.output


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_a_renewal_survives_an_outage_without_a_new_connection(rig: Any, link: FaultyLink) -> None:
    check_survival(rig, link, rig.leader(term=TERM))


@pytest.mark.thorough
@pytest.mark.parametrize("language", ["python"])
def test_a_renewal_survives_an_outage_with_gevent(rig: Any, link: FaultyLink) -> None:
    adapter = rig.command[1]
    prelude = f"from gevent import monkey; monkey.patch_all(); import sys; sys.path.insert(0, {str(adapter.parent)!r})"
    # gevent does not patch standard input, whose reads would block every greenlet.
    stdin = "from gevent.fileobject import FileObject; sys.stdin = FileObject(0, 'r')"
    code = f"{prelude}; {stdin}; import adapter"
    check_survival(rig, link, rig.leader(command=[sys.executable, "-c", code], term=TERM))


def check_survival(rig: Any, link: FaultyLink, leader: sdk.Adapter) -> None:
    contact = ask(leader, "status")["last_contact"]
    link.partition()
    index = begin_renewal(rig, leader, forward, disconnect)
    link.heal()
    wait_for(lambda: ask(leader, "status")["last_contact"] > contact or leader.all("canceled"), "the renewal")
    assert not leader.all("canceled"), leader.output
    first, copy = rig.proxy.sent("PATCH")[index:index + 2]
    assert first.body["retries"] == 10 and "retries" not in copy.body


@pytest.mark.repetition(quick="python")
def test_a_waiting_renewal_reports_a_lease_that_has_ended(rig: Any, link: FaultyLink) -> None:
    leader = rig.leader(term=TERM)
    assert rig.agent.json("DELETE", rig.PATH, {"leader": rig.lease()["leader"]})[0] == 200
    link.partition()
    begin_renewal(rig, leader, forward, disconnect)
    link.heal()
    assert leader.expect("canceled")["reason"] == "lost"
    rig.proxy.faults.clear()


@pytest.mark.thorough
@pytest.mark.parametrize("event", ["lost", "preempted"])
def test_a_copy_ends_the_work_while_the_first_attempt_waits(rig: Any, event: str) -> None:
    """Only the first attempt's agent is without its store."""
    leader = rig.leader(term=TERM, priority=2)
    if event == "lost":
        assert rig.agent.json("DELETE", rig.PATH, {"leader": rig.lease()["leader"]})[0] == 200
    else:
        rig.candidate(rig.agent, term=TERM, priority=1).logs("waiting for leadership")
        wait_for(lambda: rig.agent.json("GET", "/elections/default/job")[1].get("candidates"), "the preferred candidate")
    begin_renewal(rig, leader, hang, forward)
    assert leader.expect("canceled")["reason"] == event


@pytest.mark.thorough
@with_asyncio
@pytest.mark.parametrize("copy, message, cause", [(unavailable, RETRYING, "store unavailable"), (hang, SLOW, "no response")], ids=["failing", "silent"])
def test_an_outage_is_reported_while_the_renewal_waits(rig: Any, copy: Fault, message: str, cause: str) -> None:
    leader, recovered = rig.leader(term=TERM), threading.Event()
    index = begin_renewal(rig, leader, delay(recovered.wait), copy)
    leader.logs(message)
    status = ask(leader, "status")
    assert status["leading"] and cause in (status["last_error"] or "")
    assert sum("retries" in request.body for request in rig.proxy.sent("PATCH")[index:]) == 1, "the renewal has ended"

    rig.proxy.faults.clear()
    recovered.set()
    wait_for_renewal(leader)
    if message == RETRYING:
        leader.logs(RESTORED)


@pytest.mark.repetition(quick="python")
@pytest.mark.parametrize("is_private", [True, False], ids=["private", "shared"])
def test_only_a_confirmed_lease_at_a_shared_agent_waits_and_nothing_is_reported(rig: Any, is_private: bool) -> None:
    leader = rig.leader(term=TERM, **({"env": {"ELECTION_PRIVATE_ENDPOINT": rig.proxy.url}} if is_private else {}))
    assert not any("retries" in request.body for request in rig.proxy.sent("PATCH"))
    rig.keeps_leading(leader)
    assert any("retries" in request.body for request in rig.proxy.sent("PATCH")) != is_private
    assert ask(leader, "status")["last_error"] is None
    assert not any(message in leader.output for message in (RETRYING, RESTORED, SLOW))


@with_asyncio
@pytest.mark.repetition(quick="python")
@pytest.mark.parametrize("order, event", [("close", "closed"), ("return", "finished")])
def test_a_resignation_abandons_a_waiting_renewal(rig: Any, order: str, event: str) -> None:
    leader, abandoned = rig.leader(term=TERM), threading.Event()

    def wait_until_closed(exchange: Exchange) -> None:
        try:
            hang(exchange)
        finally:
            abandoned.set()

    index = begin_renewal(rig, leader, wait_until_closed, unavailable)
    ask(leader, order, event)
    assert rig.lease() is None
    wait_for(abandoned.is_set, "the end of the first attempt")
    first, *copies = rig.proxy.sent("PATCH")[index:]
    assert "retries" in first.body and len(copies) < COPIES_UNTIL_LIMIT - 1, "the renewal ran until its limit"
