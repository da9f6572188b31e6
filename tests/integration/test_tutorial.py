"""Follows docs/tutorial.md. Only the database's URL and the ports are replaced."""
import importlib.util
import pathlib
import sys
from collections.abc import Callable

import pytest

from harness import sdk
from harness.clock import STEP_S, Clock
from harness.pairs import postgres_for
from harness.ports import free_port
from harness.program import BUILD, SANITIZER, Program, keep_log, wait_for
from harness.transcript import Shell, Step, installed_environment, save_python_files, sections, steps

PAGE = "docs/tutorial.md"
URL = "postgres://app@db/app"
TERM_S = 15


def move_to_morning(clock: Clock) -> None:
    """At 09:00 UTC, the 02:00 report is neither due nor overdue."""
    clock.step_wall((9 * 3600 - clock.time()) % 86400)


def wait_for_a_term(clock: Clock, condition: Callable[[], object], what: str) -> None:
    """Skips at most one term. The library's timers notice that only at their next tick, so the rest of the wait is in real time."""
    end = clock.monotonic() + TERM_S
    while not condition() and clock.monotonic() < end:
        clock.advance(STEP_S)
    wait_for(condition, what)


def open_shell(request: pytest.FixtureRequest, directory: pathlib.Path, url: str) -> Shell:
    save_python_files(PAGE, directory)
    # Port 8080 of this machine is not the test's. test_default_agent.py covers an agent on that port.
    env = {**installed_environment(directory), "ELECTCTL_HOST": "none"}
    shell = Shell(directory, env, {URL: url, "8001": str(free_port()), "8002": str(free_port())})
    request.addfinalizer(shell.close)
    for name in "first.log", "second.log":
        keep_log(shell.process, name, (directory / name).read_text)
    return shell


def pip_environment(directory: pathlib.Path) -> dict[str, str]:
    """pip would download the build back end, so offer it the system's. For pip, the value 0 turns isolation off."""
    backend = directory / "backend"
    backend.mkdir()
    (backend / "flit_core").symlink_to(pathlib.Path(importlib.util.find_spec("flit_core").origin).parent)
    return sdk.environment(PATH=f"{pathlib.Path(sys.executable).parent}:/usr/bin:/bin", PYTHONPATH=backend, PIP_NO_INDEX=1, PIP_NO_BUILD_ISOLATION=0)


def test_every_section_with_commands_has_a_test() -> None:
    assert list(sections(PAGE)) == ["Install", "Convert the loop", "Run two replicas", "Kill the leader"]


@pytest.mark.parametrize("shown, printed, is_match", [
    ("web-1.ab  leads for 9 min 59 s", "host.cd leads for 3.0 s", True), ("...\nb ...", "a\nb c", True),
    ("DELETE 1", "DELETE 0", False), ("", "warning", False), ("a\n...", "b\na", False), ("a ...", "a\nb", False)])
def test_only_variable_and_omitted_output_may_differ(shown: str, printed: str, is_match: bool) -> None:
    assert Step("", shown).matches(printed) == is_match


@pytest.mark.thorough
def test_install(request: pytest.FixtureRequest, tmp_path: pathlib.Path) -> None:
    """The checkout is a stand-in whose programs are already built. tools/readme_commands.sh builds a real one."""
    checkout = tmp_path / "my checkout"
    checkout.mkdir()
    (checkout / "clients").symlink_to(sdk.ROOT / "clients")
    (checkout / "Makefile").write_text(f".PHONY: build\nbuild:\n\tln -s '{BUILD}' build\n")
    shell = Shell(checkout, pip_environment(tmp_path), {})
    request.addfinalizer(shell.close)
    shell.follow(*steps(PAGE, "Install"))
    save_python_files(PAGE, tmp_path / "shop")
    assert shell.execute("python -c 'import service'") == (0, "")


def test_the_loop_runs_without_a_server(request: pytest.FixtureRequest, tmp_path: pathlib.Path) -> None:
    [step] = steps(PAGE, "Convert the loop")
    save_python_files(PAGE, tmp_path)
    program = Program().run("bash", "-c", f"exec env {step.command}", cwd=tmp_path, env=installed_environment(tmp_path))
    request.addfinalizer(program.kill)
    program.wait_for(lambda: step.matches(program.output), "the output on the page")
    program.interrupt()


def test_the_second_replica_replaces_a_killed_leader(request: pytest.FixtureRequest, tmp_path: pathlib.Path, clock: Clock) -> None:
    move_to_morning(clock)
    shell = open_shell(request, tmp_path, postgres_for(request).url())
    export, start_first, first_works, start_second, health, second_waits, *inspection = steps(PAGE, "Run two replicas")
    first_token = int(shell.follow(export, start_first, first_works).split()[-1])
    shell.follow(start_second, health)
    shell.follow(second_waits, status=1)
    shell.follow(*inspection)

    kill, second_works, history, stop, no_leader = steps(PAGE, "Kill the leader")
    shell.follow(second_waits, status=1)
    shell.follow(kill)
    wait_for_a_term(clock, lambda: "scheduling" in (tmp_path / "second.log").read_text(), "the failover")
    assert int(shell.follow(second_works).split()[-1]) > first_token
    shell.follow(history, stop)
    assert shell.execute(no_leader.command) == (1, no_leader.output)  # without a retry, during which the lease could expire
    assert not any(SANITIZER.search(log.read_text()) for log in tmp_path.glob("*.log"))


@pytest.mark.thorough
def test_the_health_check_reports_a_wrong_password(request: pytest.FixtureRequest, tmp_path: pathlib.Path) -> None:
    shell = open_shell(request, tmp_path, postgres_for(request).url(password="wrong"))
    export, _, _, start, health, *_ = steps(PAGE, "Run two replicas")
    shell.follow(export, start, Step(health.command + r" -w '%{http_code}\n'", "unhealthy: ... authentication failed ...\n503"))
