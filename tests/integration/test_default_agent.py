"""The choice between a store in a variable and the agent at localhost:8080, in a network namespace where that port is free."""
import os
import pathlib
import subprocess
import sys

import pytest

from harness.electctl import WRONG_USE
from harness.program import BUILD, SLOW

NAMESPACE = ("unshare", "--map-root-user", "--net")
LOOPBACK_UP = """
import fcntl, os, socket, struct, sys
SIOCSIFFLAGS, IFF_UP = 0x8914, 1
fcntl.ioctl(socket.socket(), SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
os.execvp(sys.argv[1], sys.argv[1:])
"""
# The agent has a store of its own, in which "stranger" leads. The service's store is a Redis server, in which "web-1" leads.
HOST = """
redis-server --port 0 --unixsocket redis.sock --save '' >redis.log & redis=$!
election-agent --store=memory --bind=127.0.0.1 --http.port=8080 --grpc.port=8080 --threads=1 2>agent.log & agent=$!
trap 'kill $agent $redis; wait' EXIT
store=unix://$PWD/redis.sock
until electctl elect campaign job stranger 10m; do sleep 0.1; done >setup.log 2>&1
until electctl elect handover job web-1 10m --store "$store"; do sleep 0.1; done >>setup.log 2>&1
"""


@pytest.fixture
def host(tmp_path: pathlib.Path):
    """Runs a script on such a host. The script is the first process of a PID namespace, so nothing outlives it."""
    isolated = [*NAMESPACE, "--pid", "--fork", "--kill-child", "--mount-proc"]
    if subprocess.run([*isolated, "true"], capture_output=True, timeout=60).returncode != 0:
        pytest.skip("cannot create a network namespace")

    def run(script: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*isolated, sys.executable, "-c", LOOPBACK_UP, "bash", "-c", HOST + script], cwd=tmp_path,
                              env={**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}"}, capture_output=True, text=True, timeout=60 * SLOW)
    return run


@pytest.mark.parametrize("variable", ["EA_STORE", "ELECTCTL_STORE"])
def test_a_store_in_a_variable_is_used_although_an_agent_has_the_default_port(host, variable):
    done = host(f"""set -e; export {variable}=$store
        electctl elect leader job
        electctl elect leaders | grep -o 'web-1\\|stranger'
        electctl doctor | grep -c 'localhost:8080\\|^wrong' || true
        electctl elect resign job web-1 >/dev/null
        electctl elect leader job --host localhost:8080""")
    assert (done.returncode, done.stdout.split(), done.stderr) == (0, ["web-1", "web-1", "0", "stranger"], "")


@pytest.mark.parametrize("variable", ["EA_STORE", "ELECTCTL_STORE"])
def test_control_uses_the_default_agent_and_fails_while_it_is_down(host, variable):
    done = host(f"""electctl control set-status standby >/dev/null; export {variable}=$store
        electctl control status | grep ^state
        kill $agent; wait $agent
        electctl control status; echo $?""")
    assert done.stdout.split() == ["state", "standby", "3"], done
    assert done.stderr.count(f"ignoring {variable} and using the agent at localhost:8080") == 2


def test_run_does_not_bypass_a_standby_agent_unless_the_user_selects_the_store(host):
    done = host("""electctl control set-status standby >/dev/null; export EA_STORE=$store
        electctl run backup --wait 0 -- echo default; echo $?
        electctl run backup --wait 0 --host localhost:8080 -- echo agent || echo refused
        electctl run backup --host none -- echo store""")
    assert done.stdout.split() == [str(WRONG_USE), "refused", "store"], done
    assert "pass --host localhost:8080 to use this host's agent, or --host none to use EA_STORE" in done.stderr
