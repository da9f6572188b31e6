"""The files of deploy/proxies, with each of their options. test_proxies.py tests more clients, in plaintext."""
import concurrent.futures
import contextlib
import functools
import http.client
import http.server
import json
import re
import socket
import ssl
import subprocess
import threading
import time
import types

import grpc
import pytest
import requests

from harness import certificates, proto
from harness.agent import free_port, wait_for
from harness.callers import Callers
from harness.faulty_link import FaultyLink
from harness.holders import Holder
from harness.redis import Server
from harness.shipped_proxy import HAPROXY, SHIPPED, ShippedProxy, enable

pb, pb_grpc = proto.load()
TRAEFIK = pytest.param("traefik", marks=pytest.mark.thorough)
KINDS = ["nginx", "haproxy", TRAEFIK]
TIMEOUT_S = 50  # below nginx's default timeouts
NAME, PATH = "team/job", "/election/default/team%2Fjob"


class Site:
    """Agents that require a token, on one Redis server and behind one proxy."""

    def __init__(self, agents, directory, stack):
        self.agents, self.directory, self.stack = agents, directory, stack
        self.pki = certificates.make(directory, "DNS:localhost,IP:127.0.0.1")
        self.callers = Callers(directory / "tokens", service="candidate *")
        self.redis = None
        self.proxy = None

    def store_link(self):
        if not self.redis:
            self.redis = Server(self.directory / "redis").start()
            self.stack.callback(self.redis.stop)
        return self.link(self.redis.port)

    def link(self, port):
        link = FaultyLink(types.SimpleNamespace(port=port))
        self.stack.callback(link.stop)
        return link

    def agent(self, options=(), name="agent", **settings):
        if "tls" in options:
            settings = {"TLS_CERT": self.pki / "server.crt", "TLS_KEY": self.pki / "server.key", **settings}
        if "mtls" in options:
            settings["TLS_CLIENT_CA"] = self.pki / "ca.crt"
        agent = self.agents(name, AUTH_TOKENS_FILE=self.callers.path, **settings).spawn()
        agent.wait_for(agent.is_listening, "the agent to listen")
        return agent

    def fake_agent(self, status, options=()):
        """Knows only HTTP/1.1, although it offers HTTP/2 over TLS. `status()` gives each response's status, or None to disconnect."""
        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):
                agent.connections.add(self.client_address)
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                if (code := status()) is None:
                    self.close_connection = True
                    return
                self.send_response(code)
                self.send_header("Content-Length", "0")
                self.end_headers()

            do_PATCH = do_POST = do_PUT = do_DELETE = do_GET

            def log_message(self, *_):
                """A health check can arrive while Python exits, when a thread must not write to stderr."""

        server = self.stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        if "tls" in options:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(self.pki / "server.crt", self.pki / "server.key")
            context.set_alpn_protocols(["h2", "http/1.1"])
            context.sni_callback = lambda _socket, name, _context: agent.server_names.append(name)
            server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        agent = types.SimpleNamespace(http_port=server.server_port, connections=set(), server_names=[])
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        self.stack.callback(server.shutdown)
        return agent

    def start_proxy(self, kind, agents, options=(), **more):
        ports = [agent.http_port for agent in agents]
        if kind == "nginx" and "tls" in options:
            ports *= 20  # Each entry allows 1 s for a handshake, which a busy machine can exceed.
        self.proxy = ShippedProxy(kind, self.directory / kind, ports, options, self.pki, **more)
        self.stack.callback(self.proxy.start().kill)

    def identity(self, name):
        return (str(self.pki / f"{name}.crt"), str(self.pki / f"{name}.key")) if name and "mtls" in self.proxy.options else None

    def request(self, method, path, body=None, client="worker", **more):
        return requests.request(method, self.proxy.url + path, json=body, headers=self.callers.header("service"), verify=str(self.pki / "ca.crt"),
                                cert=self.identity(client), timeout=TIMEOUT_S, **more)

    def on_one_connection(self, methods):
        """Returns the responses. Like many clients, http.client reads only the first Connection header."""
        responses = []
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.proxy.http_port, timeout=TIMEOUT_S)) as connection:
            for method in methods:
                connection.request(method, PATH)
                responses.append(connection.getresponse())
                responses[-1].read()
        return responses

    def wait_for_status(self, path, *statuses):
        def has_status():
            with contextlib.suppress(requests.ConnectionError):  # Traefik listens before it has loaded its certificate
                return self.request("GET", path).status_code in statuses

        self.proxy.wait_for(has_status, f"{path} to have a status in {statuses}")

    def grpc(self, client="worker"):
        if "tls" not in self.proxy.options:
            channel = grpc.insecure_channel(self.proxy.grpc_target)
        else:
            chain, key = (open(file, "rb").read() for file in self.identity(client)) if self.identity(client) else (None, None)
            channel = grpc.secure_channel(self.proxy.grpc_target, grpc.ssl_channel_credentials((self.pki / "ca.crt").read_bytes(), key, chain))
        return pb_grpc.ElectionStub(self.stack.enter_context(channel))

    @property
    def call_options(self):
        return {"metadata": list(self.callers.header("service").items()), "timeout": TIMEOUT_S}


