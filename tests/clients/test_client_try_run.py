"""Election.try_run in every language. It uses the service of job_programs.py, whose election is "work"."""
import threading

import pytest

from fault_proxy import delay, disconnect, forward, hang, replace, unavailable, violations
from harness.agent import free_port, wait_for
from harness.postgres import Postgres
from job_programs import checkpoint
from job_scenario import LANGUAGES, is_vacant, lease, revoke, with_asyncio

thorough = pytest.mark.thorough
quick_in_python = pytest.mark.repetition(quick="python")
cancelable = pytest.mark.parametrize("language", [language for language in [*LANGUAGES, "asyncio"] if language != "python"])
PATH = "/election/default/work"


def lose_response(exchange):
    exchange.fetch()
    disconnect(exchange)


def becomes_vacant(agent):
    """The term is so long that only a release can end the lease."""
    wait_for(lambda: is_vacant(agent, "work"), "the release")


@with_asyncio
@quick_in_python
@pytest.mark.parametrize("exact_name", [None, 1], ids=["suffix", "exact"])
def test_a_lock_takes_two_requests_and_does_not_wait(bare_rig, start, exact_name):
    agent, proxy = bare_rig.agent, bare_rig.proxy
    replica = start("a", proxy.url, exact_name=exact_name)
    assert replica.try_run() is True and [request.method for request in proxy.requests] == ["POST", "DELETE"]
    assert "out of paper" in replica.ask("try fail 0", "tried")["message"] and is_vacant(agent, "work")
    assert replica.try_run("write") is True and checkpoint(agent, "work") == "mine"

    replica.send("try gate 0")
    replica.wait_for(lambda: len(replica.all("trying")) == 4, "the work")
    before = len(proxy.requests)
    assert replica.try_run() is False and [request.method for request in proxy.requests[before:]] == ["POST"]
    assert int(lease(agent, "work")["token"]) == replica.all("trying")[3]["token"]
    assert replica.ask("open", "tried")["ran"] and is_vacant(agent, "work")

    assert agent.json("POST", PATH, {"candidate": "rival", "term": 600000, "priority": 9})[1]["elected"]
    assert replica.try_run() is False and lease(agent, "work")["leader"] == "rival"
    assert len(replica.all("trying")) == 4 and replica.messages == [] and list(violations(proxy.requests)) == []


@with_asyncio
@quick_in_python
def test_a_lock_on_local(start):
    replica = start("a", "local://")
    replica.ask("try gate 0", "trying")
    assert replica.try_run() is False and replica.ask("open", "tried")["ran"] and replica.try_run() is True


@with_asyncio
@quick_in_python
def test_an_outage_is_an_error_unless_another_agent_works(bare_rig, start):
    bare_rig.proxy.default = unavailable
    broken = [f"http://127.0.0.1:{free_port()}", bare_rig.new_agent(DEFAULT_STATE="standby").start().url, bare_rig.proxy.url]
    for endpoint in broken:
        assert start("a", endpoint).try_run() == "unavailable"
    replica = start("a", ",".join([*broken, bare_rig.agent.url]))
    assert replica.try_run() is True and is_vacant(bare_rig.agent, "work")
    before = len(bare_rig.proxy.sent("POST"))
    assert replica.try_run() is True and len(bare_rig.proxy.sent("POST")) == before


@thorough
@with_asyncio
def test_a_vacancy_that_the_queue_keeps_for_another_is_no_outage(bare_rig, start):
    """An exclusive campaign gets this response if its short wait ends behind another candidate."""
    undecided = replace(200, '{"elected":false,"leader":"","kind":"default","token":"0","expires_in":0}')
    bare_rig.proxy.faults["POST"].append(undecided)
    replica = start("a", bare_rig.proxy.url, exact_name=1)
    assert replica.try_run() is True
    bare_rig.proxy.default = undecided
    assert replica.try_run() == "unavailable"


@thorough
@with_asyncio
def test_a_rejection_is_an_error(bare_rig, start):
    assert start("a", term=50).try_run() == "config"
    assert start("a", bare_rig.new_agent(AUTH_TOKENS_FILE=bare_rig.tokens_file(s3cret="candidate default *")).start().url).try_run() == "auth"


@thorough
@with_asyncio
def test_a_hold_off_is_an_error(bare_rig, start):
    with Postgres() as database:
        agent = bare_rig.new_agent(DRIVER=None, STORE=database.start().url()).start()
        replica = start("a", agent.url)
        assert replica.try_run() is True
        database.crash()
        wait_for(lambda: "hold-off" in replica.ask("try return 0", "tried")["message"], "the hold-off")
        assert {tried["error"] for tried in replica.all("tried")[1:]} == {"unavailable"}
        agent.stop()


