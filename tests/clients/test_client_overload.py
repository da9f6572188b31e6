"""A client does not add to the load of an overloaded agent."""
import pytest

from fault_proxy import forward, replace
from harness.program import wait_for
from job_scenario import has_result, inject, owed

overloaded = replace(412, '{"code":"UNAVAILABLE","message":"overloaded: the agent is short of CPU time; retry with backoff"}')
REJECTIONS = 3


@pytest.mark.repetition(quick="python")
def test_a_candidate_backs_off_and_keeps_its_connection(rig):
    ports = []

    def recording(fault):
        return lambda exchange: (ports.append(exchange.client_address[1]), fault(exchange))

    rig.proxy.faults["POST"] = [recording(fault) for fault in [overloaded] * REJECTIONS + [forward]]
    leader = rig.leader()
    assert len(ports) == REJECTIONS + 1 and len(set(ports)) == 1
    times = [request.at for request in rig.proxy.sent("POST")]
    assert all(later - earlier >= 0.09 for earlier, later in zip(times, times[1:]))
    wait_for(lambda: "overloaded" in leader.output, "the log line")


@pytest.mark.repetition(quick="python")
def test_a_job_does_not_withdraw_a_campaign_that_was_not_executed(bare_rig, start):
    slot = owed(bare_rig.agent)
    inject(bare_rig.proxy, {"report": {"POST": [overloaded]}})
    start("a", bare_rig.proxy.url).add("report", slot.schedule).supervise()
    has_result(bare_rig.agent, "succeeded")
    assert len(bare_rig.proxy.sent("POST")) >= 2
    assert not [request for request in bare_rig.proxy.sent("DELETE") if "withdraw" in request.body]
