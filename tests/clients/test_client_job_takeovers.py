"""A run that another replica has replaced blocks neither its job nor a slot of max_runs."""
import threading

import pytest

from fault_proxy import held_until, unavailable, violations
from harness.agent import wait_for
from harness.electctl import Electctl
from job_programs import LONG_TERM, checkpoint, last_attempt
from job_scenario import has_result, inject, is_vacant, last_error, lease, other_attempt, owed, revoke, sent, with_asyncio, with_members
from scenario import TERM

pytestmark = with_asyncio
REPLACED = "run was replaced but has not returned"


def take_over(agent, faults, job, attempt):
    """The host "other" wins the lease, before the runner can take it back, and stores its attempt. The result releases the runner's campaigns."""
    stored = threading.Event()
    faults.setdefault(job, {})["POST"] = held_until(stored)
    revoke(agent, job)
    assert agent.json("POST", f"/election/default/{job}", {"candidate": "other", "term": LONG_TERM})[1]["elected"]
    record = with_members(checkpoint(agent, job), attempt=attempt)
    assert agent.json("PUT", f"/elections/default/{job}/checkpoint", {"leader": "other", "value": record})[0] == 200
    return stored


def reported(replica, job):
    return [line for line in replica.messages if REPLACED in line and f"default/{job}" in line]


@pytest.mark.repetition(quick="python")
def test_a_replaced_run_gives_up_the_lease_and_stores_only_a_success_that_is_still_owed(bare_rig, start):
    agent, proxy, faults = bare_rig.agent, bare_rig.proxy, {}
    results = {"finished": "succeeded", "owed": "failed", "fails": "failed", "unread": "failed", "held": "running"}
    slot = owed(agent, *results)
    inject(proxy, faults)
    replica = start("a", proxy.url, term=TERM)
    for job in results:
        replica.add(job, slot.schedule, "ignores", attempts=2)
    replica.supervise().wait_for(lambda: len(replica.all("started")) == len(results), "the runs to start")
    faults["unread"] = {"GET": [unavailable] * 2}
    for job, result in results.items():
        may_campaign = take_over(agent, faults, job, other_attempt(result, slot.at, 2))
        if job != "held":
            revoke(agent, job)
        may_campaign.set()
    replica.wait_for(lambda: all(reported(replica, job) for job in results), "the errors")
    revoke(agent, "held")
    wait_for(lambda: all(is_vacant(agent, job) for job in results), "the resignations")
    assert REPLACED in last_error(replica, "finished")

    campaigns = {job: sent(proxy, "POST", job) for job in ("finished", "fails")}
    for job in results:
        replica.send(f"end {job} {'fail' if job == 'fails' else 'return'}")
    for job in "owed", "unread", "held":
        has_result(agent, "succeeded", 0, 1, "a", job=job)
    replica.send("end owed return")
    assert Electctl(agent).run("jobs", "run", "owed")[0] == 0
    replica.ask("close", "closed")
    assert len(replica.times("completed", "owed")) == 2
    assert all(sent(proxy, "POST", job) == count and last_attempt(agent, job)[3] == "other" for job, count in campaigns.items())
    assert all(len(reported(replica, job)) == 1 and is_vacant(agent, job) for job in results) and "cannot record" not in replica.output
    assert len(replica.all("after_run")) == len(results) + 1 and list(violations(list(proxy.requests))) == []


@pytest.mark.thorough
@pytest.mark.parametrize("action, exact_name", [("obeys", None), ("ignores", 1)])
def test_a_result_that_waits_for_another_replica_needs_no_slot(bare_rig, start, action, exact_name):
    agent, proxy, faults, slot = bare_rig.agent, bare_rig.proxy, {}, owed(bare_rig.agent, "export", "sweep")
    has_started = threading.Event()
    faults["sweep"] = {"GET": held_until(has_started)}
    inject(proxy, faults)
    replica = start("a", proxy.url, term=TERM, max_runs=1, exact_name=exact_name)
    replica.add("export", slot.schedule, action, attempts=2).add("sweep", slot.schedule).supervise().expect("started")
    has_started.set()
    take_over(agent, faults, "export", other_attempt("running", slot.at, 2)).set()
    if action == "ignores":
        replica.wait_for(lambda: reported(replica, "export"), "the error")
        assert not replica.times("started", "sweep"), "a function in progress has lost its slot"
        replica.send("end export return")
    has_result(agent, "succeeded", job="sweep")
    assert lease(agent, "export")["leader"] == "other"
    if action == "ignores":
        revoke(agent, "export")
        has_result(agent, "succeeded", 0, 1, "a", job="export")
    replica.ask("close", "closed")
    assert "cannot record" not in replica.output and list(violations(list(proxy.requests))) == []
