"""The checker of checkpoints.py accepts every legal history, and rejects each kind of violation."""
import math

import pytest

from checkpoint_history import Read, Write, violations

LOST, RETURNED, INVENTED = "a value was lost", "an older value has returned", "a value was never written"


def stored(value: str | None, begin: float, end: float) -> Write:
    return Write("e", value, begin, end, True)


def failed(value: str | None, begin: float, end: float) -> Write:
    return Write("e", value, begin, end, False)


def read(value: str | None, begin: float, end: float) -> Read:
    return Read("e", value, begin, end)


HISTORIES: dict[str, tuple[list[Write | Read], str | None]] = {
    "empty store": ([read(None, 1, 2)], None),
    "last value": ([stored("a", 1, 2), stored("b", 3, 4), read("b", 5, 6)], None),
    "unknown value": ([stored("a", 1, 2), read("x", 3, 4)], INVENTED),
    "future value": ([read("a", 1, 2), stored("a", 3, 4)], INVENTED),
    "another election's value": ([Write("other", "a", 1, 2, True), read("a", 3, 4)], INVENTED),
    "missing value": ([stored("a", 1, 2), read(None, 3, 4)], LOST),
    "replaced value": ([stored("a", 1, 2), stored("b", 3, 4), read("a", 5, 6)], RETURNED),
    "old value during a write": ([stored("a", 1, 2), stored("b", 3, 6), read("a", 4, 7)], None),
    "new value during a write": ([stored("a", 1, 2), stored("b", 3, 6), read("b", 4, 5)], None),
    "old value after the new one was read": ([stored("a", 1, 2), stored("b", 3, 9), read("b", 4, 5), read("a", 6, 7)], RETURNED),
    "concurrent reads": ([stored("a", 1, 2), stored("b", 3, 9), read("b", 4, 6), read("a", 5, 7)], None),
    "concurrent writes": ([stored("a", 1, 3), stored("b", 2, 4), read("a", 5, 6)], None),
    "replaced value beside a slow write": ([stored("x", 0, 5), stored("a", 1, 2), stored("b", 3, 4), read("a", 6, 7)], RETURNED),
    "failed write without effect": ([stored("a", 1, 2), failed("b", 3, 4), read("a", 5, 6)], None),
    "failed write with a late effect": ([stored("a", 1, 2), failed("b", 3, 4), read("a", 5, 6), read("b", 7, 8)], None),
    "failed write undone after a read": ([stored("a", 1, 2), failed("b", 3, 4), read("b", 5, 6), read("a", 7, 8)], RETURNED),
    "failed write after a later one": ([failed("a", 1, 2), stored("b", 3, 4), read("a", 5, 6)], RETURNED),
    "deletion": ([stored("a", 1, 2), stored(None, 3, 4), read(None, 5, 6)], None),
    "deleted value": ([stored("a", 1, 2), stored(None, 3, 4), read("a", 5, 6)], RETURNED),
    "missing value after a deletion": ([stored(None, 1, 2), stored("a", 3, 4), read(None, 5, 6)], LOST),
    "pending deletion": ([failed(None, 1, math.inf), stored("a", 3, 4), read(None, 5, 6)], None),
    "restore": ([stored("a", 1, 2), stored("b", 3, 4), stored("a", 5, 6), read("a", 7, 8)], None),
    "skipped restore": ([stored("a", 1, 2), stored("b", 3, 4), stored("a", 5, 6), read("b", 7, 8)], RETURNED),
    "read that either write explains": ([stored("a", 1, 2), stored("b", 3, 6), failed("a", 7, 9), read("a", 4, 8), read("b", 10, 11)], None),
}


@pytest.mark.parametrize("history, expected", HISTORIES.values(), ids=list(HISTORIES))
def test_history(history: list[Write | Read], expected: str | None) -> None:
    found = violations([call for call in history if isinstance(call, Write)], [call for call in history if isinstance(call, Read)])
    assert [violation.partition(":")[0] for violation in found] == ([expected] if expected else [])
