"""A run that completes is not repeated, although its lease has ended."""
import contextlib
import signal
import time

import pytest

from fault_proxy import forward, hang, unavailable, violations
from harness.agent import BUILD, wait_for
from harness.postgres import PgBouncer, Postgres
from job_programs import LONG_TERM, last_attempt, store_checkpoint
from job_scenario import (completions, every_language, has_checked, has_result, inject, is_vacant, job_of, lease, other_attempt, owed, revoke, sent,
                          with_asyncio, with_members)
from scenario import SHORT_TERM, TERM, TERM_BELOW_TIMEOUT

timed = pytest.mark.timed
thorough = pytest.mark.thorough
TAKEOVER_DELAY_S = 5


def takes_back(agent, job, old):
    """Waits until the holder of the old lease has a new one, and returns it."""
    def new_lease():
        new = lease(agent, job)
        return new and new["token"] != old["token"] and new["leader"].split(".")[0] == old["leader"].split(".")[0] and new

    return wait_for(new_lease, f"the runner of {job} to take its lease back", 20)


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_only_a_function_that_cannot_know_of_a_lost_lease_succeeds(bare_rig, start):
    agent, results = bare_rig.agent, {"unaware": "succeeded", "ignores": "succeeded", "fenced": "aborted", "deaf": "aborted"}
    slot, replica = owed(agent, *results), start("a", bare_rig.proxy.url, term=TERM)
    for job in results:
        replica.add(job, slot.schedule, job, attempts=1)
    replica.supervise().wait_for(lambda: len(replica.all("started")) == len(results), "the runs to start")
    for _ in range(2):
        leases = {job: lease(agent, job) for job in results}
        for job in results:
            revoke(agent, job)
        for job in results:
            takes_back(agent, job, leases[job])
    replica.send("open")
    replica.send("end ignores return")
    for job, result in results.items():
        has_result(agent, result, job=job)
    assert completions([replica], "deaf") == [], "the function's own lease became valid again"
    assert all(is_vacant(agent, job) for job in results) and len(replica.all("after_run")) == len(results)
    assert list(violations(list(bare_rig.proxy.requests))) == []


@thorough
@timed
@every_language
@pytest.mark.parametrize("pooled", [False, True], ids=["twice", "pgbouncer"])
def test_an_outage_of_the_shared_database_repeats_only_a_run_that_stops(bare_rig, start, pooled):
    """The job "long" outlasts the outages, "short" ends during the first, and "stops" returns when its lease is canceled."""
    with contextlib.ExitStack() as stack:
        database = stack.enter_context(Postgres()).start()
        store = stack.enter_context(PgBouncer(database, pool_mode="transaction")).start() if pooled else database
        agent = bare_rig.new_agent(DRIVER=None, STORE=database.url()).start()
        slot = owed(agent, "long", "short", "stops")
        under_exec = [BUILD / "election-agent", "exec", f"--store={store.url()}", "--"]
        first, second, other = replicas = [start(name, "unused", under_exec, term=TERM) for name in "abc"]
        first.add("long", slot.schedule, "unaware").supervise().expect("started")
        second.add("short", slot.schedule, "unaware").add("stops", slot.schedule, "gate").supervise()
        second.wait_for(lambda: len(second.all("started")) == 2, "the runs to start")
        has_checked(other.add("long", slot.schedule).add("short", slot.schedule).add("stops", slot.schedule).supervise())

        held = lease(agent, "long")
        for shutdown in [signal.SIGINT] if pooled else [signal.SIGINT, signal.SIGQUIT]:  # a restart, and a crash
            database.shut_down(shutdown)
            time.sleep(TERM / 1000 + 1)
            second.send("open")
            database.start()
            held = takes_back(agent, "long", held)
        has_result(agent, "succeeded", 0, 1, "b", job="short")
        has_result(agent, "succeeded", job="stops")
        time.sleep(TERM / 1000 + 1)  # the new lease must be renewed
        assert lease(agent, "long")["leader"].startswith("a.")
        first.send("open")
        has_result(agent, "succeeded", 0, 1, "a", job="long")
        assert [completions(replicas, job) for job in ("long", "short", "stops")] == [[slot.at]] * 3
        assert last_attempt(agent, "stops")[2] > 1 and "job failed" not in first.output
        agent.stop()


@thorough
@timed
@every_language
def test_a_run_that_continues_through_an_outage_and_under_a_new_lease_is_not_reported_as_hung(bare_rig, start):
    agent, proxy, slot = bare_rig.agent, bare_rig.proxy, owed(bare_rig.agent)
    replica = start("a", proxy.url, term=SHORT_TERM).add("report", slot.schedule, "unaware").supervise()
    replica.expect("started")
    old = wait_for(lambda: lease(agent, "report"), "the lease")
    proxy.default = unavailable
    wait_for(lambda: not lease(agent, "report"), "the lease to expire")
    time.sleep(SHORT_TERM / 1000 + 0.5)
    proxy.default = forward
    takes_back(agent, "report", old)
    time.sleep(SHORT_TERM / 1000 + 0.5)
    replica.send("open")
    assert completions([replica]) == [slot.at] and "did not stop" not in replica.output


