"""GET /leader and --service."""
import copy
import json

import pytest
import yaml

import apiserver
from elector import Elector, one_leads, pod, wait_for
from harness.agent import VARIANT
from manifests import DEPLOY, guide_objects
from test_elector import run

USER = "system:serviceaccount:default:my-app"
LABEL = "election-agent/pod-uid"
APP = {"app": "my-app"}
SERVICE = "my-app-leader"


@pytest.fixture
def rules():
    """The permissions of the kustomize component, and those that the guide adds."""
    objects = [*yaml.safe_load_all((DEPLOY / "kustomize/components/elector/rbac.yaml").read_text()), *guide_objects("leader-service.yaml")]
    return [rule for o in objects if o["kind"] == "Role" for rule in o["rules"]]


@pytest.fixture
def kube(kube_servers, rules):
    server = kube_servers(tokens={"t": USER})
    server.rbac.bind(USER, rules, "default")
    return server


@pytest.fixture
def sidecar(kube, electors):
    def start(name, **flags):
        kube.put({**pod(name), "metadata": {"name": name, "labels": APP}})
        return electors(kube, name, token="t", with_pod=False, service=SERVICE, **{"lease_duration": "60s", **flags})
    return start


def put_service(kube, selector=None):
    kube.put({"kind": "Service", "metadata": {"name": SERVICE}, "spec": {"ports": [{"port": 80}], **({"selector": selector} if selector else {})}})


def selector(kube):
    return kube.get("Service", SERVICE)["spec"].get("selector")


def selected(kube, electors):
    wanted = selector(kube)
    pods = filter(None, (kube.get("Pod", elector.name) for elector in electors))
    return [p["metadata"]["name"] for p in pods if wanted and wanted.items() <= p["metadata"]["labels"].items()]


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
    assert kube.asked(verb="patch", resource="pods") <= 3 and not any(request["code"] == 403 for request in kube.requests)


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
            kube.put({"kind": "Lease", "metadata": {"name": "the-election"}, "spec": {"holderIdentity": "successor"}})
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
    kube.put(pod("pod-0"))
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
