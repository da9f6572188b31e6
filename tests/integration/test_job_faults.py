"""One request of `electctl run` or another multi-step command fails, while the lease stays valid and the store works."""
import signal
import subprocess

import pytest

from harness.electctl import NO, UNREACHABLE, YES, Electctl
from harness.faulty_proxy import CAUSE, FaultyProxy
from harness.program import wait_for
from harness.rest_calls import leader_of
from harness.run import ABORTED, ATTEMPTS_USED, UNAVAILABLE, address, run_once
from harness.run_fixtures import at_noon, job, read  # noqa: F401

READ = r"GET \S+/checkpoint"
START, SUCCESS, FAILURE = (rf"PUT \S+/checkpoint.*result\W+{result}" for result in ("running", "succeeded", "failed"))
RESIGN, HANDOVER = "DELETE /election/", "PUT /election/"
DAILY = "--once-per=1d"
WORK = "printf x >>work"


@pytest.fixture
def store(agents):
    return agents(EMBEDDED_PATH=":memory:").start()


@pytest.fixture
def proxy(store):
    proxy = FaultyProxy(store)
    yield proxy
    proxy.stop()


def last_attempt(agent):
    [row] = agent.json("GET", "/jobs")[1]["jobs"]
    return row["last_attempt"]["result"], row["last_attempt"]["attempts"]


def seconds_between_attempts(*endpoints):
    """Makes one failing attempt through each of two endpoints."""
    for endpoint in endpoints:
        assert run_once(endpoint, "job", DAILY, "--", "sh", "-c", "date +%s.%N >>work; exit 42")[0] == 42
    first, second = map(float, read("work").split())
    return second - first


def test_a_job_starts_only_after_its_record_was_read(job, store, proxy, clock):  # noqa: F811
    """The second invocation would repeat the job if it took the error for a missing record."""
    for _ in range(2):
        fault = proxy.fail(READ, times=2)
        run = job(DAILY, at=proxy, command=WORK)
        assert run.ended_within(30) == 0 and fault.hits == 2
        assert run.output.count("cannot read the last success") == 1 and CAUSE in run.output
        assert read("work") == "x" and last_attempt(store) == ("succeeded", 1)


@pytest.mark.parametrize("step", [READ, START], ids=["read", "start"])
def test_a_step_that_keeps_failing_ends_the_wait_and_frees_the_lease(job, store, proxy, clock, step):  # noqa: F811
    proxy.fail(step)
    run = job(DAILY, "--attempts=1", "--wait=0", at=proxy, command=WORK)
    assert run.ended_within(30) == UNAVAILABLE and CAUSE in run.output
    assert read("work") == "" and leader_of(store, "job") is None


def test_a_short_failure_of_the_start_does_not_drop_a_run_that_cannot_wait(job, store, proxy, clock):  # noqa: F811
    fault = proxy.fail(START, times=10)
    run = job(DAILY, "--wait=0", at=proxy, command=WORK)
    assert run.ended_within(30) == 0 and fault.hits == 10 and run.output == ""
    assert read("work") == "x" and last_attempt(store) == ("succeeded", 1)


def start_during_an_outage(job, proxy, clock, term):  # noqa: F811
    """The outage begins at the write of the start, and has lasted for more than 5 seconds."""
    writes = proxy.fail(START)
    run = job(DAILY, "--wait=0", at=proxy, command=WORK, term=term)
    clock.wait_for(lambda: writes.hits, "the write", 30)
    faults = [writes, proxy.fail("")]
    clock.wait_for(lambda: writes.hits > 40 or not run.running(), "8 seconds of retries", 30)
    assert run.running(), run.output
    return run, faults


def test_a_run_that_cannot_wait_starts_after_an_outage_that_its_lease_survives(job, store, proxy, clock):  # noqa: F811
    run, faults = start_during_an_outage(job, proxy, clock, "2m")
    for fault in faults:
        fault.end()
    assert run.ended_within(30) == 0 and read("work") == "x" and last_attempt(store) == ("succeeded", 1)


def test_the_retries_of_a_start_end_with_the_lease(job, proxy, clock):  # noqa: F811
    run, _ = start_during_an_outage(job, proxy, clock, "30s")
    assert run.ended_within(90) == UNAVAILABLE and read("work") == ""


def test_a_signal_ends_the_retries_of_a_start(job, proxy, clock):  # noqa: F811
    run, _ = start_during_an_outage(job, proxy, clock, "10m")
    run.signal(signal.SIGTERM)
    assert run.ended_within(60) in (128 + signal.SIGTERM, -signal.SIGTERM) and read("work") == ""


@pytest.mark.parametrize("limit", [[], ["--attempts=1"]], ids=["unlimited", "limited"])
@pytest.mark.parametrize("applied", [False, True], ids=["rejected", "applied"])
def test_a_failed_write_of_the_start_does_not_use_up_an_attempt(job, store, proxy, clock, applied, limit):  # noqa: F811
    fault = proxy.fail(START, applied=applied)
    run = job(DAILY, *limit, at=proxy, command="echo started; read line; true", stdin=subprocess.PIPE)
    clock.wait_for(lambda: run.log, "the error", 30)
    fault.end()
    clock.wait_for(lambda: "started" in run.log or not run.running(), "the command to start")
    assert run.running() and "cannot record the attempt" in run.output, run.output
    assert last_attempt(store) == ("running", 1)
    run.process.stdin.close()
    assert run.ended() == 0


def test_a_slow_read_does_not_shorten_the_backoff(proxy):
    proxy.delay(READ, 0.4)
    assert seconds_between_attempts(proxy, proxy) > 0.9


