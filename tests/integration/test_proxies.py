"""Through nginx, HAProxy, Traefik and Caddy, every client sees what it sees without them."""
import json
import pathlib
import signal
import socket
import subprocess
import time

import grpc
import pytest
import requests

from harness import h2, js, proto
from harness.agent import SLOW, free_port, wait_for
from harness.calls import Client
from harness.events import Events
from harness.holders import Holder
from harness.proxy import Proxy
from harness.shipped_proxy import ShippedProxy
from harness.streams import Link

pb, pb_grpc = proto.load()
ROOT = pathlib.Path(__file__).resolve().parents[2]
SLOW_TO_START = ["traefik", "caddy"]
KINDS = ["nginx", "haproxy", *(pytest.param(kind, marks=[pytest.mark.thorough, pytest.mark.xdist_group("proxies")]) for kind in SLOW_TO_START)]
NAMES = ["a b", "a&b", "a+b", "z", "é/è"]
ODD = ["100%", "%2F", "a?b#c", "a;b=c", "a\\b", "a//b", "a/../b", "/a/", "*", "€", '"|']


@pytest.fixture(scope="module")
def ports():
    return {"GRPC_PORT": free_port(), "HTTP_PORT": free_port()}


@pytest.fixture
def agent(agents, ports):
    """Each test has a new agent, but at the same address, so that Caddy can stay."""
    return agents(**ports).start()


@pytest.fixture(scope="module")
def running():
    proxies = {}
    yield proxies
    for proxy in proxies.values():
        proxy.stop()


def reaches_agent(proxy):
    return requests.get(proxy.url + "/livez", timeout=60).status_code == 200


@pytest.fixture(params=KINDS)
def proxy(request, running, tmp_path, agent):
    kind = request.param
    if kind not in running:
        running[kind] = Proxy(kind, tmp_path / kind, agent) if kind == "caddy" else ShippedProxy(kind, tmp_path / kind, [agent.http_port]).start()
    wait_for(lambda: reaches_agent(running[kind]), f"{kind} to reach the agent")
    yield running[kind]
    if kind != "caddy":  # A health check that failed between two tests could remove the next test's agent.
        running.pop(kind).stop()


def campaign(election, candidate="a", **more):
    return pb.CampaignRequest(election=election, candidate=candidate, term=60000, **more)


@pytest.mark.repetition(quick="nginx")
def test_grpcio(proxy):
    with grpc.insecure_channel(proxy.grpc_target, [("grpc.enable_retries", 0)]) as channel:
        election = pb_grpc.ElectionStub(channel)
        assert election.Campaign(campaign("job"), wait_for_ready=True, timeout=60).elected
        for i in range(60):  # proxies use a connection again and again
            assert election.Campaign(campaign(f"e{i}")).elected
        assert election.Campaign(campaign("big", metadata="m" * 1000), compression=grpc.Compression.Gzip).elected
        calls = [election.Campaign.future(campaign(f"e{i}", "b")) for i in range(60)]
        assert not any(call.result().elected for call in calls)
        with pytest.raises(grpc.RpcError) as error:
            election.GetLeader(pb.GetLeaderRequest(election="nobody"))
        assert error.value.code() == grpc.StatusCode.NOT_FOUND and error.value.details()


@js.needs_packages
@pytest.mark.thorough
@pytest.mark.sanitized
def test_grpc_js(proxy):
    result = subprocess.run(["node", str(ROOT / "tests/integration/js/client.mjs"), str(ROOT / "api"), proxy.grpc_target],
                            capture_output=True, text=True, timeout=60 * SLOW)
    assert result.returncode == 0, result.stderr
    seen = json.loads(result.stdout)
    assert seen["won"]["elected"] and seen["many"] == 200 and seen["watch"]["first"] == 1 and seen["services"]


