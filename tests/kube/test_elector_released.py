"""Applications, probes and Prometheus get the responses that the last release's sidecar gave them."""
import re

import pytest

from elector import Subscriber, one_leads, wait_for
from harness.previous import SAMPLE, released
from harness.program import BUILD

ENDPOINTS = [("/", "leader"), ("/leader", "leader"), ("/leader", "probes"), ("/healthz", "probes"), ("/readyz", "probes")]


def without_numbers(text):
    return re.sub(r"\d+", "0", text)


def responses(elector):
    """The status, type and body of each endpoint, the first event, and the type and labels of each metric."""
    found = set()
    for path, address in ENDPOINTS:
        status, body, headers = elector.get(path, address)
        found.add((path, address, status, headers["content-type"], without_numbers(body)))

    subscriber = Subscriber(elector)
    _, event_id, data = wait_for(lambda: subscriber.events, "the first event")[0]
    subscriber.close()
    found |= {("/sse", subscriber.answer.getheader("content-type"), without_numbers(event_id), name, without_numbers(str(value)))
              for name, value in data.items()}

    status, body, headers = elector.get("/metrics", "metrics")
    found |= {("/metrics", status, headers["content-type"], without_numbers(line)) for line in body.splitlines() if not line.startswith("# HELP")}
    return {(elector.name, *response) for response in found}


def responses_of_a_pair(kube, electors, program):
    leader = electors(kube, "ann", program=program)
    wait_for(leader.leads, "ann to lead")
    follower = electors(kube, "bob", program=program)
    one_leads([leader, follower])
    found = responses(leader) | responses(follower)
    follower.stop()
    leader.stop()
    return found


@pytest.mark.thorough
@pytest.mark.parametrize("release", SAMPLE[-1:])
def test_the_sidecar_keeps_its_endpoints_and_metrics(kube_servers, electors, release):
    old = responses_of_a_pair(kube_servers(), electors, released("elector", release))
    assert {(name, status) for name, path, _, status, *_ in old if path == "/leader"} == {("ann", 200), ("bob", 503)}
    assert len({response[-1] for response in old if response[-1].startswith("# TYPE")}) >= 5
    assert old - responses_of_a_pair(kube_servers(), electors, BUILD / "elector") == set()
