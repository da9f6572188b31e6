"""Providers' URLs with old and new libpq, and the warnings and findings about TLS."""
import json
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness import certificates
from harness.agent import Agent
from harness.election import Node
from harness.postgres import Postgres
from harness.program import wait_for
from harness.rest_calls import campaign
from harness.servers import INSTALLED
from test_postgres_clients import electctl, job_runs
from test_redis_tls import TlsServer, pki, secure, trusting  # noqa: F401

pytestmark = pytest.mark.xdist_group("connection security")

VERIFIED = "ok: encrypted with TLS, and the certificate and host name are verified"
CA_ONLY = "note: encrypted with TLS and the CA is trusted, but the host name is not verified"
UNVERIFIED = "note: encrypted with TLS, but the certificate is not verified"
LOCAL = "ok: not encrypted"
PLAINTEXT_WARNING = "without TLS; set sslmode=verify-full"
EMPTY_VARIABLES = {"PG" + name: "" for name in """
    APPNAME CHANNELBINDING CLIENTENCODING CONNECT_TIMEOUT DATABASE DATESTYLE GEQO GSSDELEGATION GSSENCMODE GSSLIB HOST HOSTADDR
    KRBSRVNAME LOADBALANCEHOSTS LOCALEDIR MAXPROTOCOLVERSION MINPROTOCOLVERSION OPTIONS PASSFILE PASSWORD PORT REQUIREAUTH REQUIREPEER
    REQUIRESSL SERVICE SERVICEFILE SSLCERT SSLCERTMODE SSLCOMPRESSION SSLCRL SSLCRLDIR SSLKEY SSLMAXPROTOCOLVERSION
    SSLMINPROTOCOLVERSION SSLMODE SSLNEGOTIATION SSLROOTCERT SSLSNI SYSCONFDIR TARGETSESSIONATTRS TZ USER""".split()}


@pytest.fixture(scope="module")
def server() -> Iterator[Postgres]:
    """Accepts logins with and without TLS. Its directory holds the certificates."""
    with Postgres() as postgres:
        certificates.make(postgres.directory, "IP:127.0.0.1")
        yield postgres.use_tls(postgres.directory / "server.crt", postgres.directory / "server.key").start()


def connections(*arguments: str, **env: str) -> list[str]:
    findings = json.loads(electctl("doctor", "-o", "json", *arguments, **env).stdout)["findings"]
    return [f"{f['grade']}: {f['text'].split('connection is ')[1].split(';')[0]}" for f in findings if "encrypted" in f["text"]]


@pytest.mark.repetition
def test_provider_url_with_direct_tls(server: Postgres) -> None:
    store = server.url() + "?sslmode=verify-full&sslrootcert=system&sslnegotiation=direct"
    command = "run", "--store", store, "--wait", "60s", "job", "--", "true"
    trusted = electctl(*command, SSL_CERT_FILE=server.directory / "ca.crt")
    assert (trusted.returncode, trusted.stderr) == (0, "")
    untrusted = electctl(*command, SSL_CERT_FILE=server.directory / "other-ca.crt")
    assert untrusted.returncode == 78 and "certificate verify failed" in untrusted.stderr


def test_a_ca_with_an_optional_sslmode_is_reported(server: Postgres, agents: Callable[..., Agent]) -> None:
    store = f"{server.url()}?sslmode=prefer&sslrootcert={server.directory}/other-ca.crt"
    agent = agents(DRIVER=None, STORE=store).start()
    agent.wait_for(lambda: PLAINTEXT_WARNING in agent.output, "the warning")
    assert electctl("doctor", "--store", store).stdout.count(PLAINTEXT_WARNING) == 1
    assert electctl("run", "--store", store, "job", "--", "true").stderr.count(PLAINTEXT_WARNING) == 1


@pytest.mark.parametrize("query, expected", [
    ("sslmode=prefer&sslrootcert={}/other-ca.crt", LOCAL), ("ssl=require", UNVERIFIED),
    ("sslmode=require&sslrootcert={}/ca.crt", CA_ONLY),
    ("sslmode=verify-full&sslrootcert={}/ca.crt", VERIFIED)])
