"""Decides whether a round counts, which cells to repeat, and whether the candidate is worse. It does no I/O."""

import collections
import dataclasses
import enum
import itertools
import math
from collections.abc import Collection, Sequence
from typing import NamedTuple

from survival.paths import PATHS

MAX_DELAY_S = 0.5
MAX_CHANCE = 0.01
SUSPECT_CHANCE = 0.15  # Three stops among ten leaders, against none, have a chance of 0.11.
MAX_REPEATS = 3

# By release, client and path: the shortest outage, with the default term, in which more stops are an accepted cost.
ACCEPTED: dict[str, dict[tuple[str, str], float]] = {}


class Trial(NamedTuple):
    """A client and a path, which are a cell of the table, in an outage of this many seconds."""

    client: str
    path: str
    outage: float


class Tally(NamedTuple):
    stopped: int = 0
    leaders: int = 0


@dataclasses.dataclass
class Result:
    release: Tally = Tally()
    candidate: Tally = Tally()

    def __add__(self, other: "Result") -> "Result":
        return Result(
            *(
                Tally(a.stopped + b.stopped, a.leaders + b.leaders)
                for a, b in ((self.release, other.release), (self.candidate, other.candidate))
            )
        )

    @property
    def excess(self) -> int:
        return self.candidate.stopped - self.release.stopped


Results = dict[Trial, Result]


class Verdict(enum.Enum):
    WORSE = "WORSE"
    ACCEPTED = "worse, which is an accepted cost"
    NOT_CONFIRMED = "not confirmed"


def rejection(results: Results, started: int, delay_s: float) -> str | None:
    """Returns why a round does not count. `started` is the number of leaders for each build and trial."""
    if delay_s > MAX_DELAY_S:
        return f"the machine was {delay_s:.1f} s late"
    for trial, result in results.items():
        if (elected := min(result.release.leaders, result.candidate.leaders)) < started * 2 / 3:
            clients = f"{elected} of {started} {trial.client} clients of a build"
            return f"only {clients} led on {trial.path} when the outage began"
    return None


def survived(tallies: dict[float, Tally]) -> float | None:
    """Returns the longest outage up to which no leader stopped."""
    fatal = min((outage for outage, tally in tallies.items() if tally.stopped), default=math.inf)
    return max((outage for outage in tallies if outage < fatal), default=None)


def share(tallies: Collection[Tally]) -> str:
    """Formats the share of the leaders that stopped, in all outages together."""
    stopped, leaders = sum(tally.stopped for tally in tallies), sum(tally.leaders for tally in tallies)
    return f"{stopped / leaders:.0%} ({stopped} of {leaders})"


def several(result: Result) -> int:
    """Returns the number of stops that is worth noting in a cell: half of the leaders in one of its outages."""
    return max(1, math.ceil(result.candidate.leaders / 2))


def is_settled(cell: Sequence[Result]) -> bool:
    """Longer outages tell nothing new about a cell in which both builds have lost several leaders."""
    total = sum(cell, Result())
    return bool(cell) and min(total.release.stopped, total.candidate.stopped) >= several(cell[0])


def is_accepted(trial: Trial, accepted: dict[tuple[str, str], float]) -> bool:
    return trial.outage >= accepted.get((trial.client, trial.path), math.inf)


def is_suspect(path: str, worse: Sequence[Result]) -> bool:
    """`worse` has the outages of one cell in which the candidate had more stops."""
    total = sum(worse, Result())
    # A fault that stops only about half of the leaders would often stay below several().
    is_unlikely = PATHS[path].reports_share and chance(total) < SUSPECT_CHANCE
    return is_unlikely or total.excess >= several(worse[0])


def suspects(results: Results, accepted: dict[tuple[str, str], float]) -> list[Trial]:
    """Returns the worst outage of each cell in which the candidate had more stops.

    An accepted cost is returned apart, so that it hides no other.
    """
    cells = collections.defaultdict(list)
    for trial in sorted(results):
        if results[trial].excess > 0:
            cells[trial.client, trial.path].append(trial)
    found = []
    for cell in cells.values():
        if is_suspect(cell[0].path, [results[trial] for trial in cell]):
            parts = itertools.groupby(cell, lambda trial: is_accepted(trial, accepted))
            found += [max(part, key=lambda trial: results[trial].excess) for _, part in parts]
    return found


def chance(result: Result) -> float:
    """Fisher's exact test: the probability that an equal candidate has this many of the stops, or more."""
    release, candidate = result.release, result.candidate
    stops = release.stopped + candidate.stopped
    ways = sum(
        math.comb(candidate.leaders, own) * math.comb(release.leaders, stops - own)
        for own in range(candidate.stopped, stops + 1)
    )
    return ways / math.comb(release.leaders + candidate.leaders, stops)


def judge(repeats: Sequence[Result], is_accepted_cost: bool) -> Verdict | None:
    """Returns None if the trial needs another repeat.

    The round that raised the suspicion does not count, because it was picked for its result.
    """
    total = sum(repeats, Result())
    if chance(total) < MAX_CHANCE:
        return Verdict.ACCEPTED if is_accepted_cost else Verdict.WORSE
    # One round without any stop proves little, because the agents' reconnection shortens some outages.
    if len(repeats) >= MAX_REPEATS or (total.excess <= 0 and len(repeats) >= 2):
        return Verdict.NOT_CONFIRMED
    return None
