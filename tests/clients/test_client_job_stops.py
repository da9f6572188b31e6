"""An operator stops and retries the jobs of real replicas. EA_TEST_TRIALS repeats the cancellation."""
import contextlib
import os

import pytest

from harness import sdk
from harness.agent import BUILD, wait_for
from harness.electctl import Electctl
from harness.postgres import PgBouncer, Postgres
from harness.redis import Server
from job_programs import Slot, last_attempt, store_checkpoint
from job_scenario import completions, every_language, has_result, listed, owed, stored, timestamp, with_asyncio, with_members

TRIALS = int(os.environ.get("EA_TEST_TRIALS", "2"))
STORES = ("postgres", "pgbouncer", "redis")
thorough = pytest.mark.thorough


@pytest.fixture
def url(request, tmp_path):
    with contextlib.ExitStack() as stack:
        if request.param == "redis":
            server = Server(tmp_path)
            stack.callback(server.stop)
            server.start()
            yield server.url
        else:
            database = stack.enter_context(Postgres()).start()
            yield (stack.enter_context(PgBouncer(database, pool_mode="transaction")).start() if request.param == "pgbouncer" else database).url()


def command(rig, *words):
    return rig.spawn(BUILD / "electctl", "jobs", *words, ELECTCTL_HOST=rig.agent.url)


def printed(program, text):
    program.wait_for(lambda: text in program.output, repr(text), 60)


def starts(replicas, job="report"):
    return sum(len(replica.times("started", job)) for replica in replicas)


@thorough
@pytest.mark.parametrize("language, url", [*(("python", store) for store in STORES), *zip(("go", "typescript", "java"), STORES)], indirect=["url"])
def test_no_attempt_follows_a_cancellation(url, bare_rig, start):
    """Each trial has a job of its own. The replicas have private agents and the default term."""
    names = [f"export-{n}" for n in range(TRIALS)]
    replicas = [start(name, "unused", [BUILD / "election-agent", "exec", f"--store={url}", "--"], term=15000) for name in "abc"]
    for replica in replicas:
        for name in names:
            replica.add(name, "@every 1s", "obeys")
        replica.add("tick", "@every 1s").supervise()
    wait_for(lambda: all(starts(replicas, name) for name in names), "the runs")
    pauses = [bare_rig.spawn(BUILD / "electctl", "jobs", "pause", name, "--for=1h", "--cancel", "--store", url) for name in names]
    assert [pause.ended(120) for pause in pauses] == [0] * TRIALS
    ticks = starts(replicas, "tick")
    wait_for(lambda: starts(replicas, "tick") > ticks + 2, "the time of a retry")
    for name in names:
        assert starts(replicas, name) == sum(len(replica.times("stopped", name)) for replica in replicas) == 1
        shown = Electctl().json("jobs", "show", name, "--store", url, host="none")[1]
        assert (shown["state"], shown["last_attempt"]["result"]) == ("paused", "aborted")


@thorough
@with_asyncio
def test_cancel_waits_for_a_function_that_ignores_it(bare_rig, start):
    agent, slot = bare_rig.agent, owed(bare_rig.agent)
    other = start("b", term=15000).add("report", slot.schedule)
    runner = start("a", term=15000).add("report", slot.schedule, "ignores").supervise()
    runner.expect("started")
    other.supervise()
    pause = command(bare_rig, "pause", "report", "--for=1h", "--cancel")
    printed(pause, 'the pause is stored, but the run continues on "a"')
    runner.send("end report return")
    assert pause.ended() == 0 and last_attempt(agent)[0] == "succeeded" and listed(agent)["report"]["state"] == "paused"
    assert command(bare_rig, "resume", "report").ended() == 0
    assert completions([runner, other]) == [slot.at] and starts([other]) == 0


def test_the_manual_names_the_functions_that_ignore_a_cancellation():
    """The previous test runs them."""
    section = (sdk.ROOT / "docs/guides/jobs.md").read_text().split("### Stopping a run")[1].split("\n##")[0]
    assert all(name in section for name in ("cancelable=False", "addPlain", "AddFunc"))


