"""libelection, `electctl run` and the sidecar leave an agent that cannot serve them, but keep a connection that they cannot replace."""
import itertools
import types

import pytest

from fault_proxy import forward, unavailable
from harness.replicated import Endpoint
from harness.run import Run
from test_c_clients import candidate, every_client, gateway, stack, start_server, until  # noqa: F401


@pytest.fixture
def balancer(stack):  # noqa: F811
    def start(proxy):
        endpoint = Endpoint(types.SimpleNamespace(port=proxy.server_port))
        endpoint.url = f"http://127.0.0.1:{endpoint.port}"
        stack.callback(endpoint.stop)
        return endpoint
    return start


@every_client
@pytest.mark.repetition(quick="sidecar")
def test_a_follower_moves_to_the_active_site(candidate, bare_rig, clock, client):  # noqa: F811
    url, _ = start_server(bare_rig, "redis")
    east, west = [bare_rig.new_agent(DRIVER="redis", REDIS_URLS=url, NAME=name).start() for name in ("east", "west")]
    bare_rig.agent = west
    bare_rig.rival_wins()
    one = candidate(client, f"{east.url},{west.url}")
    clock.advance(3)
    assert not one.works() and east.json("PUT", "/status", {"state": "standby"})[0] == 200
    bare_rig.rival_resigns()
    until(clock, one, one.works, "the work")


@pytest.mark.thorough
def test_a_sidecar_at_a_passive_site_keeps_its_event_stream(candidate, gateway, bare_rig, clock):  # noqa: F811
    bare_rig.agent = bare_rig.new_agent(DEFAULT_STATE="standby").start()
    first, second = gateway(), gateway()
    one = candidate("sidecar", f"{first.url},{second.url}")
    until(clock, one, lambda: len(second.sent("POST")) >= 5, "campaigns at both agents")
    assert sum("/events" in request.path for request in first.requests + second.requests) == 1


@every_client
@pytest.mark.repetition(quick="electctl")
def test_a_leader_behind_a_balancer_leaves_an_agent_without_a_store(candidate, gateway, balancer, clock, client):  # noqa: F811
    proxies = [gateway() for _ in range(3)]
    front = balancer(proxies[0])
    one = candidate(client, front.url)
    until(clock, one, one.works, "the work")
    for failed, healthy in itertools.pairwise(proxies):
        front.target.port, failed.default = healthy.server_port, unavailable
        until(clock, one, lambda: len(healthy.sent("PATCH")) >= 2 or one.all("canceled"), "renewals at the other agent")
    assert not one.all("canceled"), one.output


@pytest.mark.thorough
@every_client
def test_a_leader_keeps_its_connection_while_a_balancer_accepts_no_new_one(candidate, gateway, balancer, clock, client):  # noqa: F811
    front = balancer(proxy := gateway())
    one = candidate(client, front.url)
    until(clock, one, lambda: proxy.sent("PATCH"), "a renewal")
    front.target = None
    proxy.faults["PATCH"] = [unavailable, unavailable, forward, forward] * 2
    until(clock, one, lambda: not proxy.faults["PATCH"] or one.all("canceled"), "the end of two outages")
    assert not one.all("canceled"), one.output


def reject_at_connection_limit(exchange):
    body = b'{"code":"UNAVAILABLE","message":"overloaded: too many connections"}'
    exchange.wfile.write(b"HTTP/1.1 412 Status\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
    exchange.close_connection = True


@pytest.mark.thorough
def test_a_job_records_its_success_at_a_full_agent_after_an_outage(bare_rig, stack, gateway, balancer, clock, tmp_path):  # noqa: F811
    proxy, full = gateway(), gateway()
    front = balancer(proxy)
    run = Run(front, "--once-per=7d", command="until [ -e finish ]; do sleep 0.1; done", term="15s", cwd=tmp_path)
    stack.callback(run.end)
    until(clock, run, lambda: proxy.sent("PUT") and proxy.sent("PATCH"), "the run")
    full.default, front.target.port = reject_at_connection_limit, full.server_port
    proxy.faults["PATCH"] = [unavailable, forward, forward]
    until(clock, run, lambda: not proxy.faults["PATCH"], "the end of the outage")
    (tmp_path / "finish").touch()
    assert run.ended_within(60) == 0, run.output
    assert "succeeded" in bare_rig.agent.json("GET", "/elections/default/job/checkpoint")[1]["value"]
