"""Runs the upgrade note for the Redis example against a real StatefulSet controller. The test plays the kubelet."""
import re
import time

import pytest
import yaml

from cluster import ADMIN, Cluster
from harness.previous import ROOT
from harness.procedures import section
from harness.program import Program, wait_for
from harness.servers import program

pytestmark = pytest.mark.thorough
PODS = "/api/v1/namespaces/default/pods"
READY = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}
STARTUP_S = 1


def example_without_volumes():
    objects = list(yaml.safe_load_all((ROOT / "deploy/examples/agent-with-redis.yaml").read_text()))
    [spec] = (each["spec"] for each in objects if each["kind"] == "StatefulSet")
    del spec["volumeClaimTemplates"], spec["template"]["spec"]["containers"][0]["volumeMounts"]
    return yaml.safe_dump_all(objects)


def test_each_server_gets_a_volume_while_the_others_are_ready(tmp_path, request):
    kubectl = program("kubernetes-client=1.34", "kubectl")
    (tmp_path / "old.yaml").write_text(example_without_volumes())
    cluster = Cluster(tmp_path)
    request.addfinalizer(cluster.close)
    cluster.start().control("statefulset-controller", "garbage-collector-controller")
    env = {"PATH": f"{kubectl.parent}:/usr/bin:/bin", "HOME": tmp_path, "KUBECONFIG": cluster.kubeconfig(ADMIN, "operator")}
    first_seen = {}

    def start_pods():
        """Returns the pods that were already running."""
        time.sleep(0.2)  # each request costs a TLS handshake
        running = []
        for pod in cluster.done("GET", PODS)["items"]:
            if pod["status"]["phase"] == "Running":
                running.append(pod)
            elif time.monotonic() > first_seen.setdefault(pod["metadata"]["uid"], time.monotonic()) + STARTUP_S:
                cluster.ask("PATCH", f"{PODS}/{pod['metadata']['name']}/status", READY, headers={"Content-Type": "application/merge-patch+json"})
        return running

    def run(commands, min_ready):
        """Returns the number of pods that have a volume afterward."""
        shell = Program().run("timeout", "240", "sh", "-ec", commands, cwd=ROOT, env=env)
        request.addfinalizer(shell.stop)

        def finished():
            has_exited, pods = not shell.running(), start_pods()
            assert len(pods) >= min_ready
            return has_exited and len(pods) == 3 and pods

        pods = wait_for(finished, "three ready pods", 60)
        assert shell.ended() == 0, shell.output
        return sum("volumes" in pod["spec"] for pod in pods)

    assert run("kubectl apply -f ~/old.yaml", min_ready=0) == 0
    note = re.search(r"```sh\n(.*?)```", section("operations/upgrade.md", "Upgrading from an older release"), re.S)[1]
    assert run(note, min_ready=2) == 3
    assert run("kubectl delete pod election-redis-2", min_ready=2) == 3
