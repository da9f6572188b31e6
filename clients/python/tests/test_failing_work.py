from types import SimpleNamespace

import pytest
from vectors import load

from election_agent import _timing
from election_agent._failures import WorkFailures

TABLE = load("failing_work.json")


@pytest.mark.parametrize("title", TABLE["cases"])
def test_failing_work(title: str, monkeypatch: pytest.MonkeyPatch) -> None:
    case, now = TABLE["cases"][title], 0.0
    monkeypatch.setattr(_timing, "time", SimpleNamespace(monotonic=lambda: now))
    monkeypatch.setattr(_timing, "_boot_time", lambda: now)
    work = WorkFailures(TABLE["term_ms"] / 1000, sharded=case["sharded"])
    for step in case["steps"]:
        now = step["at_ms"] / 1000
        if step["event"] == "check":
            assert (work.count(), work.yields()) == (step["failures"], step["yields"]), step
        elif step["event"] == "began":
            work.began(step["election"])
        else:
            pause = work.ended(step["election"], failed=step["event"] == "failed")
            low, high = step.get("pause_ms", (0, TABLE["term_ms"]))
            assert low <= pause * 1000 <= high, step
