"""Leading inside a service: supervise, if_leader, close, status, watch, and many elections in one process."""
import os
import re
import time

import pytest

from fault_proxy import forward, hang, replace
from harness.agent import wait_for
from scenario import SHORT_TERM, ask, with_asyncio

SHARED_THREADS = 12  # for the whole process


def events(adapter, *names):
    return [event["event"] for event in adapter.all(*names)]


@with_asyncio
@pytest.mark.thorough
def test_supervise_logs_a_failure_resigns_backs_off_and_leads_again(rig, language):
    leader = rig.leader(mode="supervise")
    token = leader.token
    for least_backoff in (0.5, 1):
        leader.send("panic" if language == "go" and least_backoff == 1 else "fail")
        previous, token = token, leader.expect("started")["token"]
        resignation, campaign = rig.proxy.sent("DELETE")[-1], rig.proxy.sent("POST")[-1]
        assert token > previous == resignation.body["token"] and campaign.at - resignation.at >= least_backoff - 0.01
    assert events(leader, "started", "stopped", "on_stop") == ["started", "stopped", "on_stop"] * 2 + ["started"]
    wait_for(lambda: re.search(r"work failed; resigning and campaigning again.*adapter\.", leader.output, re.I | re.S), "the stack trace")
    status = ask(leader, "status")
    assert status["running"] and status["leading"] and "work failed" in status["last_error"]


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_supervise_keeps_the_lease_after_the_work_returns_and_until_on_stop_returns(rig):
    leader = rig.leader(mode="supervise", on_stop="wait")
    ask(leader, "return", "stopped")
    rig.renews(leader)
    assert leader.query()["leader"] and not leader.all("on_stop")
    ask(leader, "close 0", "closed")
    leader.expect("on_stop")
    for _ in range(2):  # more than a term
        leader.advance(400000)
        wait_for(lambda: leader.query()["remaining"] > 500000, "a renewal")
    status = ask(leader, "status")
    assert status["running"] and not status["leading"] and not rig.proxy.sent("DELETE")
    leader.send("release")
    rig.rival_wins()
    wait_for(lambda: not ask(leader, "status")["running"], "the election to finish")
    assert events(leader, "started", "on_stop") == ["started", "on_stop"]


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_on_stop_follows_canceled_work_and_its_failure_does_not_end_the_election(rig):
    leader = rig.leader(mode="supervise", on_stop="fail")
    leader.query("stop_delay 100")
    assert ask(leader, "job return", "job_started")["token"] == leader.token and leader.expect("job_done")
    rig.proxy.faults["PATCH"] = [replace(409, '{"code":"HELD"}')]
    leader.query("jump_clock 0 250000")
    token = leader.expect("started")["token"]
    assert ask(leader, "job return", "job_started")["token"] == token > leader.token and leader.expect("job_done")
    wait_for(lambda: "on_stop failed" in leader.output, "the log line")
    assert "cleanup failed" in ask(leader, "status")["last_error"]
    leader.close()
    assert events(leader, "canceled", "stopped", "on_stop") == ["canceled", "stopped", "on_stop"] * 2
    assert [event["reason"] for event in leader.all("canceled")] == ["lost", "closed"] and not rig.lease()


@pytest.mark.thorough
def test_supervise_retries_a_rejection_at_startup_and_reports_each_cause(rig):
    denied = replace(401, '{"code":"UNAUTHENTICATED","message":"unknown bearer token"}')
    rig.proxy.faults["POST"], rig.proxy.default = [replace(502, "")] * 2, denied
    began = time.time() * 1000 - 1
    candidate = rig.candidate(mode="supervise", term=1200)  # limits the backoff to 200 ms
    wait_for(lambda: len(rig.proxy.requests) > 6, "retries")
    status = ask(candidate, "status")
    assert status["running"] and not status["leading"] and status["last_contact"] is None
    assert "401" in status["last_error"] and status["last_error_time"] >= began
    wait_for(lambda: candidate.output.count("request to agent failed") == 2, "one log line for each cause")
    candidate.query("jump_clock 61000 61000")
    candidate.logs("request to agent failed", times=3)
    rig.proxy.default = forward
    candidate.logs("connection to agent restored")
    assert wait_for(lambda: ask(candidate, "status")["last_contact"], "the contact") >= status["last_error_time"]


@with_asyncio
@pytest.mark.thorough
def test_status_reports_the_failure_that_ended_a_background_election(rig, language):
    leader = rig.leader()
    status = ask(leader, "status")
    assert status["running"] and status["leading"] and status["last_error"] is None and status["last_contact"] <= time.time() * 1000 + 1
    ask(leader, "fail", "error")
    status = ask(leader, "status")
    assert not status["running"] and not status["leading"] and "work failed" in status["last_error"]