def test_doctor_reports_the_postgres_connection(server: Postgres, tmp_path: Path, query: str, expected: str) -> None:
    assert connections("--store", f"{server.url()}?{query.format(server.directory)}", HOME=str(tmp_path)) == [expected]


@pytest.mark.parametrize("host, query, system_ca, error", [
    ("127.0.0.1", "ssl=true", "ca.crt", None),
    ("127.0.0.1", "ssl=true", "other-ca.crt", "certificate verify failed"),
    ("127.0.0.1", "ssl=true&sslrootcert={}/ca.crt", "other-ca.crt", None),
    ("127.0.0.1", "ssl=true&sslmode=require", "other-ca.crt", None),
    ("127.0.0.1", "sslrootcert={}/other-ca.crt", "ca.crt", "certificate verify failed"),
    ("localhost", "sslrootcert={}/ca.crt", "ca.crt", "does not match host name"),
    ("", "sslrootcert={}/ca.crt", "ca.crt", "host name must be specified"),
    ("localhost", "sslrootcert={}/ca.crt&sslmode=verify-ca", "other-ca.crt", None),
])
def test_the_server_is_verified_unless_the_url_has_an_sslmode(
        server: Postgres, tmp_path: Path, host: str, query: str, system_ca: str, error: str | None) -> None:
    store = f"{server.url().replace('127.0.0.1', host)}?hostaddr=127.0.0.1&{query.format(server.directory)}"
    done = electctl("run", "--store", store, "--wait", "60s", "job", "--", "true", SSL_CERT_FILE=server.directory / system_ca, HOME=tmp_path)
    assert (done.returncode, done.stderr) == (0, "") if error is None else done.returncode == 78 and error in done.stderr, done.stderr


def check_empty_variables(server: Postgres, **env: str) -> None:
    command = "sh", "-uc", 'echo "ran$PGSSLMODE"'
    done = electctl("run", "--store", server.url(), "--wait", "60s", "job", "--", *command, **EMPTY_VARIABLES, **env)
    assert (done.returncode, done.stdout, done.stderr) == (0, "ran\n", "")
    assert connections("--store", server.url(), **EMPTY_VARIABLES, **env) == [UNVERIFIED]


def test_empty_variables_are_unset(server: Postgres, agents: Callable[..., Agent], monkeypatch: pytest.MonkeyPatch) -> None:
    check_empty_variables(server)
    agent = agents(DRIVER=None, STORE=server.url())
    environment = {**agent.environment(), **EMPTY_VARIABLES}
    monkeypatch.setattr(agent, "environment", lambda: environment)
    assert campaign(agent.start(), "empty", "ann", 60000)[1]["elected"]
    with monkeypatch.context() as patch:
        for name in EMPTY_VARIABLES:
            patch.setenv(name, "")
        node = Node("", "bob", "library", store=server.url())
    try:
        node.wait("start")
    finally:
        node.end()


@pytest.mark.thorough
def test_doctor_counts_only_a_ca_file_that_exists(server: Postgres, tmp_path: Path) -> None:
    (tmp_path / ".postgresql").mkdir()
    shutil.copy(server.directory / "ca.crt", tmp_path / ".postgresql/root.crt")
    assert connections("--store", server.url(), HOME=str(tmp_path)) == [CA_ONLY]
    assert connections("--store", server.url(), HOME=str(tmp_path), PGSSLROOTCERT="/missing.crt") == [UNVERIFIED]


