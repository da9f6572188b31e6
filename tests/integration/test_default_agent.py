"""The choice between ELECTCTL_STORE and the agent at localhost:8080, in a network namespace where that port is free."""
import os
import subprocess
import sys

import pytest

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