@thorough
@with_asyncio
@pytest.mark.parametrize("exact_name", [None, 1], ids=["suffix", "exact"])
def test_a_campaign_that_times_out_leaves_no_lease(bare_rig, start, exact_name):
    agent, proxy = bare_rig.agent, bare_rig.proxy
    proxy.faults["POST"].append(lambda exchange: (exchange.fetch(), hang(exchange)))
    replica = start("a", proxy.url, exact_name=exact_name)
    assert replica.try_run() == "unavailable"
    assert [event["action"] for event in agent.json("GET", "/elections/default/work")[1]["events"]].count("elected") == 1
    becomes_vacant(agent)
    assert replica.try_run() is True and len(replica.all("trying")) == 1


@thorough
@with_asyncio
def test_a_campaign_that_arrives_after_its_timeout_leaves_no_lease(bare_rig, start):
    proxy, may_arrive, has_arrived = bare_rig.proxy, threading.Event(), threading.Event()
    proxy.faults["POST"].append(lambda exchange: (may_arrive.wait(240), exchange.fetch(abort_on_close=False), has_arrived.set()))
    assert start("a", proxy.url).try_run() == "unavailable"
    may_arrive.set()
    wait_for(has_arrived.is_set, "the campaign")
    becomes_vacant(bare_rig.agent)


@thorough
@with_asyncio
@pytest.mark.parametrize("lost", ["campaign", "resignation"])
def test_a_release_is_repeated_after_the_call_has_returned(bare_rig, start, lost):
    agent, proxy = bare_rig.agent, bare_rig.proxy
    proxy.faults["POST"].append(lose_response if lost == "campaign" else forward)
    proxy.default = unavailable
    replica = start("a", proxy.url)
    assert replica.try_run() == ("unavailable" if lost == "campaign" else True) and lease(agent, "work")
    replica.ask("close_election", "election_closed")
    proxy.default = forward
    becomes_vacant(agent)


@thorough
@with_asyncio
def test_another_agent_recovers_a_lost_response(bare_rig, start):
    bare_rig.proxy.faults["POST"].append(lose_response)
    assert start("a", f"{bare_rig.proxy.url},{bare_rig.agent.url}").try_run() is True
    becomes_vacant(bare_rig.agent)


@thorough
@with_asyncio
def test_a_grant_that_arrives_too_late_starts_no_work(bare_rig, start):
    bare_rig.proxy.faults["POST"].append(delay(lambda: becomes_vacant(bare_rig.agent)))
    replica = start("a", bare_rig.proxy.url, term=1000)
    assert replica.try_run() == "unavailable" and replica.all("trying") == []


@thorough
@cancelable
@pytest.mark.parametrize("phase", ["campaign", "work"])
def test_a_caller_that_gives_up_leaves_no_lease(bare_rig, start, phase):
    agent, proxy = bare_rig.agent, bare_rig.proxy
    if phase == "campaign":
        proxy.faults["POST"].append(lambda exchange: (exchange.fetch(abort_on_close=False), hang(exchange)))
    replica = start("a", proxy.url)
    assert replica.try_run("gate", timeout=1000) is not False
    proxy.faults["POST"].clear()  # a runtime that starts slowly is canceled before it has sent the campaign
    becomes_vacant(agent)
    assert replica.try_run() is True


@thorough
@with_asyncio
def test_long_work_is_renewed_until_the_lease_is_lost(bare_rig, start):
    agent, proxy = bare_rig.agent, bare_rig.proxy
    replica = start("a", proxy.url, term=3000)
    token = replica.ask("try gate 0", "trying")["token"]
    wait_for(lambda: len(proxy.sent("PATCH")) >= 4, "a term of renewals")
    assert int(lease(agent, "work")["token"]) == token and replica.all("tried") == []
    revoke(agent, "work")
    tried = replica.expect("tried")
    assert (tried["error"] or tried["ran"]) and len(replica.all("trying")) == 1


@thorough
@with_asyncio
def test_close_cancels_the_work_and_waits_for_the_resignation(bare_rig, start):
    replica = start("a")
    replica.ask("try gate 0", "trying")
    replica.ask("close_election", "election_closed")
    assert is_vacant(bare_rig.agent, "work")
    replica.expect("tried")
    assert replica.try_run() == "other" and len(replica.all("trying")) == 1
