"""The contract of the client libraries under faults. The `rig` fixture also checks every test for overlapping leaders."""
import json
import shutil
import threading
import time

import pytest

from fault_proxy import delay, disconnect, forward, hang, replace, trickle
from harness import sdk
from harness.agent import free_port, wait_for
from harness.events import Events
from scenario import SHORT_TERM, ask, with_asyncio


def renew_until_canceled(leader):
    def canceled():
        time.sleep(0.05)
        if leader.query()["remaining"] > 500000:
            leader.advance(200000)
        return leader.all("canceled")

    return wait_for(canceled, "the cancellation")[0]


@pytest.mark.thorough
def test_keeps_leading_when_agents_are_killed_frozen_and_restarted(rig):
    first, second, third = rig.cluster(3)
    leader = rig.leader(first, second, third, term=15000)
    first.kill()
    second.pause()
    rig.keeps_leading(leader)
    rig.agent = first.start()
    third.stop()
    rig.keeps_leading(leader)


@pytest.mark.thorough
def test_keeps_leading_when_connections_close_and_the_proxy_dies(rig):
    leader = rig.leader(rig.proxy, rig.agent)
    rig.proxy.drop_connections()
    rig.keeps_leading(leader)
    rig.proxy.kill()
    rig.keeps_leading(leader)


@pytest.mark.repetition(quick="python")
def test_keeps_leading_through_two_restarts_of_its_agent(rig):
    rig.agent = rig.new_agent(DRIVER="embedded").start()
    leader = rig.leader(rig.agent)
    for _ in range(2):
        rig.agent.kill()
        rig.agent.start()
        rig.keeps_leading(leader)


@pytest.mark.repetition(quick="python")
def test_keeps_leading_through_responses_that_are_not_rejections(rig):
    faults = [replace(404, "<h1>Not Found</h1>"), replace(409, '{"message":"conflict"}'), replace(502, ""), replace(307, ""),
              replace(412, '{"code":"UNAVAILABLE"}'), replace(429, '{"code":"EXHAUSTED"}'), replace(400, '{"code":"STANDBY"}'),
              replace(403, '{"code":"DENIED"}'), replace(404, '{"code":"UNKNOWN_METHOD"}'), replace(200, "Sign in"), replace(200, "null"),
              replace(200, '{"token":[]}'), replace(200, '{"a":' + "[" * 5000), replace(200, " " * 100000), disconnect]
    leader = rig.leader(*[rig.proxy] * 20)  # no backoff within a round of endpoints
    rig.proxy.faults["PATCH"] = faults
    rig.renews(leader)
    assert not faults
    leader.logs("connection to agent restored")
    assert leader.query()["leader"] and not leader.all("canceled")
    wait_for(lambda: all(f"HTTP {status}" in leader.output for status in (404, 409, 502, 307, 412, 429, 400, 403, 200)), "the log lines")
    assert {request.path for request in rig.proxy.requests} == {rig.PATH}


@pytest.mark.thorough
def test_lookups_do_not_share_connections_with_the_lease(rig):
    """Concurrent lookups fill a pool. If its connections died silently, each would cost the leader a renewal timeout."""
    peers = []

    def record(exchange):
        peers.append(exchange.connection)
        forward(exchange)

    leader = rig.leader()
    rig.proxy.default = record
    leader.send("leader")
    leader.expect("leader")
    leader.close()
    assert peers[0] is not peers[-1]


@pytest.mark.thorough
def test_skips_endpoints_that_are_down_or_in_standby(rig):
    standby = rig.new_agent(DEFAULT_STATE="standby").start()
    leader = rig.leader(f"127.0.0.1:{free_port()}", standby, rig.agent)
    assert int(rig.lease()["token"]) == leader.token


@pytest.mark.thorough
def test_backs_off_while_the_only_agent_is_in_standby(rig):
    rig.agent = rig.new_agent(DEFAULT_STATE="standby").start()
    candidate = rig.candidate()
    wait_for(lambda: len(rig.proxy.requests) >= 4, "retries")
    assert rig.proxy.requests[3].at - rig.proxy.requests[1].at >= 0.19
    assert rig.agent.json("PUT", "/status", {"state": "active"})[0] == 200
    candidate.expect("started")


@with_asyncio
def test_stops_before_the_lease_expires_and_campaigns_again(rig, clock):
    """The work relies on the cancellation signal alone, while a renewal is in flight."""
    leader = rig.leader(grace=200000, signal_only=1)
    token = leader.token
    for _ in range(2):
        name, renewals = rig.lease()["leader"], len(rig.proxy.sent("PATCH"))
        rig.proxy.faults["PATCH"], rig.proxy.default = [trickle], disconnect
        leader.advance(350000)
        wait_for(lambda: len(rig.proxy.sent("PATCH")) > renewals, "the renewal")
        leader.offset += 50000
        leader.send(f"jump_clock 0 {leader.offset} silently")
        assert leader.expect("canceled")["reason"] == "expiring" and leader.expect("stopped")
        assert not leader.query()["leader"]
        clock.jump(600)
        rig.rival_wins()
        rig.proxy.faults.clear()
        rig.proxy.default = forward
        rig.rival_resigns()
        previous, token = token, leader.expect("started")["token"]
        assert token > previous == rig.proxy.sent("POST")[-1].body["past"] and rig.lease()["leader"] != name


