"""One short store failover in every test run, and tests of the scenario's own checks. `make failovers` runs the rest."""
import os
import types

import pytest

import store_failovers
from harness.program import VARIANT, wait_for

pytestmark = pytest.mark.skipif(VARIANT != "release", reason="sanitizers are too slow for these lease terms; runs in the release build")


@pytest.mark.xdist_group("store failover")  # the longest test, so it must start first
def test_leaders_return_after_a_promotion_and_outlast_the_old_primary():
    assert store_failovers.run("promotion", "return", failovers=1, term=15, routes=["hosts"]) == (1, [])


@pytest.mark.parametrize("reports, valid", [("a1 a1 b2 b2", True), ("a1 b2 a1", False), ("a2 b1", False), ("a1 b1", False)])
def test_overlapping_work_is_detected(monkeypatch, reports, valid):
    monkeypatch.setattr(store_failovers, "Candidate", lambda election, name: None)
    election = store_failovers.Election(types.SimpleNamespace(name="route"), "agents", steady=True)
    os.write(election.input, "".join(f"{name} is working with token {token}\n" for name, token in [*reports.split(), "z9"]).encode())
    os.close(election.input)
    wait_for(lambda: election.leases and election.leases[-1].token == 9, "the last report")
    assert (election.found == []) == valid
