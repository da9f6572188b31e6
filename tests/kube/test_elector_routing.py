"""GET /leader and --service."""
import copy
import json

import pytest

import apiserver
from elector import Elector, leading, one_leads, pod, wait_for
from harness.agent import VARIANT
from manifests import guide_objects
from test_elector import run
from test_elector_eligibility import assert_release_is_delayed

USER = "system:serviceaccount:default:my-app"
LABEL = "election-agent/pod-uid"
APP = {"app": "my-app"}
SERVICE = "my-app-leader"


@pytest.fixture
def rules():
    """The permissions that the guide grants."""
    objects = [*guide_objects("my-app.yaml"), *guide_objects("leader-service.yaml")]
    return [rule for o in objects if o["kind"] == "Role" for rule in o["rules"]]


@pytest.fixture
def kube(kube_servers, rules):
    server = kube_servers(tokens={"t": USER})
    server.rbac.bind(USER, rules, "default")
    return server


@pytest.fixture
def sidecar(kube, electors):
    def start(name, ready=True, **flags):
        put_pod(kube, name, ready)
        return electors(kube, name, token="t", with_pod=False, **{"election": "my-app", "service": SERVICE, "lease_duration": "60s", **flags})
    return start


def put_pod(kube, name, ready=True, labels=None):
    """Creates or updates a running pod. With ready=None, the kubelet has not reported a status yet."""
    current = kube.get("Pod", name) or {"metadata": {"labels": APP}}
    condition = {"type": "Ready", "status": str(ready), **({} if ready else {"message": "containers with unready status: [app]"})}
    status = {"phase": "Running", "conditions": [{"type": "PodScheduled", "status": "True"}, condition],
              "containerStatuses": [{"name": "app", "ready": ready, "state": {"running": {}}}]}
    kube.put({**pod(name), "metadata": {"name": name, "labels": labels or current["metadata"]["labels"]},
              "status": {"phase": "Pending"} if ready is None else status})


def put_service(kube, selector=None):
    kube.put({"kind": "Service", "metadata": {"name": SERVICE}, "spec": {"ports": [{"port": 80}], **({"selector": selector} if selector else {})}})


def selector(kube):
    return kube.get("Service", SERVICE)["spec"].get("selector")


def selected(kube, electors):
    wanted = selector(kube)
    pods = filter(None, (kube.get("Pod", elector.name) for elector in electors))
    return [p["metadata"]["name"] for p in pods if wanted and wanted.items() <= p["metadata"]["labels"].items()]


def warnings(elector):
    """Omits warnings about pauses and timeouts, which a busy machine can cause."""
    lines = (json.loads(line) for line in list(elector.log) if line.startswith("{"))
    return [line for line in lines if line["level"] == "warning" and line["part"] in ("health", "service")]


def hand_over(kube, leader):
    leader.stop()
    kube.remove("Pod", leader.name)


@pytest.mark.parametrize("strategy", ["owner", "renew"])
def test_the_service_and_the_leader_endpoint_follow_the_leader(kube, sidecar, strategy):
    put_service(kube)
    running = [sidecar(f"pod-{i}", strategy=strategy) for i in range(3)]
    for _ in range(2):
        leader = one_leads(running)
        wait_for(lambda name=leader.name: selected(kube, running) == [name], "the Service to select the leader")
        for elector in running:
            assert [elector.get("/leader", pages)[0] for pages in ("leader", "probes")] == [200 if elector is leader else 503] * 2
        hand_over(kube, leader)
        running.remove(leader)
    assert kube.get("Service", SERVICE)["spec"]["ports"] == [{"port": 80}]
    # A read of the pod that overlaps its first patch can cause a second one.
    assert kube.asked(verb="patch", resource="pods") <= 6 and not any(request["code"] == 403 for request in kube.requests)


