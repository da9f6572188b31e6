"""The settings, flags, routes and metrics of the last release still exist."""
import pathlib
import re
import subprocess

import pytest

from harness.previous import RELEASE_0_9, ROOT, released, released_file
from harness.program import BUILD

pytestmark = pytest.mark.thorough

NAMES = {
    "src/config/config.def": r'^(?:SETTING|ALIAS|UNSUPPORTED)\([^"]*"(EA_\w+)",\s+("[\w.]+"|\w+)',
    "src/elector/options.def": r'^O\(\w+, \w+, "([\w-]+)"',
    "src/metrics/metrics.def": r'^\w+\(\w+, (\w+),\s+"(\w+)"(?:,\s+"\w*",\s+"([\w,]*)")?',  # type, name and labels
    "src/api/methods.def": r'"((?:[A-Z]+ )?/[^"]*|[A-Z]\w+)"',
    "deploy/prometheus/alerts.yaml": r"- alert: (\w+)",
}


@pytest.mark.parametrize("path", NAMES)
def test_a_table_keeps_its_released_names(path: str) -> None:
    old, new = (set(re.findall(NAMES[path], text, re.M)) for text in (released_file(RELEASE_0_9, path), (ROOT / path).read_text()))
    assert len(old) > 10 and old - new == set()


def test_electctl_keeps_its_released_commands_and_flags() -> None:
    commands = re.findall(r'^C\("([^"]+)"', released_file(RELEASE_0_9, "src/electctl/commands.def"), re.M)

    def flags(program: pathlib.Path) -> set[tuple[str, str]]:
        return {(command, flag) for command in commands for flag in re.findall(
            r"(?<!\S)--?[a-z][\w-]*|ELECTCTL_\w+", subprocess.check_output([program, "help", *command.split()], text=True, timeout=60))}

    old = flags(released("electctl", RELEASE_0_9))
    assert ("run", "--schedule") in old and old - flags(BUILD / "electctl") == set()
