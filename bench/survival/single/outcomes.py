"""Derives outcomes from the events of two replicas, and compares them with the targets. It does no I/O."""

import collections
import dataclasses
import itertools
import math
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from survival.verdicts import MAX_CHANCE, Result, Tally, chance

JOB_PERIOD_S = 10  # A run that is a whole period late counts as missed.
TAKEOVER_TARGET_S = 20
STOPS_ALLOWED = 0.02


class Event(NamedTuple):
    at: float  # Unix time
    word: str  # "start" or "stop" of the work, "resign" when the benchmark requests that, or "run" of the job
    scheduled_at: int = 0  # of a run


class Cell(NamedTuple):
    failure: str
    path: str
    client: str


@dataclasses.dataclass(frozen=True)
class Outcome:
    overlaps: int = 0
    idle_leaders: int = 0
    idle_stopped: int = 0
    writers: int = 0
    writers_stopped: int = 0
    takeovers: tuple[float, ...] = ()  # in seconds, or infinite if no candidate took over
    runs_due: int = 0
    runs_missed: int = 0
    runs_repeated: int = 0

    def __add__(self, other: "Outcome") -> "Outcome":
        return Outcome(*(a + b for a, b in zip(dataclasses.astuple(self), dataclasses.astuple(other))))

    @property
    def stops(self) -> Tally:
        return Tally(self.idle_stopped + self.writers_stopped, self.idle_leaders + self.writers)

    @property
    def slow_takeovers(self) -> Tally:
        return Tally(sum(seconds > TAKEOVER_TARGET_S for seconds in self.takeovers), len(self.takeovers))

    @property
    def misses(self) -> Tally:
        return Tally(self.runs_missed, self.runs_due)

    @property
    def is_clean(self) -> bool:
        harms = self.overlaps, self.stops.stopped, self.slow_takeovers.stopped, self.runs_missed, self.runs_repeated
        return not any(harms)


def times(events: Iterable[Event], word: str) -> list[float]:
    return [event.at for event in events if event.word == word]


def spans(events: Sequence[Event]) -> list[tuple[float, float]]:
    """Returns the periods in which a replica worked."""
    return list(itertools.zip_longest(times(events, "start"), times(events, "stop"), fillvalue=math.inf))


def count_overlaps(first: Sequence[Event], second: Sequence[Event]) -> int:
    return sum(max(a[0], b[0]) < min(a[1], b[1]) for a in spans(first) for b in spans(second))


def has_stopped(events: Sequence[Event]) -> bool:
    """Whether the work ended without a request."""
    resigned_at = min(times(events, "resign"), default=math.inf)
    return any(at < resigned_at for at in times(events, "stop"))


def takeover(first: Sequence[Event], second: Sequence[Event]) -> float:
    """Returns the time from one replica's resignation until the other one worked."""
    leader, candidate = (first, second) if times(first, "resign") else (second, first)
    resigned_at = times(leader, "resign")[0]
    return min(
        (max(0, start - resigned_at) for start, stop in spans(candidate) if stop > resigned_at), default=math.inf
    )


def due_times(begin: float, end: float) -> range:
    return range(math.ceil(begin / JOB_PERIOD_S) * JOB_PERIOD_S, math.ceil(end), JOB_PERIOD_S)


def job_outcome(events: Iterable[Event], due: Sequence[int]) -> Outcome:
    runs = [event for event in events if event.word == "run" and event.scheduled_at in due]
    punctual = {run.scheduled_at for run in runs if run.at < run.scheduled_at + JOB_PERIOD_S}
    repeated = len(runs) - len({run.scheduled_at for run in runs})
    return Outcome(runs_due=len(due), runs_missed=len(due) - len(punctual), runs_repeated=repeated)


def pair_outcome(first: Sequence[Event], second: Sequence[Event], writes: bool, due: Sequence[int]) -> Outcome:
    """A pair counts as one leader, which has stopped if either replica has."""
    stopped = int(has_stopped(first) or has_stopped(second))
    leader = Outcome(writers=1, writers_stopped=stopped) if writes else Outcome(idle_leaders=1, idle_stopped=stopped)
    election = Outcome(overlaps=count_overlaps(first, second), takeovers=(takeover(first, second),))
    return leader + election + job_outcome([*first, *second], due)


def by_failure_and_path(outcomes: dict[Cell, Outcome]) -> dict[tuple[str, str], Outcome]:
    totals: dict[tuple[str, str], Outcome] = collections.defaultdict(Outcome)
    for cell, outcome in outcomes.items():
        totals[cell.failure, cell.path] += outcome
    return totals


def is_known_limit(failure: str, path: str) -> bool:
    """nginx has no health checks that could detect a frozen agent."""
    return failure == "frozen" and path.startswith("nginx")


def slow_takeovers_allowed(failure: str, path: str) -> float:
    """nginx keeps using an agent without its store, which makes about 3% of the takeovers slow.

    The path nginx-lone has only 14 takeovers, so the usual limit would not allow for a single one.
    """
    return 0.15 if failure == "storeless" and path.startswith("nginx") else 0.05


def missed_targets(failure: str, path: str, outcome: Outcome) -> list[str]:
    missed = []
    if outcome.overlaps:
        missed.append("work overlapped")
    if is_known_limit(failure, path):
        return missed
    if outcome.runs_repeated:
        missed.append("a job's run was repeated")
    if outcome.stops.stopped > STOPS_ALLOWED * outcome.stops.leaders:
        missed.append(f"more than {STOPS_ALLOWED:.0%} of the leaders stopped")
    allowed = slow_takeovers_allowed(failure, path)
    if outcome.slow_takeovers.stopped > allowed * len(outcome.takeovers):
        missed.append(f"more than {allowed:.0%} of the takeovers took over {TAKEOVER_TARGET_S} s")
    return missed


def regressions(release: Outcome, candidate: Outcome) -> list[str]:
    """Returns the differences that chance hardly explains."""
    measures = {
        "stopped leaders": Result(release.stops, candidate.stops),
        "slow takeovers": Result(release.slow_takeovers, candidate.slow_takeovers),
        "missed runs": Result(release.misses, candidate.misses),
    }
    return [f"more {name} than with the release" for name, result in measures.items() if chance(result) < MAX_CHANCE]