def test_a_slow_write_of_the_start_does_not_shorten_the_backoff(store, proxy):
    proxy.delay(START, 0.6)
    assert seconds_between_attempts(proxy, store) > 0.9


def test_the_lease_is_held_until_the_success_is_recorded(job, store, proxy):  # noqa: F811
    fault = proxy.fail(SUCCESS)
    first = job(DAILY, at=proxy, command=WORK)
    wait_for(lambda: fault.hits, "the first write")
    second = job(DAILY, "-v", command=WORK)
    second.says("waiting,")
    fault.end()
    assert first.ended() == second.ended() == 0 and first.output == ""
    assert read("work") == "x" and last_attempt(store) == ("succeeded", 1)


def test_a_success_that_cannot_be_recorded_is_reported_after_one_term(job, store, proxy, clock):  # noqa: F811
    fault = proxy.fail(SUCCESS)
    started = clock.monotonic()
    run = job(DAILY, at=proxy, command=WORK, term="15s")
    wait_for(lambda: fault.hits, "the first write")
    assert run.ended_within(30) == 0 and clock.monotonic() > started + 15
    assert "cannot record the success" in run.output and CAUSE in run.output
    assert read("work") == "x" and last_attempt(store) == ("lost", 1)


def test_a_failure_that_cannot_be_recorded_still_counts(store, proxy, clock):
    proxy.fail(FAILURE)
    code, output = run_once(proxy, "job", DAILY, "-v", "--", "sh", "-c", "exit 42")
    assert code == 42 and "failed with status 42" in output and "cannot record the failure" in output
    clock.jump(3)  # an attempt without a leader counts as running for its first 2 s
    assert Electctl(store).run("jobs")[0] == NO
    assert run_once(store, "job", DAILY, "--attempts=1", "--", "true")[0] == ATTEMPTS_USED


def test_a_failed_resignation_keeps_the_result_and_the_lease_expires(job, store, proxy, clock):  # noqa: F811
    fault = proxy.fail(RESIGN)
    assert job(DAILY, "--candidate=first", at=proxy, command=WORK, term="1h").ended_within(60) == 0
    assert fault.hits and leader_of(store, "job") == "first"
    clock.jump(3601)
    assert run_once(store, "job", DAILY, "--", "sh", "-c", WORK) == (0, "") and read("work") == "x"


def test_once_reports_that_it_could_not_mark_the_command_as_done(job, proxy, clock):  # noqa: F811
    proxy.fail(HANDOVER, times=1)
    run = job("--once", at=proxy, command=WORK)
    assert run.ended_within(60) == 0 and "cannot record the success" in run.output
    assert [run_once(proxy, "job", "--once", "--term=10m", "--", "sh", "-c", WORK) for _ in range(2)] == [(0, "")] * 2
    assert read("work") == "xx"


def test_a_preempted_command_stops_before_its_successor_starts_although_the_handover_fails(job, proxy, clock):  # noqa: F811
    fault = proxy.fail(HANDOVER)
    low = job("--priority=2", at=proxy, command="trap 'printf - >>work; exit 0' TERM; printf + >>work; echo started; sleep 1000 & wait")
    low.says("started")
    high = job("--priority=1", command=WORK)
    clock.wait_for(lambda: not low.running() and not high.running(), "the preemption", 120)
    assert (low.ended(), high.ended()) == (ABORTED, 0) and fault.hits and read("work") == "+-x"


def test_a_command_keeps_running_while_its_renewals_move_to_another_agent_and_back(job, store, proxy, clock, request):  # noqa: F811
    other = FaultyProxy(store)
    request.addfinalizer(other.stop)
    run = job(at=proxy, term="15s", env={"ELECTCTL_HOST": f"{proxy.url},{other.url}"})
    run.says("leads")
    for failing in proxy, other:
        fault = failing.fail("PATCH ")
        clock.advance(16)
        assert fault.hits and run.running(), run.output
        fault.end()


def test_forget_reports_a_failed_write_and_frees_the_lease(store, proxy):
    assert run_once(store, "job", DAILY, "--", "true") == (0, "")
    proxy.fail(r"PUT \S+/checkpoint", times=1)
    code, out, err = Electctl().run("jobs", "forget", "job", *address(proxy))
    assert (code, out) == (UNREACHABLE, "") and CAUSE in err
    assert last_attempt(store) == ("succeeded", 1) and leader_of(store, "job") is None
    assert Electctl().run("jobs", "forget", "job", *address(proxy))[0] == YES


@pytest.mark.parametrize("limit", [[], ["--attempts=1"]], ids=["unlimited", "limited"])
def test_an_invocation_that_gives_up_withdraws_its_attempt(job, store, proxy, clock, limit):  # noqa: F811
    fault = proxy.fail(START, applied=True)
    assert job(DAILY, *limit, "--wait=0", at=proxy, command=WORK).ended_within(30) == UNAVAILABLE
    assert read("work") == "" and last_attempt(store) == ("aborted", 0)
    fault.end()
    assert job(DAILY, "--attempts=1", at=proxy, command=WORK).ended_within(30) == 0 and read("work") == "x"


def test_an_unstarted_attempt_is_reused_after_later_writes_fail(job, store, proxy, clock):  # noqa: F811
    proxy.fail(START, times=1, applied=True)
    withdrawals = proxy.fail(r"PUT \S+/checkpoint.*result\W+aborted")
    starts = proxy.fail(START)
    run = job(DAILY, "--attempts=1", at=proxy, command=WORK)
    clock.wait_for(lambda: withdrawals.hits >= 2, "two failed starts", 60)
    starts.end()
    assert run.ended_within(30) == 0
    assert read("work") == "x" and last_attempt(store) == ("succeeded", 1)
