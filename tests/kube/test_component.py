"""The kustomize component that adds the sidecar, and the ports of the supplied sidecar manifests."""
import shutil
import subprocess

import pytest
import yaml

from harness.agent import SLOW
from manifests import DEPLOY, guide_objects, write_kustomization
from test_manifests import SETS, known_variables, of_kind, rules

needs_kubectl = pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl is not installed")


def kustomize(directory):
    result = subprocess.run(["kubectl", "kustomize", directory], capture_output=True, text=True, timeout=60 * SLOW)
    assert result.returncode == 0, result.stderr
    return list(yaml.safe_load_all(result.stdout))


def pod_of(deployment):
    return deployment["spec"]["template"]["spec"]


@pytest.mark.parametrize("path", ["examples/elector-sidecar.yaml", "kustomize/components/elector/sidecar.yaml"])
def test_the_sidecar_leaves_8080_and_9090_to_the_application(path):
    (deployment,) = of_kind(yaml.safe_load_all((DEPLOY / path).read_text()), "Deployment")
    (sidecar,) = pod_of(deployment)["initContainers"]
    variables = {variable["name"]: variable.get("value") for variable in sidecar["env"]}
    ports = {int(variables[name].rpartition(":")[2]) for name in ("ELECTOR_PROBE_ADDRESS", "ELECTOR_METRICS_ADDRESS")}
    assert ports == {port["containerPort"] for port in sidecar["ports"]} == {28080, 29090}
    assert set(variables) <= known_variables()


@pytest.mark.thorough
@needs_kubectl
def test_labeled_deployments_get_the_sidecar_and_keep_their_own_settings(tmp_path):
    directory = write_kustomization(tmp_path)
    plain, custom, unlabeled = (guide_objects("my-app.yaml")[0] for _ in range(3))
    custom["metadata"]["name"], unlabeled["metadata"] = "custom", {"name": "unlabeled"}
    own = {"name": "POD_NAMESPACE", "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}}}
    pod_of(custom).update(serviceAccountName="mine", initContainers=[{"name": "migrate", "image": "m"}])
    pod_of(custom)["containers"].append({"name": "second", "image": "s", "env": [own]})
    (directory / "my-app.yaml").write_text(yaml.safe_dump_all([plain, custom, unlabeled]))

    objects = kustomize(directory)
    deployments = {o["metadata"]["name"]: o for o in of_kind(objects, "Deployment")}
    assert deployments.pop("unlabeled") == unlabeled and not of_kind(objects, "ConfigMap")
    assert rules(objects) == rules(SETS["sidecar"]())
    for name, deployment in deployments.items():
        assert deployment["spec"]["template"]["metadata"]["annotations"] == {"election-agent/election": name}
        assert pod_of(deployment)["initContainers"][0]["image"] == "registry.example/elector:0.1.0"
        for container in pod_of(deployment)["containers"]:
            assert {variable["name"] for variable in container["env"]} >= {"ELECTOR_GET_URL", "ELECTOR_SSE_URL", "ELECTOR_LEADER_URL"}
    pod = pod_of(deployments["custom"])
    assert pod["serviceAccountName"] == "mine" and own in pod["containers"][1]["env"]
    assert [container["name"] for container in pod["initContainers"]] == ["elector", "migrate"]


@pytest.mark.thorough
@needs_kubectl
def test_a_name_prefix_reaches_every_reference(tmp_path):
    write_kustomization(tmp_path, routing=True)
    (tmp_path / "kustomization.yaml").write_text("{namePrefix: blue-, namespace: shop, resources: [app]}")
    objects = kustomize(tmp_path)
    (deployment,), (secret,) = of_kind(objects, "Deployment"), of_kind(objects, "Secret")
    assert deployment["spec"]["template"]["metadata"]["annotations"] == {
        "election-agent/election": "blue-my-app", "election-agent/service": "blue-my-app-leader", "election-agent/strategy": "renew"}
    assert pod_of(deployment)["volumes"][0]["secret"]["secretName"] == secret["metadata"]["name"]
    assert secret["metadata"]["annotations"] == {"kubernetes.io/service-account.name": "blue-elector"}
    assert [binding["subjects"][0]["name"] for binding in of_kind(objects, "RoleBinding")] == ["blue-elector"] * 2
    assert [rule["resourceNames"] for role in of_kind(objects, "Role") for rule in role["rules"] if "resourceNames" in rule] == [["blue-my-app-leader"]]
