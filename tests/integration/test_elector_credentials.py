"""elector with agents that require TLS, a client certificate and a bearer token."""
import hashlib
import json
import shutil
import subprocess
import time

import pytest

from harness.callers import Callers
from harness.program import BUILD, Program, wait_for
from harness.secure import pki, secure  # noqa: F401

ELECTOR = [BUILD / "elector", "--backend=agent", "--election=job", "--pod-name=pod", "--http=127.0.0.1:0", "--probe-address=0", "--metrics-address=0"]


@pytest.fixture
def elector():
    program = Program()
    yield program
    program.stop()


@pytest.fixture
def tokens(tmp_path):
    (tmp_path / "tokens").write_text(f"{hashlib.sha256(b's3cret').hexdigest()} candidate *\n")
    return tmp_path / "tokens"


def wait_for_line(program, text):
    wait_for(lambda: any(text in line for line in list(program.log)), f"{text!r} in the log", 30)


def test_the_token_comes_from_the_environment_and_is_not_logged(agents, elector, tokens):
    agent = agents(AUTH_TOKENS_FILE=tokens).start()
    elector.run(*ELECTOR, f"--agent={agent.url}", "--log-level=debug", env={"ELECTOR_BEARER": "s3cret\n"})
    wait_for_line(elector, "this pod is the leader")
    assert "s3cret" not in "".join(elector.log)


def test_a_token_in_the_arguments_is_hidden_from_the_process_list(agents, elector, tokens):
    agent = agents(AUTH_TOKENS_FILE=tokens).start()
    elector.run(*ELECTOR, f"--agent={agent.url}", "--bearer=s3cret")
    wait_for_line(elector, "this pod is the leader")
    with open(f"/proc/{elector.pid}/cmdline") as arguments:
        assert "s3cret" not in arguments.read()


def test_rotated_certificate_and_token_files_apply_without_a_restart(secure, pki, elector, tokens, tmp_path):  # noqa: F811
    agent = secure(TLS_CLIENT_CA=pki / "ca.crt", AUTH_TOKENS_FILE=tokens).start()

    def install(name, token):
        (tmp_path / "token").write_text(token, encoding="utf-8")
        for suffix in ("crt", "key"):
            shutil.copy(pki / f"{name}.{suffix}", tmp_path / suffix)

    install("stranger", "revoked")
    elector.run(*ELECTOR, f"--agent=https://127.0.0.1:{agent.http_port}", f"--tls-ca={pki}/ca.crt", "--tls-server-name=localhost",
                "--tls-cert=crt", "--tls-key=key", "--bearer-file=token", cwd=tmp_path)
    wait_for_line(agent, "TLS handshake failed")
    install("worker", "\ufeffs3cret\r\n")
    wait_for_line(elector, "this pod is the leader")


@pytest.mark.thorough
@pytest.mark.sanitized
def test_a_working_token_is_kept_until_it_is_rejected(agents, elector, tmp_path):
    callers = Callers(tmp_path / "tokens", first="candidate *", second="candidate *", third="candidate *", reader="observer *")
    callers.write("second", "third")
    agent = agents(AUTH_TOKENS_FILE=callers.path).start()
    (tmp_path / "token").write_text(callers.tokens["first"])
    elector.run(*ELECTOR, f"--agent={agent.url}", "--bearer-file=token", "--lease-duration=9s", cwd=tmp_path)
    wait_for_line(elector, "this pod is the leader")

    def lease():
        status, _, body = agent.http("GET", "/election/job", None, callers.header("reader"))
        assert status == 200, elector.output
        return json.loads(body)

    def wait_for_renewal():
        expires = lease()["expires_in"] / 1000 + time.monotonic()
        wait_for(lambda: time.monotonic() + lease()["expires_in"] / 1000 > expires + 0.2, "a renewal", 30)

    token = lease()["token"]
    (tmp_path / "token").write_text(callers.tokens["second"])
    wait_for_renewal()
    assert "request denied" not in agent.output
    callers.write("first", "third")  # 401
    wait_for_line(elector, "bearer token reloaded")
    (tmp_path / "token").write_text(callers.tokens["third"])
    callers.lines["second"] = callers.lines["second"].replace("candidate", "observer")  # 403
    callers.write("first")
    wait_for(lambda: elector.output.count("bearer token reloaded") == 2, "the second reload", 30)
    wait_for_renewal()
    assert lease()["token"] == token


@pytest.mark.parametrize("flags, message", [
    (["--bearer=s3cret x"], "printable ASCII"), (["--bearer=s3cret", "--bearer-file=f"], "cannot be combined"),
    (["--bearer-file=missing"], '"missing": No such file'), (["--bearer-file=/dev/null"], "is empty"),
    (["--tls-cert=c"], "must be set together"), (["--tls-ca=c"], "requires --agent=https://"),
])
def test_invalid_credentials_are_configuration_errors(flags, message, tmp_path):
    result = subprocess.run([*ELECTOR, "--agent=unix:/nonexistent/agent", *flags], cwd=tmp_path, capture_output=True, text=True, timeout=60)
    assert result.returncode == 78 and message in result.stderr and "s3cret" not in result.stderr