@pytest.fixture
def site(agents, tmp_path):
    with contextlib.ExitStack() as stack:
        yield Site(agents, tmp_path, stack)


def campaign(candidate, **more):
    return pb.CampaignRequest(election=NAME, candidate=candidate, term=600000, **more)


@pytest.mark.parametrize("options", ["mtls", "mtls tls", "tls tls mtls mtls"])
@pytest.mark.parametrize("newline", ["\n", " \n", "\r\n"])
@pytest.mark.parametrize("file", ["nginx.conf", "haproxy.cfg", "traefik-routes.yaml"])
def test_mutual_tls_leaves_no_plaintext_line_however_it_is_enabled(file, newline, options):
    text = (SHIPPED / file).read_text()
    expected = enable(enable(text, "tls"), "mtls")
    assert not re.search(r"^ *#m?tls |# without m?tls$", expected, re.M)
    assert functools.reduce(enable, options.split(), text.replace("\n", newline)) == expected.replace("\n", newline)


@pytest.mark.parametrize("options", ["", "tls", "tls mtls"])
@pytest.mark.parametrize("kind", KINDS)
def test_streams_waiting_campaigns_and_drains_pass_over_both_protocols(site, kind, options):
    site.start_proxy(kind, [site.agent(options.split())], options.split())
    site.wait_for_status("/readyz", 200)
    election = site.grpc()
    observed = election.Observe(pb.ObserveRequest(election=NAME), **site.call_options)
    with site.request("GET", PATH + "/events", stream=True) as stream, concurrent.futures.ThreadPoolExecutor(1) as pool:
        events = (json.loads(line[5:]) for line in stream.iter_lines(chunk_size=None) if line.startswith(b"data:"))

        def expect(leader):
            assert any(event.get("leader", "") == leader for event in events)
            assert any(event.leader == leader for event in observed)

        expect("")
        assert site.request("POST", PATH, {"candidate": "a", "term": 600000}).json()["elected"]
        expect("a")
        waiting = election.Campaign.future(campaign("b", wait=600000), **site.call_options)
        drain = pool.submit(site.request, "PUT", PATH, {"leader": "b", "term": 600000, "drain": 600000})
        wait_for(lambda: site.request("PATCH", PATH, {"leader": "a", "term": 600000}).status_code == 409, "the drain")
        assert not drain.done() and not waiting.done()
        assert site.request("DELETE", PATH + "?leader=a").ok
        assert drain.result().ok and waiting.result().elected
        expect("b")


@pytest.mark.parametrize("kind", KINDS)
def test_mutual_tls_rejects_a_client_without_a_valid_certificate(site, kind):
    options = ["tls", "mtls"]
    site.start_proxy(kind, [site.agent(options)], options)
    site.wait_for_status("/readyz", 200)
    for client in None, "stranger":
        with contextlib.suppress(requests.ConnectionError):  # nginx completes the handshake, and then responds
            assert site.request("POST", PATH, {"candidate": "a", "term": 600000}, client).status_code == 400
        with pytest.raises(grpc.RpcError):
            site.grpc(client).Campaign(campaign("a"), **site.call_options)
    assert site.request("GET", PATH).status_code == 404


