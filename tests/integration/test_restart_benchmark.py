"""The measurements of bench/restarts.py, and two of its rows."""
import importlib
import subprocess
import sys
import time
import types

import pytest

from harness.sdk import ROOT

pytestmark = pytest.mark.thorough


@pytest.fixture
def restarts(monkeypatch: pytest.MonkeyPatch) -> types.ModuleType:
    monkeypatch.syspath_prepend(ROOT / "bench")
    return importlib.import_module("restart_workload")


@pytest.mark.parametrize("probes, expected", [
    ([1, 14, 15, 19], "4.0"), ([10.5, 11, 18, 19], "7.0"), ([1, 2], "over 10"), ([11, 12], "over 8"), ([11, 12, 30], "over 8")])
def test_the_outage_is_the_longest_gap_after_the_restart(restarts: types.ModuleType, probes: list[float], expected: str) -> None:
    assert restarts.longest_gap(probes, 10, 20) == expected


@pytest.mark.parametrize("election, first_left_s, second_left_s, overlaps", [
    ("a", 1000, 1000, {"a"}), ("b", 1000, 1000, set()), ("a", -1, 1000, set()), ("a", 1000, -1, set())])
def test_an_overlap_is_two_valid_leases_of_one_election(restarts: types.ModuleType, election: str, first_left_s: int, second_left_s: int,
                                                        overlaps: set[str]) -> None:
    workload = restarts.Workload(restarts.AgentCandidate, [0])
    for name, left_s in ("a", first_left_s), (election, second_left_s):
        candidate = workload.candidate(name, 15)
        candidate.deadline = time.monotonic() + left_s
        workload.record_leader(candidate)
    assert workload.overlaps == overlaps


@pytest.mark.timed
def test_only_a_majority_that_loses_its_data_causes_overlaps() -> None:
    output = subprocess.check_output([sys.executable, ROOT / "bench/restarts.py", "--only", "blackout-none", "blackout-aof"], text=True, timeout=500)
    lost, kept = ([float(cell) for cell in line.split("|")[2:-1]] for line in output.strip().splitlines()[2:])
    assert lost[1] >= 3 and lost[2] > 0 and lost[4] > 0, output
    assert kept[1] >= 3 and kept[3:] == [0, 0], output
