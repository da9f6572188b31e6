from typing import Any

import pytest
import vectors

from election_agent._client import _decode
from election_agent._errors import NotLeaderError, UnavailableError


@pytest.mark.parametrize("case", vectors.load("responses.json")["cases"], ids=str)
def test_only_the_response_of_an_agent_counts(case: dict[str, Any]) -> None:
    result = "reply"
    try:
        _decode("", case["method"], case["status"], case["body"].encode(), "")
    except NotLeaderError:
        result = "ended"
    except UnavailableError:
        result = "unavailable"
    assert result == case["result"]
