"""A short round of checkpoints.py."""
import pytest

import checkpoints
from checkpoint_history import violations
from harness.program import SEED, VARIANT

pytestmark = pytest.mark.skipif(VARIANT != "release", reason="needs short terms; runs in the release build")


@pytest.mark.parametrize("store", ["pgbouncer", "redis-quorum"])
def test_no_checkpoint_is_lost_or_returns(store: str) -> None:
    history = checkpoints.run_round(checkpoints.STORES[store], SEED, seconds=0, longest_fault_s=2.5)
    print(*history.log, checkpoints.summary(history), sep="\n")
    found = violations(history.writes, history.reads)
    assert not found, "\n".join(found[:5])
