"""The test runner reports every failure, and skips a test only for a stated reason."""
import importlib
import os
import pathlib
import re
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


def run_suite(directory, source, expected_skips="", **env):
    """Runs the Python passes of tools/test.py on a suite with one file, and returns the summary line."""
    shutil.copytree(TESTS.parent / "tools", directory / "tools")
    tests = directory / "tests"
    tests.mkdir(exist_ok=True)
    for name in ("conftest.py", "machine_state.py", "prerequisites.py", "pytest.ini"):
        shutil.copy(TESTS / name, tests)
    (tests / "expected_skips.txt").write_text(expected_skips)
    (tests / "test_sample.py").write_text(source)
    (directory / "build").mkdir()
    script = "import test; print(test.run_pytest('release', None, 'sample', 'tests', '--basetemp=tmp'))"
    return subprocess.check_output([sys.executable, "-c", script], cwd=directory / "tools", text=True, timeout=120,
                                   env={"PATH": os.environ["PATH"], **env}).splitlines()[-1]


def test_a_test_that_would_pass_on_a_second_run_fails(tmp_path):
    assert run_suite(tmp_path, FAILS_ONCE) == "0 passed, 1 failed, 0 skipped"


# Replaces every step that needs a compiler or a Debian root, and runs the Python tests.
WITHOUT_BUILDS = """
import test
test.build = lambda *_: True
test.c_tests = lambda *_: {}
test.build_previous_release = test.lint = lambda *_: test.Counts()
test.library_tests.SUITES = [test.Counts]
"""
ONLY_PASSES = "test.test_build = test.run_pytest = lambda *_, **__: test.Counts(1)\n"


def run_main(directory: pathlib.Path, arguments: str, files: dict[str, str], patches: str = "") -> str:
    shutil.copytree(TESTS.parent / "tools", directory / "tools")
    support = {f"tests/{name}": (TESTS / name).read_text() for name in ("conftest.py", "machine_state.py", "prerequisites.py", "pytest.ini")}
    for name, text in {**support, **files, **{f"{build}/unbuilt.txt": "" for build in ("build", "build-sample", "build-asan", "build-tsan")}}.items():
        (directory / name).parent.mkdir(exist_ok=True)
        (directory / name).write_text(text)
    return subprocess.check_output([sys.executable, "-c", f"{WITHOUT_BUILDS}{patches}test.main()", *arguments.split()], cwd=directory / "tools",
                                   text=True, timeout=240, env={"PATH": os.environ["PATH"]})


@pytest.mark.parametrize("arguments, passes", [
    ("", {"lint"}), ("--all", {"lint", "release archive"}), ("--rest", {"lint", "release archive"}), ("--only archive -k name", {"release archive"}),
    ("--all --sample", {"lint"}), ("--sample --build-only", set()), ("-k name", set()), ("--only release -k name", set()), ("--all -k name", set())])
def test_the_archive_and_lint_run_only_in_a_whole_run_or_on_request(tmp_path: pathlib.Path, arguments: str, passes: set[str]) -> None:
    titles = {line.partition(":")[0] for line in run_main(tmp_path, arguments, {}, ONLY_PASSES).splitlines()}
    assert titles & {"lint", "release archive"} == passes


@pytest.mark.parametrize("pattern, summary", [("wanted", "2 passed, 0 failed,"), ("mistyped", "0 passed, 1 failed,")])
def test_a_pattern_imports_other_test_files_only_once(tmp_path: pathlib.Path, pattern: str, summary: str) -> None:
    output = run_main(tmp_path, f"-k {pattern}", {
        "tests/test_a.py": "import pytest\ndef test_wanted(): pass\n@pytest.mark.serial\ndef test_also_wanted(): pass\n",
        "tests/test_b.py": "import os\nos.mkdir('imported')\ndef test_other(): assert False\n"})
    assert output.splitlines()[-1].startswith(summary), output


