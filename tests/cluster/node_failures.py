"""A drain, a power loss and a partition of the node that has the leaders and one agent. `make test-cluster` runs this file."""
import concurrent.futures
import datetime
import itertools
import pathlib
import time

import pytest
import yaml

from scenarios import (apply, control_node, get, guide_files, install_agents, kubectl, pods, require_cluster, roll_out, run, wait_for,  # noqa: F401
                       write_kustomization)

pytestmark = pytest.mark.thorough
NODES = {"node1", "node2", "node3"}
JOURNALS = pathlib.Path("/run/shared")
TERM_S = 15
EARLIEST_EXPIRY_S = 2 * TERM_S / 3  # An earlier successor shows that the leader has resigned.
OWNER_WAIT_S, OWNER_POLL_S = 30, 13
SLACK_S = 4  # for the kubelet and the applications' polls, well below the term
LOOP = 'trap exit TERM; while read -r at _ </proc/uptime; do echo "$at $HOSTNAME" >>"/journal/$0"; sleep 0.2; done'
# `command-service` uses the chart's Service, which also leads to the agent on the failing node. The others avoid that agent.
AGENT_CLIENTS = {"library": "remote", "command": "remote", "command-service": "elections"}
ELECTIONS = ["owner", "renew", *AGENT_CLIENTS]


def now():
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def boot_time_of(timestamp):
    return datetime.datetime.fromisoformat(timestamp).timestamp() - time.time() + now()


def journal(election):
    """(time, pod) for each unit of work, in order."""
    lines = map(str.split, (JOURNALS / election).read_text().split("\n")[:-1])
    return sorted(((float(at), pod) for at, pod in lines), key=lambda line: line[0])


def manifest(election, directory):
    if election in AGENT_CLIENTS:
        objects = [yaml.safe_load(guide_files()["worker.yaml"].replace("worker", election))]
    else:
        objects = list(yaml.safe_load_all(kubectl("kustomize", write_kustomization(directory / election)).replace("my-app", election)))
    (spec,) = (o["spec"] for o in objects if o["kind"] == "Deployment")
    spec["replicas"], pod = 1, spec["template"]["spec"]
    pod["terminationGracePeriodSeconds"] = 10
    pod.setdefault("volumes", []).append({"name": "journal", "hostPath": {"path": str(JOURNALS)}})
    container = pod["containers"][0]
    # Without a CPU request, starting pods would starve the application.
    container.update(volumeMounts=[{"name": "journal", "mountPath": "/journal"}], resources={"requests": {"cpu": "100m"}}, readinessProbe=None)
    if election in AGENT_CLIENTS:
        container["env"] = [{"name": name, "value": f"http://{AGENT_CLIENTS[election]}:80"} for name in ("ELECTCTL_HOST", "ELECTION_ENDPOINTS")]
    else:
        spec["template"]["metadata"]["annotations"]["election-agent/strategy"] = election
    if election.startswith("command"):
        container["command"][-1:] = ["sh", "-c", LOOP, election]
    else:
        container.update(image="registry.example/my-app:1.0", command=["python3", "journal.py", "library" if election == "library" else "sidecar", election])
    return yaml.safe_dump_all(objects)


@pytest.fixture
def agents():
    kubectl("label", "namespace", "default", "pod-security.kubernetes.io/enforce-")  # The journals need hostPath.
    install_agents()
    yield pods("app.kubernetes.io/instance=elections")
    kubectl("uncordon", *NODES)
    run("helm", "uninstall", "elections")
    wait_for(lambda: not pods("app.kubernetes.io/instance=elections"), "the agents to exit")
    kubectl("delete", "leases", "--all")


