"""Retries back off while the API server serves reads but fails all writes, as with a full etcd or a broken admission webhook."""
import pytest

from elector import leading, one_leads, wait_for
from harness.bulk import elect_all
from harness.rest_calls import campaign
from lease_agents import agents  # noqa: F401
from test_elector_routing import SERVICE, put_pod, put_service, selected

FAILURES = pytest.mark.parametrize("status", [500, 400, 403, 404, 409])
SECONDS = 10


def fail_writes(kube, resource, status):
    return [kube.fault(verb=verb, resource=resource, status=status) for verb in ("create", "update", "patch")]


def writes_per_second(clock, faults):
    """Measures once the backoff has reached its limit."""
    clock.advance(SECONDS, step=0.5)
    before, began = sum(fault.hits for fault in faults), clock.monotonic()
    clock.advance(SECONDS, step=0.2)
    return (sum(fault.hits for fault in faults) - before) / (clock.monotonic() - began)


@FAILURES
@pytest.mark.parametrize("strategy", ["renew", "owner"])
@pytest.mark.repetition(quick="owner-500")
def test_sidecars_back_off_and_log_the_failure_and_the_recovery_once(kube, electors, clock, strategy, status):
    faults = fail_writes(kube, "leases", status)
    sidecars = [electors(kube, name, strategy=strategy) for name in "ab"]
    assert 0 < writes_per_second(clock, faults) < 1.2 * len(sidecars)
    assert not any("available again" in sidecar.output for sidecar in sidecars)
    kube.heal()
    clock.wait_for(lambda: leading(sidecars), "a leader", step=0.5)
    one_leads(sidecars)
    for sidecar in sidecars if status != 409 else []:
        wait_for(lambda: "API server is available again" in sidecar.output, "the recovery in the log")
        assert [sidecar.output.count(text) for text in ("request to API server failed", "available again")] == [1, 1]


@FAILURES
@pytest.mark.parametrize("resource", ["services", "pods"])
@pytest.mark.thorough
def test_the_routing_of_a_service_backs_off(kube, electors, clock, resource, status):
    faults = fail_writes(kube, resource, status)
    put_pod(kube, "a")
    put_service(kube)
    sidecar = electors(kube, "a", with_pod=False, service=SERVICE)
    assert 0 < writes_per_second(clock, faults) < 0.7
    assert sidecar.output.count("cannot route the Service") <= 1
    kube.heal()
    clock.wait_for(lambda: selected(kube, [sidecar]) == ["a"], "the selector", step=0.5)


@FAILURES
@pytest.mark.thorough
def test_the_store_backs_off_with_a_waiting_candidate_and_an_expired_lease(kube, agents, clock, status):  # noqa: F811
    agent = agents(kube).start()
    for election in "awaited", "abandoned":
        assert campaign(agent, election, "crashed", 4000)[1]["elected"]
    waiting = clock.background(agent.json, "POST", "/election/awaited", {"candidate": "next", "term": 60000, "wait": 28000})
    faults = fail_writes(kube, "leases", status)
    assert 0 < writes_per_second(clock, faults) < 8  # two elections, their messages and the permission check
    kube.heal()
    clock.wait_for(waiting.done, "the campaign", step=0.5)
    clock.wait_for(lambda: clock.call(campaign, agent, "awaited", "next", 60000)[1].get("elected"), "a leader", step=0.5)


@pytest.mark.parametrize("status", [500, 400, 403])
@pytest.mark.thorough
def test_many_expired_leases_cause_fewer_writes_than_their_renewals_did(kube, agents, clock, status):  # noqa: F811
    agent, count, term_s = agents(kube).start(), 60, 15
    elect_all(agent, [f"default/e{i}" for i in range(count)], term=term_s * 1000)
    faults = fail_writes(kube, "leases", status)
    clock.advance(term_s, step=1)
    assert 0 < writes_per_second(clock, faults) < count / (term_s / 3)
    kube.heal()
    assert clock.call(campaign, agent, "e0", "next", 60000)[1]["elected"]
    clock.wait_for(lambda: agent.metric("election_agent_leader_changes_total", reason="expired") == count, "all expiries", step=1)