def redirect_machine_state(directory: pathlib.Path, exists: bool) -> dict[str, str]:
    """Returns a copy of machine_state.py that watches `directory/store`."""
    if exists:
        (directory / "store").mkdir()
        (directory / "store/data.mdb").write_text("leases")
    return {"tests/machine_state.py": (TESTS / "machine_state.py").read_text().replace("/var/lib/election-agent", str(directory / "store"))}


@pytest.mark.parametrize("exists, action, failed", [
    (False, "pass", 0), (False, "store.mkdir()", 1), (True, "data.read_text()", 0), (True, "data.write_text('no leases')", 1),
    (True, "os.utime(data)", 1), (True, "data.unlink()", 1), (True, "(store / 'lock.mdb').touch()", 1), (True, "store.chmod(0o711)", 1)])
def test_a_run_fails_if_a_test_changes_the_default_store(tmp_path: pathlib.Path, exists: bool, action: str, failed: int) -> None:
    source = f"import os\nfrom machine_state import DIRECTORY as store\ndata = store / 'data.mdb'\ndef test_it(): {action}\n"
    output = run_main(tmp_path, "", {"tests/test_a.py": source, **redirect_machine_state(tmp_path, exists)}, "test.JOBS_MAX = 1\n")
    assert output.endswith(f"\n1 passed, {failed} failed, 0 skipped\n"), output
    assert f"release, parallel: 1 passed, {failed} failed," in output, "pytest must fail by itself, because some targets run it directly"
    assert (f"changed during the tests: {tmp_path}/store" in output) == bool(failed)


def test_a_run_fails_if_the_default_store_appears_outside_pytest(tmp_path: pathlib.Path) -> None:
    patches = f"{ONLY_PASSES}test.library_tests.SUITES = [lambda: test.machine_state.DIRECTORY.mkdir() or test.Counts()]\n"
    output = run_main(tmp_path, "", redirect_machine_state(tmp_path, False), patches)
    assert f"changed during the tests: {tmp_path}/store;" in output and output.endswith("\n1 passed, 1 failed, 0 skipped\n"), output


def test_the_settings_of_a_real_agent_do_not_reach_the_tests(tmp_path: pathlib.Path) -> None:
    source = "import os\ndef test_it(): assert {'EA_EMBEDDED_PATH', 'EA_STORE', 'EA_TEST_SEED'} & set(os.environ) == {'EA_TEST_SEED'}\n"
    assert run_suite(tmp_path, source, EA_EMBEDDED_PATH="data", EA_STORE="redis://db", EA_TEST_SEED="7") == "1 passed, 0 failed, 0 skipped"


def test_a_hung_test_ends_its_pass(tmp_path: pathlib.Path) -> None:
    """A replacement worker would wait forever only if the hung one had finished other tests."""
    source = "import time, pytest\n@pytest.mark.parametrize('n', range(20))\ndef test_it(n): time.sleep(1000 * (n == 10))\n"
    output = run_main(tmp_path, "", {"tests/test_a.py": source}, "test.JOBS_MAX = 1\ntest.os.environ['EA_TEST_HANGS_S'] = '5'\n")
    assert "crashed while running 'test_a.py::test_it[10]'" in output and output.endswith("\n10 passed, 1 failed, 0 skipped\n"), output


WAITS_FOR_PROGRESS = """
import os, time
def test_first(): pass
def test_second():
    while not os.path.exists("tools/shown"):
        time.sleep(0.05)
"""
NOTES_PROGRESS = """
def report(text, end="\\n"):
    test.report(text, end)
    if "1/2" in text:
        open("shown", "w").close()
test.progress.report, test.progress.LOG_INTERVAL_S, test.JOBS_MAX = report, 0.1, 2
"""


