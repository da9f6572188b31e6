"""Checks a history of checkpoint writes and reads. All times are from one monotonic clock."""
import collections
import math
from collections.abc import Iterable, Iterator
from typing import NamedTuple


class Write(NamedTuple):
    """A write that has failed can still take effect, but not after one that began after its `end`."""

    election: str
    value: str | None  # None is a deletion
    begin: float
    end: float
    is_acknowledged: bool
    source: str = ""


class Read(NamedTuple):
    election: str
    value: str | None  # None is a missing checkpoint
    begin: float
    end: float
    source: str = ""


def violations(writes: Iterable[Write], reads: Iterable[Read]) -> list[str]:
    elections: dict[str, tuple[list[Write], list[Read]]] = collections.defaultdict(lambda: ([], []))
    for write in writes:
        elections[write.election][0].append(write)
    for read in reads:
        elections[read.election][1].append(read)
    return [violation for name, history in elections.items() for violation in check_election(name, *history)]


def check_election(name: str, writes: list[Write], reads: list[Read]) -> Iterator[str]:
    by_value = collections.defaultdict(list)
    for write in Write(name, None, -math.inf, -math.inf, True, "the empty store"), *writes:
        by_value[write.value].append(write)

    def sources_of(read: Read) -> list[Write]:
        return [write for write in by_value[read.value] if write.begin < read.end]

    # Each entry is a time by which a write has certainly taken effect.
    stored = [(write.end, write) for write in writes if write.is_acknowledged]
    stored += [(read.end, sources[0]) for read in reads if len(sources := sources_of(read)) == 1]
    stored.sort(key=lambda entry: entry[0], reverse=True)
    latest: Write | None = None  # of those stored before the read, the one that began last
    for read in sorted(reads, key=lambda read: read.begin):
        while stored and stored[-1][0] < read.begin:
            write = stored.pop()[1]
            latest = write if latest is None or write.begin > latest.begin else latest
        if not (sources := sources_of(read)):
            yield f"a value was never written: {read}"
        elif latest and all(source.end < latest.begin for source in sources):
            yield f"{'a value was lost' if read.value is None else 'an older value has returned'}: {read} follows {latest}"
