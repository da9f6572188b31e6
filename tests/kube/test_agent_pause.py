"""electctl pause on Kubernetes Leases."""
import pathlib
from typing import Any

import pytest

from harness.agent import Agent
from lease_agents import agents, pair  # noqa: F401
from test_pause import MIGRATE, WORK_RAN, Start, check_migration, finish, shows, start  # noqa: F401
from test_pause_pipeline import lead_briefly, pause_all
from test_pause_tokens import check_list_has_the_leases_of


@pytest.mark.timed
@pytest.mark.thorough
def test_a_migration(pair: tuple[Agent, Agent], start: Start, tmp_path: pathlib.Path) -> None:  # noqa: F811
    check_migration(start, tmp_path, {"ELECTION_ENDPOINTS": pair[0].url}, {"ELECTCTL_HOST": pair[1].url})


def test_the_list_of_tokens_is_current_behind_a_frozen_watch(pair: tuple[Agent, Agent], kube: Any) -> None:  # noqa: F811
    kube.watches_frozen = True
    check_list_has_the_leases_of(*pair)


@pytest.mark.timed
@pytest.mark.thorough
@pytest.mark.parametrize("status", [0, WORK_RAN])
def test_a_frozen_watch_hides_no_work(pair: tuple[Agent, Agent], kube: Any, start: Start, status: int) -> None:  # noqa: F811
    lead_briefly(pair[0], "sweep")
    command = shows(pause_all(start, "--host", pair[1].url, *MIGRATE), "migrating")
    kube.watches_frozen = True
    if status:
        lead_briefly(pair[0], "sweep")
    assert finish(command) == status and ("during the pause: sweep\n" in command.output) == (status != 0), command.output