@pytest.mark.parametrize("strategy, ready", [("owner", False), ("renew", None)])
def test_a_pod_that_is_not_ready_does_not_campaign(kube, sidecar, strategy, ready):
    put_service(kube)
    new = sidecar("new", ready, strategy=strategy, container="app")
    wait_for(lambda: "pod is not ready" in new.output or new.leads(), "a decision")
    assert kube.get("Lease", "my-app") is None and new.metric("elector_is_eligible") == 0
    old = sidecar("old", strategy=strategy)
    wait_for(lambda: selected(kube, [new, old]) == ["old"] and new.leader == "old", "the Service to select the ready pod")
    assert not warnings(new) + warnings(old)


@pytest.mark.parametrize("strategy", ["owner", "renew"])
def test_the_sidecar_becomes_ready_before_the_first_election(kube, sidecar, clock, strategy):
    """The pod's readiness includes the sidecar's, so a sidecar that waited for a leader would prevent the election."""
    elector = sidecar("pod-0", False, strategy=strategy)
    wait_for(lambda: elector.get("/readyz", "probes")[0] == 200 and "pod is not ready" in elector.output, "the sidecar to be ready")
    put_pod(kube, "pod-0")
    clock.wait_for(elector.leads, "the ready pod to lead")


@pytest.mark.parametrize("strategy", ["owner", "renew"])
@pytest.mark.repetition(quick="renew")
def test_a_leader_that_is_no_longer_ready_is_replaced(kube, sidecar, clock, strategy):
    put_service(kube)
    two = [sidecar(f"pod-{i}", strategy=strategy) for i in range(2)]
    for _ in range(2):
        leader = one_leads(two)
        (other,) = set(two) - {leader}
        put_pod(kube, other.name)
        put_pod(kube, leader.name, False)
        assert_release_is_delayed(clock, leader, other)
        clock.wait_for(lambda e=other: leading(two) == [e] and selected(kube, two) == [e.name], "the failover", step=1)
        wait_for(lambda e=leader: "releasing the lease" in e.output and "unready status: [app]" in e.output, "the warning")


def test_a_pod_does_not_campaign_while_its_readiness_is_unknown(kube, sidecar, clock):
    kube.fault(resource="pods", status=500)
    elector = sidecar("pod-0", strategy="renew")
    clock.wait_for(lambda: "cannot check whether this pod is ready" in elector.output or elector.leads(), "a decision")
    assert kube.get("Lease", "my-app") is None
    kube.heal()
    clock.wait_for(elector.leads, "the pod to lead")


@pytest.mark.parametrize("strategy", ["owner", "renew"])
def test_readiness_is_ignored_without_a_service(sidecar, strategy):
    wait_for(sidecar("pod-0", False, strategy=strategy, service=None).leads, "the pod to lead")


def test_routing_follows_changes_of_the_leaders_labels(kube, sidecar, clock):
    put_service(kube, APP)
    elector = sidecar("pod-0")
    label = {LABEL: kube.get("Pod", "pod-0")["metadata"]["uid"]}
    wait_for(lambda: selector(kube) == {**APP, **label}, "the Service to select the leader")
    for labels in (APP, label):
        put_pod(kube, "pod-0", labels=labels)
        clock.wait_for(lambda: selected(kube, [elector]), f"the repair after the labels became {labels}")
    assert selector(kube) == label


def test_two_elections_on_one_service_are_reported(kube, rules, sidecar, clock):
    rules[0]["resourceNames"].append("canary")
    put_service(kube)
    main, canary = sidecar("main"), sidecar("canary-0", election="canary")
    clock.wait_for(lambda: '"other_election":"canary"' in main.output and '"other_election":"my-app"' in canary.output, "both warnings", step=0.3)
    canary.stop()
    routed = main.output.count("Service selects this pod")
    clock.wait_for(lambda: main.output.count("Service selects this pod") > routed and selected(kube, [main]), "the recovery", step=5)
    assert "changed by another client" not in main.output + canary.output


def test_a_renamed_election_takes_over_the_service_without_a_warning(kube, sidecar):
    kube.put({"kind": "Service", "metadata": {"name": SERVICE, "annotations": {"election-agent/election": "former", "own": "kept"}},
              "spec": {"selector": {LABEL: "gone"}}})
    elector = sidecar("pod-0")
    wait_for(lambda: "Service selects this pod" in elector.output, "the Service to select the leader")
    assert kube.get("Service", SERVICE)["metadata"]["annotations"] == {"election-agent/election": "my-app", "own": "kept"}
    assert not warnings(elector)


