"""The libraries let an agent batch their periodic renewals. clients/testdata/routine.json has the conditions."""
from typing import Any

from fault_proxy import hang
from harness.agent import wait_for

TERM = 30000


def test_periodic_renewals_are_marked_as_routine_but_not_the_first(rig: Any) -> None:
    leader = rig.leader()

    def is_marked() -> bool:
        """On a busy machine, a slow response can leave the next renewal unmarked."""
        rig.renews(leader)
        return rig.proxy.sent("PATCH")[-1].body.get("routine") is True

    wait_for(is_marked, "a routine renewal")
    assert "routine" not in rig.proxy.sent("PATCH")[0].body


def test_only_the_first_attempt_of_a_punctual_renewal_has_a_batch_wait(rig: Any) -> None:
    leader = rig.leader(term=TERM)

    def attempts_at(age_ms: int) -> list[Any]:
        """Returns the fields of a renewal's attempts, of which the first gets no response."""
        rig.renews(leader)  # a quick response, after which the next renewal may wait
        first = len(rig.proxy.sent("PATCH"))
        rig.proxy.faults["PATCH"] = [hang]
        leader.advance(int(age_ms - (0.99 * TERM - leader.query()["remaining"])))
        wait_for(lambda: len(rig.proxy.sent("PATCH")) > first + 1 and leader.query()["remaining"] > 0.9 * TERM, "a copy")
        return [request.body for request in rig.proxy.sent("PATCH")[first:]]

    attempts = wait_for(lambda: (found := attempts_at(TERM * 3 // 10))[0].get("batch_wait") == 250 and found, "a renewal with batch_wait")
    assert "batch_wait" not in attempts[1]
    assert not any("batch_wait" in request.body for request in rig.proxy.sent("PATCH")[:2])
    late = wait_for(lambda: (found := attempts_at(TERM // 3 + 100))[0].get("routine") and found, "a late routine renewal")
    assert "batch_wait" not in late[0]


def test_a_repeated_long_poll_has_a_batch_wait(rig: Any) -> None:
    rig.rival_wins()
    rig.candidate(term=5000)
    wait_for(lambda: any(request.body.get("batch_wait") == 50 for request in rig.proxy.sent("POST")), "a campaign with batch_wait")
    assert not any("batch_wait" in request.body for request in rig.proxy.sent("POST") if request.body["waited"] < 1000)