@pytest.mark.thorough
def test_a_trickled_response_times_out(rig):
    rig.proxy.faults["PATCH"] = [trickle] * 6  # more than the attempts of one call
    rig.leader(term=SHORT_TERM)


def test_a_grant_that_arrives_after_its_term_starts_no_work(rig, clock):
    deliver = threading.Event()
    rig.proxy.faults["POST"] = [delay(deliver.wait)]
    candidate = rig.candidate()
    wait_for(rig.lease, "the grant")
    clock.jump(600)
    rig.rival_wins()
    deliver.set()
    wait_for(lambda: rig.proxy.sent("DELETE"), "the resignation")
    assert not candidate.all("started")


def test_leadership_ends_one_grace_period_before_the_deadline(rig):
    leader = rig.leader()
    rig.proxy.default = disconnect
    leader.query("stop_delay 600000")
    assert leader.advance(600000 - 100000 - 60000)["leader"]
    state = leader.advance(60000)
    assert not state["leader"] and 0 < state["remaining"] <= 100000 + 10


def test_a_late_response_does_not_revive_an_expired_lease(rig):
    deliver = threading.Event()
    leader = rig.leader()
    leader.query("stop_delay 600000")
    contact = ask(leader, "status")["last_contact"]
    rig.proxy.default = delay(deliver.wait)
    leader.advance(540000)
    wait_for(lambda: len(rig.proxy.sent("PATCH")) > 1, "the renewal")
    assert leader.advance(60000)["remaining"] == 0
    deliver.set()
    wait_for(lambda: ask(leader, "status")["last_contact"] > contact, "the response")
    assert leader.query()["remaining"] == 0


def test_the_deadline_counts_from_before_the_request(rig):
    deliver, latency = threading.Event(), 50000
    rig.proxy.faults["PATCH"] = [delay(deliver.wait)]
    leader = rig.candidate()
    wait_for(lambda: rig.proxy.sent("PATCH"), "the first renewal")
    leader.query(f"jump_clock {latency} {latency}")
    deliver.set()
    leader.expect("started")
    at_agent = rig.lease()["expires_in"] - latency
    assert 0 < leader.query()["remaining"] <= at_agent, "the client's deadline is later than the agent's"


def test_a_renewal_that_arrives_after_its_term_starts_no_work(rig):
    deliver = threading.Event()
    rig.proxy.faults.update(PATCH=[delay(deliver.wait)], POST=[forward, hang])
    candidate = rig.candidate()
    wait_for(lambda: rig.proxy.sent("PATCH"), "the first renewal")
    candidate.query("jump_clock 0 600000")
    deliver.set()
    wait_for(lambda: rig.proxy.sent("DELETE"), "the resignation")
    assert not candidate.all("started")


@pytest.mark.parametrize("language, jump", [
    *(pytest.param(one, "0 600000", id=f"suspend-{one}") for one in [*sdk.LANGUAGES, "asyncio"]),
    *(pytest.param(one, "600000 -600000", id=f"clock-set-back-{one}") for one in sdk.LANGUAGES)])  # it would stall the timers of asyncio
def test_either_clock_ends_leadership(rig, jump):
    leader = rig.leader()
    assert leader.query("stop_delay 600000")["leader"]
    assert not leader.query(f"jump_clock {jump}")["leader"], "isLeader() did not read the clock"
    assert leader.expect("canceled")["reason"] == "expiring"
    assert not leader.query("jump_clock 0 0")["leader"]


@pytest.mark.thorough
def test_a_paused_process_is_not_leader_when_it_resumes(rig):
    rig.stale_writes_allowed = 1  # the pause can fall between the check and the write
    leader = rig.leader(term=SHORT_TERM, fake_clock=None)
    leader.pause()
    rig.rival_wins()
    leader.send("query")
    leader.go_on()
    assert not leader.expect("state")["leader"]
    leader.expect("stopped")


@pytest.mark.parametrize("language", ["typescript", "asyncio"])
@pytest.mark.thorough
def test_a_blocked_event_loop_sees_the_loss_immediately(rig):
    leader = rig.leader(term=SHORT_TERM)
    rig.proxy.default = disconnect
    leader.send(f"block {SHORT_TERM}")
    rig.rival_wins()
    assert not leader.expect("state")["leader"]
    leader.expect("stopped")


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_close_hands_over_between_candidates_with_equal_names(rig, language):
    leader = rig.leader(name="host")
    follower = rig.candidate(name="host", command=sdk.adapter_command("python") if language == "java" else None)  # saves a second JVM
    follower.logs("waiting for leadership")
    assert not follower.query()["leader"]
    leader.close()
    assert [event["event"] for event in leader.all("stopped", "closed")] == ["stopped", "closed"]
    assert leader.expect("canceled")["reason"] == "closed"
    leader.expect("finished")
    leader.close()
    assert follower.expect("started")["token"] > leader.token


