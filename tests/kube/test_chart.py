"""The chart's values, schema and notes, rendered by Helm. test_real_cluster.py covers upgrades, which need an API server."""
import json
import shutil
import subprocess

import pytest
import yaml

import apiserver
from harness.agent import SLOW
from harness.previous import SAMPLE, released_file
from harness.servers import program
from harness.version import VERSION
from manifests import CHART, chart
from test_manifests import LIMITS, helm, limits_of, of_kind, the_agent

pytestmark = pytest.mark.thorough

USUAL = yaml.safe_load("""
replicaCount: 5
image: {repository: registry.example/agent, tag: "", pullPolicy: Always}
imagePullSecrets: [{name: credentials}]
nameOverride: agent
fullnameOverride: leader
serviceAccount: {create: true, automount: false, annotations: {role: r}, name: account}
podAnnotations: {example.com/port: 9090}
podLabels: {team: a, app.kubernetes.io/name: ignored}
podSecurityContext: {fsGroup: 2000, runAsUser: 1000}
securityContext: {readOnlyRootFilesystem: false}
service: {type: LoadBalancer, port: 8080, annotations: {internal: "true"}}
ingress: {enabled: true, className: nginx, hosts: [{host: e.example, paths: [{path: /, pathType: Prefix}]}], tls: [{secretName: tls}]}
httpRoute: {enabled: true, parentRefs: [{name: gateway}], hostnames: [e.example], rules: [{matches: [{path: {value: /election}}]}]}
livenessProbe: {periodSeconds: 20}
readinessProbe: {failureThreshold: 5}
volumes: [{name: a, emptyDir: {}}]
volumeMounts: [{name: a, mountPath: /a}]
affinity: {nodeAffinity: {}}
topologySpreadConstraints: [{maxSkew: 2, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]
priorityClassName: high
serviceMonitor: {enabled: true, labels: {release: prometheus}}
global: {anything: true}
""")


@pytest.fixture
def render(tmp_path):
    def objects(values):
        result = helm(values, tmp_path)
        assert result.returncode == 0, result.stderr
        return [o for o in yaml.safe_load_all(result.stdout) if o]
    return objects


def test_the_usual_values_take_effect(render):
    objects = render(USUAL)
    first = {o["kind"]: o for o in reversed(objects)}
    pod, container, _ = the_agent(objects)
    deployment = first["Deployment"]["spec"]
    assert {o["metadata"]["name"] for o in objects} == {"leader", "leader-headless", "account"}
    assert deployment["replicas"] == 5 and container["image"] == f"registry.example/agent:{VERSION}"
    assert deployment["template"]["metadata"] == {"annotations": {"example.com/port": "9090"}, "labels": {
        "team": "a", "app.kubernetes.io/name": "agent", "app.kubernetes.io/instance": "elections"}}
    for name in ("imagePullSecrets", "volumes", "affinity", "topologySpreadConstraints", "priorityClassName"):
        assert pod[name] == USUAL[name]
    default_pod, default_container, _ = the_agent(chart())
    assert pod["securityContext"] == {**default_pod["securityContext"], **USUAL["podSecurityContext"]}
    for name in ("securityContext", "livenessProbe", "readinessProbe"):
        assert container[name] == {**default_container[name], **USUAL[name]}
    assert container["volumeMounts"] == USUAL["volumeMounts"]
    account = first["ServiceAccount"]
    assert account["metadata"]["annotations"] == {"role": "r"} and account["automountServiceAccountToken"] is False
    assert pod["serviceAccountName"] == first["RoleBinding"]["subjects"][0]["name"] == "account"
    service = next(s for s in of_kind(objects, "Service") if s["metadata"]["name"] == "leader")
    assert service["spec"]["type"] == "LoadBalancer" and service["metadata"]["annotations"] == {"internal": "true"}
    assert service["spec"]["ports"][1] == {"name": "http", "port": 8080, "targetPort": "http"}
    assert first["Ingress"]["spec"] == {"ingressClassName": "nginx", "tls": [{"secretName": "tls"}], "rules": [{"host": "e.example", "http": {
        "paths": [{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "leader", "port": {"name": "http"}}}}]}}]}
    assert first["HTTPRoute"]["spec"]["rules"] == [{**USUAL["httpRoute"]["rules"][0], "backendRefs": [{"name": "leader", "port": 8080}]}]
    assert first["ServiceMonitor"]["metadata"]["labels"]["release"] == "prometheus"