@pytest.mark.thorough
@pytest.mark.sanitized
def test_fetch(proxy):
    result = subprocess.run(["node", str(ROOT / "tests/integration/js/fetch.mjs"), proxy.url], capture_output=True, text=True, timeout=60 * SLOW)
    assert result.returncode == 0, result.stderr
    assert json.loads(result.stdout) == {"elected": 5, "listed": NAMES, "resigned": 5}


def test_requests(proxy):
    session = requests.Session()
    for name in NAMES:
        path = "/election/pg/" + requests.utils.quote(name, safe="")
        assert session.post(proxy.url + path, json={"candidate": "r", "term": 60.0 * 1000}).json()["elected"]
    listed, token = [], ""
    while True:
        page = session.get(proxy.url + "/elections/pg", params={"page_size": 2, "page_token": token}).json()
        listed += [leader["election"] for leader in page["leaders"]]
        if not (token := page["next_page_token"]):
            break
    assert listed == NAMES
    assert session.delete(proxy.url + "/election/pg/z", params={"leader": "r"}).json() == {}


def test_curl(proxy):
    def curl(*words):
        return json.loads(subprocess.run(["curl", "-sS", "--max-time", str(60), *words], capture_output=True, check=True).stdout)
    assert curl("-d", '{"candidate":"c","term":60000}', proxy.url + "/election/job")["elected"]
    assert curl("-G", proxy.url + "/elections", "--data-urlencode", "page_size=1")["leaders"][0]["name"] == "c"


def test_events_come_at_once_and_who_leaves_is_forgotten(proxy, agent):
    with Events(proxy, "/election/default/job/events") as events:
        events.wait("vacant job")
        assert agent.json("POST", "/election/job", {"candidate": "a", "term": 60000})[1]["elected"]
        events.wait("vacant job", "elected job a")
    wait_for(lambda: agent.metric("election_agent_streams", type="observe") == 0, "the observer to be forgotten")
    waits = subprocess.Popen(["curl", "-s", proxy.url + "/election/job", "-d", '{"candidate":"gone","term":60000,"wait":60000}'],
                             stdout=subprocess.DEVNULL)
    wait_for(lambda: agent.metric("election_agent_requests_in_flight", action="campaign") == 1, "the candidate to wait")
    waits.kill()
    waits.wait()
    wait_for(lambda: agent.metric("election_agent_requests_in_flight", action="campaign") == 0, "the candidate to be forgotten")


def test_who_closes_a_held_stream_with_fast_release_is_replaced_at_once(proxy):
    def hold(candidate):
        """Without a body, because a proxy on a busy machine can miss the delay of the next test."""
        return Events(proxy, f"/election/default/job/hold?candidate={candidate}&term=60000&fast_release=true", "-X", "POST")

    with hold("a").wait("elected a") as first, hold("b").wait("standing a") as second:
        first.process.send_signal(signal.SIGINT)
        second.wait("standing a", "elected b")


def test_a_close_by_the_proxy_keeps_the_lease_of_a_plain_hold(proxy, agent):
    """The agent cannot tell this close from that of a reload."""
    with Events(proxy, "/election/default/job/hold?candidate=a&term=60000", "-X", "POST").wait("elected a") as stream:
        stream.process.send_signal(signal.SIGINT)
        wait_for(lambda: agent.metric("election_agent_streams", type="hold") == 0, "the stream to end")
    assert agent.json("GET", "/election/job")[0] == 200


def test_a_held_stream_does_not_start_immediately(agents):
    """Proxies written in Go cut off a response over HTTP/1.1 that starts while they still read the request's body."""
    with Client(agents(EMBEDDED_PATH=":memory:").start(), "http1.1") as client:
        for number in range(5):
            began = time.monotonic()
            client.start("Hold", kind="default", election=str(number), candidate="a", term=60000).first()
            assert time.monotonic() - began > 0.009


