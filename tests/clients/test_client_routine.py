"""The libraries let an agent batch their periodic renewals. clients/testdata/routine.json has the conditions."""
from typing import Any

from harness.agent import wait_for


def test_periodic_renewals_are_marked_as_routine_but_not_the_first(rig: Any) -> None:
    leader = rig.leader()

    def is_marked() -> bool:
        """On a busy machine, a slow response can leave the next renewal unmarked."""
        rig.renews(leader)
        return rig.proxy.sent("PATCH")[-1].body.get("routine") is True

    wait_for(is_marked, "a routine renewal")
    assert "routine" not in rig.proxy.sent("PATCH")[0].body
