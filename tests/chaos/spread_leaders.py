"""Leaders of the Python library, which renews only every third of the term. A failover meets them in every phase of that interval."""
import contextlib
import logging
import pathlib
import sys
import uuid

from clusters import INTERRUPTED, poll
from harness.stalls import now

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "clients/python/src"))
import election_agent  # noqa: E402

COUNT = 16
SILENT = logging.Logger("leaders", logging.CRITICAL)


class SpreadLeaders(contextlib.ExitStack):
    def __init__(self, routes, stalls):
        super().__init__()
        self.routes, self.stalls, self.term = routes, stalls, routes[0].term
        self.stops = []

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            for i in range(COUNT):
                route = self.routes[i % len(self.routes)]
                election = election_agent.Election(f"{route.name}-spread-{uuid.uuid4().hex[:8]}", endpoints=[agent.url for agent in route.agents],
                                                   term=self.term, logger=SILENT)
                stack.callback(election.close)
                election.supervise(self.lead)
                INTERRUPTED.wait(self.term / 3 / COUNT)
                poll(election.is_leader, "a Python leader")
            self.push(stack.pop_all())
        return self

    def lead(self, lease):
        lease.wait()
        if lease.reason != election_agent.CancelReason.CLOSED:
            self.stops.append((now(), lease.reason.value))

    def finish(self):
        """Resigns, and returns the violations. The leader whose renewal was due at the failure has only a few seconds to spare."""
        self.close()
        found = []
        for at, reason in self.stops:
            stall = self.stalls.between(at - self.term / 2, at)
            message = f"a Python leader stopped at {at:.3f} ({reason}), after {stall:.1f} s of stalls"
            if stall < self.term / 10:
                found.append(message)
            else:
                print(f"excused by stalls: {message}", flush=True)
        return found
