#!/usr/bin/env python3
"""Measures bursts of GetPods calls, as in a rolling update, while a leader renews through the same agent.

The agent keeps its elections in a real kube-apiserver, and has no pod cache. Half of the calls name the Deployment, and half a pod.
Exits with status 1 if a call or renewal fails, the agent's peak memory reaches 64 MiB, or a renewal takes over 1 s.
"""
import argparse
import concurrent.futures
import contextlib
import http.client
import json
import pathlib
import sys
import tempfile
import threading
import time
from typing import Any

from common import ROOT, Agent, memory_mib, print_table

sys.path.insert(0, str(ROOT / "tests/kube"))
from cluster import ADMIN, Cluster  # noqa: E402

MEMORY_LIMIT_MIB = 64
RENEWAL_LIMIT_S = 1
TERM_MS = 60000
LABELS = {"app": "web", **{f"app.kubernetes.io/{key}": "web" for key in ("name", "instance", "version", "managed-by")}}
CONDITIONS = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")
POD_SPEC = {"containers": [{"name": "web", "image": "web", "env": [{"name": f"SETTING_{i}", "value": "value"} for i in range(20)]}]}


def owned_by(name: str, owner: dict[str, Any]) -> dict[str, Any]:
    return {"name": name, "labels": LABELS, "ownerReferences": [
        {"apiVersion": "apps/v1", "kind": owner["kind"], "name": owner["metadata"]["name"], "uid": owner["metadata"]["uid"]}]}


def create_workload(cluster: Cluster, pods: int) -> None:
    spec = {"selector": {"matchLabels": {"app": "web"}}, "template": {"metadata": {"labels": LABELS}, "spec": POD_SPEC}}
    deployment = cluster.put({"kind": "Deployment", "metadata": {"name": "web"}, "spec": spec})
    revisions = [cluster.put({"kind": "ReplicaSet", "metadata": owned_by(f"web-{i}", deployment), "spec": spec}) for i in range(2)]
    status = {"phase": "Running", "podIP": "10.1.0.1", "conditions": [{"type": name, "status": "True"} for name in CONDITIONS]}
    for i in range(pods):
        cluster.put({"kind": "Pod", "metadata": owned_by(f"pod-{i}", revisions[i % 2]), "spec": POD_SPEC, "status": status})


def get_pods(agent: Agent, index: int, barrier: threading.Barrier) -> bytes:
    """Returns the response unparsed, so that this process does not delay its own renewals."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", agent.http_port, timeout=60)) as connection:
        connection.connect()
        barrier.wait()
        connection.request("GET", "/kube/default/web/pods" + ("?pod_name=pod-0" if index % 2 else ""))
        return connection.getresponse().read()


def renew(agent: Agent) -> float:
    """Returns the duration, which is infinite for a failure."""
    began = time.monotonic()
    status = agent.json("PATCH", "/election/bench", {"leader": "a", "term": TERM_MS})[0]
    return time.monotonic() - began if status == 200 else float("inf")


def burst(agent: Agent, calls: int, pods: int) -> tuple[int, float, float]:
    """Returns the number of successful calls, the time until the last response, and the slowest renewal."""
    barrier = threading.Barrier(calls + 1, timeout=60)
    with concurrent.futures.ThreadPoolExecutor(calls) as pool:
        futures = [pool.submit(get_pods, agent, index, barrier) for index in range(calls)]
        barrier.wait()
        began, renewals = time.monotonic(), [renew(agent)]
        while concurrent.futures.wait(futures, timeout=0.02).not_done:
            renewals.append(renew(agent))
        seconds = time.monotonic() - began
    return sum(len(json.loads(future.result()).get("items", [])) == pods for future in futures), seconds, max(renewals)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pods", type=int, default=300)
    parser.add_argument("--calls", type=int, default=100, help="simultaneous calls in each burst")
    parser.add_argument("--rounds", type=int, default=5, help="bursts; the worst result is reported")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as tmp, contextlib.ExitStack() as stack:
        cluster = Cluster(pathlib.Path(tmp, "cluster"))
        stack.callback(cluster.close)
        create_workload(cluster.start(), options.pods)
        agent = Agent(pathlib.Path(tmp, "agent"), DRIVER="kubernetes", KUBE_ENABLE="true", KUBE_IN_CLUSTER="false",
                      KUBE_CONFIG=cluster.kubeconfig(ADMIN, "agent"))
        stack.callback(agent.stop)
        if not agent.start().json("POST", "/election/bench", {"candidate": "a", "term": TERM_MS})[1].get("elected"):
            raise SystemExit("the candidate was not elected")
        successes, seconds, renewals = zip(*(burst(agent, options.calls, options.pods) for _ in range(options.rounds)))
        peak_mib = memory_mib(agent.pid, peak=True)
    print_table(["Pods", "Successful calls", "Last response (s)", "Slowest renewal (s)", "Peak memory (MiB)"],
                [[str(options.pods), f"{min(successes)} of {options.calls}", f"{max(seconds):.2f}", f"{max(renewals):.2f}", f"{peak_mib:.0f}"]])
    sys.exit(min(successes) < options.calls or peak_mib >= MEMORY_LIMIT_MIB or max(renewals) > RENEWAL_LIMIT_S)


if __name__ == "__main__":
    main()
