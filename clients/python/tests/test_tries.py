"""The decisions of try_run()."""

from typing import Any

import pytest
from vectors import load

from election_agent._client import _reply
from election_agent._tries import is_conflict


@pytest.mark.parametrize("case", load("tries.json")["losses"])
def test_only_another_candidate_is_a_conflict(case: Any) -> None:
    assert is_conflict(_reply(case), "me", case["may_have_won"]) == case["conflict"]
