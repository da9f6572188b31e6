"""The choice between a store variable and the agent at localhost:8080, in a network namespace where that port is free."""
import json
import os
import pathlib
import subprocess
import sys
from collections.abc import Callable

import pytest

from harness import certificates
from harness.agent import Agent
from harness.callers import Callers
from harness.program import BUILD
from harness.rest_calls import campaign

NAMESPACE = ("unshare", "--map-root-user", "--net")
COMMANDS = ("elect leaders", "elect shards", "elect shards orders", "elect resign job a", "watch")
CONTROL_COMMANDS = ("control status", "control set-status standby")
RUN_COMMANDS = """
import fcntl, http.server, socket, struct, subprocess, sys, threading
SIOCSIFFLAGS, IFF_UP = 0x8914, 1
fcntl.ioctl(socket.socket(), SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
response, path, electctl, *commands = sys.argv[1:]
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(response.encode() if self.path.startswith(path) else b"")
        if path == "/status" and self.path != path:
            print("a request that counts against rate limits:", self.path, flush=True)
if response:
    threading.Thread(target=http.server.HTTPServer(("127.0.0.1", 8080), Handler).serve_forever, daemon=True).start()
for command in commands:
    subprocess.run([electctl, *command.split()], timeout=60)
"""
USES_AGENT = ("set ELECTCTL_HOST=none", "invalid bearer token")
USES_STORE = ("using ELECTCTL_STORE, because no agent responds at localhost:8080", "electctl: ELECTCTL_STORE")


def http_response(status: int, body: str) -> str:
    return f"HTTP/1.1 {status} X\r\ncontent-length: {len(body)}\r\n\r\n{body}"


def expect_destination(commands: tuple[str, ...], response: str, notice: str, error: str, path: str = "/") -> None:
    """Both the bearer token and the URL are invalid, so the error identifies the destination. Without a response, the port is closed.

    A request whose path does not begin with `path` gets no response."""
    if subprocess.run([*NAMESPACE, "true"], capture_output=True, timeout=60).returncode != 0:
        pytest.skip("cannot create a network namespace")
    done = subprocess.run([*NAMESPACE, sys.executable, "-c", RUN_COMMANDS, response, path, BUILD / "electctl", *commands],
                          env={**os.environ, "ELECTCTL_BEARER": "a b", "ELECTCTL_STORE": "unknown://db"},
                          capture_output=True, text=True, timeout=240)
    lines = done.stderr.splitlines()
    assert (len(lines), done.stdout) == (2 * len(commands), ""), done.stderr
    assert all(notice in line for line in lines[::2]) and all(error in line for line in lines[1::2]), done.stderr


def test_control_does_not_use_the_store_variable_if_the_default_port_is_closed():
    expect_destination(CONTROL_COMMANDS, "", *USES_AGENT)


@pytest.mark.parametrize("response", ["", http_response(200, "<html>"), http_response(401, '{"message": "log in"}'), "-ERR unknown command\r\n",
                                      http_response(404, '{"code": "NOT_FOUND"}')],
                         ids=["closed", "page", "login", "not-http", "missing"])
def test_elect_and_watch_use_the_store_variable_if_no_agent_responds(response):
    expect_destination(COMMANDS, response, *USES_STORE)


def test_elect_and_watch_prefer_an_agent_to_the_store_variable(agents: Callable[..., Agent], tmp_path: pathlib.Path) -> None:
    """The port replays the responses of real agents to a request without a token and without TLS."""
    pki = certificates.make(tmp_path, "DNS:localhost,IP:127.0.0.1")
    for agent in (agents("open"), agents("closed", AUTH_TOKENS_FILE=Callers(tmp_path / "tokens", ops="admin *").path),
                  agents("tls", TLS_CERT=pki / "server.crt", TLS_KEY=pki / "server.key")):
        agent.spawn().wait_for(agent.is_listening, "the agent to listen")
        status, _, body = agent.http("GET", "/status")
        expect_destination(COMMANDS, http_response(status, body), *USES_AGENT, "/status")


def test_an_agent_behind_a_proxy_that_forwards_only_the_commands_path_remains_the_destination(agent: Agent) -> None:
    campaign(agent, "job", "a", 60000)
    for path, commands in (("/elections/default", ("elect leaders", "elect shards", "elect shards orders", "watch")),
                           ("/elections/batch", ("elect leaders batch", "-k batch elect leaders")),
                           ("/election/default/job", ("elect resign job a", "watch job")),
                           ("/election/batch/vacant", ("-k batch watch vacant",))):
        status, _, body = agent.http("GET", path)
        expect_destination(commands, http_response(status, body), *USES_AGENT, path)


IN_A_REPLICA = """
import fcntl, http.server, socket, struct, subprocess, sys, threading
fcntl.ioctl(socket.socket(), 0x8914, struct.pack("16sH22x", b"lo", 1))
status, body, *command = sys.argv[1:]
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(f"HTTP/1.1 {status} X\\r\\ncontent-length: {len(body)}\\r\\n\\r\\n{body}".encode())
if body:
    threading.Thread(target=http.server.HTTPServer(("127.0.0.1", 8080), Handler).serve_forever, daemon=True).start()
sys.exit(subprocess.run(command, timeout=60).returncode)
"""


def test_the_agents_store_is_used_unless_an_agent_has_the_default_port(agents: Callable[..., Agent], tmp_path: pathlib.Path) -> None:
    """The port replays the responses of real agents and of applications. Nothing listens at the store's address."""
    def doctor(status: int, body: object) -> str:
        done = subprocess.run([*NAMESPACE, sys.executable, "-c", IN_A_REPLICA, str(status), json.dumps(body) if body else "", BUILD / "electctl", "doctor"],
                              env={**os.environ, "EA_STORE": "postgres://app@127.0.0.1:5432/app"}, capture_output=True, text=True, timeout=120)
        assert done.returncode == 1 and "localhost:8080" in done.stdout, done
        return done.stdout

    if subprocess.run([*NAMESPACE, "true"], capture_output=True, timeout=60).returncode != 0:
        pytest.skip("cannot create a network namespace")
    for response in (0, None), (200, {"state": "active"}), (404, {"code": "NOT_FOUND"}), (401, {"message": "log in"}), (200, "<html>"):
        assert "EA_STORE was examined" in doctor(*response)
    for agent in agents("open"), agents("closed", AUTH_TOKENS_FILE=Callers(tmp_path / "tokens", ops="admin *").path):
        assert "postgres" not in doctor(*agent.start().json("GET", "/status"))
