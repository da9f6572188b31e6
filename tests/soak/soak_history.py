"""The files in which the soak test records one deployment. README.md describes them."""
import collections
import dataclasses
import json
import pathlib
import time
from typing import Any

TERM_S = 15
LOOPS = ["scheduler", *(f"shard{i}" for i in range(8))]
JOB_INTERVALS = {"tick": 10, "report": 60, "backup": 60}
Line = collections.namedtuple("Line", "at host resource word token value")


@dataclasses.dataclass
class Event:
    """An event lasts from its action until the deployment has settled. Times are on the monotonic clock."""

    title: str
    begin: float
    end: float = 0
    vacancy_s: float = 0  # how long after `begin` the manual allows work to have no owner
    interrupts_jobs: bool = False  # a run may be canceled or lose its result, and its retry may be replaced by the next run
    paused_jobs: tuple[str, ...] = ()
    frozen_host: str = ""

    @property
    def is_quiet(self) -> bool:
        return self.title == "quiet"


@dataclasses.dataclass
class Work:
    """One leadership, ownership of a shard, or run of a job."""

    host: str
    token: int
    scheduled: int
    start: float
    last_beat: float
    end: float | None = None
    is_complete: bool = False

    def __str__(self) -> str:
        return f"{self.host} (fencing token {self.token})"


def record(directory: pathlib.Path, kind: str, **fields: Any) -> None:
    with open(directory / "records", "a") as file:
        file.write(json.dumps({"kind": kind, "at": time.monotonic(), **fields}) + "\n")


class History:
    def __init__(self, directory: pathlib.Path) -> None:
        self.records = collections.defaultdict(list)
        for row in map(json.loads, (directory / "records").read_text().splitlines()):
            self.records[row["kind"]].append(row)
        self.events = [Event(**row["event"]) for row in self.records["event"]]
        self.origin = self.records["start"][0]["at"]
        self.wall_offset = self.records["start"][0]["wall"] - self.origin
        self.begin, self.end = (self.events[0].begin, self.events[-1].end) if self.events else (self.origin, self.origin)
        rows = map(str.split, (directory / "journal").read_text().splitlines())
        self.lines = sorted((Line(float(at), *words, int(token), int(value)) for at, *words, token, value in rows), key=lambda line: line.at)
        self.work: dict[str, list[Work]] = collections.defaultdict(list)
        current = {}
        for line in self.lines:
            key = line.host, line.resource, line.token
            if line.word == "start":
                current[key] = Work(line.host, line.token, line.value, line.at, line.at)
                self.work[line.resource].append(current[key])
            elif line.word == "beat":
                current[key].last_beat = line.at
            elif line.word == "end":
                current[key].end, current[key].is_complete = line.at, bool(line.value)

    def events_between(self, begin: float, end: float) -> list[Event]:
        return [event for event in self.events if event.begin <= end and begin <= event.end]

    def gaps(self, resource: str) -> list[tuple[float, float]]:
        """The periods without an owner. Killed or frozen work counts until its last beat, and hung work for one more term."""
        found, since = [], self.begin
        works = [work for work in self.work[resource] if work.start < self.end]
        for work, following in zip(works, [*(work.start for work in works[1:]), self.end]):
            found.append((since, work.start))
            since = max(since, min(work.end, work.last_beat + TERM_S) if work.end and work.end <= following else work.last_beat)
        return [(begin, end) for begin, end in [*found, (since, self.end)] if begin < end]

    def format_time(self, at: float) -> str:
        return "%d:%02d" % divmod(at - self.origin, 60)
