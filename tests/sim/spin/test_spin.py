"""Spin verifies quorum.pml, and finds a counterexample if any one of its rules is removed."""
import pathlib
import re
import subprocess

import pytest

MODEL = pathlib.Path(__file__).with_name("quorum.pml")
DESIGN = MODEL.parents[3] / "src/store/redis/quorum/DESIGN.md"
RULES = re.findall(r"^#define (I\d+_\w+) +\d+$", MODEL.read_text(), re.MULTILINE)

pytestmark = pytest.mark.thorough


def verify(directory, without, *compiler_options):
    (directory / MODEL.name).write_text(MODEL.read_text())
    for command in (["spin", f"-DWITHOUT={without}", "-a", MODEL.name],
                    ["cc", "-w", "-DSAFETY", "-DNOREDUCE", *compiler_options, "-o", "pan", "pan.c"],
                    ["./pan", "-n"]):
        result = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=500)
        assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def test_the_guarantees_hold_in_every_state(tmp_path):
    report = verify(tmp_path, 0, "-O2")
    assert "errors: 0" in report and "Search not completed" not in report and "depth too small" not in report, report


@pytest.mark.parametrize("rule", RULES)
def test_a_guarantee_fails_without_the_rule(tmp_path, rule):
    assert f"**{rule.partition('_')[0]}**" in DESIGN.read_text()
    report = verify(tmp_path, rule, "-DBFS")
    assert re.search(r"assertion violated .*(leader|highest)", report), report
