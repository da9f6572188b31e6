"""The outcomes and the verdicts of bench/failures.py, and some of its cells."""
import math
import re
import subprocess
import sys

import pytest

from harness.sdk import ROOT
from harness.shipped_proxy import SHIPPED

sys.path.append(str(ROOT / "bench"))
from survival.single import outcomes  # noqa: E402
from survival.single.outcomes import Event, Outcome  # noqa: E402


def events(text):
    """Reads words such as "start@1" and "run10@12", which is a run for time 10 that started at time 12."""
    return [Event(float(at), word, int(scheduled or 0)) for word, scheduled, at in re.findall(r"([a-z]+)(\d*)@([\d.]+)", text)]


@pytest.mark.parametrize("first, second, expected", [
    ("start@1 stop@5", "start@6", 0), ("start@1 stop@5", "start@5", 0), ("start@1 stop@5", "start@4.999", 1), ("start@1", "start@9", 1),
    ("start@1", "", 0), ("start@1 stop@2 start@5", "start@3 stop@4", 0), ("start@1 stop@3 start@4", "start@2 stop@5", 2),
    ("start@1 resign@2", "start@3", 1)])
def test_work_overlaps_if_one_replica_starts_before_the_other_has_stopped(first, second, expected):
    assert outcomes.count_overlaps(events(first), events(second)) == outcomes.count_overlaps(events(second), events(first)) == expected


@pytest.mark.parametrize("text, expected", [
    ("", False), ("start@1", False), ("start@1 resign@5 stop@6", False), ("start@1 stop@2", True), ("start@1 stop@2 start@3 resign@5 stop@6", True)])
def test_a_leader_has_stopped_if_its_work_ended_without_a_request(text, expected):
    assert outcomes.has_stopped(events(text)) == expected


@pytest.mark.parametrize("leader, candidate, expected", [
    ("start@1 resign@5 stop@6", "start@8", 3), ("start@1 resign@5 stop@6", "", math.inf), ("start@1 resign@5", "start@4", 0),
    ("start@1 stop@2 resign@5", "start@3 stop@4", math.inf), ("start@1 stop@2 resign@5", "start@3 stop@4 start@9 stop@10 start@11", 4)])
def test_a_takeover_lasts_from_the_resignation_until_the_other_replica_works(leader, candidate, expected):
    assert outcomes.takeover(events(leader), events(candidate)) == outcomes.takeover(events(candidate), events(leader)) == expected


@pytest.mark.parametrize("text, missed, repeated", [
    ("run10@10 run20@29.9", 0, 0), ("run10@10 run20@30", 1, 0), ("", 2, 0), ("run10@10 run10@12 run20@20", 0, 1), ("run0@1 run0@2 run30@30", 2, 0)])
def test_a_run_is_missed_if_it_is_a_period_late(text, missed, repeated):
    assert outcomes.job_outcome(events(text), outcomes.due_times(0.5, 20.5)) == Outcome(runs_due=2, runs_missed=missed, runs_repeated=repeated)


@pytest.mark.parametrize("writes, leader", [(False, Outcome(idle_leaders=1, idle_stopped=1)), (True, Outcome(writers=1, writers_stopped=1))])
def test_the_stop_of_a_successor_counts_too(writes, leader):
    assert outcomes.pair_outcome(events("start@1 resign@2 stop@3"), events("start@4 stop@5"), writes, ()) == leader + Outcome(takeovers=(2,))


@pytest.mark.parametrize("failure, path, outcome, expected", [
    ("killed", "nginx", Outcome(idle_leaders=40, writers=10, writers_stopped=1), ""),
    ("killed", "nginx", Outcome(idle_leaders=49, idle_stopped=1), "stopped"),
    ("killed", "nginx", Outcome(takeovers=(20,) * 19 + (math.inf,)), ""),
    ("killed", "nginx", Outcome(takeovers=(20,) * 18 + (20.1,)), "takeovers"),
    ("killed", "nginx", Outcome(runs_due=3, runs_repeated=1), "repeated"),
    ("frozen", "nginx-lone", Outcome(writers=1, writers_stopped=1, runs_repeated=1, takeovers=(math.inf,)), ""),
    ("storeless", "nginx", Outcome(takeovers=(1,) * 17 + (21,) * 3), ""),
    ("storeless", "nginx", Outcome(takeovers=(1,) * 16 + (21,) * 3), "takeovers"),
    ("storeless", "haproxy", Outcome(takeovers=(1,) * 17 + (21,) * 3), "takeovers"),
    ("frozen", "haproxy", Outcome(writers=1, writers_stopped=1), "stopped"),
    ("frozen", "nginx", Outcome(overlaps=1), "overlapped")])
def test_the_targets_allow_for_the_limits_of_nginx_but_never_for_an_overlap(failure, path, outcome, expected):
    missed = outcomes.missed_targets(failure, path, outcome)
    assert len(missed) == bool(expected) and all(expected in message for message in missed)


@pytest.mark.parametrize("harm, expected", [
    (Outcome(idle_stopped=7), ["stopped leaders"]), (Outcome(idle_stopped=5), []), (Outcome(runs_missed=7), ["missed runs"]),
    (Outcome(takeovers=(21,) * 10), ["slow takeovers"])])
def test_the_checkout_is_worse_if_chance_does_not_explain_the_difference(harm, expected):
    release = Outcome(idle_leaders=30, takeovers=(1,) * 30, runs_due=30)
    assert outcomes.regressions(release, release + harm) == [f"more {name} than with the release" for name in expected]
    assert outcomes.regressions(release + harm, release) == []


def measure(*options):
    """`timeout` sends SIGTERM, after which the benchmark stops its servers."""
    run = subprocess.run(["timeout", "--kill-after=30", "500", sys.executable, "-B", ROOT / "bench/failures.py", "--agents", "2", *options],
                         stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if "cannot create a network namespace" in run.stdout:
        pytest.skip("cannot create a network namespace")
    return run


@pytest.mark.thorough
@pytest.mark.serial
def test_all_clients_survive_a_killed_agent_behind_the_nginx_file():
    run = measure("--failures", "killed", "--paths", "nginx")
    assert run.returncode == 0 and re.search(r"^\| killed \| nginx \| 0 \| 0 of 17 \| 0 of 4 \|.*\| 0 of 21 \| 0 of 30 \| 0 \|", run.stdout, re.M), run.stdout


@pytest.mark.thorough
@pytest.mark.serial
def test_a_rolling_restart_fails_behind_the_default_checks_of_nginx(tmp_path):
    (tmp_path / "nginx.conf").write_text((SHIPPED / "nginx.conf").read_text().replace("max_fails=0;", "fail_timeout=1m;"))
    run = measure("--failures", "restart", "--paths", "nginx", "--clients", "electctl", "--proxy-files", tmp_path)
    assert run.returncode == 1 and "restart on nginx: more than 2% of the leaders stopped" in run.stdout, run.stdout


@pytest.mark.thorough
@pytest.mark.serial
def test_split_brain_is_detected():
    run = measure("--failures", "second-store", "--paths", "haproxy")
    assert run.returncode == 1 and "second-store on haproxy: work overlapped" in run.stdout, run.stdout
