"""The fault injection of the fake API server. A fault that did nothing would let the tests that use it pass.

test_real_cluster.py compares everything else with kube-apiserver.
"""
import http.client
import json
import socket

import pytest

from elector import pod
from kubeapi import BY_KIND, contract

pytestmark = pytest.mark.thorough

LEASES = "/apis/coordination.k8s.io/v1/namespaces/default/leases"


def lease(name):
    return {"kind": "Lease", "apiVersion": "coordination.k8s.io/v1", "metadata": {"name": name}, "spec": {"holderIdentity": "a"}}


def create(kube, name, **headers):
    connection = http.client.HTTPConnection("127.0.0.1", kube.port, timeout=60)
    try:
        connection.request("POST", LEASES, json.dumps(lease(name)), headers)
        return connection.getresponse().status
    except (http.client.HTTPException, OSError):
        return None
    finally:
        connection.close()


@pytest.mark.parametrize("fault, status, applied", [
    ({"conflict": True}, 409, False), ({"status": 429}, 429, False), ({"close": True}, None, False), ({"lose_answer": True}, None, True)])
def test_a_fault_hits_the_selected_requests(kube, fault, status, applied):
    kube.fault(verb="create", every=2, times=1, **fault)
    assert [create(kube, name) for name in "abcd"] == [201, status, 201, 201]
    assert bool(kube.get("Lease", "b")) == applied


def test_a_watch_is_cut_at_the_given_byte(kube):
    kube.put(lease("x"))
    for length in (1, 100, 300):
        kube.fault(verb="watch", cut_after=length, times=1)
        with socket.create_connection(("127.0.0.1", kube.port), timeout=60) as sock, sock.makefile("rb") as stream:
            sock.sendall(f"GET {LEASES}?watch=1 HTTP/1.1\r\nHost: x\r\n\r\n".encode())
            assert len(stream.read()) == length


@pytest.mark.parametrize("program", contract.PROGRAMS)
def test_a_request_without_required_fields_is_recorded(kube, program):
    assert create(kube, "x", **{"User-Agent": program}) == 201
    assert {"create leases x: no Content-Type", "create leases x: no renewTime"} <= set(kube.violations)
    kube.violations.clear()


def test_pod_termination_and_garbage_collection_follow_the_clock(kube_servers, clock):
    kube = kube_servers(gc_seconds=3600, kubelet_seconds=3600)
    uid = kube.put(pod("owner", nodeName="node"))["metadata"]["uid"]
    owners = [{"apiVersion": "v1", "kind": "Pod", "name": "owner", "uid": uid}]
    kube.put({**lease("x"), "metadata": {"name": "x", "ownerReferences": owners}})
    kube.store.delete(BY_KIND["Pod"], "default", "owner", {})
    for kind, name in ("Pod", "owner"), ("Lease", "x"):
        assert kube.get(kind, name)
        clock.wait_for(lambda: not kube.get(kind, name), f"the {kind} to be deleted", 7200, step=600)
