"""The sidecar replaces nais/elector with that program's Role and arguments, and can be rolled back."""
import socket

import pytest

from elector import Subscriber, leading, wait_for
from test_elector import holder, lease
from test_elector_eligibility import FAILING, LEASES, PODS, USER, set_state, sidecar  # noqa: F401

NAIS_LEASES = {**LEASES, "verbs": ["get", "list", "watch", "create"]}
NOT_PERMITTED = "failover is not permitted"
HEALTHY = {"app": None, "logs": None, "elector": None}
FAILING_HELPER = {**HEALTHY, "logs": "CrashLoopBackOff"}


@pytest.fixture
def kube(kube_servers):
    server = kube_servers(tokens={"t": USER})
    server.rbac.bind(USER, [NAIS_LEASES, PODS], "default")
    return server


def grant_update(kube):
    kube.rbac.bind(USER, [LEASES], "default")


def test_without_update_a_failing_helper_does_not_interrupt_the_leader(kube, sidecar, clock):  # noqa: F811
    first = sidecar("first", HEALTHY)
    wait_for(first.leads, "the first pod to lead")
    second = sidecar("second", HEALTHY)
    subscriber = Subscriber(first)
    kube.fault(verb="update", status=504, times=1)  # an unknown outcome must not end the leadership either
    for failure in 1, 2:
        set_state(kube, "first", **FAILING_HELPER)
        clock.wait_for(lambda: first.output.count(NOT_PERMITTED) == failure, "the warning", 60, step=1)
        clock.advance(22, step=2)
        assert leading([first, second]) == [first] and first.metric("elector_is_eligible") == 0
        set_state(kube, "first", **HEALTHY)
        clock.wait_for(lambda: first.metric("elector_is_eligible"), "the recovery", step=1)
    assert subscriber.names == ["first"] and first.output.count(NOT_PERMITTED) == 2 and NOT_PERMITTED not in second.output
    subscriber.close()
    set_state(kube, "first", **FAILING_HELPER)
    clock.wait_for(lambda: first.output.count(NOT_PERMITTED) == 3, "the warning", step=1)
    grant_update(kube)
    clock.wait_for(lambda: leading([first, second]) == [second], "the failover", step=1)


def test_without_update_a_pod_with_a_failing_helper_is_the_last_choice(kube, sidecar, clock):  # noqa: F811
    first = sidecar("first", HEALTHY)
    wait_for(first.leads, "the first pod to lead")
    crashing = sidecar("crashing", {"app": "CrashLoopBackOff", "elector": None})
    selected = sidecar("selected", {**HEALTHY, "app": "CrashLoopBackOff"}, container="app")
    degraded = sidecar("degraded", FAILING_HELPER)
    wait_for(lambda: all(FAILING in e.output for e in (crashing, selected, degraded)), "the pods to be read")
    healthy = sidecar("healthy", HEALTHY)
    for leader, successor in (first, healthy), (healthy, degraded):
        leader.stop()
        kube.remove("Pod", leader.name)
        clock.wait_for(successor.leads, f"the {successor.name} pod to lead", step=1)
    degraded.stop()
    kube.remove("Pod", "degraded")
    clock.advance(24, step=2)
    assert lease(kube) is None


def test_with_update_a_pod_with_a_failing_container_does_not_campaign(kube, sidecar, clock):  # noqa: F811
    grant_update(kube)
    elector = sidecar("pod-0", FAILING_HELPER)
    clock.wait_for(lambda: kube.asked(verb="update", code=409) >= 2, "two checks of the permission", 60, step=1)
    assert lease(kube) is None and NOT_PERMITTED not in elector.output


def test_a_released_lease_has_an_empty_holder_and_is_deleted_with_its_pod(kube, sidecar, clock):  # noqa: F811
    grant_update(kube)
    elector = sidecar("pod-0", {"app": None})
    wait_for(elector.leads, "the pod to lead")
    set_state(kube, "pod-0", app="CrashLoopBackOff")
    clock.wait_for(lambda: holder(kube) == "", "the release", step=1)
    assert lease(kube)["spec"]["holderIdentity"] == ""
    elector.stop()
    restarted = sidecar("pod-0", {"app": "CrashLoopBackOff"})
    wait_for(lambda: FAILING in restarted.output or restarted.leads(), "a decision")
    assert holder(kube) == "", "owning a released Lease gives a failing application no grace period"
    kube.remove("Pod", "pod-0")
    wait_for(lambda: lease(kube) is None, "the Lease to be deleted")


def test_a_lease_released_on_sigterm_has_an_empty_holder(kube, sidecar):  # noqa: F811
    grant_update(kube)
    elector = sidecar("pod-0", {"app": None}, strategy="renew")
    wait_for(elector.leads, "the pod to lead")
    elector.stop()
    assert lease(kube)["spec"]["holderIdentity"] == ""


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


def test_the_ipv4_wildcard_address_serves_every_family_of_the_host(sidecar):  # noqa: F811
    elector = sidecar("pod-0", {"app": None}, http="0.0.0.0:0", probe_address="0.0.0.0:0", metrics_address="0.0.0.0:0")
    for host in ["127.0.0.1", "::1"] if has_ipv6() else ["127.0.0.1"]:
        for port in elector.ports.values():
            socket.create_connection((host, port), timeout=10).close()


@pytest.mark.thorough
def test_without_update_an_owner_that_appeared_stalled_leads_again(kube, sidecar, clock):  # noqa: F811
    first = sidecar("first", HEALTHY)
    wait_for(first.leads, "the first pod to lead")
    second = sidecar("second", HEALTHY)
    set_state(kube, "first", app="ContainerCreating")
    clock.wait_for(lambda: "the leader's pod cannot start" in second.output, "the attempted takeover", 120, step=2)
    set_state(kube, "first", **HEALTHY)
    clock.wait_for(lambda: first.leader == second.leader == "first", "both to report the leader", step=2)
    assert second.metric("elector_elections_won") == 0
