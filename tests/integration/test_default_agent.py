"""The choice between a store variable and the agent at localhost:8080, in a network namespace where that port is free."""
import json
import os
import pathlib
import subprocess
import sys
from collections.abc import Callable

import pytest

from harness.agent import Agent
from harness.callers import Callers
from harness.program import BUILD

NAMESPACE = ("unshare", "--map-root-user", "--net")
COMMANDS = ("elect leaders", "elect shards", "elect shards orders", "elect resign job a", "watch")
CONTROL_COMMANDS = ("control status", "control set-status standby")
RUN_COMMANDS = """
import fcntl, socket, struct, subprocess, sys
SIOCSIFFLAGS, IFF_UP = 0x8914, 1
fcntl.ioctl(socket.socket(), SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
address, electctl, *commands = sys.argv[1:]
listener = socket.create_server((address, 8080))
for command in commands:
    subprocess.run([electctl, *command.split()], timeout=60)
"""


@pytest.mark.parametrize("commands, listener, notice, error", [
    (CONTROL_COMMANDS, "127.0.0.2", "set ELECTCTL_HOST=none", "invalid bearer token"),
    (COMMANDS, "127.0.0.1", "set ELECTCTL_HOST=none", "invalid bearer token"),
    (COMMANDS, "127.0.0.2", "using ELECTCTL_STORE, because no agent is listening at localhost:8080", "electctl: ELECTCTL_STORE")])
def test_only_elect_and_watch_use_the_store_variable_if_the_default_port_is_closed(commands, listener, notice, error):
    """Both the bearer token and the URL are invalid, so the error identifies the target."""
    if subprocess.run([*NAMESPACE, "true"], capture_output=True, timeout=60).returncode != 0:
        pytest.skip("cannot create a network namespace")
    done = subprocess.run([*NAMESPACE, sys.executable, "-c", RUN_COMMANDS, listener, BUILD / "electctl", *commands],
                          env={**os.environ, "ELECTCTL_BEARER": "a b", "ELECTCTL_STORE": "unknown://db"},
                          capture_output=True, text=True, timeout=240)
    lines = done.stderr.splitlines()
    assert (len(lines), done.stdout) == (2 * len(commands), ""), done.stderr
    assert all(notice in line for line in lines[::2]) and all(error in line for line in lines[1::2]), done.stderr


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
