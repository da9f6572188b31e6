"""Shared by the scenarios that run in every language."""
import functools
import pathlib
import subprocess
import sys
import textwrap

import pytest

from harness import sdk

HERE = pathlib.Path(__file__).parent

# asyncio shares its transport with the threaded client, so it only runs the scenarios that involve the work.
with_asyncio = pytest.mark.parametrize("language", [*sdk.LANGUAGES, "asyncio"])

TERM = 6000  # must be renewed during the test, and tolerates a delay of 3 s
TERM_BELOW_TIMEOUT = 4900  # ends before a library's checkpoint request times out
SHORT_TERM = 3000  # must expire during the test


def fake_clock(language):
    """The other adapters patch their runtime's clocks."""
    return {"fake_clock": 1} if language in ("go", "java") else {}


@functools.cache
def after_a_suspend():
    """Returns a command prefix that puts the boot clock ahead of the monotonic one, and the difference in milliseconds.

    Where time namespaces are unavailable, the prefix is empty and a test cannot tell the two clocks apart.
    """
    seconds = 1000000
    prefix = ["unshare", "--map-root-user", "--time", f"--boottime={seconds}", "--fork"]
    available = subprocess.run([*prefix, "true"], capture_output=True, timeout=60).returncode == 0
    return (prefix, seconds * 1000) if available else ([], 0)


def java_program(main):
    """Returns the command of a class in java/ or jobs/. One run of the compiler builds them all."""
    return [*sdk.program("java", *sorted(HERE.glob("java/*.java")), *sorted(HERE.glob("jobs/*/*.java")))[:-1], main]


def go_tests():
    """Returns the test binary of the Go library."""
    def build(home):
        sdk.execute(sdk.go(), "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", home / "tests", ".", cwd=sdk.ROOT / "clients/go/election")

    sdk.require_toolchain("go")
    return sdk.cached("go-unit-tests", sdk.library_files("go"), build) / "tests"


def ask(adapter, command, event=None):
    adapter.send(command)
    return adapter.expect(event or command)


def python_program(rig, code, **variables):
    """Starts a short program that uses the Python library and the rig's agent."""
    imports = "import asyncio, queue, threading\nfrom election_agent import *\n"
    return rig.spawn(sys.executable, "-c", imports + textwrap.dedent(code), PYTHONPATH=sdk.library("python"), ELECTION_ENDPOINTS=rig.agent.url,
                     **variables)
