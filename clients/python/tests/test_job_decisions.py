"""Runs job_decisions.json, in which each case adds a job and takes steps.

A step's record is a name in "records", an object or a text, or else that of the previous step.
A time such as "@2 02:00:00" is on that day of March 2025, in UTC.
With "leader", the decision is made under the lease. "disrupted" reports a failed request.
"finished" ends the last run with the error in "message", over the run's own record unless the step
has one. It is null if nothing may be stored. "replaced" is whether the record replaces that run.
"change" replaces some of the job's rules, as put() does. "retired" and "requested" are what
remove() and trigger() write, or null for nothing. "refused" is the error of trigger(). A case with
"was_removed" adds a job that this process has removed.

Each decision is repeated after a restart, which must not change whether a registered job runs.
"needs_memory" marks the exceptions, which follow a wrong clock, lost data or a changed job.
"""

import json
import os
import random
import re
from typing import Any

import pytest
from vectors import load, milliseconds

from election_agent import ElectionError
from election_agent._job_plan import Outcome, Plan, Register, Run, Wait
from election_agent._job_record import format_record, parse_record
from election_agent._job_removal import retired
from election_agent._job_trigger import requested
from election_agent._schedule import Schedule

TABLE = json.loads(
    re.sub(
        r"@(\d+) ([\d:]{8})(\.\d+)?",
        lambda time: f"2025-03-{time[1]:0>2}T{time[2]}{time[3] or '.000'}Z",
        json.dumps(load("job_decisions.json")),
    )
)


def record(value: Any) -> Any:
    return TABLE["records"].get(value, value) if isinstance(value, str) else value


def parse(value: Any) -> Any:
    return value and parse_record(value if isinstance(value, str) else json.dumps(value))


@pytest.mark.parametrize("title", TABLE["cases"])
def test_decisions(title: str) -> None:
    case: Any = {"schedule": "0 2 * * *", "host": "a", "attempts": 7, "overdue_after_ms": 0}
    case |= TABLE["cases"][title]

    def start(now: int, was_removed: bool = False) -> Plan:
        rules = (case["host"], case["attempts"], now, case["overdue_after_ms"])
        return Plan(Schedule(case["schedule"]), *rules, was_removed=was_removed)

    plan = start(milliseconds(case["added"]), "was_removed" in case)
    stored = run = None
    for step in case["steps"]:
        now = milliseconds(step["now"])
        stored = record(step.get("record", stored))
        decide = plan.decide_as_leader if "leader" in step else plan.decide
        if step.keys() & {"wait", "run", "register"}:
            current = parse(stored)
            restarted = start(now).decide(current, now)
            if not isinstance(restarted, Register):
                differs = type(restarted) is not type(plan.decide(current, now))
                assert differs == ("needs_memory" in step), step
        if "disrupted" in step:
            plan.disrupted(now)
        elif "change" in step:
            case |= step["change"]
            plan.change(Schedule(case["schedule"]), case["attempts"], case["overdue_after_ms"], now)
        elif "refused" in step:
            with pytest.raises(ElectionError, match=re.escape(step["refused"])):
                requested(parse(stored), now)
        elif key := next(iter(step.keys() & {"retired", "requested"}), None):
            written = retired(parse(stored)) if key == "retired" else requested(parse(stored), now)
            assert (written and json.loads(format_record(written))) == record(step[key]), step
            stored = record(step[key]) or stored
        elif "pause" in step:
            assert plan.pause(now) == step["pause"], step
        elif "error" in step:
            with pytest.raises(ElectionError, match=re.escape(step["error"])):
                parse_record(stored if isinstance(stored, str) else json.dumps(stored))
        elif "wait" in step:
            assert decide(parse(stored), now) == Wait(milliseconds(step["wait"])), step
        elif "replaced" in step:
            assert run
            assert plan.is_replaced(run, parse(stored)) == step["replaced"], step
        elif "finished" in step:
            assert run
            outcome = Outcome(step["result"], step["duration_ms"], step.get("message", ""))
            current = parse(stored) if "record" in step else run.record
            finished = plan.finish(run, current, outcome, "a.1", now)
            stored = record(step["finished"])
            assert (finished and json.loads(format_record(finished))) == stored, step
        else:
            decision = decide(parse(stored), now)
            if "run" in step:
                assert isinstance(decision, Run), step
                run, stored = decision, record(step["run"])
            else:
                assert isinstance(decision, Register), step
                stored = record(step["register"])
            assert json.loads(format_record(decision.record)) == stored, step


def test_a_damaged_record_is_an_error_or_gives_a_decision() -> None:
    rng = random.Random(os.environ.get("EA_TEST_SEED", "1"))
    text, now = json.dumps(record("succeeded on 1")), milliseconds("2025-03-02T02:00:00Z")
    outcomes: set[type] = set()
    for index in rng.choices(range(len(text)), k=300):
        damage = rng.choice(["", *'09-"{}[],:.eZ\\', "null", "1e99"])
        try:
            damaged = parse_record(text[:index] + damage + text[index + rng.randint(0, 3) :])
        except ElectionError:
            outcomes.add(ElectionError)
        else:
            outcomes.add(type(Plan(Schedule("0 2 * * *"), "a", 7, now - 1).decide(damaged, now)))
    assert {ElectionError, Run} <= outcomes