def test_a_selector_that_is_reset_is_repaired(kube, sidecar, clock):
    put_service(kube, APP)
    two = [sidecar(f"pod-{i}") for i in range(2)]
    leader = one_leads(two)
    label = {LABEL: kube.get("Pod", leader.name)["metadata"]["uid"]}
    wait_for(lambda: selector(kube) == {**APP, **label}, "the label to be added to the selector")
    for reset, repaired in ((APP, {**APP, **label}), (None, label), ({"app": "other", LABEL: "none"}, label)):
        put_service(kube, reset)
        clock.wait_for(lambda wanted=repaired: selector(kube) == wanted, f"the repair of {reset}")


def test_a_write_is_conditional_on_the_version_that_the_leader_saw(kube, sidecar):
    """A former leader's delayed write must not replace the selector of its successor."""
    put_service(kube)
    patch, successor = kube.store.patch, {LABEL: "successor"}

    def overtaken(resource, *arguments):
        if resource.kind == "Service":
            kube.put({"kind": "Lease", "metadata": {"name": "my-app"}, "spec": {"holderIdentity": "successor"}})
            put_service(kube)  # so that the version also changes before a retry
            put_service(kube, successor)
        return patch(resource, *arguments)

    kube.put(pod("successor"))
    kube.store.patch = overtaken
    elector = sidecar("pod-0")
    codes = wait_for(lambda: [r["code"] for r in kube.requests if (r["verb"], r["resource"]) == ("patch", "services") and r["code"]], "the write")
    assert codes[0] == 409
    wait_for(lambda: elector.leader == "successor" and selector(kube) == successor, "the former leader to follow")


def test_a_missing_service_is_reported_and_used_once_it_exists(kube, sidecar, clock):
    elector = sidecar("pod-0")
    wait_for(lambda: "create the Service in the pod's namespace" in elector.output, "the warning")
    assert elector.leads()
    put_service(kube)
    clock.wait_for(lambda: "Service selects this pod" in elector.output, "the recovery")
    assert selected(kube, [elector]) == ["pod-0"]


@pytest.mark.parametrize("resource, verb, fix", [
    ("pods", "patch", "get and patch on pods"),
    ("services", "list", "list, watch and patch on this Service"),
    ("services", "patch", "list, watch and patch on this Service")])
def test_a_missing_permission_is_reported_with_the_fix(kube, rules, sidecar, clock, resource, verb, fix):
    complete = copy.deepcopy(rules)
    next(rule for rule in rules if rule["resources"] == [resource] and verb in rule["verbs"])["verbs"].remove(verb)
    put_service(kube, APP)
    elector = sidecar("pod-0")
    wait_for(lambda: elector.leads() and f"grant the service account {fix}" in elector.output, "leadership and a warning")
    assert selector(kube) == APP
    rules[:] = complete
    clock.wait_for(lambda: LABEL in selector(kube), "the recovery")


def test_service_requires_the_kubernetes_backend():
    result = run("--backend=agent", "--agent=127.0.0.1:1", "--election=e", "--service=s")
    assert result.returncode == 78 and "require --backend=kubernetes" in result.stderr


@pytest.mark.skipif(VARIANT != "release", reason="sanitizers need more memory")
def test_a_routing_leader_uses_at_most_3_mib_over_tls(kube_servers, pki, tmp_path):
    kube = kube_servers(cert=pki / "server.crt", key=pki / "server.key", tokens={"t": USER})
    put_pod(kube, "pod-0")
    config = tmp_path / "config"
    config.write_text(json.dumps(apiserver.kubeconfig(kube, "t", str(pki / "ca.crt"))))
    elector = Elector(tmp_path / "elector", "pod-0", config, strategy="renew", service=SERVICE).start()
    try:
        for _ in range(2):
            put_service(kube)
            wait_for(lambda: selector(kube), "the Service to select the leader")
        print(f"RssAnon: {elector.memory_kib()} KiB")
        assert elector.memory_kib() <= 3 * 1024
    finally:
        elector.stop()
