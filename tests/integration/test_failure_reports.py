"""A failed test prints the end of its programs' logs, and a command that repeats it."""
import os
import pathlib
import re
import shutil
import subprocess
import sys

import pytest

from harness.program import BUILD

pytestmark = pytest.mark.thorough

TESTS = pathlib.Path(__file__).resolve().parents[1]
SAMPLE = """
import pytest
from harness.agent import Agent
from harness.postgres import Postgres
from harness.program import SEED, Program, set_idle
from harness.proxy import Proxy
from harness.redis import Server

pytestmark = pytest.mark.xdist_group("a group")

@pytest.fixture(scope="module")
def database():
    with Postgres() as server:
        yield server.start()

@pytest.fixture(scope="module")
def reusable():
    programs = [Program().run("sh", "-c", f"echo {text}; exec sleep 600") for text in ("unrelated", "reused")]
    for program, name in zip(programs, ("the idle program", "the reused program")):
        program.name = name
        program.require_running()
        program.wait_for(lambda: program.log, "the output")
    yield programs
    for program in programs:
        program.kill()

@pytest.fixture(scope="module")
def unused():
    program = Program().run("sh", "-c", "echo unrelated; exec sleep 600")
    program.wait_for(lambda: program.log, "the output")
    yield
    program.kill()

def test_earlier(database, reusable, unused):
    Program().run("echo", "unrelated").ended()
    for program in reusable:
        set_idle(program.process)

@pytest.mark.parametrize("name", ["it's a@b::c", "other"])
def test_it(reusable, request, tmp_path, name):
    request.getfixturevalue("database")
    if name != "other":
        agent = Agent(tmp_path / "agent").start()
        for server in agent, Server(tmp_path / "redis").start(), Proxy("nginx", tmp_path / "proxy", agent):
            request.addfinalizer(server.stop)
        reusable[1].require_running()
        Program().run("seq", 1000).ended()
        pytest.fail(f"seed {SEED}")
"""


@pytest.fixture
def checkout(tmp_path: pathlib.Path) -> pathlib.Path:
    root = tmp_path / "a checkout"
    shutil.copytree(TESTS.parent / "tools", root / "tools")
    (root / "tests").mkdir()
    for name in ("conftest.py", "machine_state.py", "prerequisites.py", "pytest.ini"):
        shutil.copy(TESTS / name, root / "tests")
    return root


def fail_and_repeat(checkout: pathlib.Path, *command: str) -> tuple[str, str]:
    """Returns the output of the command, and that of the command that it prints, which inherits neither the seed nor the build."""
    def run(*words: str, **variables: str) -> str:
        env = {"PATH": os.environ["PATH"], "PYTHONPATH": f"tools:{TESTS / 'integration'}", "PYTEST_DEBUG_TEMPROOT": str(checkout.parent), **variables}
        done = subprocess.run(words, cwd=checkout, env=env, capture_output=True, text=True, timeout=240)
        assert done.returncode == 1, done.stdout + done.stderr
        return done.stdout + done.stderr

    first = run(sys.executable, *command, EA_TEST_SEED="4711", EA_TEST_BUILD=str(BUILD))
    commands = re.findall(r"^To repeat: (.*)", first, re.M)
    assert len(commands) == 1 and str(BUILD) in commands[0], first
    return first, run("sh", "-c", commands[0])


def test_python_test(checkout: pathlib.Path) -> None:
    (checkout / "tests/test_sample.py").write_text(SAMPLE)
    first, second = fail_and_repeat(checkout, "-m", "pytest", "tests", "-n", "1", "--dist", "loadgroup")
    logs = dict(re.findall(r"^-+ Log of ([^\n]*?)(?: on port \d+)? \(pid [^\n]*\n(.*?)(?=^-+ Log|^To repeat)", first, re.M | re.S))
    assert logs.keys() == {"PostgreSQL", "the agent", "redis-server", "nginx", "the program", "the reused program"}, first
    assert "ready to accept" in logs["PostgreSQL"] and '"level":"info"' in logs["the agent"] and "Ready to accept" in logs["redis-server"]
    assert logs["the program"].split() == [str(number) for number in range(971, 1001)] and "unrelated" not in first
    assert "seed 4711" in second and " 1 failed in " in second


def test_c_test(checkout: pathlib.Path) -> None:
    (checkout / "meson.build").write_text("""project('sample')
test('fails', find_program('sh'), args: ['-c', 'echo "seed $EA_TEST_SEED in $PWD" >&2; exit 1'], suite: 'unit')
""")
    subprocess.run(["meson", "setup", "build-asan"], cwd=checkout, check=True, timeout=120)
    first, second = fail_and_repeat(checkout, "-c", "import test; exit(test.run_c_tests('asan', None, {'quick'}).failed)")
    assert second == f"seed 4711 in {checkout}/build-asan\n" and second in first and "ASAN_OPTIONS=" in first


def test_simulation_in_the_background(checkout: pathlib.Path) -> None:
    (checkout / "meson.build").write_text("""project('sample')
test('fails', find_program('sh'), args: ['-c', 'echo "seed $EA_TEST_SEED"; exit 1'], suite: 'long')
test('passes', find_program('true'), suite: 'long')
""")
    subprocess.run(["meson", "setup", "build"], cwd=checkout, check=True, timeout=120)
    first, second = fail_and_repeat(checkout, "-c", "import test; exit(test.run_simulations(None))")
    assert second == "seed 4711\n" and second in first and "1 passed, 1 failed" in first


def test_library_suite(checkout: pathlib.Path) -> None:
    (checkout / "clients/python").mkdir(parents=True)
    (checkout / "clients/python/test_sample.py").write_text("import os\ndef test_it(): raise ValueError('seed ' + os.environ['EA_TEST_SEED'])\n")
    assert all("seed 4711" in output for output in fail_and_repeat(checkout, "tools/library_tests.py", "python"))


def test_database_of_the_conformance_suite_prints_its_log() -> None:
    done = subprocess.run([sys.executable, "-B", "-m", "harness.postgres", "direct"], cwd=TESTS / "integration", input="", capture_output=True,
                          text=True, timeout=240, check=True)
    assert "ready to accept connections" in done.stderr
