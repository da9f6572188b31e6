"""The default address `localhost`, and its check of the Host header. tests/kube/test_reachability.py connects from another host."""
import http.client
import socket
import subprocess

import grpc
import pytest

from harness import proto
from harness.agent import BUILD, free_port
from harness.callers import Callers
from harness.program import Program
from harness.secure import pki, secure  # noqa: F401

NOTICE = "only this host is served"
FOREIGN = "news.example"
LOCAL_HOSTS = ["localhost", "LOCALHOST:8080", "localhost.", "app.localhost:1", "127.0.0.1", "127.8.9.10:80", "[::1]", "[::1]:80", ":8080", "",
               "[0:0:0:0:0:0:0:1]:80", "[0000:0000:0000:0000:0000:0000:0000:0001]", "[::0.0.0.1]",
               "[::ffff:127.0.0.1]:80", "[::FFFF:7f00:2]", "127.1:80", "127.000.000.001", "0177.0.0.1", "0x7f000001", "2130706433",
               "127.0.0.1.:80"]
FOREIGN_HOSTS = [FOREIGN, "localhost.example", "notlocalhost", "127.0.0.1.example", "127.100.100.100.example:80", "128.0.0.1", "0.0.0.0",
                 "[::2]", "[::1:1]:80", ".", "localhost..", "[::]", "[::ffff:10.0.0.1]", "[::127.0.0.1]", "[2001:db8::7f00:1]", "[]",
                 "[127.0.0.1]", "127", "0127.0.0.1", "127.0.0.cafe", "0x7f.example", "127.0.0." + "0" * 36 + "1.example"]


def has_ipv6_loopback():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


def request(port, host, path="/status", method="GET", address="127.0.0.1", headers=None):
    connection = http.client.HTTPConnection(address, port, timeout=60)
    try:
        connection.request(method, path, headers={"Host": host, **(headers or {})})
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


def check_config(agent):
    return subprocess.run([BUILD / "election-agent", "--check-config"], env=agent.environment(), cwd=agent.directory, capture_output=True,
                          text=True, check=True, timeout=60).stdout


def test_every_port_is_open_only_on_localhost(agents):
    agent = agents(BIND=None, THREADS=2, ADMIN_PORT=free_port()).start()
    for port in agent.http_port, agent.grpc_port, agent.settings["ADMIN_PORT"]:
        for address in ["127.0.0.1", "::1"] if has_ipv6_loopback() else ["127.0.0.1"]:
            assert request(port, "localhost", address=address)[0] == 200
        with pytest.raises(ConnectionRefusedError):
            request(port, "localhost", address="127.0.0.2")


@pytest.mark.parametrize("bind", [None, "localhost"])
def test_only_a_local_host_header_is_accepted(agents, bind):
    agent = agents(BIND=bind, ADMIN_PORT=free_port()).start()
    for port in agent.http_port, agent.grpc_port, agent.settings["ADMIN_PORT"]:
        statuses = {host: request(port, host)[0] for host in LOCAL_HOSTS + FOREIGN_HOSTS}
        assert statuses == {**dict.fromkeys(LOCAL_HOSTS, 200), **dict.fromkeys(FOREIGN_HOSTS, 403)}
        statuses = {path: request(port, FOREIGN, path)[0] for path in ("/livez", "/readyz", "/", "/metrics", "/elections", "/unknown")}
        assert statuses == {"/livez": 200, "/readyz": 200, "/": 403, "/metrics": 403, "/elections": 403, "/unknown": 403}


def test_a_page_with_a_rebound_name_cannot_campaign(agents):
    agent = agents(BIND=None).start()
    for headers in {"Origin": f"http://{FOREIGN}"}, {"Authorization": "Bearer anything"}, {"X-Forwarded-Host": "localhost"}:
        status, body = request(agent.http_port, FOREIGN, "/election/job?candidate=page&term=60000", "POST", headers=headers)
        assert status == 403 and "EA_BIND" in body
    assert request(agent.http_port, FOREIGN, "/grpc.election_agent.v1.Election/Campaign", "POST", headers={"Content-Type": "application/grpc"})[0] >= 400
    assert agent.http("GET", "/election/job")[0] == 404


def test_clients_that_cannot_be_such_a_page_may_use_any_name(agents, secure, tmp_path, pb):  # noqa: F811
    agent = agents(BIND=None).start()
    with grpc.insecure_channel(agent.grpc_target, [("grpc.default_authority", FOREIGN)]) as channel:
        assert proto.load()[1].ElectionStub(channel).Campaign(pb.CampaignRequest(election="job", candidate="a", term=60000), timeout=60).elected
    assert secure(BIND=None).start().curl("/status", "--http1.1", "-H", f"Host: {FOREIGN}")[0] == 200
    callers = Callers(tmp_path / "tokens", ops="admin *")
    agent = agents("authenticated", BIND="localhost", AUTH_TOKENS_FILE=callers.path).start()
    assert [request(agent.http_port, FOREIGN, headers=headers)[0] for headers in (callers.header("ops"), None)] == [200, 401]


def test_an_explicit_address_accepts_any_name(agents):
    assert request(agents(BIND="127.0.0.1").start().http_port, FOREIGN)[0] == 200


@pytest.mark.parametrize("bind, levels", [(None, ["warning"]), ("localhost", ["info"]), ("127.0.0.1", [])])
def test_the_log_and_the_configuration_check_explain_how_to_serve_other_hosts(agents, bind, levels):
    agent = agents(BIND=bind)
    assert (NOTICE in (output := check_config(agent)) and "bind: '::'" in output) == bool(levels)
    agent.start().stop()
    assert [event["level"] for event in agent.events() if NOTICE in event["message"]] == levels


def test_electctl_suggests_bind_unless_localhost_refused_the_connection(agents):
    agent = agents(BIND=None).start()

    def output(host, *command):
        done = subprocess.run([BUILD / "electctl", f"--host={host}", *command], env={}, capture_output=True, text=True, timeout=60)
        assert done.returncode != 0 and "Connection refused" in done.stdout + done.stderr, done
        return done.stdout + done.stderr

    for command in ("elect", "leaders"), ("doctor",), ("jobs",):
        assert "EA_BIND=::" in output(f"127.0.0.2:{agent.http_port}", *command)
    run = Program().run(BUILD / "electctl", f"--host=127.0.0.2:{agent.http_port}", "run", "job", "--", "true", env={})
    try:
        run.wait_for(lambda: "EA_BIND=::" in run.output, "the hint")
    finally:
        run.kill()
    for host in "127.0.0.1", "localhost":
        assert "EA_BIND" not in output(f"{host}:{free_port()}", "elect", "leaders")