@pytest.mark.parametrize("terminal", [False, True])
def test_progress_shows_the_pass_and_its_count(tmp_path: pathlib.Path, terminal: bool) -> None:
    output = run_main(tmp_path, "", {"tests/test_a.py": WAITS_FOR_PROGRESS}, f"{NOTES_PROGRESS}test.sys.stdout.isatty = lambda: {terminal}\n")
    output = output.replace("\n\033[K", "<erase>")  # text mode has translated the carriage return
    assert re.search(r"\[\d+ s\] release, parallel: 1/2 Python tests" + ("<erase>" if terminal else "\n"), output), output
    assert ("<erase>" in output) == terminal and output.removesuffix("<erase>").endswith("\n2 passed, 0 failed, 0 skipped\n")


SAMPLED = """
import pytest
from harness import previous
def test_quick(): pass
@pytest.mark.parametrize("language", ["python", "go", "java"])
def test_library(language): pass
@pytest.mark.thorough
@pytest.mark.parametrize("language", ["go"])
def test_thorough(language): pass
@pytest.mark.thorough
@pytest.mark.parametrize("release", [previous.PREVIOUS, None], ids=["previous", "other"])
def test_release(release): pass
"""


def test_the_sample_has_porcupine_the_previous_release_and_the_languages_that_a_new_root_lacks(tmp_path: pathlib.Path) -> None:
    files = {"tests/test_a.py": SAMPLED, "tests/chaos/test_linearizability.py": "def test_porcupine(): pass\n", "tests/chaos/test_b.py": "def test_chaos(): pass\n"}
    output = run_main(tmp_path, "--sample", files, f"test.JOBS_MAX = 1\ntest.os.environ['PYTHONPATH'] = {str(TESTS / 'integration')!r}\n")
    ran = [name for file in tmp_path.glob("build*/*.xml") for name in re.findall(r' name="test_(.*?)"', file.read_text())]
    assert sorted(ran) == ["library[go]", "library[java]", "porcupine", "release[previous]"]
    assert set(re.findall(r"^(.*): \d+ passed", output, re.M)) == {"release, parallel", "release, chaos", "asan, C tests", "libraries", "lint"}


MARKED = """
import pytest
def test_quick(): pass
@pytest.mark.thorough
def test_thorough(): pass
@pytest.mark.repetition
def test_again(): pass
@pytest.mark.repetition(quick="redis")
@pytest.mark.parametrize("store", ["redis", "postgres"])
def test_like_redis(store): pass
"""


@pytest.mark.parametrize("variant, part, directory, selected", [
    ("release", "quick", "integration", "quick like_redis[redis]"),
    ("asan", "quick", "integration", "quick again like_redis[redis] like_redis[postgres]"),
    ("release", "rest", "integration", "thorough"),
    ("release", "rest", "clients", "quick thorough again like_redis[redis] like_redis[postgres]"),
])
def test_ci_runs_the_repetitions_that_make_test_leaves_out(tmp_path, variant, part, directory, selected):
    for name in ("conftest.py", "machine_state.py", "prerequisites.py", "pytest.ini"):
        shutil.copy(TESTS / name, tmp_path)
    (tmp_path / directory).mkdir()
    (tmp_path / directory / "test_sample.py").write_text(MARKED)
    output = subprocess.check_output([sys.executable, "-m", "pytest", "--collect-only", "-q"], cwd=tmp_path, text=True, timeout=120,
                                     env={"PATH": os.environ["PATH"], "EA_TEST_VARIANT": variant, "EA_TEST_PART": part})
    assert [line.partition("::test_")[2] for line in output.splitlines() if "::" in line] == selected.split()


SKIPS = "import pytest\ndef test_it(): pytest.skip('no reason')\n"


@pytest.mark.parametrize("ci, expected, summary", [
    ("", "", "0 passed, 0 failed, 1 skipped"),
    ("true", "asan: .*: no reason", "0 passed, 1 failed, 0 skipped"),
    ("true", "release: .*test_it: no reason", "0 passed, 0 failed, 1 skipped"),
])
def test_a_skip_fails_in_ci_unless_it_is_expected(tmp_path, ci, expected, summary):
    assert run_suite(tmp_path, SKIPS, expected, CI=ci) == summary


