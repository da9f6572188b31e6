"""A pod whose application has not started leaves a vacancy to other pods, for a limited time."""
import pytest

from elector import leading, pod, wait_for
from test_elector import holder

STRATEGIES = pytest.mark.parametrize("strategy", ["owner", "renew"])
DEFERS = "application has not started; leaving the lease to other pods"
GIVES_UP = "campaigning before the application has started"
STATES = {"running": {"running": {}}, "starting": {"waiting": {"reason": "PodInitializing"}}, "failing": {"waiting": {"reason": "CrashLoopBackOff"}}}


def set_state(kube, name, state, restarts=0):
    kube.put({**pod(name, initContainers=[{"name": "elector", "image": "elector", "restartPolicy": "Always"}]), "status": {
        "phase": "Running", "initContainerStatuses": [{"name": "elector", "restartCount": restarts, "state": {"running": {}}}],
        "containerStatuses": [{"name": "app", "state": STATES[state]}]}})


@pytest.fixture
def sidecar(kube, electors, clock):
    def start(name, state, restarts=0, **flags):
        set_state(kube, name, state, restarts)
        return electors(kube, name, with_pod=False, lease_duration="600s" if flags.get("strategy") == "renew" else None, **flags)
    return start


def vacate(kube, sidecar, clock, strategy):
    """Returns a starting pod's sidecar, once it has reacted to the deletion of the leader."""
    first = sidecar("first", "running", strategy=strategy)
    wait_for(first.leads, "the first leader")
    new = sidecar("new", "starting", strategy=strategy)
    wait_for(lambda: new.leader == "first", "the starting pod to follow")
    first.stop()
    kube.remove("Pod", "first")
    clock.wait_for(lambda: DEFERS in new.output or new.leads(), "a decision", step=0.2)
    assert not new.leads()
    return new


@STRATEGIES
@pytest.mark.repetition(quick="owner")
def test_a_running_pod_wins_although_it_campaigns_later(kube, sidecar, clock, strategy):
    new = vacate(kube, sidecar, clock, strategy)
    clock.advance(5, step=1)
    running = sidecar("running", "running", strategy=strategy)
    clock.wait_for(lambda: leading([new, running]) == [running] and new.leader == "running", "the running pod to lead", step=0.2)
    assert new.metric("elector_kubernetes_resources_written") == 0 and new.output.count(DEFERS) == 1


@STRATEGIES
@pytest.mark.parametrize("starts", [False, True], ids=["stuck", "starts"])
@pytest.mark.repetition(quick="stuck-renew")
def test_an_only_pod_leads_after_the_wait_or_when_its_application_starts(kube, sidecar, clock, strategy, starts):
    new = vacate(kube, sidecar, clock, strategy)
    if starts:
        set_state(kube, "new", "running")
    clock.wait_for(lambda: "this pod is the leader" in new.output, "the pod to lead", step=1)
    assert (GIVES_UP in new.output) != starts


@pytest.mark.thorough
@pytest.mark.parametrize("restarts, winner", [(0, "running"), (1, "new")])
def test_only_a_restarted_sidecar_takes_the_lease_of_a_lost_node_when_it_expires(kube, sidecar, clock, restarts, winner):
    first = sidecar("first", "running", strategy="renew")
    wait_for(first.leads, "the first leader")
    first.kill()
    kube.remove("Pod", "first")
    for name, state in ("new", "starting"), ("running", "running"):
        follower = sidecar(name, state, restarts, strategy="renew")
        wait_for(lambda: follower.leader == "first", "the pod to follow")
        clock.advance(5, step=1)
    clock.advance(560, step=10)
    clock.wait_for(lambda: holder(kube) != "first", "a successor", step=0.5)
    assert holder(kube) == winner


@pytest.mark.thorough
def test_the_replacement_of_an_evicted_owner_waits_for_the_poll_of_a_follower(kube, sidecar, clock):
    first = sidecar("first", "running")
    wait_for(first.leads, "the first leader")
    follower = sidecar("follower", "running")
    wait_for(lambda: follower.leader == "first", "the follower's first poll")
    first.stop()
    kube.put({**pod("first"), "status": {"phase": "Failed", "reason": "Evicted"}})
    new = sidecar("new", "starting")
    wait_for(lambda: DEFERS in new.output or holder(kube) != "first", "a decision")
    assert clock.wait_for(lambda: leading([follower, new]), "a successor", step=0.5) == [follower]


@pytest.mark.thorough
def test_the_wait_starts_again_if_no_pod_could_write(kube, sidecar, clock):
    new = vacate(kube, sidecar, clock, "renew")
    fault = kube.fault(verb="update", status=500)
    clock.wait_for(lambda: new.output.count(DEFERS) == 2, "the second wait", step=1)
    kube.heal()
    running = sidecar("running", "running", strategy="renew")
    assert clock.wait_for(lambda: leading([new, running]), "a leader", step=0.2) == [running] and fault.hits == 1


@pytest.mark.thorough
def test_a_403_of_a_starting_api_server_neither_warns_nor_suspends_the_checks(kube, sidecar, clock):
    leader = sidecar("leader", "running", strategy="renew")
    wait_for(leader.leads, "the leader")
    fault = kube.fault(verb="get", resource="pods", status=403, times=1)
    clock.wait_for(lambda: fault.hits, "the rejected poll", step=1)
    set_state(kube, "leader", "failing")
    clock.advance(30, step=1)
    assert not leader.leads() and "grant the service account" not in leader.output