@thorough
@every_language
def test_a_canceled_run_that_has_used_its_lease_is_retried_after_the_pause(bare_rig, start):
    slot = owed(bare_rig.agent)
    runner = start("a", term=6000).add("report", slot.schedule, "deaf").supervise()
    runner.expect("started")
    pause = command(bare_rig, "pause", "report", "--for=1h", "--cancel")
    runner.expect("canceled")
    runner.send("open")
    assert pause.ended(60) == 0 and last_attempt(bare_rig.agent)[0] == "aborted" and starts([runner]) == 1
    assert command(bare_rig, "resume", "report").ended() == 0
    has_result(bare_rig.agent, "succeeded")
    assert completions([runner]) == [slot.at] and starts([runner]) == 2


@thorough
@every_language
def test_a_waiting_pause_precedes_the_retry_of_a_killed_run(bare_rig, start):
    slot = owed(bare_rig.agent)
    runner, *others = (start(name, term=10000).add("report", slot.schedule, action) for name, action in zip("abc", ("ignores", "return", "return")))
    runner.supervise().expect("started")
    for other in others:
        other.supervise()
    pause = command(bare_rig, "pause", "report", "--for=1h")
    printed(pause, "not paused yet")
    runner.kill()
    assert pause.ended(60) == 0 and starts(others) == 0
    assert command(bare_rig, "resume", "report").ended(60) == 0
    has_result(bare_rig.agent, "succeeded")
    assert completions(others) == [slot.at]


@every_language
@pytest.mark.repetition(quick="python")
def test_operators_follow_a_retry_that_is_in_progress(bare_rig, start):
    agent, slot = bare_rig.agent, owed(bare_rig.agent)
    replica = start("a").add("report", slot.schedule, "ignores", attempts=1).supervise()
    replica.expect("started")
    replica.send("end report fail")
    has_result(agent, "failed")
    assert "no attempts left" in Electctl(agent).run("jobs", "show", "report")[1]
    first = command(bare_rig, "run", "report")
    printed(first, f"retrying the run of {timestamp(slot.at)}")
    replica.expect("started")
    second = command(bare_rig, "run", "report")
    printed(second, "following the retry that is in progress")
    replica.send("end report return")
    assert (first.ended(), second.ended()) == (0, 0) and "requested_at" not in stored(agent)
    assert completions([replica]) == [slot.at] and starts([replica]) == 2


@thorough
@pytest.mark.timed
@every_language
def test_a_retry_by_hand_follows_an_automatic_one(bare_rig, start):
    agent, slot = bare_rig.agent, owed(bare_rig.agent)
    replica = start("a").add("report", slot.schedule, "ignores").supervise()
    replica.expect("started")
    replica.send("end report fail")
    replica.expect("started")
    failing = command(bare_rig, "run", "report")
    printed(failing, "following the retry")
    replica.send("end report fail")
    assert failing.ended() == 1 and "(attempt 2)" in failing.output and "report: retry " in failing.output
    replica.expect("started")
    succeeding = command(bare_rig, "run", "report")
    printed(succeeding, "following the retry")
    replica.send("end report return")
    assert succeeding.ended() == 0 and stored(agent).keys().isdisjoint({"requested_at", "retry_at"}) and completions([replica]) == [slot.at]


@thorough
@pytest.mark.parametrize("language", ["python"])
def test_a_pause_until_the_next_time_skips_a_missed_run(bare_rig, start):
    """The recipe of docs/guides/jobs.md. The replica's clock is set to the time after the pause."""
    agent, slot = bare_rig.agent, Slot(-1)
    interval = int(slot.schedule.removeprefix("@every ").removesuffix("s"))
    store_checkpoint(agent, "report", with_members(slot.record(), paused_until=timestamp(slot.at + interval + 1)))
    replica = start("a").add("report", slot.schedule).add("tick", "@every 1s").supervise()
    replica.wait_for(lambda: len(replica.times("completed", "tick")) > 1, "other runs")
    replica.send(f"skew {(interval + 1) * 1000}")
    has_result(agent, "succeeded")
    assert completions([replica]) == [slot.at + interval]
