"""A short round of the random test of Jobs, and tests of its checks. `make chaos` runs many rounds."""
import contextlib
import dataclasses
import math

import pytest

import job_chaos_checks as checks
from harness import sdk
from harness.program import SEED
from job_chaos_checks import Absence, Fault, History, Process, Run, Write
from job_chaos_plan import CHANGES, COMMANDS, FAULTS, SETUPS, TERM_S, VARIANTS, Plan
from job_chaos_round import Round
from job_scenario import is_vacant, owed, timestamp

A, B, KILLED = Process("a"), Process("b"), Process("a", ended=103, could_store=False)
FIRST, SECOND = Run(A, "job", 100, False, 100, 102, completed=True), Run(B, "job", 100, False, 110, 111, completed=True)


def installed_variants():
    """`make test` installs neither Go nor a JDK."""
    for variant in VARIANTS:
        with contextlib.suppress(pytest.skip.Exception):
            sdk.require_toolchain(variant)
            yield variant


def is_short(plan):
    """A cancellation stops its job for 17 s, which only `make job-chaos` waits for."""
    cancels = any(step.name.startswith("cancel") for step in plan.commands)
    is_relevant = plan.setup == "shared" or any(step.name in ("freeze", "stall") for step in plan.faults)
    return is_relevant and plan.store != "postgres" and 4 < plan.faults[-1].at + plan.faults[-1].seconds < 7 and len(plan.commands) < 2 and not cancels


@pytest.mark.timed
@pytest.mark.repetition
@pytest.mark.parametrize("setup", SETUPS)
def test_a_random_round_keeps_the_guarantees(tmp_path, setup):
    variants = list(installed_variants())
    plans = (Plan(seed, episodes=1, variants=variants, setups=[setup]) for seed in range(SEED, SEED + 1000))
    one = Round(next(filter(is_short, plans)), tmp_path)
    assert not one.run(), one.report()
    assert one.history.runs and one.history.faults


@pytest.mark.timed
@pytest.mark.thorough
@pytest.mark.parametrize("language", [variant for variant in VARIANTS if variant != "typescript"])
def test_a_stall_keeps_the_library_from_renewing(rig, start, language: str) -> None:
    """Otherwise a stall would test nothing. With a shared agent, Node.js renews on another thread."""
    slot = owed(rig.agent)
    replica = start("a", term=TERM_S * 1000).add("report", slot.schedule, "gate").supervise()
    replica.expect("started")
    replica.send("stall 600000")
    replica.wait_for(lambda: is_vacant(rig.agent), "the lease to expire")
    replica.kill()


def test_a_seed_determines_its_plan_and_every_step_is_planned():
    assert str(Plan(1)) == str(Plan(1)) != str(Plan(2))
    names = {step.name for plan in map(Plan, range(50)) for step in plan.faults + plan.commands + plan.changes}
    assert names == {*FAULTS, *COMMANDS, *CHANGES} and all(hasattr(Round, name) for name in names)
    assert {plan.setup for plan in map(Plan, range(50))} == {*SETUPS}
    assert str(Plan(1)) == str(Plan(1, setups=[Plan(1).setup]))


def attempt(result, started=100):
    return {"result": result, "host": "a", "period": timestamp(100), "started_at": timestamp(started)}


def write(result, sent, accepted=True):
    return Write(sent, "a", "job", {"attempt": attempt(result, sent)}, accepted)


@pytest.mark.parametrize("changes, faults, writes, stall, is_allowed", [
    ({}, [], [], 0, False),
    ({}, [], [], 2, True),
    ({"completed": False}, [], [], 0, True),
    ({"at": 99}, [], [], 0, True),
    ({"process": KILLED}, [], [], 0, True),
    ({"process": KILLED}, [], [write("succeeded", 102)], 0, False),
    ({"process": KILLED}, [], [write("succeeded", 102, accepted=False)], 0, True),
    ({"process": Process("a", ended=103)}, [], [], 0, False),
    ({}, [Fault("partition", A, 101, 105)], [], 0, True),
    ({}, [Fault("freeze", A, 101, 105)], [], 0, True),
    ({}, [Fault("stall", A, 101, 105)], [], 0, True),
    ({}, [Fault("freeze", A, 101, 101.5)], [], 0, False),
    ({}, [Fault("freeze", A, 90, 95)], [], 0, False),
    ({}, [Fault("freeze", A, 112, 116)], [], 0, False),
    ({}, [Fault("freeze", B, 101, 105)], [], 0, False),
    ({}, [Fault("outage", None, 101, 105)], [], 0, False),
    ({"obeys": True}, [Fault("outage", None, 101, 105)], [], 0, True),
    ({"obeys": True}, [Fault("outage", None, 103, 107)], [], 0, False),
])
def test_only_a_documented_limit_allows_a_repeat(changes, faults, writes, stall, is_allowed):
    history = History([dataclasses.replace(FIRST, **changes), SECOND], faults, writes)
    assert (list(checks.repeated_runs(history, lambda *_: stall)) == []) == is_allowed


@pytest.mark.parametrize("obeys", [False, True])
@pytest.mark.parametrize("fault, is_allowed", [("partition", True), ("freeze", False), ("stall", False)])
def test_under_exec_a_stall_allows_no_repeat(obeys: bool, fault: str, is_allowed: bool) -> None:
    history = History([dataclasses.replace(FIRST, obeys=obeys), SECOND], [Fault(fault, A, 101, 105)], setup="exec")
    assert (list(checks.repeated_runs(history, lambda *_: 0)) == []) == is_allowed


