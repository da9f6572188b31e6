"""Jobs that are added, replaced, removed and triggered while the service runs. clients/testdata/job_decisions.json has the single decisions."""
import contextlib
import json
import threading
import time

import pytest

from fault_proxy import forward, held_until, unavailable
from harness.agent import wait_for
from harness.electctl import Electctl
from job_programs import Slot, checkpoint, start_replica, store_checkpoint
from job_scenario import (LANGUAGES, completions, every_language, has_checked, has_result, inject, is_vacant, job_of, listed, other_attempt, owed, stored,
                          timestamp, with_asyncio, with_members)
from test_client_jobs import on_store

thorough = pytest.mark.thorough
quick_in_python = pytest.mark.repetition(quick="python")
HOUR_MS = 3600000


def has_schedule(agent, schedule, job="report"):
    wait_for(lambda: stored(agent, job).get("schedule") == schedule and not stored(agent, job).get("forgotten") and is_vacant(agent, job), f"the schedule of {job}")


def is_retired(agent, job="report"):
    wait_for(lambda: stored(agent, job).get("forgotten") and is_vacant(agent, job), f"the retirement of {job}")


def ticks(replica, times=2):
    """The frequent job `tick` shows that the replica has had the time to act."""
    before = len(replica.times("completed", "tick"))
    replica.wait_for(lambda: len(replica.times("completed", "tick")) >= before + times, "more runs of tick")


def runs(replica, *members, job="report"):
    return [tuple(run[member] for member in members) for run in replica.all("started") if run["job"] == job]


# --- add and put ---


@with_asyncio
@quick_in_python
def test_a_job_is_added_after_supervise_and_follows_commands(bare_rig, start):
    agent, slot = bare_rig.agent, Slot(3600)
    replica = start("a").supervise()
    has_checked(replica)  # a service without tenants passes its startup probe
    replica.add("report", slot.schedule)
    assert "has already been added" in replica.ask("add report return 0 0 @daily", "error")["message"]
    has_schedule(agent, slot.schedule)
    assert "invalid schedule" in replica.ask("put report return 0 0 61 * * * *", "error")["message"]
    assert replica.ask("status")["jobs"]["report"]["next_time"] == slot.at
    assert Electctl(agent).run("jobs", "run", "report")[0] == 0
    assert len(completions([replica])) == 1 and replica.messages == []


@thorough
@with_asyncio
def test_put_of_only_a_function_sends_no_request(bare_rig, start):
    agent, proxy, slot = bare_rig.agent, bare_rig.proxy, Slot(3600)
    replica = start("a", proxy.url).put("report", slot.schedule, "fail").put("tick", "@every 1s").supervise()
    has_schedule(agent, slot.schedule)
    wait_for(lambda: agent.metric("election_agent_streams", type="observe"), "the stream")
    ticks(replica)
    before = len(proxy.requests)
    replica.put("report", slot.schedule, "fail").put("report", slot.schedule)
    ticks(replica)
    assert {job_of(request) for request in proxy.requests[before:]} == {"tick"}
    assert Electctl(agent).run("jobs", "run", "report")[0] == 0 and completions([replica])
    assert runs(replica, "action") == [("return",)]


@with_asyncio
@quick_in_python
def test_a_replaced_run_finishes_before_the_new_function_starts(bare_rig, start):
    agent, slot = bare_rig.agent, owed(bare_rig.agent)
    replica = start("a").add("report", slot.schedule, "gate").add("tick", "@every 1s").supervise()
    replica.wait_for(lambda: runs(replica), "the run")
    replica.put("report", "@every 1s")
    ticks(replica)
    assert runs(replica, "action", "at") == [("gate", slot.at)]
    replica.send("open")
    replica.wait_for(lambda: len(replica.times("completed")) >= 2, "the new function")
    assert completions([replica])[0] == slot.at and runs(replica, "action")[1] == ("return",)
    assert stored(agent)["schedule"] == "@every 1s" and set(stored(agent)["history"]) == {"s"} and replica.messages == []


