"""A wait fails as soon as a child process has died, and a timeout shows its cause."""
import os
import signal
import ssl

import pytest

from harness import sdk
from harness.program import Program, wait_for
from harness.secure import pki, secure  # noqa: F401


def never():
    return False


@pytest.mark.parametrize("wait", ["for an event", "for something else", "on the clock"])
def test_an_adapter_that_dies_fails_any_wait_with_its_output(clock, wait):
    adapter = sdk.Adapter(["sh", "-c", "read command; echo TypeError >&2; exit 1"])
    with pytest.raises(AssertionError, match="the adapter exited with status 1:\nTypeError"):
        {"for an event": lambda: adapter.expect("started"),
         "for something else": lambda: wait_for(never, "a request"),
         "on the clock": lambda: clock.wait_for(never, "a request", 1e9)}[wait]()
    with pytest.raises(AssertionError, match="TypeError"):
        adapter.send("query")


@pytest.mark.parametrize("server, output", [("agent", '"level":"info"'), ("redis", "Ready to accept")])
def test_a_server_that_crashes_fails_the_next_wait_only(request, server, output):
    server = request.getfixturevalue(server)
    os.kill(server.process.pid, signal.SIGVTALRM)  # neither handles it, unlike SIGALRM and SIGUSR2
    with pytest.raises(AssertionError, match=f"(?s)exited with status.*({output})"):
        wait_for(never, "a leader")
    server.process = None
    with pytest.raises(AssertionError, match="^waited"):
        wait_for(never, "the cleanup", 0)


def test_expected_exits_do_not_fail_a_wait(agent):
    os.kill(agent.pid, signal.SIGKILL)
    command = Program().run("sh", "-c", "echo last line; exit 3")
    signaled = Program().run("sleep", "1000")
    signaled.require_running()
    signaled.signal(signal.SIGTERM)
    for program in agent, command, signaled:
        program.process.wait()
    command.wait_for(lambda: "last line" in command.output, "the last line")
    with pytest.raises(AssertionError, match="^waited"):
        wait_for(never, "a successor", 0)


def test_a_timeout_shows_the_last_error_and_the_output(secure):  # noqa: F811
    agent = secure().start()
    agent.context = lambda client: ssl.create_default_context()  # does not trust the tests' CA
    with pytest.raises(AssertionError, match="(?s)the agent to be ready.*CERTIFICATE_VERIFY_FAILED.*output of the agent"):
        agent.wait_for(agent.ready, "the agent to be ready", 0)
