"""Close, cancellation, retries and failures, under each option that changes them, as leader and as waiter.

With an exact name, the rival has the client's name, so only the fencing token protects its lease. The `rig` fixture checks that lease.
That is the stricter case, so a scenario also runs with a suffix only if the client then sends other requests.
"""
import threading

import pytest

from fault_proxy import forward, hang, replace
from harness import sdk
from harness.agent import wait_for
from scenario import ask, with_asyncio

NAME = "worker-1"
MODES = {"close": "supervise", "cancel": "run"}  # the mode in which each command applies

with_both_names = pytest.mark.parametrize("exact_name", [None, 1], ids=["suffix", "exact"])
with_both_phases = pytest.mark.parametrize("phase", ["request", "backoff"])
# Python's threaded client is canceled by KeyboardInterrupt, which test_client_runtimes.py covers.
STOPS = [(language, stop) for language in [*sdk.LANGUAGES, "asyncio"] for stop in MODES if (language, stop) != ("python", "cancel")]


def wait_until_ended(adapter):
    wait_for(lambda: not ask(adapter, "status")["running"], "the election to end")


def resigned_tokens(rig):
    return {request.body.get("token") for request in rig.proxy.sent("DELETE")}


def campaigns_after_resigning(rig):
    return [request.body for request in rig.proxy.sent("POST") if request.body["past"]]


def interrupted_campaign(rig, phase, *, granted, **options):
    """Returns a candidate whose first campaign is pending or has failed, and an event that is set once it has no open request."""
    received, disconnected = threading.Event(), threading.Event()

    def fault(exchange):
        if granted:
            exchange.fetch()
        received.set()
        if phase == "request":
            hang(exchange)
        else:
            exchange.respond(502, b"")
        disconnected.set()

    rig.proxy.faults["POST"] = [fault] + [replace(502, "")] * 100
    candidate = rig.candidate(name=NAME, **options)
    wait_for(received.is_set, "the campaign")
    if phase == "backoff":
        candidate.logs("request to agent failed")
    return candidate, disconnected


@pytest.mark.parametrize("language, stop", STOPS)
@pytest.mark.repetition(quick="close")
def test_a_stopped_leader_renews_until_its_work_returns_and_then_resigns(rig, stop):
    leader = rig.leader(name=NAME, exact_name=1, mode=MODES[stop])
    leader.query("stop_delay 600000")
    leader.send("close 0" if stop == "close" else stop)
    assert leader.expect("canceled")["reason"] == "closed"
    rig.renews(leader)
    assert not rig.proxy.sent("DELETE")
    leader.send("return")
    rig.rival_wins(NAME)
    wait_until_ended(leader)
    assert resigned_tokens(rig) == {leader.token} and not campaigns_after_resigning(rig)


@with_both_phases
@pytest.mark.parametrize("language, stop, exact_name", [(*case, 1) for case in STOPS] + [(*case, None) for case in STOPS if case[1] == "cancel"])
@pytest.mark.repetition(quick="request")
def test_a_stopped_waiter_disconnects_and_leaves_the_lease_alone(rig, stop, phase, exact_name):
    rig.rival_wins(NAME)
    waiter, disconnected = interrupted_campaign(rig, phase, granted=False, exact_name=exact_name, mode=MODES[stop])
    waiter.send(stop)
    wait_until_ended(waiter)
    wait_for(disconnected.is_set, "the connection to close")
    assert not waiter.all("started", "on_stop", "error") and rig.lease()


@with_asyncio
def test_close_does_not_wait_for_a_long_poll(rig):
    disconnected = threading.Event()
    rig.rival_wins()
    rig.proxy.faults["POST"] = [forward, lambda exchange: (hang(exchange), disconnected.set())]
    follower = rig.candidate()
    wait_for(lambda: len(rig.proxy.sent("POST")) == 2, "the long poll")
    follower.send("close")
    assert disconnected.wait(15)  # the poll itself would time out after 25 s
    follower.expect("finished")


