"""The kustomize components that add the sidecar, and the ports and strategy of the supplied sidecar manifests."""
import json
import os
import re
import shutil
import subprocess

import pytest
import yaml

import apiserver
from elector import one_leads, pod, wait_for
from harness.agent import SLOW
from harness.program import BUILD, Program
from harness.version import VERSION
from manifests import DEPLOY, guide_objects, leadership_check, write_kustomization
from test_manifests import known_variables, of_kind

EXAMPLE, COMPONENT = "examples/elector-sidecar.yaml", "kustomize/components/elector-sidecar/sidecar.yaml"
needs_kubectl = pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl is not installed")


def kustomize(directory):
    result = subprocess.run(["kubectl", "kustomize", directory], capture_output=True, text=True, timeout=60 * SLOW)
    assert result.returncode == 0, result.stderr
    return list(yaml.safe_load_all(result.stdout))


def resource_names(objects):
    return sorted(rule["resourceNames"] for role in of_kind(objects, "Role") for rule in role["rules"] if "resourceNames" in rule)


def pod_of(deployment):
    return deployment["spec"]["template"]["spec"]


def sidecar_of(path):
    (deployment,) = of_kind(yaml.safe_load_all((DEPLOY / path).read_text()), "Deployment")
    (sidecar,) = pod_of(deployment)["initContainers"]
    return sidecar


@pytest.mark.parametrize("path, annotation, renews", [(EXAMPLE, "", True), (COMPONENT, "", True), (COMPONENT, "renew", True), (COMPONENT, "owner", False)])
def test_the_supplied_sidecar_renews_unless_an_annotation_selects_owner(kube, tmp_path, path, annotation, renews):
    """Resolves the variables and arguments as the kubelet does."""
    sidecar = sidecar_of(path)
    fields = {"metadata.name": "pod-0", "metadata.namespace": "default", "metadata.annotations['election-agent/election']": "my-app",
              "metadata.annotations['election-agent/strategy']": annotation}
    env = {v["name"]: v["value"] if "value" in v else fields.get(v["valueFrom"]["fieldRef"]["fieldPath"], "") for v in sidecar["env"]}
    arguments = [re.sub(r"\$\((\w+)\)", lambda match: env[match[1]], argument) for argument in sidecar.get("command", [])[1:]]
    (tmp_path / "config").write_text(json.dumps(apiserver.kubeconfig(kube, None, None)))
    kube.put(pod("pod-0"))
    elector = Program()
    elector.run(BUILD / "elector", *arguments, "--http=127.0.0.1:0", "--probe-address=0", "--metrics-address=0",
                f"--kubeconfig={tmp_path / 'config'}", env=env)
    try:
        lease = elector.wait_for(lambda: kube.get("Lease", "my-app"), "the election")
    finally:
        elector.stop()
    assert ("renewTime" in lease["spec"], "ownerReferences" in lease["metadata"]) == (renews, not renews)
    assert "warn" not in elector.output.lower()


@pytest.mark.parametrize("path", [EXAMPLE, COMPONENT])
def test_the_sidecar_leaves_8080_and_9090_to_the_application(path):
    sidecar = sidecar_of(path)
    variables = {variable["name"]: variable.get("value") for variable in sidecar["env"]}
    ports = {int(variables[name].rpartition(":")[2]) for name in ("ELECTOR_PROBE_ADDRESS", "ELECTOR_METRICS_ADDRESS")}
    assert ports == {port["containerPort"] for port in sidecar["ports"]} == {28080, 29090}
    assert set(variables) <= known_variables()


def test_the_guides_role_allows_only_its_own_election(kube_servers, electors):
    kube = kube_servers(tokens={"t": "my-app"})
    kube.rbac.bind("my-app", of_kind(guide_objects("my-app.yaml"), "Role")[0]["rules"], "default")
    first, second = (electors(kube, name, token="t", election="my-app", strategy="renew") for name in ("first", "second"))
    leader = one_leads([first, second])
    leader.stop()
    wait_for((second if leader is first else first).leads, "the failover")
    assert not any(request["code"] == 403 for request in kube.requests)
    kube.put({"kind": "Lease", "metadata": {"name": "other"}, "spec": {}})
    other = electors(kube, "other", token="t", election="other", strategy="renew")
    wait_for(lambda: "forbidden" in other.output, "the denial")
    assert not other.leads()


def test_the_manuals_check_passes_only_on_the_leader(kube, electors):
    def passes(port):
        variables = yaml.safe_load((DEPLOY / "kustomize/components/elector-sidecar/variables.yaml").read_text())["data"]
        env = {f"ELECTOR_{name.removesuffix('URL').upper()}_URL": url.replace("6060", str(port)) for name, url in variables.items() if port}
        result = subprocess.run(["sh", "-c", leadership_check()], env={"PATH": os.environ["PATH"], **env}, capture_output=True, timeout=20 * SLOW)
        assert (result.returncode == 0) == (b"I am the leader" in result.stdout)
        return result.returncode == 0

    kube.fault(status=503)
    leader = electors(kube, "leader")
    assert not passes(leader.ports["leader"]), "no leader is known"
    kube.heal()
    wait_for(lambda: passes(leader.ports["leader"]), "the check to pass on the leader")
    follower = electors(kube, "follower")
    wait_for(lambda: follower.leader == "leader", "the follower to see the leader")
    assert not passes(follower.ports["leader"])
    follower.kill()
    assert not passes(follower.ports["leader"]), "the sidecar is down"
    assert not passes(None), "the pod has no sidecar"


