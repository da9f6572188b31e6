"""Fixtures for tests of `electctl run`."""
import os
import pathlib
import re
import time

import pytest

from harness.run import ELECTCTL, Run, children
from harness.terminal import Terminal

both_ways = pytest.mark.parametrize("store", ["redis", pytest.param("agent", marks=pytest.mark.thorough)], indirect=True)


@pytest.fixture
def store(request):
    """Where elections are held: on Redis, but for tests that are marked both_ways."""
    return request.getfixturevalue(getattr(request, "param", "redis"))


@pytest.fixture
def job(store):
    """Starts `electctl run` with a term that never expires during a test."""
    made = []

    def make(*words, at=store, term="10m", **options):
        made.append(Run(at, *words, term=term, **options))
        return made[-1]

    yield make
    for run in reversed(made):
        run.end()


@pytest.fixture(autouse=True)
def at_noon(monkeypatch, tmp_path):
    """Runs in a scratch directory, in a time zone where the day does not end during the test."""
    monkeypatch.setenv("TZ", f"TEST{time.gmtime().tm_hour - 12:+}")
    monkeypatch.chdir(tmp_path)


def read(name):
    with open(name, "a+") as file:
        file.seek(0)
        return file.read()


def scheduling_states(pid):
    """The state and the numbers of context switches of each thread of a process and of its descendants."""
    try:
        threads = [(task / "status").read_text() for task in pathlib.Path(f"/proc/{pid}/task").iterdir()]
    except OSError:
        return [["exiting"]]
    own = [re.findall(r"(?:State|ctxt_switches):\s+(\w+)", status) for status in threads]
    return own + [state for child in children(pid) for state in scheduling_states(child)]


class Shell(Terminal):
    """An interactive bash, to which keys are typed."""

    def __init__(self, server):
        super().__init__("bash", "--norc", "--noprofile", "--noediting", "-i", ELECTCTL_REDIS=server.url, PS1="ready> ",
                         HISTFILE="", PATH=f"{ELECTCTL.parent}:{os.environ['PATH']}")
        self.says("ready> .*")

    def type(self, keys):
        """What is shown from here on is where says() begins to look."""
        self.after = len(self.output)
        os.write(self.master, keys.encode())

    def hears(self, pattern):
        return self.says(pattern, self.after)

    def wait_until_idle(self):
        """Waits until all processes sleep at the same time. Until then, the terminal may be passing from one to another: Ctrl-C can
        reach the wrong process, and the SIGCONT that completes the transfer cancels a Ctrl-Z."""
        def is_idle():
            states = scheduling_states(self.pid)
            return all(state == "S" for state, *_ in states) and scheduling_states(self.pid) == states

        self.wait_for(is_idle, "the shell's processes to be idle")


@pytest.fixture
def shell(redis):
    shell = Shell(redis)
    yield shell
    shell.type("\x03\nkill -KILL %1 %2; exit\n")
    shell.end()
