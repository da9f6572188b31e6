"""Certificate, key and tokens files: invalid ones, expiry, revocation, and changes while the agent runs."""
import calendar
import hashlib
import shutil
import socket
import ssl
import subprocess
import time

import pytest

from harness import certificates
from harness.agent import BUILD, free_port, wait_for
from harness.secure import pem, secure, served  # noqa: F401

CA_CONFIG = """[ca]
default_ca = test
[test]
database = index.txt
new_certs_dir = .
rand_serial = yes
unique_subject = no
default_md = sha256
certificate = ca.crt
private_key = ca.key
policy = any
[any]
commonName = supplied
"""


def openssl(home, command):
    subprocess.run(["openssl", *command.split()], cwd=home, check=True, capture_output=True)


def issue(home, name, out, expires, starts=calendar.timegm((2020, 1, 1, 0, 0, 0))):
    start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(seconds)) for seconds in (starts, expires))
    openssl(home, f"ca -config ca.cnf -batch -notext -in {name}.csr -extfile {name}.ext -startdate {start} -enddate {end} -out {out}")


def concatenate(home, out, *names):
    (home / out).write_text("".join((home / name).read_text() for name in names))
    return home / out


def logged(agent, text):
    return [line for line in list(agent.log) if text in line]


def run(agent, flag):
    return subprocess.run([BUILD / "election-agent", flag], env=agent.environment(), cwd=agent.directory, capture_output=True, text=True, timeout=60)


def status_as(agent, certificate, key):
    return agent.curl("/readyz", "--cert", agent.pki / f"{certificate}.crt", "--key", agent.pki / f"{key}.key")[0]


def listening(agent):
    agent.spawn()
    agent.wait_for(agent.is_listening, "the listeners")
    return agent


@pytest.fixture
def pki(tmp_path_factory):
    home = certificates.make(tmp_path_factory.mktemp("pki"), "DNS:localhost,IP:127.0.0.1")
    (home / "ca.cnf").write_text(CA_CONFIG)
    (home / "index.txt").touch()
    issue(home, "server", "expired.crt", calendar.timegm((2021, 1, 1, 0, 0, 0)))
    return home


def test_invalid_files_are_reported_with_their_cause(secure, pki):  # noqa: F811
    openssl(pki, "pkey -in server.key -outform DER -out key.der")
    openssl(pki, "pkey -in server.key -aes128 -passout pass:secret -out encrypted.key")
    openssl(pki, "x509 -in server.crt -outform DER -out crt.der")
    openssl(pki, "pkcs12 -export -in server.crt -inkey server.key -passout pass: -out both.p12")
    openssl(pki, "genpkey -algorithm ed25519 -out other-type.key")
    concatenate(pki, "reversed.crt", "ca.crt", "server.crt")
    (pki / "empty").touch()
    (pki / "damaged.key").write_text((pki / "server.key").read_text().replace("\nM", "\nA", 1))
    (pki / "utf16.crt").write_text((pki / "server.crt").read_text(), encoding="utf-16")
    for setting, name, cause in [
        ("KEY", "empty", "no PEM private key"), ("KEY", "key.der", "convert DER"), ("KEY", "server.crt", "contains a certificate"),
        ("KEY", ".", "Is a directory"), ("KEY", "encrypted.key", "remove the passphrase"), ("KEY", "damaged.key", "damaged or"),
        ("KEY", "client.key", "does not match"), ("KEY", "other-type.key", "does not match"),
        ("CERT", "crt.der", "convert DER"), ("CERT", "both.p12", "PKCS#12"), ("CERT", "reversed.crt", "must be first"),
        ("CERT", "utf16.crt", "UTF-16"), ("CERT", "expired.crt", "has expired"), ("CLIENT_CA", "ca.key", "contains a private key"),
    ]:
        result = run(secure(**{f"TLS_{setting}": pki / name}), "--check-config")
        assert result.returncode == 78 and cause in result.stderr, (name, result.stderr)


def test_an_expired_certificate_is_reported_and_never_replaces_a_valid_one(secure, pki, tmp_path):  # noqa: F811
    path = shutil.copy(pki / "expired.crt", tmp_path / "tls.crt")
    agent = listening(secure(TLS_CERT=path))
    wait_for(lambda: logged(agent, "TLS certificate has expired"), "the error")
    assert "has expired" in run(agent, "--probe").stderr
    for name in ("server.crt", "expired.crt"):
        shutil.copy(pki / name, tmp_path / "next").rename(path)
        assert served(agent) == pem(pki / "server.crt")
    wait_for(lambda: logged(agent, "cannot reload TLS files"), "the warning")