@thorough
@timed
@every_language
def test_a_result_outlasts_an_outage_of_several_terms_unless_the_jobs_are_closed(bare_rig, start):
    agent, proxy, slot = bare_rig.agent, bare_rig.proxy, owed(bare_rig.agent, "report", "closed")
    patient, closed = (start(name, proxy.url, term=SHORT_TERM) for name in "ab")
    for replica, job in (patient, "report"), (closed, "closed"):
        replica.add(job, slot.schedule, "unaware").supervise().expect("started")
    proxy.default = unavailable
    for replica in patient, closed:
        replica.send("open")
    closed.send("close")
    time.sleep(3 * SHORT_TERM / 1000)
    closed.expect("closed")
    proxy.default = forward
    has_result(agent, "succeeded", 0, 1, "a")
    assert completions([patient]) == [slot.at] and "cannot record the result" not in patient.output
    assert last_attempt(agent, "closed")[0] == "running" and "cannot record the result" in closed.output


@thorough
@timed
@every_language
def test_a_result_outlasts_a_silent_connection_although_the_jobs_are_closed(bare_rig, start):
    agent, proxy, slot = bare_rig.agent, bare_rig.proxy, owed(bare_rig.agent)
    replica = start("a", proxy.url, term=TERM_BELOW_TIMEOUT).add("report", slot.schedule, "unaware").supervise()
    replica.expect("started")
    proxy.faults["PUT"] = [hang]
    replica.send("close")
    time.sleep(0.3)  # close has no event for its start
    replica.ask("open", "closed")
    assert last_attempt(agent, "report")[0] == "succeeded" and "cannot record the result" not in replica.output


@thorough
@timed
@every_language
def test_a_takeover_waits_only_if_the_runner_may_have_shared_an_outage(bare_rig, start):
    agent, proxy = bare_rig.agent, bare_rig.proxy
    slot, failures, faults = owed(agent, "killed", "outage"), [], {}
    inject(proxy, faults)

    def running():
        return with_members(slot.record(), attempt=other_attempt("running", slot.at))

    def first(method, job):
        return next(request.at for request in proxy.sent(method) if job_of(request) == job)

    def fail_a_request():
        before = len(failures)
        faults["outage"] = {"POST": [lambda exchange: (failures.append(time.monotonic()), unavailable(exchange))]}
        wait_for(lambda: len(failures) > before, "a failed request")

    store_checkpoint(agent, "earlier", running())
    for job in "killed", "outage":
        assert agent.json("POST", f"/election/default/{job}", {"candidate": "test", "term": LONG_TERM})[1]["elected"]
    replica = start("a", proxy.url)
    has_checked(replica.add("earlier", slot.schedule).add("killed", slot.schedule).add("outage", slot.schedule).supervise())
    time.sleep(0.01)  # the record has milliseconds
    for job in "killed", "outage":
        assert agent.json("PUT", f"/elections/default/{job}/checkpoint", {"leader": "test", "value": running()})[0] == 200
    time.sleep(1)  # the replica would also resign during the backoff
    revoke(agent, "killed")
    has_result(agent, "succeeded", 0, 2, job="killed")
    wait_for(lambda: sent(proxy, "DELETE", "killed"), "the resignation")
    assert first("PUT", "killed") < first("DELETE", "killed")

    fail_a_request()
    revoke(agent, "outage")
    wait_for(lambda: sent(proxy, "PATCH", "outage"), "the replica to win the lease")
    fail_a_request()
    for job in "earlier", "outage":
        has_result(agent, "succeeded", 0, 2, job=job)
    assert first("DELETE", "earlier") < first("PUT", "earlier") >= first("POST", "earlier") + TAKEOVER_DELAY_S
    assert first("PUT", "outage") >= failures[-1] + TAKEOVER_DELAY_S


@thorough
@timed
@every_language
def test_a_takeover_also_waits_if_only_another_job_has_noticed_the_outage(bare_rig, start):
    """A job that waits for max_runs sends no request, and its turn comes just when the outage ends."""
    agent, proxy, slot = bare_rig.agent, bare_rig.proxy, owed(bare_rig.agent, "own", "report")
    inject(proxy, {"own": {"PUT": [forward, unavailable]}})
    assert agent.json("POST", "/election/default/report", {"candidate": "test", "term": LONG_TERM})[1]["elected"]
    replica = start("a", proxy.url, max_runs=1).add("own", slot.schedule, "unaware").add("report", slot.schedule).supervise()
    replica.expect("started")
    store_checkpoint(agent, "report", with_members(slot.record(), attempt=other_attempt("running", slot.at)))
    before_outage = time.monotonic()
    replica.send("open")
    has_result(agent, "succeeded", 0, 2)
    assert time.monotonic() >= before_outage + TAKEOVER_DELAY_S