def test_an_existing_service_account_and_a_cpu_target(render):
    objects = render({"serviceAccount": {"create": False, "name": "mine"}, "autoscaling": {"enabled": True, "targetCPUUtilizationPercentage": 80}})
    assert not of_kind(objects, "ServiceAccount") and the_agent(objects)[0]["serviceAccountName"] == "mine"
    assert of_kind(objects, "HorizontalPodAutoscaler")[0]["spec"]["metrics"] == [
        {"type": "Resource", "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 80}}}]


@pytest.mark.parametrize("values, streams, elections", LIMITS)
def test_helm_computes_the_limits(render, values, streams, elections):
    assert limits_of(render(values)) == (streams, elections)


def test_the_claim_takes_its_class_and_size_from_the_values(render):
    objects = render({"driver": "embedded", "persistence": {"storageClassName": "fast", "size": "5Gi"}, "podSecurityContext": {"fsGroup": 2000}})
    (claim,) = of_kind(objects, "PersistentVolumeClaim")
    assert (claim["spec"]["storageClassName"], claim["spec"]["resources"]["requests"]) == ("fast", {"storage": "5Gi"})
    assert the_agent(objects)[0]["securityContext"]["fsGroup"] == 2000


@pytest.mark.parametrize("release", SAMPLE)
def test_a_copy_of_the_released_values_has_the_effect_of_the_defaults(render, release):
    assert render(released_file(release, "deploy/helm/election-agent/values.yaml")) == render({})


@pytest.mark.parametrize("values, named", [
    ({"replicaz": 5}, "replicaz"), ({"networkPolicy": {"enabeld": False}}, "enabeld"), ({"driver": "etcd"}, "driver"),
    ({"replicaCount": "many"}, "replicaCount"), ({"ports": {"http": 70000}}, "http"), ({"imagePullSecrets": ["name"]}, "imagePullSecrets"),
    ({"ingress": {"enabled": True}}, "ingress.hosts")])
def test_an_unknown_or_invalid_value_is_rejected_by_name(tmp_path, values, named):
    result = helm(values, tmp_path)
    assert result.returncode != 0 and named in result.stderr


@pytest.mark.parametrize("values, endpoint", [
    ("driver=kubernetes", "http://elections.shop.svc:80"), ("tls.secretName=tls,service.port=8443,fullnameOverride=e", "https://e.shop.svc:8443")])
def test_the_notes_print_the_endpoint(kube, tmp_path, values, endpoint):
    config = tmp_path / "kubeconfig"  # without one, Helm could contact localhost:8080
    config.write_text(json.dumps(apiserver.kubeconfig(kube, None, None)))
    notes = subprocess.run([program("kubernetes-helm", "helm"), "install", "elections", CHART, "--dry-run=client", "-n", "shop", "--set", values],
                           env={"HOME": str(tmp_path), "KUBECONFIG": str(config)}, capture_output=True, text=True, check=True,
                           timeout=60 * SLOW).stdout
    assert f"ELECTION_ENDPOINTS={endpoint}\n" in notes and f"ELECTCTL_HOST={endpoint}\n" in notes


def test_valkey_scheme_is_no_change_of_store(tmp_path):
    """Helm reads the URL's Secret only in a cluster, so a copy of the chart prints the hash."""
    copy = shutil.copytree(CHART, tmp_path / "chart")

    def address(url):
        (copy / "templates/hash.yaml").write_text('hash: {{ include "election-agent.addressHash" "%s" }}' % url)
        return subprocess.check_output([program("kubernetes-helm", "helm"), "template", copy, "-s", "templates/hash.yaml"], timeout=60)

    assert address("valkey://a,valkeys://:secret@b") == address("redis://a,rediss://b") != address("valkey://a,valkeys://c")
