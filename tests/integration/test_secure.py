"""Listeners that speak TLS: who gets in, what everybody else is told, and certificates that change while the agent runs."""
import json
import os
import signal
import socket
import ssl
import subprocess

import grpc
import pytest

from harness import js, proto
from harness.agent import free_port, wait_for
from harness.program import BUILD
from harness.secure import SecureAgent, pem, pki, secure, served  # noqa: F401


def campaign(channel, election="job", candidate="a"):
    pb, stubs = proto.load()
    return stubs.ElectionStub(channel).Campaign(pb.CampaignRequest(election=election, candidate=candidate, term=60000), timeout=20)


def test_clients_of_every_kind_are_served_over_tls(secure, pki):
    port = free_port()
    agent = secure(GRPC_PORT=port, HTTP_PORT=port).start()  # gRPC and HTTP on one port
    with agent.channel() as channel:
        assert campaign(channel).elected
    for version in ("--http1.1", "--http2"):
        assert agent.curl("/election/job", version, "-w", " %{http_version}\n%{http_code}")[1].endswith("2" if version == "--http2" else "1.1")
    assert json.loads(agent.curl("/election/job")[1])["leader"] == "a"
    for version in ("-tls1_2", "-tls1_3"):
        shown = subprocess.run(["openssl", "s_client", "-connect", f"localhost:{port}", "-CAfile", pki / "ca.crt", version, "-alpn", "h2"],
                               input="", capture_output=True, text=True, timeout=60).stdout
        assert "Verify return code: 0 (ok)" in shown and "ALPN protocol: h2" in shown
    assert 'protocol="http1",tls="true"' in agent.curl("/metrics")[1]


@js.needs_packages
@pytest.mark.thorough
@pytest.mark.sanitized
def test_grpc_js_is_served_over_tls(secure, pki):
    agent = secure(TLS_CLIENT_CA=pki / "ca.crt").start()
    result = subprocess.run(["node", js.MODULES.parent / "secure.mjs", proto.API, f"localhost:{agent.grpc_port}", pki, "worker"],
                            capture_output=True, text=True, timeout=60)
    assert json.loads(result.stdout) == {"elected": True, "leader": "a"}, result.stderr


def test_who_speaks_plain_text_is_told_so_in_words_that_he_can_read(secure):
    agent = secure().start()
    status, body = agent.curl("/readyz", scheme="http")
    assert status == 400 and json.loads(body)["message"] == "this port requires TLS; use https://"
    with grpc.insecure_channel(f"localhost:{agent.grpc_port}") as channel, pytest.raises(grpc.RpcError) as error:
        campaign(channel)
    assert error.value.code() == grpc.StatusCode.UNAVAILABLE
    with socket.create_connection(("127.0.0.1", agent.http_port)) as garbage:
        garbage.sendall(b"\x00\x01\x02")
        assert garbage.recv(100) == b""
    assert agent.ready()


def test_who_speaks_tls_to_a_plain_port_is_told_so_in_an_alert(agent):
    for _ in range(2):
        with socket.create_connection(("127.0.0.1", agent.http_port), 20) as plain, pytest.raises(ssl.SSLError, match="(?i)alert protocol version"):
            ssl.create_default_context().wrap_socket(plain, server_hostname="localhost")
    assert agent.ready()
    agent.stop()  # the log is complete
    assert len([event for event in agent.events() if "attempted TLS" in event.get("message", "")]) == 1


def test_with_a_client_ca_only_its_clients_get_in_and_probes_have_the_admin_port(secure, pki):
    agent = secure(TLS_CLIENT_CA=pki / "ca.crt", ADMIN_PORT=free_port()).start()
    assert "certificate required" in agent.curl("/readyz")[1]
    assert agent.curl("/readyz", "--cert", pki / "stranger.crt", "--key", pki / "stranger.key")[0] == 0
    assert agent.curl("/readyz", "--cert", pki / "client.crt", "--key", pki / "client.key")[0] == 200
    assert agent.curl("/readyz", port=agent.settings["ADMIN_PORT"])[0] == 200
    with agent.channel("worker") as channel:
        assert campaign(channel).elected
    with agent.channel() as channel, pytest.raises(grpc.RpcError):
        campaign(channel)


