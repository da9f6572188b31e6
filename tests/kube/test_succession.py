"""client-go's rules, electors and an agent's candidates on shared Leases: the short form of succession.py."""
import pytest

import succession
from harness.agent import VARIANT


@pytest.mark.xdist_group("succession")  # starts it early; as the last test, it would run alone for seconds
@pytest.mark.skipif(VARIANT != "release", reason="mostly Python; runs in the release build")
def test_nobody_leads_while_another_one_does(tmp_path):
    assert succession.run(changes=6, elections=3, seed=6, folder=tmp_path) == []