@pytest.mark.parametrize("certificate", ["false-server", "worker"], ids=["another CA", "another name"])
@pytest.mark.parametrize("kind", KINDS)
def test_tls_rejects_an_agent_with_the_wrong_certificate(site, kind, certificate):
    (site.pki / "worker.ext").write_text("subjectAltName=DNS:worker-1\n")
    (site.pki / "worker.csr").write_text((site.pki / "server.csr").read_text())
    certificates.sign(site.pki, "worker", "ca")
    site.start_proxy(kind, [site.agent(["tls"], TLS_CERT=site.pki / f"{certificate}.crt")], ["tls"])
    site.wait_for_status("/livez", 502, 503)
    with pytest.raises(grpc.RpcError):
        site.grpc().Campaign(campaign("a"), **site.call_options)


@pytest.mark.timed
@pytest.mark.parametrize("options", ["", "tls", "tls mtls", "tls admin", "tls mtls admin"])
@pytest.mark.parametrize("kind", ["haproxy", TRAEFIK])
@pytest.mark.repetition(quick="haproxy-tls mtls")
def test_the_health_check_removes_and_readmits_an_agent(site, kind, options):
    """The agent itself always responds to /livez with status 200."""
    if "admin" in options:
        agent = site.agent(options.split(), ADMIN_PORT=free_port(), ADMIN_TLS="false")
        link = site.link(agent.settings["ADMIN_PORT"])
    else:
        link = site.store_link()
        agent = site.agent(options.split(), DRIVER="redis", REDIS_URLS=link.url)
    site.start_proxy(kind, [agent], options.split(), admin_port=link.port)
    site.wait_for_status("/readyz", 200)
    for _ in range(2):
        link.partition()
        site.wait_for_status("/livez", 503)
        link.heal()
        site.wait_for_status("/livez", 200)


def test_haproxy_readmits_an_agent_after_one_successful_check(site):
    statuses = []
    site.start_proxy("haproxy", [site.fake_agent(lambda: statuses.pop() if statuses else 503)])
    for count in 1, 2:
        site.proxy.wait_for(lambda: site.proxy.output.count("is DOWN") >= count, "the removal")
        statuses.append(200)
        site.proxy.wait_for(lambda: site.proxy.output.count("is UP") >= count, "the readmission")


@pytest.mark.parametrize("options", ["tls", "tls admin"])
def test_haproxy_sends_the_verified_name_as_sni(site, options):
    """Without a name, HAProxy 3.3 and later send and verify the Host header. With `admin`, only requests use TLS."""
    agent = site.fake_agent(lambda: 200, ["tls"])
    site.start_proxy("haproxy", [agent], options.split(), admin_port=site.fake_agent(lambda: 200).http_port)

    def has_handshake():
        if "admin" in options:
            with contextlib.suppress(requests.ConnectionError):  # The fake agent cannot respond over HTTP/2.
                site.request("GET", PATH)
        return agent.server_names

    site.proxy.wait_for(has_handshake, "a handshake")
    assert set(agent.server_names) == {"localhost"}


def haproxy_version():
    output = subprocess.check_output([HAPROXY, "-v"], text=True, timeout=60)
    return tuple(map(int, re.search(r"version (\d+)\.(\d+)", output).groups()))


@pytest.mark.parametrize("options", ["admin", "tls mtls admin"])
def test_haproxy_retries_a_refused_connection_at_another_agent(site, options):
    """Both agents have the same admin port, so the stopped one passes its checks."""
    def late_body():
        time.sleep(0.05)  # Many clients send the header first.
        yield json.dumps({"leader": "a", "term": 600000}).encode()

    with socket.socket() as stopped:
        stopped.bind(("127.0.0.1", 0))
        agents = [types.SimpleNamespace(http_port=stopped.getsockname()[1]), site.agent(options.split())]
        site.start_proxy("haproxy", agents, options.split(), admin_port=site.fake_agent(lambda: 200).http_port)
        site.wait_for_status("/readyz", 200)
        assert [site.request("GET", PATH).status_code for _ in range(8)] == 8 * [404]
        assert [site.request("PATCH", PATH, data=late_body()).status_code for _ in range(4)] == 4 * [404]
        if haproxy_version() < (3, 3):  # Later versions cannot tell whether an agent has received the request.
            election = site.grpc()
            assert [site.request("POST", PATH, {"candidate": "a", "term": 600000}).status_code for _ in range(4)] == 4 * [200]
            assert all(election.Campaign(campaign("a"), **site.call_options).elected for _ in range(4))


