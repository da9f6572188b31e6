"""rediss://: who is trusted, who must show what, and that each refusal names its server and the cure."""
import signal

import pytest

from harness import certificates
from harness.agent import wait_for
from harness.redis import Server
from harness.redis_setup import has_node_state
from test_redis import campaign, leader_of, on, says


@pytest.fixture(scope="session")
def pki(tmp_path_factory):
    return certificates.make(tmp_path_factory.mktemp("redis-pki"), "DNS:redis.test")


class TlsServer(Server):
    """On TLS; tests reach it by a plain port beside, which is what `port` is."""

    def __init__(self, directory, pki, *options):
        super().__init__(directory, *options)
        self.tls_port = self.pick_port()
        self.options = (*options, "--tls-port", str(self.tls_port), "--tls-cert-file", str(pki / "server.crt"), "--tls-key-file",
                        str(pki / "server.key"), "--tls-ca-cert-file", str(pki / "ca.crt"), "--tls-auth-clients", "yes")

    def secure_url(self, user=""):
        return f"rediss://{user}127.0.0.1:{self.tls_port}"


@pytest.fixture
def secure(tmp_path, pki):
    made = []

    def make(count, *options):
        fresh = [TlsServer(tmp_path / f"tls-{len(made) + i}", pki, *options) for i in range(count)]
        made.extend(fresh)
        return [server.start() for server in fresh]

    yield make
    for server in made:
        server.stop()


def trusting(pki, **more):
    return {"REDIS_TLS_CA": pki / "ca.crt", "REDIS_TLS_CERT": pki / "client.crt", "REDIS_TLS_KEY": pki / "client.key",
            "REDIS_TLS_SERVER_NAME": "redis.test", **more}


def test_elections_go_over_tls_with_user_and_database_also_after_a_reconnect(agents, secure, pki):
    nodes = secure(3, "--requirepass", "s3cret")
    urls = [node.secure_url(":s3cret@") + "/3" for node in nodes]
    agent = agents(**on(urls), **trusting(pki)).start()
    assert campaign(agent, "job", "a", 60000)[1]["elected"]
    for node in nodes:
        client = node.client()
        assert client.call("AUTH", "s3cret") == "OK"
        assert client.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes") >= 1
        client.close()
    wait_for(lambda: leader_of(agent, "job") == "a", "the connections to come back")
    assert campaign(agent, "after", "b", 60000)[1]["elected"]
    client = nodes[0].client()
    client.call("AUTH", "s3cret")
    assert "db3:" in client.call("INFO", "keyspace") and "db0:" not in client.call("INFO", "keyspace")
    client.close()
    assert not says(agent, "s3cret")


@pytest.mark.parametrize("change, words", [
    ({"REDIS_TLS_CA": "other-ca.crt"}, ["TLS", "certificate", "redis.tls.ca"]),
    ({"REDIS_TLS_SERVER_NAME": "elsewhere.test"}, ["TLS", "hostname mismatch", "redis.tls.server_name"]),
    ({"REDIS_TLS_SERVER_NAME": None}, ["TLS", "mismatch", "redis.tls.server_name"]),
    ({"REDIS_TLS_CERT": None, "REDIS_TLS_KEY": None}, ["TLS", "certificate", "redis.tls.cert"]),
    ({"REDIS_TLS_CERT": "stranger.crt", "REDIS_TLS_KEY": "stranger.key"}, ["TLS", "redis.tls.cert"]),
], ids=["another CA", "another name", "no name of the certificate", "no client certificate", "a stranger's certificate"])
def test_who_is_not_trusted_is_named_with_the_reason(agents, secure, pki, change, words):
    nodes = secure(1)
    paths = {name: pki / value if value and name != "REDIS_TLS_SERVER_NAME" else value for name, value in change.items()}
    agent = agents(**on([nodes[0].secure_url(":pass-word@")]), **{**trusting(pki), **paths}).spawn()
    wait_for(lambda: says(agent, f"127.0.0.1:{nodes[0].tls_port}", *words), f"the log to say {words}")
    assert not agent.ready()
    assert not says(agent, "pass-word")


