"""electctl pause on Kubernetes Leases."""
import pathlib

import pytest

from harness.agent import Agent
from lease_agents import agents, pair  # noqa: F401
from test_pause import Start, check_migration, start  # noqa: F401


@pytest.mark.timed
@pytest.mark.thorough
def test_a_migration(pair: tuple[Agent, Agent], start: Start, tmp_path: pathlib.Path) -> None:  # noqa: F811
    check_migration(start, tmp_path, {"ELECTION_ENDPOINTS": pair[0].url}, {"ELECTCTL_HOST": pair[1].url})