@pytest.mark.timed
def test_a_certificate_is_not_loaded_until_it_becomes_valid(secure, pki, tmp_path):  # noqa: F811
    path = shutil.copy(pki / "server.crt", tmp_path / "tls.crt")
    agent = listening(secure(TLS_CERT=path))

    def install(seconds):
        issue(pki, "server", "next.crt", time.time() + 86400, starts=time.time() + seconds)
        shutil.copy(pki / "next.crt", tmp_path / "next").rename(path)

    install(3600)
    assert served(agent) == pem(pki / "server.crt")
    wait_for(lambda: logged(agent, "is not yet valid"), "the warning")
    install(2)
    wait_for(lambda: served(agent) == pem(pki / "next.crt") or time.sleep(0.1), "the new certificate", 30)


def test_the_expiry_metric_covers_each_client_ca_that_has_no_renewal(secure, pki):  # noqa: F811
    now, port = int(time.time()), free_port()
    for name, subject, hours in (("tls", "server", 4), ("old", "client", 1), ("renewed", "client", 3), ("other", "worker", 5)):
        issue(pki, subject, f"{name}.crt", now + 3600 * hours)
    openssl(pki, "x509 -in old.crt -signkey worker.key -days 1 -out rekeyed.crt")  # the same subject, which does not verify the old clients
    agent = listening(secure(TLS_CERT=pki / "tls.crt", TLS_CLIENT_CA=concatenate(pki, "cas", "ca.crt"), ADMIN_PORT=port, ADMIN_TLS="false"))
    agent.http_port = port
    for names, hours in (("other", 4), ("old", 1), ("other old", 1), ("old renewed other", 3), ("old rekeyed", 1)):
        concatenate(pki, "next", *(f"{name}.crt" for name in names.split())).rename(pki / "cas")
        assert agent.metric("election_agent_tls_certificate_expiry_seconds") == now + 3600 * hours, names


def issue_intermediate(pki):
    (pki / "team.ext").write_text("basicConstraints=critical,CA:true\n")
    openssl(pki, "x509 -req -in stranger.csr -CA ca.crt -CAkey ca.key -extfile team.ext -out team.crt")
    openssl(pki, "x509 -req -in client.csr -CA team.crt -CAkey stranger.key -extfile client.ext -out member.crt")


def test_revoking_an_intermediate_ca_rejects_its_clients(secure, pki):  # noqa: F811
    issue_intermediate(pki)
    concatenate(pki, "chain.crt", "member.crt", "team.crt")
    agent = secure(TLS_CLIENT_CA=concatenate(pki, "bundle", "ca.crt")).start()
    assert status_as(agent, "chain", "client") == 200
    (pki / "index.txt").write_text("")
    openssl(pki, "ca -config ca.cnf -revoke team.crt")
    openssl(pki, "ca -config ca.cnf -gencrl -crldays 1 -out ca.crl")
    concatenate(pki, "bundle", "ca.crt", "ca.crl")
    assert [status_as(agent, name, "client") for name in ("chain", "client")] == [0, 200]


def test_an_intermediate_ca_admits_only_its_own_clients(secure, pki):  # noqa: F811
    issue_intermediate(pki)
    agent = listening(secure(TLS_CLIENT_CA=pki / "team.crt"))
    wait_for(lambda: status_as(agent, "member", "client") == 200, "the intermediate's client to be admitted")
    assert status_as(agent, "client", "client") == 0


@pytest.mark.parametrize("validity", ["-crldays 1", "-crl_lastupdate 20200101000000Z -crl_nextupdate 20210101000000Z"], ids=["current", "outdated"])
@pytest.mark.repetition(quick="current")
def test_a_crl_rejects_only_revoked_clients(secure, pki, validity):  # noqa: F811
    agent = secure(TLS_CLIENT_CA=concatenate(pki, "bundle", "ca.crt", "other-ca.crt")).start()
    assert status_as(agent, "client", "client") == 200
    (pki / "index.txt").write_text("")
    openssl(pki, "ca -config ca.cnf -revoke client.crt")
    openssl(pki, f"ca -config ca.cnf -gencrl {validity} -out ca.crl")
    concatenate(pki, "bundle", "ca.crt", "other-ca.crt", "ca.crl")
    assert [status_as(agent, name, name) for name in ("client", "worker", "stranger")] == [0, 200, 200]
    wait_for(lambda: logged(agent, "certificate revoked"), "the reason in the log")


