"""The test runner reports every failure, and skips a test only for a stated reason."""
import os
import pathlib
import shutil
import signal
import subprocess
import sys

import pytest

pytestmark = pytest.mark.thorough

TESTS = pathlib.Path(__file__).resolve().parents[1]
FAILS_ONCE = """
import pathlib

def test_it():
    marker = pathlib.Path(__file__).with_name("ran")
    first = not marker.exists()
    marker.touch()
    assert not first
"""


def run_suite(directory, source, quarantine="", **env):
    """Runs the Python passes of tools/test.py on a suite with one file, and returns the summary line."""
    shutil.copytree(TESTS.parent / "tools", directory / "tools")
    tests = directory / "tests"
    tests.mkdir()
    for name in ("conftest.py", "pytest.ini"):
        shutil.copy(TESTS / name, tests)
    (tests / "quarantine.txt").write_text(quarantine)
    (tests / "test_sample.py").write_text(source)
    script = "import test; print(test.run_pytest('release', None, 'sample', 'tests', '-n', '1', '--basetemp=tmp'))"
    return subprocess.check_output([sys.executable, "-c", script], cwd=directory / "tools", text=True,
                                   env={"PATH": os.environ["PATH"], **env}).splitlines()[-1]


def test_a_test_that_would_pass_on_a_second_run_fails(tmp_path):
    assert run_suite(tmp_path, FAILS_ONCE) == "0 passed, 1 failed, 0 skipped"


def test_a_quarantined_test_counts_as_skipped(tmp_path):
    assert run_suite(tmp_path, FAILS_ONCE, "test_sample.py::test_it: under investigation\n") == "0 passed, 0 failed, 1 skipped"


@pytest.mark.parametrize("ci, summary", [("", "0 passed, 0 failed, 1 skipped"), ("true", "0 passed, 1 failed, 0 skipped")])
def test_a_missing_server_fails_only_in_ci(tmp_path, ci, summary):
    assert run_suite(tmp_path, "import pytest\ndef test_it(): pytest.skip('redis is not installed')\n", CI=ci) == summary


@pytest.mark.parametrize("name", ["HUP", "QUIT"])
def test_a_signal_that_the_runner_ignores_still_reaches_its_steps(name):
    step = f"kill -{name} $PPID; ulimit -c 0; kill -{name} $$"
    script = f"import steps; steps.handle_signals(); print(steps.run(['sh', '-c', {step!r}]).returncode)"
    output = subprocess.check_output(["env", f"--ignore-signal={name}", sys.executable, "-B", "-c", script], cwd=TESTS.parent / "tools")
    assert int(output) == -signal.Signals[f"SIG{name}"]