@with_both_names
@with_both_phases
def test_close_releases_an_unreceived_grant(rig, phase, exact_name):
    """Under an exact name, only the campaign's ID shows that the lease is the client's own."""
    candidate, _ = interrupted_campaign(rig, phase, granted=True, exact_name=exact_name)
    candidate.close()
    wait_for(lambda: not rig.lease(), "the lease to be released")
    assert not candidate.all("started")


@with_both_names
@pytest.mark.repetition(quick="python")
def test_a_retried_campaign_takes_over_an_unreceived_grant_only_under_a_unique_name(rig, clock, exact_name):
    rig.proxy.faults["POST"] = [lambda exchange: (exchange.fetch(), exchange.respond(502, b""))]
    candidate = rig.candidate(name=NAME, exact_name=exact_name)
    wait_for(lambda: len(rig.proxy.sent("POST")) > 1, "the retry")
    granted = int(rig.lease()["token"])
    if exact_name:
        clock.jump(600)
    assert (candidate.expect("started")["token"] > granted) == bool(exact_name)


def test_a_grant_that_cannot_be_confirmed_is_resigned_without_work(rig):
    rig.proxy.faults.update(POST=[forward, hang], PATCH=[replace(502, "")])
    candidate = rig.candidate(name=NAME, exact_name=1, mode="supervise")
    wait_for(lambda: rig.proxy.sent("DELETE"), "the resignation")
    rig.rival_wins(NAME)
    candidate.close()
    assert not candidate.all("started", "on_stop") and rig.proxy.sent("DELETE")[0].body["token"] == rig.proxy.sent("PATCH")[0].body["token"]


@with_asyncio
def test_supervise_resigns_after_on_stop_when_the_work_fails(rig):
    leader = rig.leader(name=NAME, exact_name=1, mode="supervise", on_stop="wait")
    rig.proxy.faults["POST"] = [hang] * 100
    ask(leader, "fail", "on_stop")
    assert not leader.query()["leader"] and not rig.proxy.sent("DELETE")
    leader.send("release")
    rig.rival_wins(NAME)
    leader.close()
    assert rig.proxy.sent("DELETE")[0].body["token"] == leader.token and len(leader.all("on_stop")) == 1


def test_a_replaced_leader_stops_and_leaves_the_new_lease_alone(rig, clock):
    rig.stale_writes_allowed = float("inf")  # only the agent's clock moves, which no client can tolerate
    leader = rig.leader(name=NAME, exact_name=1)
    leader.query("stop_delay 600000")
    clock.jump(600)
    rig.rival_wins(NAME)
    leader.advance(200000)
    assert leader.expect("canceled")["reason"] == "lost"
    assert leader.query()["remaining"] == 0
    leader.send("return")
    campaign = wait_for(lambda: campaigns_after_resigning(rig), "the next campaign")[0]
    assert resigned_tokens(rig) == {leader.token} == {campaign["past"]}


@with_both_names
@pytest.mark.repetition(quick="suffix")
def test_a_failed_resignation_cannot_end_the_next_lease(rig, exact_name):
    """The request may still arrive, so the client campaigns only after one term, and changes its name if it can."""
    leader = rig.leader(name=NAME, exact_name=exact_name)
    rig.proxy.faults.update(PATCH=[replace(404, '{"code":"NOT_FOUND"}')], DELETE=[replace(502, "")] * 100)
    leader.advance(200000)
    wait_for(lambda: len(rig.proxy.sent("DELETE")) > 2, "the resignation to be repeated")
    assert not campaigns_after_resigning(rig)
    leader.advance(600000)
    leader.logs("resignation failed")
    campaign = wait_for(lambda: campaigns_after_resigning(rig), "the next campaign")[0]
    assert exact_name or campaign["candidate"] != rig.proxy.sent("DELETE")[0].body["leader"]