@pytest.mark.parametrize("has_key_id", [False, True])
def test_a_crl_that_matches_two_cas_causes_a_warning(secure, pki, has_key_id):  # noqa: F811
    (pki / "ca.cnf").write_text(CA_CONFIG + "[identified]\nauthorityKeyIdentifier = keyid\n")
    openssl(pki, "ca -config ca.cnf -gencrl -crldays 1 -out ca.crl" + " -crlexts identified" * has_key_id)
    openssl(pki, "req -x509 -key other-ca.key -subj /CN=ca -days 2 -out new-ca.crt")
    agent = secure(TLS_CLIENT_CA=concatenate(pki, "bundle", "ca.crt", "other-ca.crt", "ca.crl")).start()
    warning = "CRL also matches a CA that did not sign it"
    assert warning not in run(agent, "--check-config").stderr
    concatenate(pki, "bundle", "ca.crt", "ca.crl", "new-ca.crt")
    checked = run(agent, "--check-config")
    assert (checked.returncode, warning in checked.stderr) == (0, not has_key_id)
    assert status_as(agent, "client", "client") == 200
    wait_for(lambda: logged(agent, "TLS files reloaded"), "the reload")
    assert bool(logged(agent, warning)) == (not has_key_id)


def test_an_expired_client_certificate_cannot_resume_its_session(secure, pki, clock):  # noqa: F811
    agent = secure(TLS_CLIENT_CA=pki / "ca.crt").start()
    expires = clock.time() + 300
    issue(pki, "client", "short.crt", expires)
    context = ssl.create_default_context(cafile=pki / "ca.crt")
    context.load_cert_chain(pki / "short.crt", pki / "client.key")

    def request(session):
        with context.wrap_socket(socket.create_connection(("127.0.0.1", agent.http_port), 20), server_hostname="localhost", session=session) as client:
            client.sendall(b"GET /livez HTTP/1.1\r\nhost: x\r\n\r\n")
            assert client.recv(1000).startswith(b"HTTP/1.1 200") and client.session_reused == (session is not None)
            return client.session

    session = request(request(None))
    clock.jump(302)
    with pytest.raises(ssl.SSLError, match="(?i)certificate expired"):
        request(session)


def test_failed_handshakes_are_counted_and_logged_at_a_limited_rate(secure):  # noqa: F811
    agent = secure().start()
    socket.create_connection(("127.0.0.1", agent.http_port)).close()  # a TCP health check is not a failure
    start = time.monotonic()
    for _ in range(40):
        assert agent.http("GET", "/livez")[0] == 400
    wait_for(lambda: 'election_agent_refused_total{agent="election-agent"} 40\n' in agent.curl("/metrics")[1], "the counter")
    agent.stop()
    lines = logged(agent, "TLS handshake failed")
    assert 10 <= len(lines) <= 11 + time.monotonic() - start and '"peer":"127.0.0.1:' in lines[0]


def rule(token):
    return f"{hashlib.sha256(token.encode()).hexdigest()} observer *\n"


def test_chmod_triggers_a_reload(secure, pki, tmp_path, clock):  # noqa: F811
    """A file that could not be read may be readable afterwards."""
    key, tokens = shutil.copy(pki / "server.key", tmp_path / "key"), tmp_path / "tokens"
    tokens.write_text(rule("a"))
    agent = secure(TLS_KEY=key, AUTH_TOKENS_FILE=tokens).start()
    key.chmod(0o640)
    tokens.chmod(0o640)
    served(agent)
    clock.wait_for(lambda: logged(agent, "TLS files reloaded") and logged(agent, "tokens file reloaded"), "both reloads")


def test_an_empty_tokens_file_applies_only_after_a_delay(agents, tmp_path, clock):
    """`command >tokens` empties the file first."""
    tokens = tmp_path / "tokens"
    tokens.write_text(rule("a"))
    agent = agents(AUTH_TOKENS_FILE=tokens).start()
    start = clock.monotonic()
    tokens.write_text("")
    clock.wait_for(lambda: agent.http("GET", "/elections", headers={"Authorization": "Bearer a"})[0] == 401, "the revocation")
    assert clock.monotonic() - start > 4
