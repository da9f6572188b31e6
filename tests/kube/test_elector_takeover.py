"""The sidecar takes over from a pod that owns the Lease: with OpenShift's admission plugin, after a foreground deletion, a stall or a partition."""
import signal

import pytest

from elector import leading, pod, wait_for
from harness.program import stopwatch
from manifests import guide_objects
from test_elector import lease
from test_elector_eligibility import LEASES, PODS, set_state
from test_manifests import SETS, of_kind

ROLES = {
    "guide": lambda: guide_objects("my-app.yaml"),
    "example": SETS["sidecar"],
}
DENIED = "this pod cannot take over the lease"
STALLED = "the leader's pod cannot start"
UNVERIFIED = "cannot read the lease; not leading"
WAITING = "lease was deleted while the leader's pod is terminating"


def rules_of(source):
    return of_kind(ROLES[source](), "Role")[0]["rules"]


def evict(kube, elector):
    elector.kill()
    kube.put({**pod(elector.name), "status": {"phase": "Failed", "reason": "Evicted"}})


@pytest.fixture
def openshift(kube_servers):
    server = kube_servers(tokens={"t": "my-app"})
    server.enforces_owner_references = True
    return server


@pytest.mark.parametrize("source, strategy", [*((source, "owner") for source in ROLES), ("guide", "renew")])
def test_each_supplied_role_permits_replacing_an_evicted_leader(openshift, electors, source, strategy):
    openshift.rbac.bind("my-app", rules_of(source), "default")
    first = electors(openshift, "first", token="t", election="my-app")
    wait_for(first.leads, "the first leader")
    evict(openshift, first)
    wait_for(electors(openshift, "second", token="t", election="my-app", strategy=strategy).leads, "the failover")
    assert not openshift.asked(code=403) and not openshift.asked(verb="delete")


@pytest.mark.parametrize("source", ["guide", "example"])
def test_a_role_for_one_election_permits_deleting_only_that_lease(source):
    assert [(rule["resources"], rule["resourceNames"]) for rule in rules_of(source) if "delete" in rule["verbs"]] == [(["leases"], ["my-app"])]


def test_an_earlier_role_causes_one_warning_with_the_fix(openshift, electors, clock):
    openshift.rbac.bind("my-app", [LEASES, PODS], "default")
    first = electors(openshift, "first", token="t")
    wait_for(first.leads, "the first leader")
    second = electors(openshift, "second", token="t")
    evict(openshift, first)
    clock.wait_for(lambda: openshift.asked(verb="update", code=403) >= 3, "three attempts", step=1)
    (warning,) = (line for line in second.log if DENIED in line)
    assert '"fix":"grant the service account delete on leases' in warning and "cannot set an ownerRef" in warning
    openshift.rbac.bind("my-app", [{**LEASES, "resourceNames": ["the-election"], "verbs": ["delete"]}], "default")
    clock.wait_for(second.leads, "the failover", step=1)


@pytest.mark.parametrize("fault", [None, {"status": 503}], ids=["healthy", "unreadable pods"])
def test_after_a_foreground_deletion_followers_wait_until_the_pod_is_gone(kube_servers, electors, clock, fault):
    kube = kube_servers(kubelet_seconds=None)
    for name in "abc":
        kube.put(pod(name, nodeName="node"))
    sidecars = [electors(kube, name, with_pod=False) for name in "abc"]
    for _ in range(2):
        (leader,) = clock.wait_for(lambda: leading(sidecars), "a leader")
        clock.wait_for(lambda: all(sidecar.leader == leader.name for sidecar in sidecars), "the followers to see it")
        sidecars.remove(leader)
        leader.kill()  # It would restore the Lease.
        if fault:
            kube.fault(resource="pods", name=leader.name, times=3, **fault)
        kube.remove("Pod", leader.name, gracePeriodSeconds=60)
        kube.remove("Lease", "the-election")  # as the garbage collector does
        clock.wait_for(lambda: all(f'"pod":"{leader.name}"' in "".join(line for line in s.log if WAITING in line) for s in sidecars),
                       "the followers to log the wait", step=1)
        clock.advance(20, step=2)
        assert lease(kube) is None
        kube.remove("Pod", leader.name, gracePeriodSeconds=0)
        clock.wait_for(lambda: leading(sidecars), "the failover", 5)


@pytest.fixture
def terminating(request, kube_servers, electors):
    """The server and a leader whose pod has begun to terminate. The Role is that of nais/elector."""
    kube = kube_servers(kubelet_seconds=None, tokens={"t": "my-app"})
    kube.rbac.bind("my-app", [{**LEASES, "verbs": ["get", "list", "watch", "create"]}, PODS], "default")
    kube.put(pod("old", nodeName="node"))
    old = electors(kube, "old", token="t", with_pod=False)
    wait_for(old.leads, "the first leader")
    kube.remove("Pod", "old", gracePeriodSeconds=getattr(request, "param", 600))
    return kube, old