@pytest.mark.thorough
def test_libpq_18_receives_its_parameters(server: Postgres, tmp_path: Path) -> None:
    library = INSTALLED / "libpq=18/lib"
    if not library.exists():
        pytest.skip("libpq=18 is not installed: tools/deps.sh takes it from conda-forge where there is micromamba")
    env = {"LD_LIBRARY_PATH": str(library)}
    check_empty_variables(server, **env)
    store = f"{server.url()}?sslmode=require&gssdelegation=0&sslcertmode=disable&sslkeylogfile={tmp_path}/keys&"
    assert job_runs(store + "require_auth=scram-sha-256&load_balance_hosts=random", **env) and (tmp_path / "keys").exists()
    for parameter, error in ("load_balance_hosts=yes", "invalid load_balance_hosts"), ("require_auth=gss", "authentication method"):
        done = electctl("run", "--store", store + parameter, "--wait", "30s", "job", "--", "true", **env)
        assert done.returncode == 78 and error in done.stderr, done.stderr


@pytest.mark.thorough
def test_doctor_reports_an_agent_with_tls(server: Postgres, agents: Callable[..., Agent]) -> None:
    agent = agents(TLS_CERT=server.directory / "server.crt", TLS_KEY=server.directory / "server.key").spawn()
    host = "--host=" + agent.url.replace("http:", "https:")
    wait_for(lambda: connections(host, f"--tls-ca={server.directory}/ca.crt") == [VERIFIED], "the finding", 30)
    assert connections(host, f"--tls-ca={server.directory}/other-ca.crt") == []


@pytest.mark.thorough
def test_valkey_urls(agents: Callable[..., Agent], secure: Callable[..., list[TlsServer]], pki: Path) -> None:  # noqa: F811
    nodes = secure(3, "--requirepass", "hunter2")
    urls = [f"valkey://:hunter2@127.0.0.1:{nodes[0].port}", *(f"valkeys://:hunter2@127.0.0.1:{node.tls_port}" for node in nodes[1:])]
    store = ",".join(urls)
    flags = f"--tls-ca={pki}/ca.crt", f"--tls-cert={pki}/client.crt", f"--tls-key={pki}/client.key", "--redis-server-name=redis.test"
    agent = agents(DRIVER=None, **trusting(pki)).start("--store=" + store)
    assert job_runs(store, *flags)
    assert connections("--store", store, *flags) == [LOCAL, VERIFIED, VERIFIED]
    assert connections("--store", urls[1] + "?skip_verify=true", *flags) == [UNVERIFIED]
    assert "hunter2" not in agent.output + Path(f"/proc/{agent.pid}/cmdline").read_text()
    assert "not encrypted" not in agent.output


@pytest.mark.thorough
def test_the_tls_parameters_of_other_redis_clients(secure: Callable[..., list[TlsServer]], pki: Path, tmp_path: Path) -> None:  # noqa: F811
    [node] = secure(1, "--requirepass", "hunter2")
    (tmp_path / "both.pem").write_text((pki / "client.crt").read_text() + (pki / "client.key").read_text())
    url = f"redis://hunter2@127.0.0.1:{node.tls_port}?ssl=true&family=0&ssl_certfile={pki}/client.crt&ssl_keyfile={pki}/client.key"
    trusted, untrusted, name = f"{url}&ssl_ca_certs={pki}/ca.crt", f"{url}&ssl_ca_certs={pki}/other-ca.crt", "--redis-server-name=redis.test"
    assert job_runs(trusted + "&ssl_cert_reqs=required", name)
    assert connections("--store", trusted, name) == [VERIFIED]
    assert connections("--store", trusted + "&ssl_check_hostname=False") == [CA_ONLY]
    assert connections("--store", node.secure_url() + f"?password=hunter2&ssl_cert_reqs=none&ssl_certfile={tmp_path}/both.pem") == [UNVERIFIED]
    for cause, *arguments in [("mismatch", trusted), ("self-signed", untrusted + "&ssl_cert_reqs=optional", name),
                              ("self-signed", untrusted + "&verifyPeer=CA"), ("conflicts with", untrusted, name, f"--tls-ca={pki}/ca.crt")]:
        result = electctl("doctor", "--store", *arguments)
        output = result.stdout + result.stderr
        assert result.returncode != 0 and cause in output and "hunter2" not in output, output
