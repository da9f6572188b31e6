"""Jobs whose schedule or time zone data changes. clients/testdata/job_decisions.json has the single decisions."""
import calendar
import shutil
import time

import pytest

from harness.agent import wait_for
from harness.electctl import Electctl
from job_programs import Slot, start_replica, store_checkpoint
from job_scenario import completions, every_language, has_result, listed, other_attempt, owed, stored, timestamp, with_members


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


@every_language
@pytest.mark.repetition(quick="python")
def test_replicas_with_different_zone_data_run_a_daily_job_once(bare_rig, start, tmp_path):
    """Only Python's zone data is easy to replace, so a replica in Python has the times that are an hour earlier."""
    agent, schedule, hour, day = bare_rig.agent, "CRON_TZ=Etc/GMT+8 0 2 * * *", 3600, 86400
    first = calendar.timegm((time.gmtime().tm_year + 2, 1, 15, 9, 0, 0))
    (tmp_path / "Etc").mkdir()
    shutil.copy("/usr/share/zoneinfo/Etc/GMT+7", tmp_path / "Etc/GMT+8")

    def skew(at):
        return int((at - time.time()) * 1000)

    def supervise(replica, at):
        """The job is added before the first of its times."""
        replica.send(f"skew {skew(first - hour)}")
        replica.add("report", schedule).send(f"skew {skew(at)}")
        return replica.supervise()

    def run_early(at):
        return supervise(start_replica(bare_rig, "python", "early", prefix=["env", f"PYTHONTZPATH={tmp_path}"]), at)

    def has_due_time(at):
        wait_for(lambda: stored(agent).get("due_at", "").startswith(timestamp(at)[:16]), f"the due time {timestamp(at)}")

    early = run_early(first - hour)
    has_due_time(first + day // 2)
    assert completions([early]) == []
    late = supervise(start("late"), first - hour)
    has_due_time(first + hour + day // 2)
    assert completions([late]) == []

    early = run_early(first)
    has_result(agent, "succeeded")
    assert completions([early]) == [first]
    assert Electctl(agent).run("jobs", "pause", "report", "--for=1s")[0] == 0  # rewrites the record
    late = supervise(start("late"), first + hour)
    has_due_time(first + day + hour + day // 2)
    assert completions([late]) == []
    late = supervise(start("late"), first + day + hour)
    has_result(agent, "succeeded", 0, 1, "late")
    assert completions([late]) == [first + day + hour] and stored(agent)["attempt"]["local_time"] == timestamp(first + day - 7 * hour)
