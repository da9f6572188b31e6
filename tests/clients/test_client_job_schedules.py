"""Jobs whose schedule or time zone data changes. clients/testdata/job_decisions.json has the single decisions."""
import pytest

from job_programs import Slot, store_checkpoint
from job_scenario import completions, every_language, has_result, listed, other_attempt, owed, with_members


@every_language
@pytest.mark.repetition(quick="python")
def test_a_new_schedule_keeps_a_missed_run_and_a_retry(bare_rig, start):
    agent, new = bare_rig.agent, Slot(-60)
    old = owed(agent, seconds=-600)
    store_checkpoint(agent, "export", with_members(old.record(), attempt=other_attempt("failed", old.at)))
    replica = start("a").add("report", new.schedule).add("export", new.schedule).supervise()
    has_result(agent, "succeeded", 0, 1)
    has_result(agent, "succeeded", 0, 2, job="export")
    assert completions([replica]) == replica.times("completed", "export") == [old.at]
    assert {(job["state"], job["schedule"], job["requested_at"]) for job in listed(agent).values()} == {("ok", new.schedule, "")}