@contextlib.contextmanager
def vanished_host():
    """The kernel drops attempts to connect while a listener's queue is full."""
    with socket.create_server(("127.0.0.1", 0), backlog=0) as listener, socket.create_connection(listener.getsockname()):
        yield types.SimpleNamespace(http_port=listener.getsockname()[1])


@pytest.mark.thorough
@pytest.mark.parametrize("options", ["admin", "tls mtls admin"])
def test_haproxy_skips_a_host_that_has_vanished(site, options):
    with vanished_host() as host:
        site.start_proxy("haproxy", [site.agent(options.split()), host], options.split(), admin_port=site.fake_agent(lambda: 200).http_port)
        for method, body in ("GET", None), ("PATCH", {"leader": "a", "term": 600000}):
            assert [site.request(method, PATH, body).status_code for _ in range(2)] == 2 * [404]


def test_haproxy_uses_the_agents_in_turn(site, agents):
    """Each agent has its own store, and only one has a leader."""
    pair = [agents(name).start() for name in "ab"]
    assert pair[0].json("POST", PATH, {"candidate": "a", "term": 600000})[1]["elected"]
    site.start_proxy("haproxy", pair, ["admin"], admin_port=site.fake_agent(lambda: 200).http_port)
    statuses = [response.status for response in site.on_one_connection(20 * ["GET"])]
    assert statuses in (10 * [200, 404], 10 * [404, 200])