def test_a_plain_server_and_a_plain_url_are_told_apart(agents, secure, pki, clock):
    [node] = secure(1)
    plain = agents("plain", **on([f"redis://127.0.0.1:{node.tls_port}"])).spawn()
    clock.wait_for(lambda: says(plain, str(node.tls_port), "use rediss://"), "the refusal")
    assert not plain.ready()
    tls = agents("tls", **on([f"rediss://127.0.0.1:{node.port}"]), **trusting(pki)).spawn()
    clock.wait_for(lambda: says(tls, str(node.port), "with TLS enabled"), "the refusal")
    assert not tls.ready()


@pytest.mark.repetition
def test_a_majority_over_tls_serves_while_one_node_shows_a_wrong_certificate_and_takes_it_back_when_mended(agents, secure, pki, clock):
    nodes = secure(3)
    right = nodes[2].client()
    right.call("CONFIG", "SET", "tls-cert-file", str(pki / "false-server.crt"))
    agent = agents(**on([node.secure_url() for node in nodes]), **trusting(pki)).start(clock=clock)
    clock.wait_for(lambda: says(agent, str(nodes[2].tls_port), "TLS"), "the refusal")
    assert campaign(agent, "job", "a", 60000)[1]["elected"]
    right.call("CONFIG", "SET", "tls-cert-file", str(pki / "server.crt"))
    right.close()
    clock.wait_for(lambda: any(has_node_state(agent, nodes[2].tls_port, state) for state in ("recovering", "up")), "a connection to the node")


@pytest.mark.parametrize("change, words", [
    ({"REDIS_TLS_CA": "nowhere.crt"}, ["nowhere.crt"]),
    ({"REDIS_TLS_CERT": "client.crt", "REDIS_TLS_KEY": "server.key"}, ["redis.tls"]),
])
def test_files_that_are_of_no_use_end_the_start(agents, pki, change, words):
    paths = {name: pki / value for name, value in change.items()}
    agent = agents(DRIVER="redis", REDIS_URLS="rediss://127.0.0.1:1", **{**trusting(pki), **paths}).spawn()
    assert agent.process.wait(20) != 0
    agent.reader.join()
    assert says(agent, *words), agent.log
    agent.process = None


def test_renewed_files_are_used_by_the_next_connection(agents, secure, pki, tmp_path, clock):
    [node] = secure(1)

    def install(name):
        for end in ("crt", "key"):
            (tmp_path / f"id.{end}.new").write_bytes((pki / f"{name}.{end}").read_bytes())
            (tmp_path / f"id.{end}.new").rename(tmp_path / f"id.{end}")

    install("client")
    agent = agents(**on([node.secure_url()]), **trusting(pki, REDIS_TLS_CERT=tmp_path / "id.crt", REDIS_TLS_KEY=tmp_path / "id.key")).start()
    install("stranger")
    agent.process.send_signal(signal.SIGHUP)
    clock.wait_for(lambda: says(agent, "TLS files reloaded"), "the word about them")
    assert leader_of(agent, "job") is None and agent.http("GET", "/readyz")[0] == 200, "connections stay as they are"
    node.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
    clock.wait_for(lambda: says(agent, "the quorum", "TLS:"), "the stranger to be refused")
    (tmp_path / "id.crt").write_text("half of a cert")
    clock.wait_for(lambda: says(agent, "cannot reload", "id.crt"), "the complaint")
    install("client")
    clock.wait_for(lambda: agent.http("GET", "/readyz")[0] == 200, "the connection to come back by itself")


def test_skip_verify_accepts_an_untrusted_certificate_with_a_warning(agents, secure, pki):
    url = secure(1)[0].secure_url() + "?skip_verify=true"
    agent = agents(**on([url], **trusting(pki, REDIS_TLS_CA=None, REDIS_TLS_SERVER_NAME=None))).start()
    assert campaign(agent, "job", "a")[1]["elected"]
    wait_for(lambda: says(agent, "certificates are not verified"), "the warning")


def test_a_url_that_skips_the_host_name_still_requires_a_trusted_ca(agents, secure, pki):
    url = secure(1)[0].secure_url() + f"?ssl_check_hostname=false&color=red&ssl_ca_certs={pki}/other-ca.crt"
    agent = agents(**on([url], **trusting(pki, REDIS_TLS_CA=None, REDIS_TLS_SERVER_NAME=None))).spawn()
    wait_for(lambda: says(agent, "TLS", "self-signed"), "the rejection")
    assert not agent.ready()
    wait_for(lambda: says(agent, "host names are not verified") and says(agent, "unknown parameter", "color"), "the warnings")
