"""The programs that tests start keep their state out of the user's home directory and out of /run."""
import os
import pathlib
import re
import sys

import pytest

from harness.program import Program
from harness.run_fixtures import Shell

pytestmark = pytest.mark.thorough

HERE = pathlib.Path(__file__).parent
# `mount` compares the time of this file with that of /etc/fstab, to warn that systemd needs a reload.
UNITS_LOADED = pathlib.Path("/run/systemd/systemd-units-load")
TESTS = {"caddy": "test_proxies.py::test_curl[caddy]",
         "chromium": "test_page.py::test_names_stay_text_and_the_policy_holds",
         "systemd-analyze": "test_run_examples.py::test_systemd_timer_of_the_guide"}


def units_loaded_at():
    return UNITS_LOADED.stat().st_mtime_ns if UNITS_LOADED.exists() else None


@pytest.mark.parametrize("program", TESTS)
def test_a_program_leaves_no_state_on_the_machine(tmp_path, program):
    home, before = tmp_path / "home", units_loaded_at()
    home.mkdir()
    env = {name: value for name, value in os.environ.items() if not re.match("XDG_|PYTEST_|EA_TEST_PART", name)}
    # After SIGINT, pytest stops the servers of its fixtures.
    run = Program().run("timeout", "--foreground", "--signal=INT", "200", sys.executable, "-B", "-m", "pytest", "-q", "-rs", "--color=no",
                        "-p", "no:cacheprovider", f"--basetemp={tmp_path / 'run'}", HERE / TESTS[program], env={**env, "HOME": str(home)})
    assert run.ended(240) == 0, run.output
    if skipped := re.search(r"^SKIPPED \[\d+\] \S+ (.*)", run.output, re.M):
        pytest.skip(skipped[1])
    assert "1 passed" in run.output
    assert sorted(home.rglob("*")) == []
    assert units_loaded_at() == before


def test_an_interactive_shell_saves_no_history(redis, tmp_path, monkeypatch):
    """Bash saves its history only when it exits, and the `shell` fixture usually kills it first."""
    history = tmp_path / "history"
    monkeypatch.setenv("HISTFILE", str(history))
    shell = Shell(redis)
    shell.type("exit\n")
    assert shell.ended() == 0 and not history.exists()
