import json

import pytest
import vectors

from election_agent._client import _decode
from election_agent._drain import Drain

TABLE = vectors.load("drains.json")


@pytest.mark.parametrize("title", TABLE["cases"])
def test_only_a_drain_keeps_a_runner_from_campaigning(title: str) -> None:
    drain = Drain.NONE
    for step in TABLE["cases"][title]["steps"]:
        if election := TABLE["elections"].get(step):
            reply = _decode("", "GET", 200, json.dumps(election).encode(), "")
            drain = drain.after_read(reply, "a", 7)
        else:
            drain = Drain.NONE if step == "renewed" else drain.after_rejection(step)
    assert drain.value == TABLE["cases"][title]["state"]
