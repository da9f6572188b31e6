"""Applications, probes and Prometheus get the responses that the last release's sidecar gave them."""
import json
import re

import pytest

from elector import Subscriber, one_leads, wait_for
from harness.previous import SAMPLE, released
from harness.program import BUILD

ENDPOINTS = [("/", "leader"), ("/leader", "leader"), ("/leader", "probes"), ("/healthz", "probes"), ("/readyz", "probes"), ("/metrics", "metrics")]


def fields(data):
    return [f"{name}: {value}" for name, value in data.items()] or ["{}"]


def without_time(part):
    """Replaces each digit of a time with 0, so that a change of unit or format is still detected."""
    return re.sub(r"\d", "0", part) if part.startswith(("last_update: ", "id: ")) else part


def responses(elector):
    """Each line or JSON field of each endpoint, with the response's status and type. A release may add more."""
    found = set()
    for path, address in ENDPOINTS:
        status, body, headers = elector.get(path, address)
        parts = fields(json.loads(body)) if path == "/" else body.splitlines()
        found |= {(elector.name, path, address, status, headers["content-type"], without_time(part))
                  for part in parts if not part.startswith("# HELP")}
    return found


def first_event(elector):
    subscriber = Subscriber(elector)
    _, event_id, data = wait_for(lambda: subscriber.events, "the first event")[0]
    subscriber.close()
    return {(elector.name, "/sse", "leader", subscriber.answer.status, subscriber.answer.getheader("content-type"), without_time(part))
            for part in [f"id: {event_id}", *fields(data)]}


def responses_in_each_state(kube_servers, electors, program):
    working, failing = kube_servers(), kube_servers()
    failing.fault(status=503)
    leader = electors(working, "leader", program=program)
    # The watch can report the new Lease before the response to the create request arrives and is counted.
    wait_for(lambda: leader.leads() and leader.metric("elector_kubernetes_resources_written"), "the first sidecar to create the Lease")
    follower = electors(working, "follower", program=program)
    one_leads([leader, follower])
    partitioned = electors(failing, "partitioned", program=program)
    found = responses(leader) | responses(follower) | responses(partitioned) | first_event(leader) | first_event(follower)
    for elector in partitioned, follower, leader:
        elector.stop()
    return found


@pytest.mark.thorough
@pytest.mark.parametrize("release", SAMPLE)
def test_the_sidecar_keeps_its_endpoints_and_metrics(kube_servers, electors, release):
    old = responses_in_each_state(kube_servers, electors, released("elector", release))
    assert {("leader", "/leader", 200), ("follower", "/leader", 503), ("partitioned", "/", 503)} <= {
        (name, path, status) for name, path, _, status, *_ in old}
    assert len({part for *_, part in old if part.startswith("# TYPE")}) >= 5
    assert {("leader", "elector_is_leader 1"), ("follower", "elector_is_leader 0")} <= {(name, part) for name, *_, part in old}
    assert old - responses_in_each_state(kube_servers, electors, BUILD / "elector") == set()