@with_asyncio
def test_the_lease_is_checked_immediately_before_the_work(rig):
    rig.proxy.faults["POST"] = [forward, hang]
    candidate = rig.candidate(mode="supervise", slow_log=600000)
    wait_for(lambda: rig.proxy.sent("DELETE"), "the resignation")
    wait_for(lambda: "acquired leadership" in candidate.output, "the log line")
    assert not candidate.all("started", "on_stop")


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_if_leader_skips_on_a_follower_and_holds_the_lease_on_the_leader(rig):
    rig.rival_wins()
    candidate = rig.candidate(mode="idle")
    candidate.logs("waiting for leadership")
    assert not ask(candidate, "job", "job_done")["ran"]
    rig.rival_resigns()
    wait_for(lambda: candidate.query()["leader"], "leadership")
    assert "job failed" in ask(candidate, "job fail", "error")["message"]
    token = candidate.expect("job_started")["token"]
    assert ask(candidate, "job", "job_started")["token"] == token == int(rig.lease()["token"])

    ask(candidate, "close 100", "closed")
    candidate.logs("close timed out")
    assert not ask(candidate, "job", "job_done")["ran"]
    renewals = len(rig.proxy.sent("PATCH"))
    candidate.query("jump_clock 0 250000")
    wait_for(lambda: len(rig.proxy.sent("PATCH")) > renewals, "a renewal")
    assert not rig.proxy.sent("DELETE")
    candidate.send("release")
    rig.rival_wins()
    assert candidate.expect("job_done")["ran"]


@pytest.mark.parametrize("language", ["typescript", "asyncio"])
@pytest.mark.thorough
def test_a_leader_with_a_stuck_event_loop_loses_its_lease(rig, language):
    leader = rig.leader(term=SHORT_TERM, mode="supervise")
    leader.send("block 600000")
    rig.rival_wins()
    wait_for(lambda: language != "asyncio" or "event loop is blocked" in leader.output, "the log line")


@with_asyncio
@pytest.mark.thorough
def test_watch_follows_leaders_and_their_metadata(rig):
    def campaign(name):
        body = rig.agent.json("POST", rig.PATH, {"candidate": name, "term": 600000, "metadata": f"{name}:80 é"})[1]
        return {"name": name, "fencing_token": int(body["token"]), "metadata": f"{name}:80 é"}

    observer = rig.candidate(rig.agent, mode="none", term=SHORT_TERM)
    assert "name" not in ask(observer, "watch", "watched")
    assert campaign("a").items() <= observer.expect("watched").items()
    assert rig.agent.json("PUT", rig.PATH, {"leader": "b", "term": 600000})[0] == 200
    assert observer.expect("watched")["name"] == "b"
    assert campaign("b").items() <= observer.expect("watched").items()  # new metadata causes no event
    assert rig.agent.json("DELETE", rig.PATH, {"leader": "b"})[0] == 200
    assert "name" not in observer.expect("watched")
    observer.close()
    observer.expect("watch_ended")
    assert len(observer.all("watched")) == 5


@pytest.mark.thorough
def test_watch_reacts_to_events_without_waiting_for_its_timer(rig):
    def stream(exchange):
        if not exchange.path.endswith("/events"):
            return forward(exchange)
        exchange.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nConnection: close\r\n\r\n")
        while True:
            exchange.wfile.write(b"event: elected\ndata: {}\n\n")
            time.sleep(0.02)

    rig.proxy.default = stream
    observer = rig.candidate(mode="none")
    ask(observer, "watch", "watched")
    wait_for(lambda: len(rig.proxy.requests) > 12, "more lookups than the timer causes in this time")
    observer.close()
    assert len(observer.all("watched")) == 1


@pytest.mark.thorough
def test_watch_leaves_a_silent_agent(rig):
    rig.proxy.faults["GET"] = [forward]
    rig.proxy.default = hang
    observer = rig.candidate(rig.proxy, rig.agent, mode="none", term=SHORT_TERM)
    ask(observer, "watch", "watched")
    rig.rival_wins()
    assert observer.expect("watched")["name"] == "rival"


@with_asyncio
@pytest.mark.thorough
def test_many_elections_share_connections_and_leave_no_threads(rig, language):
    count, relay = 40, rig.relay(rig.agent.http_port)
    leaders, followers = (rig.candidate(relay, mode="none") for _ in range(2))

    def threads(adapter):
        """Goroutines are not threads. The census counts them to find leaks."""
        return len(os.listdir(f"/proc/{adapter.pid}/task")) if language == "go" else ask(adapter, "census")["threads"]

    idle = ask(leaders, "census")["threads"]
    ask(leaders, f"many {count}", "census")
    wait_for(lambda: ask(leaders, "census")["calls"] == count, "every work to start")
    wait_for(lambda: threads(leaders) <= idle + 2 * count + SHARED_THREADS, "at most two threads for each work")
    wait_for(lambda: relay.open < count or language in ("typescript", "java"), "shared connections")
    ask(followers, f"many {count}", "census")
    followers.logs("waiting for leadership", times=count)
    wait_for(lambda: threads(followers) <= idle + count + SHARED_THREADS, "at most one thread for each waiting candidate")
    for adapter in (followers, leaders):
        adapter.close()
        assert ask(adapter, "close_many", "census")["leading"] == 0
        wait_for(lambda: ask(adapter, "census")["threads"] <= idle, "the threads to end")
    wait_for(lambda: relay.open == 0, "the connections to close")
