"""The Kubernetes store reduces its load on an API server that is overloaded or failing, and keeps its leaders."""
import pytest

from harness.agent import wait_for
from harness.bulk import elect_all
from harness.rest_calls import campaign, extend, says
from lease_agents import agents  # noqa: F401

TERM = 300000
ELECTIONS = [f"e{i}" for i in range(4)]
THROTTLING = "API server is throttling requests"


@pytest.fixture
def agent(agents, kube, clock):  # noqa: F811
    agent = agents(kube).start()
    for election in ELECTIONS:
        assert campaign(agent, election, "leader", TERM)[1]["elected"]
    return agent


def read(agent, election):
    return agent.json("GET", f"/election/{election}")


def throttle_once(agent, kube, clock, seconds):
    fault = kube.fault(verb="get", name="e0", status=429, retry_after=seconds, times=1)
    status, error = clock.call(read, agent, "e0")
    assert fault.hits == 1 and status == 412 and "Too many requests" in error["message"], error


def sent_since(kube, start):
    return {(request["verb"], request["name"]) for request in kube.requests[start:] if request["verb"] != "watch" and request["code"] != 429}


def test_only_renewals_are_sent_until_retry_after_has_passed(agent, kube, clock):
    assert not says(agent, THROTTLING)
    for episode in 1, 2:
        throttle_once(agent, kube, clock, 60)
        start = len(kube.requests)
        for _ in range(3):
            for status, error in campaign(agent, "new", "a", TERM), campaign(agent, "e1", "other", TERM), read(agent, "e2"):
                assert status == 412 and "backing off" in error["message"] and "Too many requests" in error["message"], error
            assert extend(agent, "e0", "leader", TERM)[0] == 200
            assert campaign(agent, "e1", "leader", TERM)[1]["elected"]
            clock.advance(6, step=1)
            assert agent.ready()
        assert sent_since(kube, start) == {("update", "e0"), ("update", "e1")}
        clock.advance(42, step=1)
        assert campaign(agent, f"after-{episode}", "a", TERM)[1]["elected"]
        wait_for(lambda: sum("API server accepts requests again" in line for line in agent.log) == episode, "the recovery in the log")
        assert sum(THROTTLING in line for line in agent.log) == episode


def test_a_waiting_read_does_not_delay_a_renewal(agent, kube, clock):
    def renews_before_the_read_is_retried():
        kube.heal()
        clock.advance(3, step=1)
        fault = kube.fault(verb="get", name="e0", status=429, retry_after=2)
        waiting = clock.background(read, agent, "e0")
        wait_for(lambda: fault.hits or waiting.done(), "the read")
        assert extend(agent, "e0", "leader", TERM)[0] == 200 and waiting.result()[0] == 412
        return fault.hits == 1

    # On a busy machine, the renewal can arrive after the retry.
    assert any(renews_before_the_read_is_retried() for _ in range(3))


def test_rejected_renewals_do_not_extend_a_pause_forever(agent, kube, clock):
    kube.fault(verb="update", status=429, retry_after=30)
    for _ in range(3):
        for election in ELECTIONS[:3]:
            assert clock.call(extend, agent, election, "leader", TERM)[0] == 412
        assert read(agent, "e3")[0] == 412
        clock.advance(21, step=1)
    assert clock.call(read, agent, "e3")[0] == 200


def test_a_few_rejected_renewals_do_not_delay_a_failover(agent, kube, clock):
    assert campaign(agent, "job", "crashed", 8000)[1]["elected"]
    fault = kube.fault(verb="update", name="e0", status=429, retry_after=4)
    for _ in range(5):
        clock.advance(2, step=1)
        for election in reversed(ELECTIONS):
            assert clock.call(extend, agent, election, "leader", TERM)[0] == (412 if election == "e0" else 200)
    assert fault.hits >= 5 and clock.call(campaign, agent, "job", "successor", TERM)[1].get("elected")
    assert not says(agent, THROTTLING)


def requests_under_load(agent, kube, clock, seconds):
    """In each second, every leader renews and every other candidate campaigns. Returns the number of requests to the API server."""
    start = len(kube.requests)
    calls = []
    for _ in range(seconds):
        for election in ELECTIONS:
            calls += [clock.background(extend, agent, election, "leader", TERM), clock.background(campaign, agent, election, "other", TERM)]
        clock.advance(1, step=0.25)
    clock.wait_for(lambda: all(call.done() for call in calls), "the calls")
    return len(kube.requests) - start


@pytest.mark.parametrize("fault", [
    {"status": 503},
    pytest.param({"status": 429, "retry_after": 1}, marks=pytest.mark.thorough),
    pytest.param({"status": 429}, marks=pytest.mark.thorough),
    pytest.param({"close": True}, marks=pytest.mark.thorough),
    pytest.param({"status": 500, "verb": "update"}, marks=pytest.mark.thorough),
], ids=str)
def test_a_failing_api_server_gets_no_more_requests_than_a_healthy_one(agent, kube, clock, fault):
    normal = requests_under_load(agent, kube, clock, 5)
    for _ in range(2):
        injected = kube.fault(resource="leases", **fault)
        requests_under_load(agent, kube, clock, 2)
        before = injected.hits
        total = requests_under_load(agent, kube, clock, 5)
        assert 0 < injected.hits - before < normal * 0.75
        assert total <= normal or "verb" in fault  # successful reads continue, and each failed write adds one
        kube.heal()
        assert [clock.call(extend, agent, election, "leader", TERM)[0] for election in ELECTIONS] == [200] * len(ELECTIONS)
        clock.wait_for(agent.ready, "the agent to be ready")
        assert clock.call(campaign, agent, "e0", "other", TERM)[1]["leader"] == "leader"


def test_one_failing_lease_does_not_stop_other_elections(agent, kube, clock):
    kube.fault(verb="update", name="e0", status=500)
    for election in ELECTIONS[1:]:
        status, error = clock.call(extend, agent, "e0", "leader", TERM)
        assert status == 412 and "etcdserver" in error["message"], error
        assert extend(agent, election, "leader", TERM)[0] == 200
    assert clock.call(extend, agent, "e0", "leader", TERM)[0] == 412
    assert clock.call(campaign, agent, "new", "a", TERM)[1]["elected"]


def test_a_timeout_reports_the_error_before_it(agent, kube, clock):
    """The write fails without being retried, and the read that checks its outcome gets no response."""
    kube.fault(verb="update", name="e0", status=501)
    kube.fault(verb="get", name="e0", hang=True)
    status, error = clock.call(extend, agent, "e0", "leader", TERM)
    assert status == 412 and "did not respond in time; last error: update leases" in error["message"], error


def test_a_renewal_does_not_wait_behind_the_expiries_of_other_leases(agent, kube, clock):
    count = 100
    elect_all(agent, [f"default/short-{i}" for i in range(count)], term=TERM // 3)
    fault = kube.fault(verb="update", path="/short-", hang=True)
    clock.jump(TERM // 3000 + 1)
    began = clock.monotonic()
    agent.wait_for(lambda: fault.hits > 0, "the first expiry")
    assert extend(agent, "e0", "leader", TERM)[0] == 200
    assert fault.hits <= 4 * (1 + int(clock.monotonic() - began + 1))  # four at a time, each for 1 s
    kube.heal()
    clock.wait_for(lambda: agent.metric("election_agent_leader_changes_total", reason="expired") == count, "all expiries")
