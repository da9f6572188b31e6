"""Recognizes that an operator has ended a run's lease with a drain (clients/DESIGN.md, "Jobs")."""

import enum

from ._client import Reply

_PAUSE_PREFIX = "electctl/pause@"


class Drain(enum.Enum):
    NONE = "none"
    SUSPECTED = "suspected"  # the agent also reports another leader's lease as a conflict
    CONFIRMED = "confirmed"

    def after_rejection(self, code: object) -> Drain:
        return Drain.SUSPECTED if self is Drain.NONE and code == "HELD" else self

    def after_read(self, election: Reply, leader: str, token: int) -> Drain:
        """Only a drain rejects a lease that the store still has."""
        if (election.leader, election.token) == (leader, token):
            return Drain.NONE if self is Drain.NONE else Drain.CONFIRMED
        successor = next((name for name, other in election.events if other > token), "")
        # A pause drains a run only if it finds no record, and must not cause a second run.
        is_moved = self is Drain.CONFIRMED and not successor.startswith(_PAUSE_PREFIX)
        return Drain.CONFIRMED if is_moved else Drain.NONE