@pytest.mark.thorough
@needs_kubectl
def test_labeled_workloads_get_the_sidecar_and_keep_their_own_settings(tmp_path):
    directory = write_kustomization(tmp_path)
    plain, *permissions = guide_objects("my-app.yaml")
    canary, stateful, unlabeled = (guide_objects("my-app.yaml")[0] for _ in range(3))
    canary["metadata"]["name"], unlabeled["metadata"] = "canary", {"name": "unlabeled"}
    stateful["kind"], stateful["metadata"]["name"] = "StatefulSet", "stateful"
    own = {"name": "POD_NAMESPACE", "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}}}
    for workload in (canary, stateful):
        pod_of(workload).update(initContainers=[{"name": "migrate", "image": "m"}], volumes=[{"name": "data", "emptyDir": {}}])
        pod_of(workload)["containers"].append({"name": "second", "image": "s", "env": [own]})
    (directory / "my-app.yaml").write_text(yaml.safe_dump_all([plain, canary, stateful, unlabeled, *permissions]))

    objects = kustomize(directory)
    workloads = [o for o in objects if o not in (unlabeled, *permissions)]
    assert len(objects) == 7 and {(o["kind"], o["metadata"]["name"]) for o in workloads} == {
        ("Deployment", "my-app"), ("Deployment", "canary"), ("StatefulSet", "stateful")}
    for workload in workloads:
        spec = pod_of(workload)
        assert workload["spec"]["template"]["metadata"]["annotations"] == {"election-agent/election": "my-app"}
        assert spec["initContainers"][0]["image"] == f"registry.example/elector:{VERSION}"
        for container in spec["containers"]:
            assert {variable["name"] for variable in container["env"]} >= {"ELECTOR_GET_URL", "ELECTOR_SSE_URL", "ELECTOR_LEADER_URL"}
        if workload["metadata"]["name"] != "my-app":
            assert own in spec["containers"][1]["env"]
            assert [item["name"] for item in spec["initContainers"] + spec["volumes"]] == ["elector", "migrate", "elector-token", "data"]


@pytest.mark.thorough
@needs_kubectl
def test_only_the_sidecar_has_a_token_which_expires_and_no_user_id_is_fixed(tmp_path):
    objects = kustomize(write_kustomization(tmp_path))
    spec = pod_of(of_kind(objects, "Deployment")[0])
    (sidecar,), (application,), (volume,) = spec["initContainers"], spec["containers"], spec["volumes"]
    assert not of_kind(objects, "Secret") and of_kind(objects, "ServiceAccount")[0]["automountServiceAccountToken"] is False
    assert volume["projected"]["sources"][0]["serviceAccountToken"]["expirationSeconds"] == 3600
    assert sidecar["volumeMounts"][0]["name"] == volume["name"] and "volumeMounts" not in application
    assert "runAsUser" not in sidecar["securityContext"] and sidecar["securityContext"]["runAsNonRoot"]


@pytest.mark.thorough
@needs_kubectl
def test_the_example_patch_sets_the_sidecars_limits(tmp_path):
    path = write_kustomization(tmp_path, routing=True) / "kustomization.yaml"
    path.write_text(path.read_text() + "  - path: sidecar-limits.yaml\n")
    shutil.copy(DEPLOY / "examples/sidecar-limits.yaml", path.parent)
    (sidecar,) = pod_of(of_kind(kustomize(path.parent), "Deployment")[0])["initContainers"]
    assert sidecar["resources"]["requests"] == sidecar["resources"]["limits"] and "cpu" in sidecar["resources"]["limits"] and sidecar["env"]


@pytest.mark.thorough
@needs_kubectl
@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
def test_a_name_prefix_reaches_every_reference(tmp_path, kind):
    for path in write_kustomization(tmp_path, routing=True).iterdir():
        path.write_text(path.read_text().replace("kind: Deployment", f"kind: {kind}"))
    with open(tmp_path / "app/my-app.yaml", "a") as file:  # a Service usually has the name of its workload
        file.write("---\n{apiVersion: v1, kind: Service, metadata: {name: my-app}}")
    (tmp_path / "kustomization.yaml").write_text("{namePrefix: blue-, namespace: shop, resources: [app]}")
    objects = kustomize(tmp_path)
    (workload,) = of_kind(objects, kind)
    assert workload["spec"]["template"]["metadata"]["annotations"] == {
        "election-agent/election": "blue-my-app", "election-agent/service": "blue-my-app-leader"}
    assert pod_of(workload)["serviceAccountName"] == "blue-my-app"
    assert pod_of(workload)["volumes"][0]["projected"]["sources"][1]["configMap"]["name"] == "kube-root-ca.crt"
    assert [binding["subjects"][0]["name"] for binding in of_kind(objects, "RoleBinding")] == ["blue-my-app"] * 2
    assert resource_names(objects) == [["blue-my-app"], ["blue-my-app-leader"]]


@pytest.mark.thorough
@needs_kubectl
@pytest.mark.parametrize("tag", [None, "0.1.0"])
def test_an_overlay_that_renames_the_images_keeps_a_tag_that_it_sets(tmp_path, tag):
    write_kustomization(tmp_path)
    images = [{"name": name, "newName": f"mirror.example/{name}", **({"newTag": tag} if tag else {})}
              for name in ("election-agent", "registry.example/elector")]
    (tmp_path / "kustomization.yaml").write_text(yaml.safe_dump({"resources": ["app", "deploy/kustomize/overlays/leases"], "images": images}))
    pods = [pod_of(deployment) for deployment in of_kind(kustomize(tmp_path), "Deployment")]
    used = {container["image"] for spec in pods for container in spec["containers"] + spec.get("initContainers", [])}
    assert {f"{image['newName']}:{tag or VERSION}" for image in images} <= used