@with_asyncio
@pytest.mark.thorough
def test_slow_work_keeps_its_lease_after_close_has_timed_out(rig):
    leader = rig.leader(term=SHORT_TERM)
    leader.query("stop_delay 600000")
    leader.close()
    leader.logs("work did not stop within one term; no other candidate can lead")
    leader.logs("close timed out")
    renewals = len(rig.proxy.sent("PATCH"))
    wait_for(lambda: len(rig.proxy.sent("PATCH")) > renewals, "another renewal")
    assert int(rig.lease()["token"]) == leader.token and not rig.proxy.sent("DELETE")
    leader.send("return")
    leader.expect("finished")
    assert not rig.lease()


@with_asyncio
def test_work_that_returns_or_fails_ends_the_run(rig):
    leader = rig.leader()
    rig.proxy.faults["DELETE"] = [replace(502, "")]
    leader.send("return")
    leader.expect("finished")
    assert not rig.lease()
    leader.send("run")
    leader.expect("started")
    leader.send("fail")
    error = leader.expect("error")
    assert error["type"] == "other" and "work failed" in error["message"]
    assert not rig.lease() and not leader.all("canceled")


@pytest.mark.thorough
def test_processes_with_the_same_exact_name_take_turns(rig):
    first, second = rig.cluster(2)
    leader = rig.leader(first, name="worker-1", exact_name=1)
    follower = rig.candidate(second, name="worker-1", exact_name=1)
    follower.logs("waiting for leadership")
    assert not follower.all("started") and int(rig.lease()["token"]) == leader.token
    leader.close()
    assert follower.expect("started")["token"] > leader.token


@pytest.mark.thorough
def test_an_exact_name_waits_out_an_unconfirmed_resignation(rig):
    leader = rig.leader(term=SHORT_TERM, name="worker-1", exact_name=1)
    assert rig.lease()["leader"] == "worker-1"
    campaigns, began = len(rig.proxy.sent("POST")), time.monotonic()
    rig.proxy.faults.update(DELETE=[replace(502, "")] * 1000, PATCH=[replace(404, '{"code":"NOT_FOUND"}')])
    leader.logs("resignation failed")
    rig.proxy.faults.clear()
    assert leader.expect("started")["token"] > leader.token
    assert rig.proxy.sent("POST")[campaigns].at - began >= SHORT_TERM / 1000 - 0.01


@pytest.mark.thorough
def test_priority_preempts_across_agents_and_languages(rig, language):
    """fail_back_delay spans several of the preferred candidate's long polls."""
    other = sdk.adapter_command(sdk.LANGUAGES[sdk.LANGUAGES.index(language) - 1])
    first, second = rig.cluster(2)
    leader = rig.leader(first, fail_back_delay=2500)
    leader.query("stop_delay 200")
    began = time.monotonic()
    preferred = rig.candidate(second, command=other, term=SHORT_TERM, priority=0, fail_back_delay=2500, metadata="primary")
    canceled = renew_until_canceled(leader)
    assert canceled["reason"] == "preempted" and canceled["at"] - began >= 2.5
    assert preferred.expect("started")["token"] > leader.token and rig.lease()["metadata"] == "primary"


@pytest.mark.repetition(quick="python")
def test_priority_works_with_hold_in_both_directions(rig):
    leader = rig.leader(priority=5)
    with Events(rig.agent, rig.PATH + "/hold", "-d", json.dumps({"candidate": "holder", "term": 60000, "priority": 3})) as holder:
        wait_for(lambda: holder.told, "the holder to wait")
        assert renew_until_canceled(leader)["reason"] == "preempted"
        wait_for(lambda: any(event["action"] == "elected" for event in holder.told), "the holder to be elected")
        leader.close()
        rig.retire(leader)  # so that the next candidate reuses its process
        preferred = rig.candidate(priority=0)
        wait_for(lambda: any(event["action"] == "drain" for event in holder.told), "the holder to be preempted")
    preferred.expect("started")


# The TypeScript package has one thread, which makes the effect of each bug deterministic.
BUGS = {
    "counting from the response": (
        "lease.js", "this.#sent = sent", "this.#sent = timing_js_1.startStopwatch()",
        test_the_deadline_counts_from_before_the_request, "later than the agent's"),
    "caching isLeader": (
        "election.js", "lease?.isValid() ?? false", "lease?.signal.aborted === false",
        lambda rig: test_either_clock_ends_leadership(rig, "0 600000"), "did not read the clock"),
}


@pytest.mark.parametrize("bug", BUGS)
@pytest.mark.thorough
def test_the_driver_catches_a_deliberate_bug(bare_rig, tmp_path, bug):
    name, correct, broken, scenario, finding = BUGS[bug]
    home = shutil.copytree(sdk.library("typescript"), tmp_path / "mutant")
    shutil.copy(sdk.SOURCES / "adapter.mjs", home)
    file = home / "node_modules/election-agent-client/dist" / name
    assert file.read_text().count(correct) == 1
    file.write_text(file.read_text().replace(correct, broken))
    bare_rig.command = ["node", home / "adapter.mjs"]
    with pytest.raises(AssertionError, match=finding):
        scenario(bare_rig)