@pytest.fixture
def leaders(agents, apply, tmp_path, node):
    """The leading pod of each election. All are on `node`, and have a follower on another node."""
    assert {pod["spec"]["nodeName"] for pod in agents.values()} == NODES
    kubectl("label", "pod", *(name for name, pod in agents.items() if pod["spec"]["nodeName"] != node), "remote=yes")
    apply(yaml.safe_dump({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "remote"},
                          "spec": {"selector": {"remote": "yes"}, "ports": get("service", "elections")["spec"]["ports"]}}))
    kubectl("cordon", *NODES - {node})
    for election in ELECTIONS:
        (JOURNALS / election).write_text("")
        (JOURNALS / election).chmod(0o666)
    apply("---\n".join(manifest(election, tmp_path) for election in ELECTIONS))
    wait_for(lambda: all(map(journal, ELECTIONS)), "the leaders")
    kubectl("uncordon", *NODES - {node})
    kubectl("cordon", node)
    kubectl("scale", "deployment", *ELECTIONS, "--replicas=2")
    for election in ELECTIONS:
        roll_out(election)
    observe()
    return {election: journal(election)[0][1] for election in ELECTIONS}


def observe():
    """Waits until every election has had work for two more renewals."""
    end = now() + 2 * TERM_S / 3
    wait_for(lambda: all(journal(election)[-1][0] > end for election in ELECTIONS), "more work")


def takeover_time(election, leaders):
    return wait_for(lambda: next((at for at, pod in journal(election) if pod != leaders[election]), None), f"a successor in {election}")


def last_work_time(election, leaders):
    return max(at for at, pod in journal(election) if pod == leaders[election])


def has_ended(name):
    pod = get("pod", name)
    return not pod or pod["status"]["phase"] in ("Succeeded", "Failed")


def assert_no_overlap(election):
    """Overlapping pods would alternate with each unit of work."""
    turns = [pod for pod, _ in itertools.groupby(pod for _, pod in journal(election))]
    assert len(turns) == len(set(turns)), f"overlap in {election}: {turns[:10]}"


@pytest.mark.parametrize("node", ["node1"])
def test_the_leaders_of_a_drained_node_are_replaced(leaders, node):
    with concurrent.futures.ThreadPoolExecutor() as executor:
        drain = executor.submit(kubectl, "drain", node, "--delete-emptydir-data")
        # An owner keeps its Lease until the kubelet reports the end of the pod, which can be long after its last work.
        wait_for(lambda: drain.done() or has_ended(leaders["owner"]), "the end of the owner's pod")
        ended = now()
        drain.result()
    observe()
    for election in ELECTIONS:
        takeover, stopped = takeover_time(election, leaders), last_work_time(election, leaders)
        print(f"\n{election}: a new leader after {takeover - stopped:.1f} s", end="")
        assert stopped <= takeover < (ended + OWNER_POLL_S + SLACK_S if election == "owner" else stopped + EARLIEST_EXPIRY_S), election
        assert_no_overlap(election)


@pytest.mark.parametrize("node, fault, repair", [("node2", "off", "on"), ("node3", "partition", "heal")], ids=["power-loss", "partition"])
def test_the_leaders_of_a_lost_node_are_replaced(leaders, node, fault, repair):
    failed = now()
    control_node(node, fault)
    try:
        deadlines = dict.fromkeys(ELECTIONS, now() + TERM_S)
        deletion = wait_for(lambda: get("pod", leaders["owner"])["metadata"].get("deletionTimestamp"), "the eviction")
        deadlines["owner"] = boot_time_of(deletion) + OWNER_WAIT_S + OWNER_POLL_S
        # Until the node is not ready, each new connection can reach its agent, and time out.
        (ready,) = (condition for condition in get("node", node)["status"]["conditions"] if condition["type"] == "Ready")
        deadlines["command-service"] = boot_time_of(ready["lastTransitionTime"]) + TERM_S
        for election, deadline in deadlines.items():
            takeover = takeover_time(election, leaders)
            print(f"\n{election}: a new leader after {takeover - failed:.1f} s", end="")
            assert failed < takeover < deadline + SLACK_S, election
        assert takeover_time("owner", leaders) > boot_time_of(deletion) + OWNER_WAIT_S - 1  # The timestamp has whole seconds.
    finally:
        control_node(node, repair)
    wait_for(lambda: not set(leaders.values()) & set(pods("app")), "the kubelet to stop the former leaders")
    observe()
    for election in ELECTIONS:
        assert last_work_time(election, leaders) < takeover_time(election, leaders), election
        assert_no_overlap(election)
