"""Released programs and this build share a PostgreSQL row that has a field which only this build knows."""
import subprocess
from collections.abc import Callable

import pytest

from harness.agent import Agent
from harness.electctl import YES, Electctl
from harness.pairs import postgres_for
from harness.previous import RELEASE_0_2, RELEASE_0_3, released
from harness.program import wait_for
from harness.rest_calls import campaign, extend, leader_of, resign

LONG = 600000


@pytest.mark.thorough
@pytest.mark.parametrize("release", [RELEASE_0_2, RELEASE_0_3], ids=["0.2", "0.3"])
def test_release_reads_and_rewrites_a_row_after_a_step_down(request: pytest.FixtureRequest, agents: Callable[..., Agent], release: str) -> None:
    old_electctl = released("electctl", release)
    postgres = postgres_for(request)
    old, new = (agents(name, DRIVER=None, EMBEDDED_PATH=None, STORE=postgres.url()) for name in ("old", "new"))
    old.program = released("election-agent", release)
    for agent in old, new:
        request.addfinalizer(agent.start().stop)
    for name in "ann", "electctl/step-down":
        assert campaign(new, "job", name, LONG)[1]["elected"] and resign(new, "job", name)[0] == 200
    token = campaign(new, "job", "bob", LONG)[1]["token"]
    assert '"stepped_down":"ann"' in postgres.sql("SELECT value FROM ela_records")

    assert subprocess.check_output([old_electctl, "elect", "leader", "job", "--store", postgres.url()], timeout=60) == b"bob\n"
    wait_for(lambda: leader_of(old, "job") == "bob", "the grant to be polled")
    assert not campaign(old, "job", "eve", LONG)[1]["elected"]
    assert extend(old, "job", "bob", LONG, token=token)[0] == 200 and resign(old, "job", "bob")[0] == 200
    assert campaign(old, "job", "eve", LONG)[1]["token"] > token

    wait_for(lambda: leader_of(new, "job") == "eve", "the grant to be polled")
    status, info = Electctl().json("elect", "info", "job", "--store", postgres.url())
    # A field that the release had kept would attribute the placeholder's resignation to ann.
    assert (status, [event["leader"] for event in info["events"]]) == (YES, ["bob", "bob", "eve"])
