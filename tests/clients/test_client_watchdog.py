"""lease.watchdog. A process that must not exit has a long grace period, so that a busy machine does not end it."""
import functools
import signal
import time

import pytest

import job_programs
from harness.agent import BUILD, wait_for
from job_programs import start_replica
from scenario import TERM

LANGUAGES = job_programs.languages("replica")
every_language = pytest.mark.parametrize("language", LANGUAGES)
with_asyncio = pytest.mark.parametrize("language", [*LANGUAGES, "asyncio"])
FIRED = "work exceeded its watchdog limit"
THIRTY_DAYS = 30 * 86400 * 1000
MINUTE_TERM = 60000


@pytest.fixture
def start(bare_rig, language):
    return functools.partial(start_replica, bare_rig, language)


def lead(replica):
    return replica.ask("lead", "leading")["token"]


def exit_status(language):
    return -signal.SIGKILL if language == "typescript" else 70


def leader_token(agent):
    return int(agent.json("GET", "/election/work")[1].get("token", 0))


def takes_steps_in_time(agent, start, seconds):
    """Uses `seconds` as the grace period and as a limit. Returns False if a busy machine has made a step take longer."""
    replica = start("a", agent.url, grace=seconds * 1000)
    first, began = lead(replica), time.monotonic()
    replica.send("step 50 gate")
    wait_for(lambda: replica.all("stepped") or not replica.running(), "the step to stop")
    if time.monotonic() - began >= seconds:
        return False
    assert not replica.expect("stepped")["valid"]
    token = replica.expect("leading")["token"]
    assert token > first and replica.ask("failures")["count"] == 1
    replica.logs(FIRED)

    began = time.monotonic()
    replica.send(f"step {seconds * 1000} gate")
    replica.send(f"constructed {THIRTY_DAYS} gate")  # overflows a 32-bit timer
    time.sleep(seconds * 0.6)
    replica.send("open")
    wait_for(lambda: len(replica.all("stepped")) == 3 or not replica.running(), "the steps to end")
    if time.monotonic() - began >= seconds:
        return False
    time.sleep(seconds * 0.5)  # idle time does not count
    assert replica.running() and [step["valid"] for step in replica.all("stepped")] == [False, True, True] and leader_token(agent) == token
    assert replica.output.count(FIRED + "; canceling") == 1
    return True


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_a_step_that_stops_in_the_grace_period_is_a_failure_and_one_within_its_limit_keeps_the_lease(bare_rig, start):
    assert any(takes_steps_in_time(bare_rig.new_agent().start(), start, seconds) for seconds in (1, 4, 16))


@pytest.mark.thorough
@every_language
def test_a_step_that_fails_disarms_the_watchdog(start):
    replica = start("a", grace=100)
    lead(replica)
    for action in "fail", "panic":
        began = time.monotonic()
        replica.ask(f"step 1000 {action}", "leading")
    time.sleep(max(began + 1.2 - time.monotonic(), 0))  # the backoff can be shorter than the limit
    assert replica.ask("failures")["count"] == 2 and FIRED not in replica.output


@pytest.mark.thorough
@every_language
def test_the_lease_is_held_until_the_step_ends_and_a_pause_does_not_use_up_the_grace_period(bare_rig, start):
    replica = start("a", grace=2000)
    token = lead(replica)
    replica.ask("step 2000 deaf", "stepping")
    replica.pause()
    time.sleep(4.2)  # the limit and the grace period
    replica.go_on()
    replica.expect("canceled")
    assert leader_token(bare_rig.agent) == token
    assert not replica.ask("open", "stepped")["valid"]
    assert replica.expect("leading")["token"] > token


@pytest.mark.parametrize("action", ["read", *(pytest.param(action, marks=pytest.mark.thorough) for action in ("deaf", "block_log"))])
@every_language
def test_hung_work_ends_its_process_after_the_grace_period_and_does_not_resign(bare_rig, start, language, action):
    hung = start("a", grace=1000)
    token, began = lead(hung), time.monotonic()
    hung.send(f"step 50 {action}")
    assert hung.ended() == exit_status(language) and time.monotonic() - began >= 1, hung.output
    assert hung.all("stepped") == [] and leader_token(bare_rig.agent) == token
    if action == "read":
        assert FIRED in hung.output
        assert language == "typescript" or "perform" in hung.output, "no stack shows the function that hangs"


@pytest.mark.thorough
@every_language
def test_a_single_replica_that_sleeps_too_long_works_again_after_its_restart(bare_rig, clock, start, language):
    hung = start("a", term=MINUTE_TERM, grace=100, exact_name=1)
    token = lead(hung)
    hung.send("step 50 deaf")
    assert hung.ended() == exit_status(language) and hung.all("stepped") == [], hung.output
    restarted = start("a", term=MINUTE_TERM, exact_name=1)
    restarted.send("lead")
    restarted.logs("waiting for leadership")  # a statement of the old process can still be running
    clock.jump(MINUTE_TERM / 1000)
    assert restarted.expect("leading")["token"] > token
    assert restarted.ask("step 60000 return", "stepped")["valid"]


@pytest.mark.thorough
@pytest.mark.timed
@every_language
def test_a_server_under_exec_survives_its_hung_worker_whose_replacement_waits_for_the_lease(start, language):
    server = [BUILD / "election-agent", "exec", "--store=memory", "--", "sh", "-c", '"$@"; echo "worker exited with $?"; exec "$@"', "sh"]
    replica = start("a", "unused", server, term=TERM, grace=100)
    replica.expect("ready")
    began = time.monotonic()
    token = lead(replica)
    replica.send("step 50 read")
    replica.logs(f"worker exited with {128 + signal.SIGKILL if language == 'typescript' else 70}")
    assert lead(replica) > token and time.monotonic() - began >= TERM / 1000 and replica.all("stepped") == []
    replica.signal(signal.SIGTERM)
    replica.ended()


@pytest.mark.thorough
@every_language
def test_the_watchdog_stays_armed_after_another_cancellation(start, language):
    replica = start("a", grace=100)
    lead(replica)
    replica.ask("step 1000 deaf", "stepping")
    replica.signal(signal.SIGTERM)
    assert replica.ended() == exit_status(language)


@every_language
@pytest.mark.repetition(quick="python")
def test_local_and_constructed_leases_never_end_the_process(start):
    replica = start("a", "local://", grace=10)
    lead(replica)
    replica.send("step 10 deaf")
    replica.send("constructed 10 deaf")
    wait_for(lambda: len(replica.all("canceled")) == 2 or not replica.running(), "both cancellations")
    time.sleep(0.3)  # longer than the grace period
    replica.send("open")
    assert [replica.expect("stepped")["valid"] for _ in range(2)] == [False, False]
