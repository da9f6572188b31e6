"""Only a pod whose application can work leads. The sidecars have the permissions of the build 3 example unless a test says otherwise."""
import pytest

from elector import Subscriber, leading, one_leads, pod, wait_for
from harness.agent import free_port
from harness.previous import PREVIOUS, released
from test_elector import holder, lease

USER = "system:serviceaccount:default:my-app"
LEASES = {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["get", "list", "watch", "create", "update"]}
PODS = {"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}
FAILING = "application container is failing"
STRATEGIES = pytest.mark.parametrize("strategy", ["owner", "renew"])


@pytest.fixture
def kube(kube_servers):
    server = kube_servers(tokens={"t": USER})
    server.rbac.bind(USER, [LEASES, PODS], "default")
    return server


def set_state(kube, name, **waiting):
    """Reports the pod as a kubelet does. waiting: container=reason, or container=None for a running one."""
    statuses = [{"name": container, "restartCount": 0, "state": {"waiting": {"reason": reason}} if reason else {"running": {}}}
                for container, reason in waiting.items()]
    kube.put({**pod(name, containers=[{"name": container, "image": "app"} for container in waiting]),
              "status": {"phase": "Running", "containerStatuses": statuses}})


@pytest.fixture
def sidecar(kube, electors):
    def start(name, containers, **flags):
        set_state(kube, name, **containers)
        return electors(kube, name, token="t", with_pod=False, **flags)
    return start


@STRATEGIES
def test_a_pod_with_a_failing_application_does_not_campaign_and_reports_why(kube, sidecar, strategy):
    broken = sidecar("broken", {"app": "ImagePullBackOff"}, strategy=strategy)
    warning = wait_for(lambda: next((line for line in broken.log if FAILING in line), None), "the warning")
    assert '"container":"app"' in warning and '"reason":"ImagePullBackOff"' in warning
    assert broken.metric("elector_is_eligible") == 0 and lease(kube) is None
    starting = sidecar("starting", {"app": "PodInitializing"}, strategy=strategy)
    wait_for(lambda: starting.leads() and broken.leader == "starting", "the starting pod to lead")
    assert broken.metric("elector_kubernetes_resources_written") == 0 and starting.metric("elector_is_eligible") == 1
    assert not any(request["code"] == 403 for request in kube.requests)


@STRATEGIES
def test_a_follower_that_failed_after_its_start_does_not_take_over(kube, sidecar, strategy):
    kube.put(pod("other"))
    kube.put({"kind": "Lease", "metadata": {"name": "the-election"}, "spec": {"holderIdentity": "other"}})
    follower = sidecar("follower", {"app": "PodInitializing"}, strategy=strategy)
    wait_for(lambda: follower.leader == "other", "the follower to see the leader")
    set_state(kube, "follower", app="CreateContainerConfigError")
    kube.remove("Lease", "the-election")
    wait_for(lambda: FAILING in follower.output or follower.leads(), "a decision")
    assert lease(kube) is None


@pytest.mark.parametrize("strategy, release", [("owner", None), ("renew", None), pytest.param("owner", PREVIOUS, marks=pytest.mark.thorough)])
def test_a_leader_in_a_crash_loop_steps_down_and_campaigns_again_after_recovery(kube, sidecar, clock, strategy, release):
    successor = {"program": released("elector", release)} if release else {}
    first = sidecar("first", {"app": None}, strategy=strategy)
    wait_for(first.leads, "the first pod to lead")
    second = sidecar("second", {"app": None}, strategy=strategy, **successor)
    subscriber = Subscriber(first)
    wait_for(lambda: subscriber.names, "the subscription")
    set_state(kube, "first", app="CrashLoopBackOff")
    clock.wait_for(lambda: leading([first, second]) == [second] and subscriber.names[-1:] == ["second"], "the failover", step=1)
    assert subscriber.names[:2] == ["first", ""] and FAILING in first.output
    subscriber.close()
    set_state(kube, "first", app=None)
    clock.wait_for(lambda: first.metric("elector_is_eligible"), "the recovery")
    assert holder(kube) == "second"
    second.stop()
    kube.remove("Pod", "second")
    clock.wait_for(first.leads, "the recovered pod to lead")
    assert not any(request["code"] == 403 for request in kube.requests)


def assert_release_is_delayed(clock, leader, follower):
    """Call this when the leader's pod has begun to fail."""
    clock.wait_for(lambda: not leader.leads(), "the leader to step down", step=0.5)
    clock.advance(7, step=1)
    assert leading([leader, follower]) == []
    clock.wait_for(follower.leads, "the failover", 5)


@STRATEGIES
def test_a_unit_of_work_can_finish_after_another_container_has_failed(kube, sidecar, clock, strategy):
    two = [sidecar(name, {"app": None, "logs": None}, strategy=strategy) for name in "ab"]
    for _ in range(2):
        leader = one_leads(two)
        (follower,) = set(two) - {leader}
        set_state(kube, follower.name, app=None, logs=None)
        set_state(kube, leader.name, app=None, logs="CrashLoopBackOff")
        assert_release_is_delayed(clock, leader, follower)


@STRATEGIES
@pytest.mark.parametrize("logs, container", [("CrashLoopBackOff", None), (None, "app")], ids=["all failing", "container"])
def test_the_release_is_immediate_if_the_application_cannot_be_working(kube, sidecar, clock, strategy, logs, container):
    leader = sidecar("a", {"app": None, "logs": None}, strategy=strategy, container=container)
    wait_for(leader.leads, "the pod to lead")
    set_state(kube, "a", app="CrashLoopBackOff", logs=logs)
    clock.wait_for(lambda: not leader.leads(), "the leader to step down", step=1)
    wait_for(lambda: not holder(kube), "the release", 5)


def test_container_limits_the_check_to_one_container(sidecar):
    elector = sidecar("pod-0", {"app": None, "logs": "CrashLoopBackOff"}, container="app")
    wait_for(elector.leads, "the pod to lead")


def test_renew_leads_without_permission_on_pods_and_names_the_fix(kube, sidecar):
    kube.rbac.clear()
    kube.rbac.bind(USER, [LEASES], "default")
    elector = sidecar("pod-0", {"app": None}, strategy="renew")
    wait_for(lambda: elector.leads() and "grant the service account get on pods" in elector.output, "leadership and a warning")


def test_a_hanging_read_of_the_pod_does_not_delay_renewals(kube, sidecar, clock):
    kube.fault(resource="pods", hang=True)
    elector = sidecar("pod-0", {"app": None}, strategy="renew", lease_duration="4s")
    clock.wait_for(lambda: kube.asked(verb="update", resource="leases") >= 6, "renewals during the first poll", step=0.2)
    assert elector.leads() and elector.metric("elector_elections_lost") == 0


@pytest.mark.parametrize("cause", ["status 403", "refused", "No such file", "last modified"])
@pytest.mark.repetition(quick="file")
def test_a_health_check_that_never_passes_is_logged_with_its_cause(kube, sidecar, clock, tmp_path, cause):
    (tmp_path / "old").touch()
    clock.jump(3600)
    flags = {"status 403": {"health_url": kube.url + "/api/v1/namespaces/default/pods/a"}, "refused": {"health_url": f"http://127.0.0.1:{free_port()}/"},
             "No such file": {"health_file": tmp_path / "missing"}, "last modified": {"health_file": tmp_path / "old"}}[cause]
    elector = sidecar("pod-0", {"app": None}, strategy="renew", **flags)
    clock.wait_for(lambda: "application is unhealthy" in elector.output, "the warning", 180, step=0.5)
    notice, warning = (line for line in elector.log if '"part":"health"' in line)
    assert "has not passed yet" in notice and cause in notice
    assert '"level":"warn' in warning and cause in warning