@thorough
@every_language
@pytest.mark.parametrize("obstacle", ["max_runs", "outage"])
def test_put_keeps_a_run_that_is_due(bare_rig, start, obstacle):
    """During the outage, the record never learns of the first schedule."""
    agent, proxy, slot = bare_rig.agent, bare_rig.proxy, Slot(3600)
    replica = start("a", proxy.url, max_runs=1).supervise()
    if obstacle == "max_runs":
        replica.add("report", slot.schedule, "fail")
        has_schedule(agent, slot.schedule)
        replica.add("busy", "@every 1s", "gate").expect("started")
    else:
        proxy.default = unavailable
        replica.add("report", slot.schedule, "fail")
    replica.send(f"skew {(slot.at - int(time.time()) + 60) * 1000}")
    replica.put("report", "@every 8760h", "fail").put("report", "@every 8761h")
    proxy.default = forward
    replica.send("open")
    has_result(agent, "succeeded", 0, 1)
    assert completions([replica]) == [slot.at] and runs(replica, "action") == [("return",)] and stored(agent)["schedule"] == "@every 8761h"


@with_asyncio
@quick_in_python
def test_a_job_changes_the_jobs_on_local(start):
    replica = start("a", "local://").add("report", "@every 1s", "leave").supervise()
    replica.wait_for(lambda: len(replica.times("completed", "successor")) >= 2, "two runs of the successor")
    assert len(replica.times("completed")) == 1 and list(replica.ask("status")["jobs"]) == ["successor"]
    assert replica.trigger()["error"] == "config"


# --- remove ---


@with_asyncio
@quick_in_python
def test_remove_lets_the_run_finish_and_retires_the_record(bare_rig, start):
    agent = bare_rig.agent
    replica = start("a").add("report", "@every 1s", "gate").add("tick", "@every 1s").supervise()
    replica.wait_for(lambda: runs(replica), "the run")
    replica.remove().remove()
    ticks(replica)
    assert list(replica.ask("status")["jobs"]) == ["tick"] and not is_vacant(agent)
    replica.send("open")
    is_retired(agent)
    ticks(replica)
    assert len(runs(replica)) == 1 and completions([replica]) == replica.times("started") and list(listed(agent)) == ["tick"]
    assert json.loads(checkpoint(agent))["host"] == "a" and replica.messages == []


@thorough
@every_language
def test_remove_starts_no_run_that_waits_for_a_slot(bare_rig, start):
    agent, slot = bare_rig.agent, owed(bare_rig.agent, "busy", "report")
    replica = start("a", bare_rig.proxy.url, max_runs=1).add("busy", slot.schedule, "gate").supervise()
    replica.expect("started")
    replica.add("report", slot.schedule)
    wait_for(lambda: any(job_of(request) == "report" for request in bare_rig.proxy.sent("GET")), "the check")
    replica.remove()
    is_retired(agent)
    replica.send("open")
    assert completions([replica]) == []


@thorough
@every_language
def test_a_job_is_retired_after_its_runner_has_crashed(bare_rig, start):
    agent, slot = bare_rig.agent, owed(bare_rig.agent)
    runner = start("a", term=2000).add("report", slot.schedule, "gate").supervise()
    runner.expect("started")
    others = [start(name).add("report", slot.schedule).supervise().remove() for name in "bc"]
    runner.kill()
    is_retired(agent)
    assert completions(others) == [] and not listed(agent) and [one.messages for one in others] == [[], []]


@thorough
@every_language
def test_a_job_that_a_slower_replica_has_listed_again_is_retired_once_more(bare_rig, start):
    agent, proxy, slot = bare_rig.agent, bare_rig.proxy, owed(bare_rig.agent, seconds=3600)
    replica = start("a", proxy.url).add("report", slot.schedule).add("tick", "@every 1s").supervise().remove()
    is_retired(agent)
    wait_for(lambda: agent.metric("election_agent_streams", type="observe"), "the stream")
    ticks(replica)
    store_checkpoint(agent, "report", slot.record())
    replica.send("skew 301000")
    is_retired(agent)
    ticks(replica)
    before = len(proxy.requests)
    replica.send("skew 700000")
    ticks(replica)
    assert {job_of(request) for request in proxy.requests[before:]} == {"tick"}


@with_asyncio
@quick_in_python
def test_close_retires_a_job_that_the_process_has_never_had(bare_rig, start):
    """A replica that has restarted knows only from its table that the job is off."""
    agent = bare_rig.agent
    owed(agent)
    store_checkpoint(agent, "poller", "41")
    replica = start("a").supervise().remove().remove("poller").remove("unknown")
    assert completions([replica]) == [] and stored(agent)["forgotten"] and is_vacant(agent)
    assert checkpoint(agent, "poller") == "41" and agent.json("GET", "/elections/default/unknown")[0] == 404
    assert "cannot retire the job" in replica.output and "default/report" not in replica.output