def test_the_admin_port_may_stay_plain_and_clients_may_come_without_a_certificate(secure, pki):
    agent = secure(TLS_CLIENT_CA=pki / "ca.crt", TLS_CLIENT_OPTIONAL="true", ADMIN_PORT=free_port(), ADMIN_TLS="false").start()
    assert agent.curl("/readyz")[0] == 200
    assert agent.curl("/readyz", port=agent.settings["ADMIN_PORT"], scheme="http")[0] == 200


def test_a_new_certificate_is_taken_without_dropping_a_connection_however_the_file_changes(secure, pki, tmp_path):
    """By a rename, by Kubernetes' way with a secret (a link to a folder is exchanged), and by writing over it."""
    mount = tmp_path / "mount"

    def version(name, cert):
        (mount / name).mkdir(parents=True)
        (mount / name / "tls.crt").write_bytes((pki / f"{cert}.crt").read_bytes())
        (mount / name / "tls.key").write_bytes((pki / "server.key").read_bytes())
        (mount / "..new").symlink_to(name)
        (mount / "..new").rename(mount / "..data")

    version("..1", "server")
    for file in ("tls.crt", "tls.key"):
        (mount / file).symlink_to(f"..data/{file}")
    agent = secure(TLS_CERT=mount / "tls.crt", TLS_KEY=mount / "tls.key").start()
    trust = ssl.create_default_context(cafile=pki / "ca.crt")
    with trust.wrap_socket(socket.create_connection(("127.0.0.1", agent.http_port)), server_hostname="localhost") as old:
        def ask():
            old.sendall(b"GET /livez HTTP/1.1\r\nhost: x\r\n\r\n")
            return old.recv(1000)

        assert ask().startswith(b"HTTP/1.1 200") and served(agent) == pem(pki / "server.crt")
        version("..2", "false-server")
        assert served(agent) == pem(pki / "false-server.crt")
        (mount / "fresh").write_bytes((pki / "server.crt").read_bytes())
        (mount / "fresh").rename(mount / "..2" / "tls.crt")
        assert served(agent) == pem(pki / "server.crt")
        (mount / "..2" / "tls.crt").write_text("half a cert")
        assert served(agent) == pem(pki / "server.crt"), "a broken file changes nothing"
        wait_for(lambda: any("cannot reload" in line and "tls.crt" in line for line in list(agent.log)), "the complaint")
        (mount / "..2" / "tls.crt").write_bytes((pki / "false-server.crt").read_bytes())
        agent.process.send_signal(signal.SIGHUP)
        wait_for(lambda: any('"reloaded"' in line for line in list(agent.log)), "the reload")
        assert served(agent) == pem(pki / "false-server.crt")
        assert ask().startswith(b"HTTP/1.1 200")


def test_metrics_say_when_the_certificate_ends(secure, pki, agent):
    ends = subprocess.run(["openssl", "x509", "-in", pki / "server.crt", "-noout", "-enddate"], capture_output=True, text=True).stdout
    expected = ssl.cert_time_to_seconds(ends.strip().partition("=")[2])
    page = secure().start().curl("/metrics")[1]
    assert f'election_agent_tls_certificate_expiry_seconds{{agent="election-agent"}} {int(expected)}\n' in page
    assert agent.metric("election_agent_tls_certificate_expiry_seconds") == 0


@pytest.mark.parametrize("change, words", [
    ({"TLS_CERT": "/nowhere.crt"}, ["tls", "/nowhere.crt", "No such file"]),
    ({"TLS_KEY": None}, ["tls.cert and tls.key must be set together"]),
])
def test_files_that_are_of_no_use_end_the_start(secure, change, words):
    agent = secure(**change)
    environment = {**agent.environment(), "PATH": os.environ["PATH"]}
    agent.directory.mkdir(exist_ok=True)
    for args in (["--check-config"], []):
        result = subprocess.run([BUILD / "election-agent", *args], env=environment, capture_output=True, text=True, timeout=60, cwd=agent.directory)
        assert result.returncode == 78
        assert all(word in result.stderr for word in words), result.stderr