@pytest.mark.parametrize("absence, is_allowed", [
    (Absence(A, "job", 99), False),
    (Absence(A, "job", 101), True),
    (Absence(A, "job", 98, 99), True),
    (Absence(A, "job"), True),
    (Absence(A, "other", 99), True),
    (Absence(B, "job", 99), True),
    (Absence(Process("a", ended=99), "job", 98), True),
])
def test_a_process_starts_no_job_that_it_has_removed(absence: Absence, is_allowed: bool) -> None:
    history = History(writes=[write("running", 100)], absences=[absence])
    assert (list(checks.runs_after_a_removal(history)) == []) == is_allowed


def cancellation(sent: float, job: str = "job") -> Write:
    return Write(sent, "electctl", job, {}, True, cancels=True)


@pytest.mark.parametrize("changes, events, delay_share, is_allowed", [
    ({}, {}, 0, False),
    ({}, {"setup": "shared"}, 0, True),
    ({"at": 99}, {}, 0, False),
    ({"process": B}, {}, 0, False),
    ({"job": "other"}, {}, 0, True),
    ({"ended": 110.1}, {}, 0, True),
    ({"ended": 110.5}, {}, 0, False),
    ({"process": KILLED}, {}, 0, True),
    ({"process": Process("a", ended=112)}, {}, 0, False),
    ({}, {"faults": [Fault("freeze", A, 101, 115)]}, 0, False),
    ({}, {"faults": [Fault("stall", A, 101, 115)]}, 0, False),
    ({}, {"faults": [Fault("outage", None, 101, 105)]}, 0, False),
    ({}, {"faults": [Fault("partition", A, 101, 105)]}, 0, True),
    ({}, {"faults": [Fault("partition", A, 101, 101.5)]}, 0, False),
    ({}, {"faults": [Fault("partition", A, 90, 95)]}, 0, False),
    ({}, {"faults": [Fault("partition", A, 112, 116)]}, 0, False),
    ({}, {"faults": [Fault("partition", B, 101, 105)]}, 0, False),
    ({}, {"cancellations": [cancellation(101)]}, 0, True),
    ({}, {"cancellations": [cancellation(95)]}, 0, False),
    ({}, {"cancellations": [cancellation(112)]}, 0, False),
    ({}, {"cancellations": [cancellation(101, "other")]}, 0, False),
    ({"started": 115}, {"writes": [write("running", 100)]}, 0, False),
    ({"started": 115}, {"writes": [write("running", 100)], "cancellations": [cancellation(101)]}, 0, True),
    ({}, {}, 0.3, False),
    ({}, {}, 0.4, True),
])
def test_under_exec_a_run_beside_a_living_runner_is_found(changes: dict, events: dict, delay_share: float, is_allowed: bool) -> None:
    """The machine delays the agents for `delay_share` of the time."""
    first = dataclasses.replace(FIRST, **{"ended": math.inf, "completed": False, **changes})
    history = History([first, SECOND], **{"setup": "exec", **events})
    assert (checks.violations(history, lambda begin, end: delay_share * (end - begin)) == []) == is_allowed


@pytest.mark.parametrize("job, result, holder, processes, max_runs, is_allowed", [
    ("job", "running", "a", [A, B], None, True),
    ("job", "running", "", [A, B], None, False),
    ("job", "failed", "a", [A, B], None, False),
    ("job", "failed", "", [A], None, True),
    ("other", "running", "a", [A], None, False),
    ("other", "failed", "", [A], 1, True),
    ("other", "failed", "", [A], 2, False),
    ("other", "failed", "", [A, B], 1, False),
])
def test_only_hung_functions_allow_a_job_to_stop(job, result, holder, processes, max_runs, is_allowed):
    history = History([dataclasses.replace(FIRST, ended=math.inf, completed=False, hangs=True)])
    assert checks.may_be_blocked(history, job, attempt(result), holder, processes, max_runs) == is_allowed


@pytest.mark.parametrize("started, is_allowed", [(100, True), (102, False), (105, True)])
def test_a_start_during_a_pause_is_found(started, is_allowed):
    pause = Write(101, "electctl", "job", {"paused_until": timestamp(105)}, True)
    assert (checks.violations(History(writes=[pause, write("running", started)]), lambda *_: 0) == []) == is_allowed


def test_a_resumed_job_may_start():
    pause, resume = (Write(sent, "electctl", "job", {"paused_until": timestamp(until)}, True) for sent, until in ((101, 105), (102, 102)))
    assert checks.violations(History(writes=[pause, resume, write("running", 103)]), lambda *_: 0) == []


@pytest.mark.parametrize("writes, faults, is_allowed", [
    ([], [], False),
    ([Write(102, "electctl", "job", {"paused_until": timestamp(105)}, True)], [], True),
    ([Write(102, "electctl", "job", {}, False)], [], False),
    ([], [Fault("outage", None, 101, 105)], True),
    ([], [Fault("partition", A, 101, 105)], False),
])
def test_a_start_after_a_cancellation_is_found(writes, faults, is_allowed):
    history = History([], faults, [*writes, write("running", 110)], [Write(101, "electctl", "job", {}, True, cancels=True)])
    assert (checks.violations(history, lambda *_: 0) == []) == is_allowed


@pytest.mark.parametrize("output, is_allowed", [("starting an additional run", True), ("following the retry\nstarting an additional run", False)])
def test_a_run_that_is_added_to_a_retry_is_found(output, is_allowed):
    assert (checks.violations(History(outputs=[output]), lambda *_: 0) == []) == is_allowed


@pytest.mark.parametrize("completed", [False, True])
def test_a_success_without_a_completed_run_is_found(completed):
    history = History([dataclasses.replace(FIRST, completed=completed)], writes=[write("succeeded", 102)])
    assert (checks.violations(history, lambda *_: 0) == []) == completed