@thorough
@every_language
def test_a_retirement_outlasts_an_outage_but_not_close(bare_rig, start):
    agent, proxy = bare_rig.agent, bare_rig.proxy
    owed(agent, "report", "other")
    proxy.default = unavailable
    replica = start("a", proxy.url).supervise().remove()
    replica.logs("request to agent failed")
    proxy.default = forward
    is_retired(agent)
    proxy.default = unavailable
    completions([replica.remove("other")])
    replica.logs("cannot retire the job")
    assert list(listed(agent)) == ["other"]


@every_language
@quick_in_python
@pytest.mark.parametrize("is_stored", [True, False], ids=["retired", "in-an-outage"])
def test_a_job_that_returns_first_runs_at_its_next_time(bare_rig, start, is_stored):
    agent, proxy, slot = bare_rig.agent, bare_rig.proxy, Slot(3600)
    replica = start("a", proxy.url).add("report", slot.schedule).supervise()
    has_schedule(agent, slot.schedule)
    if not is_stored:
        proxy.default = unavailable
    replica.remove()
    if is_stored:
        is_retired(agent)
    replica.send(f"skew {(slot.at - int(time.time()) + 60) * 1000}")
    replica.add("report", slot.schedule)
    proxy.default = forward
    wait_for(lambda: stored(agent)["next_at"] == timestamp(slot.at + slot.interval), "the registration")
    assert completions([replica]) == [] and "forgotten" not in stored(agent) and "attempt" not in stored(agent)


# --- overdue_after ---


