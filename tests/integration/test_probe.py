"""`election-agent --probe`: asks the agent that runs with the same settings, wherever these let it listen."""
import os
import socket
import subprocess
import threading

import pytest

from harness import certificates
from harness.agent import BUILD, SLOW, free_port, wait_for
from harness.electctl import advance_until_exit
from harness.program import Program


def probe(agent, *args, **env):
    result = subprocess.run([BUILD / "election-agent", "--probe", *args], env={**agent.environment(), **env}, cwd=agent.directory, capture_output=True,
                            text=True, timeout=20 * SLOW)
    assert result.returncode in (0, 1)
    assert (result.stdout, result.stderr) == ("ready\n", "") if result.returncode == 0 else result.stdout == "" and result.stderr.count("\n") == 1
    return result.returncode == 0 or result.stderr


@pytest.fixture(scope="module")
def certs(tmp_path_factory):
    return certificates.make(tmp_path_factory.mktemp("certs"), "DNS:agent.example")


@pytest.fixture
def here(tmp_path):
    """A short path, as unix sockets want it."""
    home = f"/tmp/probe-{os.getpid()}"
    os.mkdir(home)
    yield home
    for name in os.listdir(home):
        os.unlink(f"{home}/{name}")
    os.rmdir(home)


def test_it_says_whether_the_agent_is_ready_and_why_not(agents, redis):
    agent = agents(DRIVER="redis", REDIS_URLS=redis.url)
    assert f"not ready: cannot connect to 127.0.0.1:{agent.http_port}: Connection refused" in probe(agent)
    agent.start()
    assert probe(agent) is True
    redis.stop()
    wait_for(lambda: not agent.ready(), "the agent to notice")
    why = probe(agent)
    assert "not ready: 503 " in why and str(redis.port) in why
    assert "EA_HTTP_PORT" in probe(agent, EA_HTTP_PORT="http")


@pytest.mark.parametrize("settings", [
    {"BIND": "::"}, {"BIND": "0.0.0.0"}, {"BIND": "127.0.0.2"}, {"BIND": "::1"}, {"HTTP_ENABLE": "false"}, {"GRPC_ENABLE": "false"}, {"ADMIN_PORT": "free"}],
    ids=lambda settings: "=".join(*settings.items()))
def test_it_finds_the_agent_where_its_settings_let_it_listen(agents, settings):
    agent = agents(**{name: free_port() if value == "free" else value for name, value in settings.items()})
    agent.spawn()
    wait_for(lambda: probe(agent) is True, "the agent to be ready")


def test_it_finds_a_unix_socket_and_reads_the_file_and_flags(agents, here):
    agent = agents(BIND=f"unix:{here}/agent")
    agent.spawn()
    wait_for(lambda: probe(agent) is True, "the agent to be ready")
    (agent.directory / "agent.yaml").write_text(f"bind: unix:{here}/nobody\n")
    assert "No such file" in probe(agent, EA_CONFIG_FILE="agent.yaml")
    assert probe(agent, f"--bind=unix:{here}/agent", EA_CONFIG_FILE="agent.yaml") is True


@pytest.mark.repetition
def test_it_uses_tls_on_a_unix_socket(agents, certs, here):
    agent = agents(BIND=f"unix:{here}/agent", TLS_CERT=certs / "server.crt", TLS_KEY=certs / "server.key")
    agent.spawn()
    wait_for(lambda: probe(agent) is True, "the agent to be ready")


@pytest.mark.parametrize("settings, ready", [
    ({}, True), ({"TLS_CLIENT_CA": "ca.crt", "TLS_CLIENT_OPTIONAL": "true"}, True),
    # The agent's own certificate is one of its clients' authority; or not.
    ({"TLS_CLIENT_CA": "ca.crt"}, True), ({"TLS_CLIENT_CA": "other-ca.crt"}, False),
    ({"TLS_CLIENT_CA": "other-ca.crt", "ADMIN_PORT": "free"}, True), ({"ADMIN_TLS": "false", "ADMIN_PORT": "free"}, True)],
    ids=lambda value: "-".join(value) if isinstance(value, dict) else "")
@pytest.mark.repetition(quick="ADMIN_PORT")
def test_it_speaks_tls_where_the_agent_does(agents, certs, settings, ready):
    files = {name: certs / value if value.endswith(".crt") else free_port() if value == "free" else value for name, value in settings.items()}
    agent = agents(TLS_CERT=certs / "server.crt", TLS_KEY=certs / "server.key", **files)
    agent.spawn()
    agent.wait_for(agent.is_listening, "the agent to listen")
    if ready:
        wait_for(lambda: probe(agent) is True, "the agent to be ready")
    else:
        assert "set admin.port" in probe(agent)


def test_an_agent_that_hangs_is_not_waited_for_without_end(agent, clock):
    agent.pause()
    waiting = Program().run(BUILD / "election-agent", "--probe", env=agent.environment(), cwd=agent.directory)
    advance_until_exit(waiting.process, 10)
    assert (waiting.ended(), waiting.output) == (1, f"election-agent: not ready: 127.0.0.1:{agent.http_port}: request timed out\n")
    agent.go_on()
    assert probe(agent) is True


@pytest.mark.parametrize("answer, words", [
    (b"", "connection closed before the response was complete"), (b"220 mail.example ESMTP\r\n", "invalid HTTP/1.1 response"),
    (b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n", "connection closed before the response was complete"),
    (b"HTTP/1.1 404 Not Found\r\nContent-Length: 6\r\n\r\n\x1b[31mx", "not ready: 404 "),
    (b"HTTP/1.1 503 No\r\n\r\n" + 100000 * b"x", "not ready: 503 xxx")])
def test_whatever_answers_in_the_agents_place_is_not_taken_for_it(agents, answer, words):
    with socket.create_server(("127.0.0.1", 0)) as server:

        def serve():
            client, _ = server.accept()
            with client:
                client.recv(1000)
                client.sendall(answer)

        thread = threading.Thread(target=serve)
        thread.start()
        said = probe(agents(HTTP_PORT=server.getsockname()[1]))
        thread.join()
    assert words in said and "\x1b" not in said and len(said) < 600


def test_a_port_of_the_systems_choice_cannot_be_asked(agents):
    assert "http.port is 0" in probe(agents(HTTP_PORT="0"))