def test_a_skip_at_import_fails_in_ci(tmp_path):
    (tmp_path / "tests").mkdir()
    (tmp_path / "tests/test_other.py").write_text("def test_it(): pass\n")
    source = "import pytest\npytest.importorskip('no_such_module')\ndef test_it(): pass\n"
    assert run_suite(tmp_path, source, CI="true") == "1 passed, 1 failed, 0 skipped"


def test_a_test_whose_program_is_not_installed_is_skipped(tmp_path):
    source = """
import subprocess
def test_server(): subprocess.run(["nginx"], env={"PATH": "/nonexistent"})
def test_misspelled_program(): subprocess.run(["ngnix"])
def test_missing_module(): import no_such_module
def test_missing_file(tmp_path): (tmp_path / "postgres").read_text()
"""
    assert run_suite(tmp_path, source) == "0 passed, 3 failed, 1 skipped"


@pytest.mark.parametrize("result, output, summary", [
    ("OK", "[       OK ] a\n[  SKIPPED ] b\n[  SKIPPED ] tests: 1 test(s), listed below:\n[  SKIPPED ] b\n", "1 passed, 1 failed, 0 skipped"),
    ("SKIP", "", "0 passed, 1 failed, 0 skipped"),
    ("FAIL", "[       OK ] a\n", "1 passed, 1 failed, 0 skipped"),
    ("OK", "1000 seeds\n", "1 passed, 0 failed, 0 skipped"),
])
def test_skips_and_crashes_of_c_programs_fail_in_ci(monkeypatch, result, output, summary):
    monkeypatch.syspath_prepend(TESTS.parent / "tools")
    monkeypatch.setenv("CI", "true")
    assert str(importlib.import_module("results").count_program("release", "program", result, output)) == summary


@pytest.mark.parametrize("name", ["HUP", "QUIT"])
def test_a_signal_that_the_runner_ignores_still_reaches_its_steps(name):
    step = f"kill -{name} $PPID; ulimit -c 0; kill -{name} $$"
    script = f"import steps; steps.handle_signals(); print(steps.run(['sh', '-c', {step!r}]).returncode)"
    output = subprocess.check_output(["env", f"--ignore-signal={name}", sys.executable, "-B", "-c", script], cwd=TESTS.parent / "tools")
    assert int(output) == -signal.Signals[f"SIG{name}"]


@pytest.mark.parametrize("counter, output, status, summary", [
    ("count_go", "--- PASS: TestA (0s)\n    --- PASS: TestA/b (0s)", 0, "2 passed, 0 failed, 0 skipped"),
    ("count_go", "--- PASS: TestA (0s)\n--- SKIP: TestB (0s)", 0, "1 passed, 1 failed, 0 skipped"),
    ("count_go", "--- PASS: TestA (0s)\npanic: boom", 1, "1 passed, 1 failed, 0 skipped"),
    ("count_go", "[no test files]", 0, "0 passed, 1 failed, 0 skipped"),
    ("count_node", "ℹ pass 3\nℹ fail 1\nℹ cancelled 1", 1, "3 passed, 2 failed, 0 skipped"),
    ("count_node", "ℹ pass 3\nℹ skipped 1", 0, "3 passed, 1 failed, 0 skipped"),
])
def test_skips_crashes_and_empty_suites_of_libraries_fail_in_ci(monkeypatch, counter, output, status, summary):
    monkeypatch.syspath_prepend(TESTS.parent / "tools")
    monkeypatch.setenv("CI", "true")
    suites = importlib.import_module("library_tests")
    assert str(suites.run_suite("go", getattr(suites, counter), ["sh", "-c", f'echo "$0"; exit {status}', output])) == summary