@pytest.mark.parametrize("earlier_requests", [0, 4], ids=["new connection", "reused connection"])
def test_haproxy_does_not_repeat_a_handover_that_an_agent_has_received(site, agents, earlier_requests):
    """Each agent has its own store, so a repeated handover would appear at the other one."""
    def is_draining(agent):
        return agent.http("PATCH", PATH, {"leader": "a", "term": 600000})[0] == 409

    pair = [agents(name).start() for name in "ab"]
    for agent in pair:
        assert agent.json("POST", PATH, {"candidate": "a", "term": 600000})[1]["elected"]
    site.start_proxy("haproxy", pair, ["admin"], admin_port=site.fake_agent(lambda: 200).http_port)
    site.on_one_connection(earlier_requests * ["GET"])
    body = json.dumps({"leader": "b", "term": 600000, "drain": 600000})
    with socket.create_connection(("127.0.0.1", site.proxy.http_port), TIMEOUT_S) as client:
        # HAProxy can repeat only a request that arrives in one piece.
        client.sendall(f"PUT {PATH} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        wait_for(lambda: any(map(is_draining, pair)), "the drain")
        other, receiver = sorted(pair, key=is_draining)
        receiver.kill()
        with contextlib.suppress(ConnectionError), http.client.HTTPResponse(client) as response:
            response.begin()  # HAProxy may pass on the close of a reused connection instead of responding.
            assert response.status == 502
    assert not is_draining(other)


@pytest.mark.thorough
@pytest.mark.parametrize("options", ["", "tls"])
def test_traefik_does_not_multiplex_http_requests(site, options):
    site.start_proxy("traefik", [site.fake_agent(lambda: 200, options.split())], options.split())
    site.wait_for_status(PATH, 200)


@pytest.mark.parametrize("options", ["", "tls", "tls mtls", "prefix", "tls mtls prefix"])
def test_nginx_repeats_only_idempotent_requests(site, options):
    statuses = []
    site.start_proxy("nginx", [site.fake_agent(lambda: statuses.pop() if statuses else 200, options.split()) for _ in range(2)], options.split())
    checkpoint = "/elections/default/job/checkpoint"
    rows = [("PUT", PATH, 502), ("PUT", "/election/job", 502), ("DELETE", PATH, 502), ("DELETE", checkpoint, 502), ("PUT", checkpoint, 200), ("GET", PATH, 200),
            ("PUT", "/election/default/a%2F..%2F..%2F..%2Felection%2F..%2Fb", 502), ("PUT", "/elections/default/election/checkpoint", 200)]
    for prefix in {"", "/elections-ui" if "prefix" in options else ""}:
        for method, path, status in rows:
            assert site.request(method, prefix + path, {}).ok  # leaves an idle connection
            statuses.append(None)
            assert site.request(method, prefix + path, {}).status_code == status, (method, prefix + path)


@pytest.mark.parametrize("options", ["", "tls mtls"])
def test_nginx_does_not_repeat_a_grpc_handover(site, options):
    """Each agent has its own store, so a repeated handover would appear at the other one."""
    pair = [site.agent(options.split(), name) for name in "ab"]
    site.start_proxy("nginx", pair, options.split())
    election = site.grpc()
    wait_for(lambda: election.Campaign(campaign("a"), **site.call_options).elected and all(
        site.request("PATCH", PATH, {"leader": "a", "term": 600000}).ok for _ in range(30)), "a leader at both agents")
    drain = election.Handover.future(pb.HandoverRequest(election=NAME, leader="b", term=600000, drain=600000), **site.call_options)

    def is_draining(agent):
        url = site.proxy.url.replace(str(site.proxy.http_port), str(agent.http_port)) + PATH
        return requests.patch(url, json={"leader": "a", "term": 600000}, headers=site.callers.header("service"), verify=str(site.pki / "ca.crt"),
                              cert=site.identity("client"), timeout=TIMEOUT_S).status_code == 409

    wait_for(lambda: any(map(is_draining, pair)), "the drain")
    other, receiver = sorted(pair, key=is_draining)
    receiver.kill()
    assert drain.exception().code() == grpc.StatusCode.UNAVAILABLE and not is_draining(other)


@pytest.mark.parametrize("options", ["", "tls mtls prefix"])
def test_nginx_sends_a_handover_and_a_resignation_to_the_only_agent_that_is_up(site, options):
    with socket.socket() as stopped:
        stopped.bind(("127.0.0.1", 0))
        agent = site.agent(options.split())
        site.start_proxy("nginx", [agent, *4 * [types.SimpleNamespace(http_port=stopped.getsockname()[1])]], options.split())
        path = ("/elections-ui" if "prefix" in options else "") + PATH
        for _ in range(20):
            assert site.request("POST", path, {"candidate": "a", "term": 600000}).json()["elected"]
            assert site.request("PUT", path, {"leader": "b", "term": 600000, "from": "a"}).ok
            assert site.request("DELETE", path + "?leader=b").ok
        agent.kill()
        assert site.request("DELETE", path + "?leader=b").status_code == 502


def test_nginx_keeps_its_connection_during_a_store_outage(site):
    """With `error_page 412`, it would open one for each request, and the TLS handshakes would stop leaders."""
    site.start_proxy("nginx", [agent := site.fake_agent(lambda: 412)])
    assert [site.request("GET", PATH).status_code for _ in range(10)] == 10 * [412]
    assert len(agent.connections) == 1


@pytest.mark.thorough
@pytest.mark.parametrize("kind", ["nginx", "haproxy"])
def test_a_stream_does_not_keep_an_old_process_after_a_reload(site, kind):
    site.start_proxy(kind, [site.agent()], as_service=True)
    site.wait_for_status("/readyz", 200)
    observed = site.grpc().Observe(pb.ObserveRequest(election=NAME), **{**site.call_options, "timeout": 120})
    assert next(observed).action == "vacant"
    site.proxy.reload()
    with pytest.raises(grpc.RpcError) as error:
        list(observed)
    assert error.value.code() != grpc.StatusCode.DEADLINE_EXCEEDED
    site.wait_for_status("/readyz", 200)


def test_nginx_does_not_use_the_agents_in_turn(site):
    site.start_proxy("nginx", [site.fake_agent(lambda: 200), site.fake_agent(lambda: 404)])
    statuses = [site.request("GET", PATH).status_code for _ in range(60)]
    assert set(statuses[::2]) == set(statuses[1::2]) == {200, 404}


@pytest.mark.parametrize("options", ["", "prefix"])
def test_nginx_sends_the_first_requests_of_a_connection_to_one_agent(site, options):
    """A job's run needs several successes in a row, although one agent may have lost its store."""
    site.start_proxy("nginx", [site.fake_agent(lambda: 200), site.fake_agent(lambda: 412)], options.split())
    runs = {tuple(response.status for response in site.on_one_connection(2 * ["POST", "GET"])) for _ in range(50)}
    assert runs == {4 * (200,), 4 * (412,)}


@pytest.mark.parametrize("methods, connections", [(4 * ["PATCH"], 20), (5 * ["POST"], 50)], ids=["renewals", "campaigns"])
def test_nginx_does_not_keep_a_client_that_never_reconnects_at_one_agent(site, methods, connections):
    site.start_proxy("nginx", [site.fake_agent(lambda: 200), site.fake_agent(lambda: 412)])
    assert any({response.status for response in site.on_one_connection(methods)} == {200, 412} for _ in range(connections))


@pytest.mark.parametrize("status, closes", [(200, False), (404, False), (409, False), (412, True)])
def test_nginx_asks_another_proxy_to_reconnect_only_if_the_agent_is_unavailable(site, status, closes):
    site.start_proxy("nginx", [site.fake_agent(lambda: status)])
    (response,) = site.on_one_connection(["POST"])
    assert ("close" in response.headers.get_all("Connection")) == closes


@pytest.mark.thorough
def test_nginx_skips_a_host_that_has_vanished(site):
    with vanished_host() as host:
        site.start_proxy("nginx", [site.agent(), host])
        election = site.grpc()
        for _ in range(8):
            assert site.request("GET", "/livez").ok and election.Campaign(campaign("a"), **site.call_options).elected
            assert site.request("DELETE", PATH, {"leader": "a"}).ok


def test_nginx_uses_a_restarted_agent_immediately(site, clock):
    """By default, nginx excludes an agent for 10 s after a refused connection."""
    agents = [site.agent(name=name) for name in "ab"]
    site.start_proxy("nginx", agents)
    election = site.grpc()
    for agent in 2 * agents:
        agent.kill()
        for _ in range(20):
            assert site.request("GET", "/livez").ok and election.Campaign(campaign("a"), **site.call_options).elected
        agent.start()


def test_long_waits_outlast_the_default_timeouts_of_nginx(agents, tmp_path, clock, request):
    agent = agents().start()
    request.addfinalizer((nginx := ShippedProxy("nginx", tmp_path / "nginx", [agent.http_port]).start()).kill)
    assert agent.json("POST", "/election/job", {"candidate": "a", "term": 600000})[1]["elected"]
    holder = Holder(nginx, "c", 600000)
    holder.wait("standing")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        body = {"candidate": "b", "term": 600000, "wait": 600000, "priority": 1}
        waiting = pool.submit(requests.post, nginx.url + "/election/job", json=body, timeout=600)
        wait_for(lambda: agent.metric("election_agent_requests_in_flight", action="campaign") == 1, "the candidate to wait")
        clock.advance(70)
        holder.send(heartbeat=1)
        assert agent.http("DELETE", "/election/job?leader=a")[0] == 200
        holder.wait("elected")
        holder.end()
        assert waiting.result().json()["elected"]


@pytest.mark.parametrize("kind", KINDS)
def test_a_call_does_not_queue_behind_the_streams_of_its_connection(site, kind):
    site.start_proxy(kind, [site.agent()])
    site.wait_for_status("/readyz", 200)
    election = site.grpc()
    streams = [election.Observe(pb.ObserveRequest(election=f"shard-{number}"), **site.call_options) for number in range(300)]
    assert all(next(stream).action == "vacant" for stream in streams)
    assert election.Campaign(campaign("a"), **site.call_options).elected