def test_a_sidecar_that_starts_during_a_foreground_deletion_waits_until_the_pod_is_gone(clock, terminating, electors):
    kube, old = terminating
    kube.remove("Lease", "the-election")  # as the garbage collector does
    wait_for(lambda: lease(kube), "the restored Lease")
    new = electors(kube, "new", token="t")
    wait_for(lambda: new.leader == "old", "the new sidecar to follow")
    clock.advance(40, step=2)
    assert not leading([old, new])
    kube.remove("Pod", "old", gracePeriodSeconds=0)
    clock.wait_for(new.leads, "the failover", 5)


@pytest.mark.parametrize("terminating", [1], indirect=True)
def test_an_operator_can_delete_the_lease_of_a_pod_that_outlasts_its_grace_period(clock, terminating, electors):
    kube, old = terminating
    new = electors(kube, "new", token="t")
    wait_for(lambda: new.leader == "old", "the new sidecar to follow")
    clock.advance(50, step=2)
    kube.remove("Lease", "the-election")
    clock.wait_for(new.leads, "the failover", 60)
    assert not old.leads()


@pytest.mark.timed
def test_an_owner_stays_after_sigterm_because_its_lease_may_be_deleted_next(terminating):
    kube, old = terminating
    elapsed_ms = stopwatch()
    old.stop()
    assert elapsed_ms() >= 900


def test_an_owner_restores_a_lease_that_is_deleted_together_with_sigterm(terminating):
    kube, old = terminating
    kube.fault(verb="create", resource="leases", status=503, times=1)
    old.pause()
    old.signal(signal.SIGTERM)
    kube.remove("Lease", "the-election")
    old.go_on()
    assert old.ended() == 0 and lease(kube)["spec"]["holderIdentity"] == "old"


def test_an_owner_exits_immediately_if_its_pod_has_been_terminating_for_a_while(clock, terminating):
    kube, old = terminating
    reads = kube.asked(verb="get", resource="pods")
    clock.wait_for(lambda: kube.asked(verb="get", resource="pods") > reads + 1, "two polls of the pod", step=1)
    old.signal(signal.SIGTERM)
    wait_for(lambda: "shutting down" in old.output, "the signal")
    kube.remove("Lease", "the-election")
    assert old.ended() == 0 and lease(kube) is None


@pytest.fixture
def owners(openshift, electors):
    """owners(rules) returns a leader and a follower with these permissions."""
    def start(rules):
        openshift.rbac.bind("my-app", rules, "default")
        first = electors(openshift, "first", token="t", election="my-app")
        wait_for(first.leads, "the first leader")
        second = electors(openshift, "second", token="t", election="my-app")
        wait_for(lambda: second.leader == "first", "the follower")
        return first, second
    return start


@pytest.mark.parametrize("may_update", [True, False], ids=["permitted", "forbidden"])
def test_after_a_stalled_owner_starts_again_both_pods_agree_on_the_leader(openshift, electors, owners, clock, may_update):
    first, second = owners(rules_of("example") if may_update else [{**LEASES, "verbs": ["get", "list", "watch", "create"]}, PODS])
    first.kill()
    set_state(openshift, "first", app="PodInitializing")
    clock.wait_for(lambda: STALLED in second.output and second.leader == ("second" if may_update else ""), "the takeover", 120, step=2)
    set_state(openshift, "first", app=None)
    first = electors(openshift, "first", token="t", election="my-app", with_pod=False)
    clock.wait_for(lambda: first.leader == second.leader == ("second" if may_update else "first"), "both to report the leader", step=2)
    assert first.metric("elector_elections_won") == (0 if may_update else 1)


def test_a_running_owner_that_appears_stalled_steps_down_before_the_takeover(openshift, owners, clock):
    first, second = owners(rules_of("example"))
    set_state(openshift, "first", app="ContainerCreating")
    clock.wait_for(lambda: leading([first, second]) == [second] and "pod status shows no running container" in first.output, "the failover", step=1)
    assert STALLED not in second.output and not first.metric("elector_is_eligible")
    set_state(openshift, "first", app=None)
    clock.wait_for(lambda: first.metric("elector_is_eligible"), "the recovery", step=1)


@pytest.mark.parametrize("fault", [{"hang": True}, {"status": 401}], ids=["silent", "rejected"])
def test_a_partitioned_owner_stops_before_its_successor_leads(kube_servers, electors, clock, fault):
    kube = kube_servers(kubelet_seconds=None, tokens={name: name for name in "abc"})
    for name in "abc":
        kube.put(pod(name, nodeName="node"))
    sidecars = [electors(kube, name, token=name, with_pod=False) for name in "abc"]
    for _ in range(2):
        (leader,) = clock.wait_for(lambda: leading(sidecars), "a leader")
        assert UNVERIFIED not in leader.output
        kube.fault(user=leader.name, **fault)
        kube.end_watches()
        kube.remove("Pod", leader.name, gracePeriodSeconds=1)
        clock.wait_for(lambda old=leader: leading(sidecars) not in ([], [old]), "the takeover", 120, step=1)
        assert leader.get("/leader")[0] == 503
        wait_for(lambda old=leader: UNVERIFIED in old.output, "the warning")
