"""Secrets in arguments disappear from the process list."""
import contextlib
import pathlib
import signal
import uuid

import pytest

from harness.postgres import PASSWORD
from harness.program import BUILD, Program, wait_for
from harness.rest_calls import campaign, says
from test_postgres import on, postgres, prefix  # noqa: F401

pytestmark = pytest.mark.xdist_group("process list")


def command_lines(marker):
    lines = []
    for path in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            lines.append(path.read_bytes().decode(errors="replace"))
    return [line for line in lines if marker in line]


def test_agent_hides_the_password_and_still_reloads(postgres, on, prefix):  # noqa: F811
    agent = on(None).start("--store", postgres.url(), f"--key_prefix={prefix}")
    assert [postgres.url(password="***") in line and PASSWORD not in line for line in command_lines(prefix)] == [True]
    agent.process.send_signal(signal.SIGHUP)
    agent.wait_for(lambda: says(agent, "reloaded"), "a reload")
    assert [event for event in agent.events() if event["part"] == "config" and event["level"] != "info"] == []
    assert campaign(agent, "job", "a")[1]["elected"]


@pytest.mark.parametrize("launcher", ["exec", "run"])
def test_launchers_hide_their_secrets(postgres, prefix, launcher):  # noqa: F811
    token = uuid.uuid4().hex
    command = {"exec": [BUILD / "election-agent", "exec", f"--key_prefix={prefix}"],
               "run": [BUILD / "electctl", "run", "job", "--key-prefix", prefix, "--bearer", token]}[launcher]
    program = Program()
    program.run(*command, f"--store={postgres.url()}", "--", "sh", "-c", 'echo "started $0"; exec sleep 600', "a:b@c")
    try:
        program.wait_for(lambda: "started a:b@c" in program.output, "the command", 60)
        lines = command_lines(prefix)
        assert lines and not any(PASSWORD in line or token in line for line in lines), lines
    finally:
        program.signal(signal.SIGTERM)
        program.ended()
    wait_for(lambda: not command_lines(prefix), "all processes to exit", 60)
