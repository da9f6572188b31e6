"""The history of a round of the random test of elections, and the rules for every client's work. Times are in seconds."""
import dataclasses
import itertools
import math
from collections.abc import Callable, Iterator
from typing import Any

from harness import history

TERM = 6.0
REPORT_S = 0.3  # for a worker's report to reach the test
REQUESTS_PER_S = 20
Stalled = Callable[[float, float], float]


@dataclasses.dataclass
class Work:
    candidate: str
    token: int
    started: float
    canceled: float = math.inf
    stopped: float = math.inf


@dataclasses.dataclass
class History:
    works: list[Work] = dataclasses.field(default_factory=list)
    operations: list[dict[str, Any]] = dataclasses.field(default_factory=list)  # as the proxies saw them, in the format of harness/history.py
    outages: list[tuple[float, float]] = dataclasses.field(default_factory=list)  # faults that may end a lease
    closed: dict[str, float] = dataclasses.field(default_factory=dict)  # when each candidate was told to close
    revoked: set[int] = dataclasses.field(default_factory=set)  # the tokens of leases that an operator has ended
    began: float = 0
    ended: float = 0


def check_work(past: History, work: Work, stalled: Stalled) -> Iterator[str]:
    own = [o for o in past.operations if o["candidate"] == work.candidate and work.token in (o["token"], o["arg_token"])]
    end = min(work.canceled, past.ended)
    stall = stalled(end - TERM, end)
    slack = REPORT_S + stall

    def deadline(at: float) -> float:
        return max((history.until(o) for o in own if history.grants(o) and o["received"] <= at), default=-math.inf)

    rejected = min((o["received"] for o in own if o["op"] == "extend" and o["status"] in ("held", "not_found")), default=math.inf)
    told = min(rejected, past.closed.get(work.candidate, math.inf))
    if work.started > deadline(work.started) + REPORT_S + stalled(work.started - TERM, work.started):
        yield "the work started without a lease"
    if end > deadline(end) + slack:
        yield "the work continued after its deadline"
    if end > max(told, work.started) + slack:
        yield "the work continued after a rejection or close"
    if work.canceled < told and stall < TERM / 12 and not any(first <= end <= last + TERM for first, last in past.outages):
        yield "the work was canceled without a cause"
    if any(o["op"] == "resign" and o["sent"] + slack < min(work.stopped, past.ended) for o in own):
        yield "the lease was released before the work stopped"


def violations(past: History, stalled: Stalled) -> list[str]:
    """`stalled(first, last)` is the time that the machine withheld from the processes."""
    works = sorted(past.works, key=lambda work: work.token)
    found = [f"{rule}: {work}" for work in works for rule in check_work(past, work, stalled)]
    for old, new in itertools.pairwise(works):
        if old.token not in past.revoked and old.stopped > new.started + REPORT_S + stalled(new.started - TERM, min(old.stopped, past.ended)):
            found.append(f"two leaders worked at once: {old} and {new}")
    for candidate in {o["candidate"] for o in past.operations}:
        times = sorted(o["sent"] for o in past.operations if o["candidate"] == candidate)
        if any(last - first < 1 for first, last in zip(times, times[REQUESTS_PER_S:])):
            found.append(f"requests were sent without backoff: {candidate}")
    # A request that a fault has delayed can still win a lease that nobody uses.
    outages = [(first, last + TERM) for first, last in past.outages]
    led = {"job": [(work.started, work.canceled) for work in works]}
    return found + history.tokens(past.operations) + history.liveness(led, past.began, past.ended, TERM, outages=outages, stalled=stalled)