@with_asyncio
@quick_in_python
def test_overdue_after_sets_the_deadline(bare_rig, start):
    agent, slot = bare_rig.agent, Slot(3600)
    replica = start("a").supervise()
    for define, overdue_ms in (replica.add, 60000), (replica.put, 48 * HOUR_MS), (replica.put, 0):
        replica.send(f"overdue {overdue_ms}")
        define("report", slot.schedule)
        due = timestamp(slot.at + (overdue_ms // 1000 or slot.interval // 2))
        wait_for(lambda due=due: listed(agent).get("report", {}).get("due_at") == due and is_vacant(agent), "the deadline")
        assert Electctl(agent).run("jobs", "pause", "report", "--for=1s")[0] == 0 and listed(agent)["report"]["due_at"] == due
    replica.send("overdue 1000")
    replica.add("hangs", "@every 1s", "gate")
    wait_for(lambda: listed(agent).get("hangs", {}).get("state") == "overdue", "the alert")
    for invalid in -1, 367 * 24 * HOUR_MS:
        replica.send(f"overdue {invalid}")
        assert "overdue" in replica.ask("put report return 0 0 @daily", "error")["message"].lower()
    assert runs(replica) == []


# --- trigger ---


@with_asyncio
@quick_in_python
def test_trigger_runs_a_job_and_retries_it_on_local(start):
    schedule = Slot(3600).schedule
    replica = start("a", "local://").add("report", schedule, "fail", attempts=1).supervise()
    assert replica.trigger()["error"] is None
    replica.expect("after_run")
    assert replica.put("report", schedule, attempts=1).trigger()["error"] is None
    replica.expect("completed")
    assert replica.trigger()["error"] is None
    replica.expect("completed")
    failed, retried, added = replica.times("started")
    assert failed == retried < added and runs(replica, "attempt") == [(1,)] * 3


@thorough
@with_asyncio
def test_the_lease_has_the_number_of_the_attempt(bare_rig, start):
    agent, slot = bare_rig.agent, Slot(-600)
    store_checkpoint(agent, "report", with_members(slot.record(), attempt={**other_attempt("failed", slot.at, 3), "started_at": timestamp(slot.at)}))
    replica = start("a").add("report", slot.schedule).supervise()
    has_result(agent, "succeeded", 0, 4)
    assert replica.expect("started")["attempt"] == 4


@every_language
@quick_in_python
def test_trigger_wakes_another_replica_and_names_each_obstacle(bare_rig, start):
    agent, proxy, slot = bare_rig.agent, bare_rig.proxy, Slot(3600)
    worker, web = start("worker").add("report", slot.schedule, "gate").supervise(), start("web", proxy.url)
    has_schedule(agent, slot.schedule)
    assert web.trigger("unknown")["error"] == "config" and web.trigger()["error"] is None
    worker.expect("started")
    refused = web.trigger(timeout=200)
    assert refused["error"] == "other" and 'held by "worker.' in refused["message"]

    before = len(proxy.sent("POST"))
    web.send("trigger report 600000")
    wait_for(lambda: len(proxy.sent("POST")) > before, "the campaign")
    worker.send("open")
    assert web.expect("triggered")["error"] is None
    worker.wait_for(lambda: len(worker.times("completed")) == 2, "the second run")

    assert Electctl(agent).run("jobs", "pause", "report", "--for=1h")[0] == 0
    refused = web.trigger()
    assert refused["error"] == "other" and "paused until" in refused["message"]
    proxy.default = unavailable
    assert web.trigger(timeout=200)["error"] == "unavailable"
    assert len(set(completions([worker]))) == 2 and "requested_at" not in stored(agent) and is_vacant(agent)


@thorough
@every_language
def test_trigger_does_not_wait_out_an_outage_that_begins_under_its_lease(bare_rig, start):
    """The term is so long that waiting for it fails the test."""
    agent, proxy = bare_rig.agent, bare_rig.proxy
    owed(agent, seconds=3600)
    proxy.default = lambda exchange: (unavailable if exchange.command in ("PUT", "DELETE") else forward)(exchange)
    assert start("web", proxy.url).trigger(timeout=2000)["error"] == "unavailable" and not is_vacant(agent)
    proxy.default = forward
    wait_for(lambda: is_vacant(agent), "the resignation")


@thorough
@every_language
def test_trigger_waits_for_a_retry_and_shares_a_pending_request(bare_rig, start):
    agent, slot = bare_rig.agent, Slot(-600)
    store_checkpoint(agent, "report", with_members(slot.record(), attempt={**other_attempt("failed", slot.at), "started_at": timestamp(slot.at)}))
    replica = start("a", max_runs=1).add("report", slot.schedule, "gate").supervise()
    replica.expect("started")
    replica.add("export", slot.schedule)
    assert [replica.trigger(timeout=200)["error"], replica.trigger("export")["error"], replica.trigger("export")["error"]] == ["other", None, None]
    replica.send("open")
    has_result(agent, "succeeded", job="export")
    assert completions([replica]) == [slot.at] and len(completions([replica], "export")) == 1
    assert "requested_at" not in {**stored(agent), **stored(agent, "export")}


@thorough
@every_language
def test_trigger_gives_a_runner_time_to_take_its_lease_back(bare_rig, start):
    agent, slot = bare_rig.agent, Slot(-600)
    store_checkpoint(agent, "report", with_members(slot.record(), attempt=other_attempt("running", slot.at)))
    replica = start("a")
    assert "may still be running" in replica.trigger(timeout=200)["message"] and stored(agent)["attempt"]["number"] == 1
    assert replica.trigger(timeout=600000)["error"] is None
    assert (stored(agent)["attempt"]["number"], stored(agent)["requested_at"]) == (0, timestamp(slot.at))


@thorough
@every_language
def test_trigger_waits_for_the_registration_with_an_exact_name(bare_rig, start):
    may_register = threading.Event()
    inject(bare_rig.proxy, {"report": {"PUT": held_until(may_register)}})
    replica = start("a", bare_rig.proxy.url, exact_name=1).add("report", Slot(3600).schedule).supervise()
    replica.send("trigger report 600000")
    wait_for(lambda: bare_rig.proxy.sent("PUT"), "the registration")
    may_register.set()
    assert replica.expect("triggered")["error"] is None
    replica.expect("completed")
    assert {request.body["candidate"] for request in bare_rig.proxy.sent("POST")} == {"a"}


# --- every store ---


@thorough
@pytest.mark.parametrize("store", ["embedded", "redis", "postgresql", "kubernetes"])
def test_jobs_change_and_locks_work_on_every_store(bare_rig, store):
    with contextlib.ExitStack() as stack:
        agent = on_store(bare_rig, stack, store)
        for number, language in enumerate([*LANGUAGES, "asyncio"], 1):
            replica, schedule = start_replica(bare_rig, language, language, agent.url, term=15000).supervise(), f"@every {8760 + number}h"
            replica.add("report", "@every 8760h").put("report", schedule)
            has_schedule(agent, schedule)
            assert replica.trigger()["error"] is None
            replica.expect("completed")
            replica.remove()
            is_retired(agent)
            assert [replica.try_run(), replica.try_run()] == [True, True] and is_vacant(agent, "work")
            assert len(completions([replica])) == 1 and replica.messages == []