@pytest.mark.repetition(quick="nginx")
def test_odd_names_arrive_as_they_are(proxy):
    for name in ODD:
        path = "/election/odd/" + requests.utils.quote(name, safe="")
        assert requests.post(proxy.url + path, json={"candidate": "o", "term": 60000}).json()["elected"], name
    listed = requests.get(proxy.url + "/elections/odd").json()["leaders"]
    assert [leader["election"] for leader in listed] == sorted(ODD, key=str.encode)


@pytest.mark.repetition(quick="nginx")
def test_a_slow_request_is_waited_for_and_a_large_one_refused_with_the_reason(proxy):
    body = b'{"candidate":"s","term":60000}'
    with socket.create_connection(("127.0.0.1", proxy.http_port), 60) as s:
        s.sendall(b"POST /election/slow HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: %d\r\n\r\n" % len(body))
        for i in range(len(body)):
            s.sendall(body[i:i + 1])
            time.sleep(0.01)
        answer = b"".join(iter(lambda: s.recv(4096), b""))
    assert b'"elected":true' in answer, answer
    refused = requests.post(proxy.url + "/election/large", json={"candidate": "s", "term": 60000, "metadata": "m" * 100_000})
    assert refused.status_code == 413 and "65536" in refused.json()["message"]
    with grpc.insecure_channel(proxy.grpc_target) as channel, pytest.raises(grpc.RpcError) as error:
        pb_grpc.ElectionStub(channel).Campaign(campaign("large", metadata="m" * 10_000), wait_for_ready=True)
    assert error.value.code() == grpc.StatusCode.INVALID_ARGUMENT and "1024 bytes" in error.value.details()


def test_programs_hold_and_observe_over_grpc(proxy, agent, clock):
    with grpc.insecure_channel(proxy.grpc_target) as channel:
        observed = pb_grpc.ElectionStub(channel).Observe(pb.ObserveRequest(election="job"), wait_for_ready=True)
        assert next(observed).action == "vacant"
        first = Holder(proxy, "a", 60000)
        token = first.wait("elected").token
        assert next(observed).leader == "a"
        second = Holder(proxy, "b", 60000)
        second.wait("standing")
        first.send(heartbeat=7)
        assert first.wait("renewed").heartbeat == 7
        first.end()
        assert second.wait("elected").token > token
        second.end()
        lost = Holder(proxy, "c", 20000, election="other")
        lost.wait("elected")
        lost.vanish()  # it may have been the proxy that lost it: its term is waited for
        wait_for(lambda: agent.metric("election_agent_streams", type="hold") == 0, "the stream to end")
        assert agent.json("GET", "/election/other")[1]["leader"] == "c"
        clock.advance(21)
        heir = Holder(proxy, "d", 60000, election="other")
        heir.wait("elected")
        heir.end()
        observed.cancel()
    wait_for(lambda: agent.metric("election_agent_streams") == 0, "all streams to be forgotten")


def test_who_gives_up_waiting_over_grpc_is_forgotten(proxy, agent):
    def waiting():
        return agent.metric("election_agent_requests_in_flight", action="campaign")
    assert agent.json("POST", "/election/job", {"candidate": "a", "term": 60000})[1]["elected"]
    with grpc.insecure_channel(proxy.grpc_target) as channel:
        call = pb_grpc.ElectionStub(channel).Campaign.future(campaign("job", "b", wait=60000), wait_for_ready=True)
        wait_for(lambda: waiting() == 1, "the candidate to wait")
        call.cancel()
        wait_for(lambda: waiting() == 0, "the candidate to be forgotten")


