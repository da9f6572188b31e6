"""A thousand failovers of `electctl run`, and the proof that two commands at once would be noticed."""

import failovers
import pytest
from harness.program import SEED, wait_for

SHORT = {"elections": 4, "term_ms": max(1500, failovers.TERM_MS)}  # it shares the machine with other scenarios


@pytest.mark.parametrize("count, size", [(18, SHORT), pytest.param(1000, {}, marks=pytest.mark.thorough)], ids=["18", "1000"])
def test_no_two_commands_run_at_once(count, size):
    seed = SEED
    causes, waits, wrong = failovers.play(count, seed, **size)
    assert not wrong, (seed, wrong)
    assert set(causes) == {fault.__name__ for fault in failovers.Election.FAULTS}, causes
    print(f"{len(waits)} failovers, the longest {waits[-1]:.2f} s")


def test_two_commands_at_once_are_noticed(tmp_path):
    stage = failovers.Stage(tmp_path, 0, 1)  # no faults
    election = stage.elections[0]
    try:
        for candidate in election.candidates:
            candidate.start()
        wait_for(election.starts, "a command")
        wait_for(lambda: stage.server.call("DEL", "ela/e0") and False or election.wrong(), "two leaders", 20)
    finally:
        stage.elections = []
        election.stop()
        stage.play()
