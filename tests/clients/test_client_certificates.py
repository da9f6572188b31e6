"""The client certificate in ELECTION_TLS_CERT and ELECTION_TLS_KEY."""
import json
import shutil
import subprocess
import time

import pytest

from harness import certificates, sdk
from harness.program import Program
from job_programs import HERE

pytestmark = pytest.mark.thorough

ALGORITHMS = {"rsa": "rsa:2048", "p256": "ec -pkeyopt ec_paramgen_curve:P-256", "p521": "ec -pkeyopt ec_paramgen_curve:P-521", "ed25519": "ed25519"}


@pytest.fixture(scope="module")
def files(pki, tmp_path_factory):
    """The forms that cert-manager writes. An intermediate CA issues the certificates, so a client must send its chain."""
    home = shutil.copytree(pki, tmp_path_factory.mktemp("forms") / "pki")

    def openssl(command):
        return sdk.execute("openssl", *command.split(), cwd=home)

    (home / "team.ext").write_text("basicConstraints=critical,CA:true\n")
    intermediate = openssl("x509 -req -in stranger.csr -CA ca.crt -CAkey ca.key -extfile team.ext")
    (home / "team.crt").write_text(intermediate)
    for name, algorithm in ALGORITHMS.items():
        openssl(f"req -new -newkey {algorithm} -nodes -subj /CN={name} -keyout {name}.pkcs8 -out next.csr")
        (home / f"{name}.crt").write_text(openssl("x509 -req -in next.csr -CA team.crt -CAkey stranger.key -extfile client.ext") + intermediate)
        if name != "ed25519":
            openssl(f"pkey -in {name}.pkcs8 -traditional -out {name}.pkcs1")
    (home / "combined.pem").write_text((home / "p521.pkcs1").read_text() + (home / "p521.crt").read_text())
    openssl("pkey -in rsa.pkcs8 -outform DER -out key.der")
    openssl("pkey -in rsa.pkcs8 -aes128 -passout pass:secret -out encrypted.key")
    return home


def variables(files, cert, key):
    return {"ELECTION_TLS_CERT": cert and files / cert, "ELECTION_TLS_KEY": key and files / key}


def test_every_pem_form_is_accepted(rig, files):
    url = rig.secure_agent(files, TLS_CLIENT_CA=files / "ca.crt")
    for cert, key in [("rsa.crt", "rsa.pkcs1"), ("rsa.crt", "rsa.pkcs8"), ("p256.crt", "p256.pkcs1"), ("ed25519.crt", "ed25519.pkcs8"),
                      ("combined.pem", "combined.pem")]:
        rig.retire(rig.leader(url, election=key, ca_file=files / "ca.crt", env=variables(files, cert, key)))


@pytest.mark.timed
def test_a_renewed_certificate_is_used_before_any_handshake_fails(rig, files, tmp_path):
    def install(name, ca):
        for source, target in ((f"{name}.crt", "tls.crt"), (f"{name}.key", "tls.key"), (ca, "clients.crt")):
            shutil.copy(files / source, tmp_path / "next").rename(tmp_path / target)

    install("worker", "ca.crt")
    url = rig.secure_agent(files, TLS_CLIENT_CA=tmp_path / "clients.crt", GRPC_MAX_CONNECTION_AGE="1s")
    leader = rig.leader(url, ca_file=files / "ca.crt", env=variables(tmp_path, "tls.crt", "tls.key"))
    for name, ca in (("stranger", "other-ca.crt"), ("client", "ca.crt")):
        install(name, ca)
        time.sleep(1.2)  # the connection reaches its maximum age, and the files are due to be reread
        rig.renews(leader)
        rig.renews(leader)  # on a new connection
    assert "certificate" not in leader.output and "certificate" not in rig.servers[-1].output


def renew_early(home, seconds):
    """Replaces the worker's pair with one of the other CA, which becomes valid after `seconds`."""
    certificates.sign(home, "stranger", "other-ca", seconds)
    for suffix in ("crt", "key"):
        shutil.copy(home / f"stranger.{suffix}", home / "next").rename(home / f"worker.{suffix}")


@pytest.mark.timed
def test_a_renewed_certificate_is_not_used_until_it_is_valid(rig, pki, tmp_path):
    def reconnect():
        time.sleep(1.2)  # as in the previous test
        rig.renews(leader)
        rig.renews(leader)

    home = shutil.copytree(pki, tmp_path / "pki")
    (home / "clients.crt").write_text((home / "ca.crt").read_text() + (home / "other-ca.crt").read_text())
    url = rig.secure_agent(home, TLS_CLIENT_CA=home / "clients.crt", GRPC_MAX_CONNECTION_AGE="1s")
    leader = rig.leader(url, ca_file=home / "ca.crt", env=variables(home, "worker.crt", "worker.key"))
    renew_early(home, 80000)
    reconnect()
    renew_early(home, 3)
    valid_at = time.time() + 3
    reconnect()
    leader.wait_for(lambda: time.time() > valid_at, "the certificate to become valid")
    (home / "other-ca.crt").rename(home / "clients.crt")
    reconnect()
    assert not leader.all("canceled")


@pytest.mark.timed
def test_the_renewal_thread_of_node_ignores_a_certificate_that_is_not_yet_valid(bare_rig, pki, tmp_path):
    def lease():
        return json.loads(sdk.execute("curl", "-sS", "--cacert", "ca.crt", "--cert", "client.crt", "--key", "client.key",
                                      f"{url}/election/report", cwd=home))

    home = shutil.copytree(pki, tmp_path / "pki")
    url = bare_rig.secure_agent(home, TLS_CLIENT_CA=home / "ca.crt")
    env = sdk.environment(ELECTION_ENDPOINTS=url, ELECTION_TLS_CA=home / "ca.crt", **variables(home, "worker.crt", "worker.key"))
    job = Program().run(*sdk.program("typescript", HERE / "blocking.mjs"), '{"termMs": 9000}', env=env, stdin=subprocess.PIPE, start_new_session=True)
    bare_rig.programs.append(job)
    job.wait_for(lambda: "blocked" in job.log, "the job to block", 60)
    renew_early(home, 80000)
    expires = lease()["expires_in"] / 1000 + time.monotonic()
    job.wait_for(lambda: time.monotonic() + lease()["expires_in"] / 1000 > expires + 1 or time.sleep(0.3), "a renewal", 30)


def test_unusable_files_are_reported_with_the_conversion(rig, files):
    for cert, key, advice in [("rsa.crt", "key.der", "openssl pkey"), ("rsa.crt", "encrypted.key", "openssl pkey"),
                              ("worker.p12", "worker.p12", "openssl pkcs12"), ("p256.crt", "rsa.pkcs1", "matching pair"),
                              ("rsa.crt", "", "set together")]:
        candidate = rig.candidate(env=variables(files, cert, key))
        error = candidate.expect("error")
        assert error["type"] == "config" and "ELECTION_TLS_KEY" in error["message"] and advice in error["message"], error
        rig.retire(candidate)


def test_a_certificate_alone_selects_tls_with_the_default_cas(rig, files):
    error = rig.candidate(rig.secure_agent(files).removeprefix("https://"), env=variables(files, "worker.crt", "worker.key")).expect("error")
    assert error["type"] == "auth" and "certif" in error["message"], error


def test_a_native_tls_object_overrides_the_variables(rig, files):
    url = rig.secure_agent(files, TLS_CLIENT_CA=files / "ca.crt")
    rig.leader(url, ca_file=files / "ca.crt", identity=files / "worker", env=variables(files, "missing", ""))