@pytest.mark.thorough
@pytest.mark.sanitized
def test_clients_go_on_when_the_agent_behind_the_proxy_is_started_again(proxy, agent, clock):
    def ask():
        return requests.post(proxy.url + "/election/other", json={"candidate": "a", "term": 60000})
    with grpc.insecure_channel(proxy.grpc_target, [("grpc.enable_retries", 0)]) as channel:
        election = pb_grpc.ElectionStub(channel)
        assert election.Campaign(campaign("other"), wait_for_ready=True).elected and ask().json()["elected"]
        held = Holder(proxy, "a", 60000)
        token = held.wait("elected").token
        agent.signal(signal.SIGTERM)
        assert held.wait("drain").token == token
        clock.wait_for(lambda: not agent.running(), "the agent to exit", 10)
        assert ask().status_code in (502, 503)
        with pytest.raises(grpc.RpcError) as error:
            election.Campaign(campaign("other"))
        assert error.value.code() == grpc.StatusCode.UNAVAILABLE
        held.send(heartbeat=1)  # Traefik tells only who speaks that the stream is over
        held.reader.join(60)
        assert not held.reader.is_alive()
        agent.start()
        wait_for(lambda: reaches_agent(proxy), "the proxy to readmit the agent")
        assert election.Campaign(campaign("other")).elected and ask().json()["elected"]
    again = Holder(proxy, "a", 60000, token=token)
    assert again.wait("renewed").token == token
    again.end()


def test_who_stands_for_long_is_not_cut_off(agent, tmp_path, clock, request):
    """It sends heartbeats, and has nothing to be told."""
    nginx = Proxy("nginx", tmp_path / "nginx", agent, patience="15s")
    request.addfinalizer(nginx.stop)
    leader = Holder(agent, "a", 600000)
    leader.wait("elected")
    waiting = Holder(nginx, "b", 30000)
    waiting.wait("standing")
    clock.advance(40, each=waiting.send)
    leader.end()
    waiting.wait("elected")
    waiting.end()


def test_a_proxy_that_decodes_slashes_makes_no_second_leader(agent, tmp_path):
    nginx = Proxy("nginx", tmp_path / "nginx", agent)
    try:
        body = {"candidate": "direct", "term": 60000}
        assert requests.post(agent.url + "/election/team%2Fjob", json=body).json()["elected"]
        other = requests.post(nginx.url + "/decoded/election/team%2Fjob", json={**body, "candidate": "proxied"})
        assert other.status_code == 409 and "%2F" in other.json()["message"]
        assert requests.get(agent.url + "/election/team/job").status_code == 404
    finally:
        nginx.stop()


def post(agent, body=b'{"candidate":"a","term":60000}'):
    """A connection that has asked for the election `ghost`."""
    s = socket.create_connection(("127.0.0.1", agent.http_port), 60)
    s.sendall(b"POST /election/ghost HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n" % len(body) + body)
    return s


def test_nobody_is_elected_who_gave_up_before_the_agent_could_look(agent, clock):
    link = Link(agent.grpc_port)
    link.open("Campaign", campaign("warm").SerializeToString())
    wait_for(link.read, "the response")
    agent.pause()
    for _ in range(5):
        post(agent).close()
    stream = link.open("Campaign", campaign("ghost").SerializeToString())
    link.socket.sendall(h2.frame(h2.RST_STREAM, 0, stream, b"\0\0\0\x08"))
    clock.advance(0.4)
    agent.go_on()
    clock.advance(0.8)
    link.close()
    assert agent.http("GET", "/elections/default/ghost")[0] == 404


def test_who_only_stops_sending_is_answered(agent, clock):
    agent.pause()
    with post(agent) as connection:
        connection.shutdown(socket.SHUT_WR)
        clock.advance(0.4)
        agent.go_on()
        answer = b"".join(iter(lambda: connection.recv(4096), b""))
    assert answer.startswith(b"HTTP/1.1 200 OK\r\ndate: ") and b'"elected":true' in answer, answer


def test_calls_that_time_out_together_leave_the_others_alone(agent):
    with grpc.insecure_channel(agent.grpc_target) as channel:
        election = pb_grpc.ElectionStub(channel)
        election.Campaign(campaign("first"))
        agent.pause()
        short = [election.Campaign.future(campaign(f"e{i}"), timeout=0.5) for i in range(300)]
        patient = election.Campaign.future(campaign("late"), timeout=120)
        wait_for(lambda: all(call.done() for call in short), "the short calls to end")
        agent.go_on()
        assert patient.result().elected
