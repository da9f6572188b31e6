"""Runs rows of bench/degraded.py, in which leaders and jobs with default settings meet a slow store, a saturated agent or a dead one."""
import subprocess
import sys

import pytest

from harness.sdk import ROOT

pytestmark = [pytest.mark.thorough, pytest.mark.serial]

EXPECTED = {
    "shared-0.7": {"Leases lost": "0", "Dead leaders replaced": "20 of 20"},
    "exec-job": {"Runs completed": "1 of 1", "Runs repeated": "0"},
    "exec-python": {"Leases lost": "0"},
    "polls": {"Calls failed": "0"},
    "stall": {"Calls failed": "0"},
    "saturated": {"Dead leaders replaced": "20 of 20"},
    "down-dead-15": {"Leases lost": "0", "Lines of cron mail": "0"},
}


@pytest.fixture(scope="module")
def results():
    output = subprocess.check_output([sys.executable, ROOT / "bench/degraded.py", "--seconds=30", "--only", *EXPECTED], text=True, timeout=500)
    found = []
    for table in output.strip().split("\n\n"):
        head, _, *rows = ([cell.strip() for cell in line.split("|")] for line in table.splitlines())
        found += [dict(zip(head, row)) for row in rows]
    return dict(zip(EXPECTED, found, strict=True))


@pytest.mark.parametrize("row", EXPECTED)
def test_slowness_causes_no_outage(results, row):
    assert {column: results[row][column] for column in EXPECTED[row]} == EXPECTED[row]
    assert "failed" not in results[row].values()
