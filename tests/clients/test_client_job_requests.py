"""A replica sends the requests that a job needs, and no others."""
import json
import queue
import threading

import pytest

from fault_proxy import delay, forward, hang, held_until, replace
from harness.agent import wait_for
from job_programs import store_checkpoint
from job_scenario import every_language, has_result, inject, other_attempt, owed, sent, with_members

pytestmark = every_language


@pytest.mark.thorough
def test_a_job_that_succeeds_elsewhere_while_it_waits_for_max_runs_does_not_campaign(bare_rig, start):
    agent, proxy, slot = bare_rig.agent, bare_rig.proxy, owed(bare_rig.agent, "first", "report", "last")
    started, has_read, may_end = (threading.Event() for _ in range(3))

    def succeed_elsewhere(exchange):
        started.wait(240)
        forward(exchange)
        store_checkpoint(agent, "report", with_members(slot.record(), attempt=other_attempt("succeeded", slot.at)))
        has_read.set()

    inject(proxy, {"events": {"GET": [hang] * 100}, "report": {"GET": [succeed_elsewhere]}, "new": {"GET": held_until(has_read)},
                   "last": {"GET": held_until(may_end)}})
    replica = start("a", proxy.url, max_runs=1).add("first", slot.schedule, "gate").add("report", slot.schedule).add("last", slot.schedule)
    replica.add("new", slot.schedule).supervise().expect("started")
    started.set()
    wait_for(lambda: sent(proxy, "DELETE", "new"), "a registration, which takes longer than it takes to queue a job")
    replica.send("open")
    may_end.set()
    has_result(agent, "succeeded", job="last")
    assert sent(proxy, "GET", "report") > 1 and sent(proxy, "POST", "report") == 0


@pytest.mark.repetition(quick="python")
def test_each_end_of_a_command_causes_a_check_and_a_run_elsewhere_is_not_an_error(bare_rig, start):
    agent, proxy, actions = bare_rig.agent, bare_rig.proxy, ["resigned", "expired", "stepped_down"]
    slot, later, events = owed(agent), owed(agent, *actions, seconds=3600), queue.Queue()
    finished = with_members(slot.record(), attempt=other_attempt("succeeded", slot.at))

    def stream(exchange):
        """Has no snapshot, which would cause a check of all jobs. The space after "data:" is optional."""
        exchange.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n")
        for action, job in iter(events.get, None):
            event = b"data:%s\n\n" % json.dumps({"action": action, "election": job, "leader": "electctl/jobs.1"}).encode()
            exchange.wfile.write(b"%x\r\n%s\r\n" % (len(event), event))
        hang(exchange)

    inject(proxy, {"events": {"GET": [stream]}, "report": {"GET": [delay(lambda: store_checkpoint(agent, "report", finished))]}})
    replica = start("a", proxy.url).add("report", slot.schedule)
    for job in actions:
        replica.add(job, later.schedule)
    replica.supervise()
    wait_for(lambda: sent(proxy, "DELETE", "report") and all(sent(proxy, "GET", job) for job in actions), "the first checks")
    for event in ("resigned", "of-another-service"), *zip(actions, actions):
        events.put(event)
    replica.wait_for(lambda: all(sent(proxy, "GET", job) > 1 for job in actions), "the second checks")
    for checks in range(2, 12):
        events.put(("resigned", "resigned"))
        replica.wait_for(lambda: sent(proxy, "GET", "resigned") > checks, "another check")
    events.put(None)
    assert sent(proxy, "GET", "expired") < 5, "one event caused a series of checks"
    replica.ask("close", "closed")
    assert replica.all("started") == [] and replica.messages == []


@pytest.mark.thorough
def test_a_forbidden_event_stream_is_not_retried_like_a_failed_one(bare_rig, start):
    proxy = bare_rig.proxy
    inject(proxy, {"events": {"GET": [replace(403, '{"code":"PERMISSION_DENIED","message":"denied"}')]}})
    replica = start("a", proxy.url).add("tick", "@every 1s").supervise()
    replica.wait_for(lambda: sent(proxy, "GET", "events") and len(replica.all("completed")) >= 2, "two runs")
    assert sent(proxy, "GET", "events") == 1
