"""Whatever hangs in a run of tests is named and ended, and the run goes on."""
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys

import pytest

from harness.program import Program, wait_for
from harness.run import is_alive

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tools"))
import steps  # noqa: E402

HANGING = """
import ctypes, subprocess, threading, pytest

def stuck():
    threading.Event().wait()

@pytest.fixture
def never_stops():
    yield
    stuck()

def test_with_the_lock_of_the_interpreter():
    subprocess.Popen(["sleep", "987"])
    ctypes.PyDLL(None).pause()

def test_after_a_failure(never_stops):
    assert False

def test_leaves_a_thread():
    threading.Thread(target=stuck).start()

def test_good():
    pass
"""


def run_hanging(folder, *words):
    for name in ("conftest.py", "machine_state.py", "prerequisites.py", "pytest.ini"):
        shutil.copy(ROOT / "tests" / name, folder)
    (folder / "test_it.py").write_text(HANGING)
    own = f"--basetemp={folder / 'its'}"  # else it ends by removing the files of earlier runs, however many
    return steps.run([sys.executable, "-m", "pytest", "-q", own, folder, *words], {"PATH": os.environ["PATH"], "EA_TEST_HANGS_S": "5"})


@pytest.mark.thorough
def test_a_test_that_hangs_fails_and_the_others_run(tmp_path):
    done = run_hanging(tmp_path, "-n", "1", "-k", "interpreter or good")
    assert done.returncode == 1 and done.stdout.splitlines()[-1].startswith("1 failed, 1 passed"), done.stdout
    assert re.search(r"line \d+ in test_with_the_lock_of_the_interpreter", done.stdout)
    left = re.search(r"^left behind, and killed:\n +\S+ +(\d+) .*sleep 987", done.stdout)
    wait_for(lambda: not is_alive(int(left[1])), "its program to end")


@pytest.mark.thorough
@pytest.mark.parametrize("name", ["after_a_failure", "leaves_a_thread"])
def test_what_hangs_behind_a_test_is_named(tmp_path, name):
    done = run_hanging(tmp_path, "-k", name)
    assert done.returncode == 1 and re.search(r"line \d+ in stuck", done.stdout), done.stdout


def test_no_test_may_fork():
    with pytest.raises(AssertionError, match="needs fork"):
        subprocess.run(["true"], preexec_fn=os.getpid)


def test_a_step_ends_though_its_child_keeps_the_output_open():
    done = steps.run(["sh", "-c", "sleep 1000 & echo $!"])
    assert done.returncode == 0
    wait_for(lambda: not is_alive(int(done.stdout)), "the child to end")


@pytest.mark.skipif(not shutil.which("ps"), reason="ps is not installed")
def test_a_silent_step_is_named_and_killed():
    done = steps.run(["sh", "-c", "kill -STOP $$"], silence_s=0.3)
    assert done.returncode == -signal.SIGKILL and re.match(r"silent for 0.3 s, and killed:\n.*kill -STOP", done.stdout)


def test_steps_end_with_their_run():
    script = """
import signal, steps, threading
signal.signal(signal.SIGINT, steps.interrupt)
step = threading.Thread(target=lambda: print(steps.run(["sleep", "1000"]).returncode))
step.start()
while not steps.running:
    step.join(0.01)
signal.raise_signal(signal.SIGINT)
"""
    run = Program().run(sys.executable, "-c", script, cwd=ROOT / "tools")
    assert (run.ended(), run.log) == (128 + signal.SIGINT, [str(-signal.SIGINT)])
