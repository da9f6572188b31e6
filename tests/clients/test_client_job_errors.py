"""A job that the agent rejects is reported as an error, and a store outage prolongs close by only one term."""
import pytest

from fault_proxy import FaultProxy, forward, replace, unavailable
from harness.agent import wait_for
from job_scenario import every_language, has_result, is_vacant, last_error, owed, sent
from scenario import SHORT_TERM


@every_language
@pytest.mark.repetition(quick="python")
def test_a_job_with_an_invalid_name_is_logged_as_an_error_and_other_jobs_run(bare_rig, start):
    name, slot = "x" * 300, owed(bare_rig.agent)
    replica = start("a").add(name, slot.schedule).add("report", slot.schedule).supervise()
    replica.logs("job cannot run")
    has_result(bare_rig.agent, "succeeded")
    (message,) = replica.messages
    assert "must be 1 to" in message and "must be 1 to" in last_error(replica, name)


@pytest.mark.thorough
@pytest.mark.timed
@every_language
def test_a_rejected_campaign_is_logged_once_and_repeated(bare_rig, start):
    proxy, slot = bare_rig.proxy, owed(bare_rig.agent)
    proxy.faults["POST"] += [replace(400, '{"code":"INVALID","message":"term: too long"}')] * 2
    replica = start("a", proxy.url).add("report", slot.schedule).supervise()
    replica.wait_for(lambda: replica.all("completed"), "the run", 60)
    (message,) = replica.messages
    assert "job cannot run" in message and "term: too long" in message


@pytest.mark.thorough
@pytest.mark.timed
@every_language
def test_a_job_that_two_agents_reject_is_logged_once(bare_rig, start, request):
    proxies = [FaultProxy(bare_rig.new_agent(LEASE_MAX_TERM="60s").start()) for _ in range(2)]
    for proxy in proxies:
        request.addfinalizer(proxy.kill)
    replica = start("a", ",".join(proxy.url for proxy in proxies)).add("report", "@daily").supervise()
    replica.wait_for(lambda: all(len(proxy.sent("POST")) >= 2 for proxy in proxies), "two campaigns at each agent", 60)
    replica.ask("close", "closed")
    (message,) = [line for line in replica.messages if "HTTP 400" in line]
    assert "job cannot run" in message


@pytest.mark.thorough
@pytest.mark.timed
@every_language
@pytest.mark.parametrize("outage", ["store", "writes"])
def test_close_resigns_after_giving_up_a_result_only_if_the_lease_is_still_held(bare_rig, start, outage):
    agent, proxy, slot = bare_rig.agent, bare_rig.proxy, owed(bare_rig.agent)
    replica = start("a", proxy.url, term=SHORT_TERM if outage == "store" else 2 * SHORT_TERM).add("report", slot.schedule, "unaware").supervise()
    replica.expect("started")
    proxy.default = lambda exchange: (unavailable if outage == "store" or exchange.command == "PUT" else forward)(exchange)
    if outage == "store":
        wait_for(lambda: is_vacant(agent), "the lease to expire")
    replica.send("open")
    replica.send("close")
    replica.wait_for(lambda: replica.all("closed"), "close to return", 60)
    assert "cannot record the result" in replica.output and is_vacant(agent)
    assert sent(proxy, "DELETE", "report") == (outage == "writes")
