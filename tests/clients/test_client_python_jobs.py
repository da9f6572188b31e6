"""The behavior of Jobs and the watchdog that only Python has."""
import sys

import pytest

from harness import sdk
from harness.program import BUILD
from job_programs import Slot, last_attempt, start_replica, store_checkpoint
from job_scenario import has_result, owed
from scenario import TERM, python_program


def run(rig, code, **variables):
    program = python_program(rig, code, **variables)
    assert program.ended(60) == 0, program.output
    return program.output


def test_a_coroutine_that_nobody_awaits_is_not_a_success(bare_rig):
    output = run(bare_rig, """
        async def report(lease, at):
            pass
        jobs = Jobs(after_run=lambda: jobs.close())
        try:
            jobs.add("report", "@every 1s", report)
        except TypeError as error:
            print(error)
        jobs.add("report", "@every 1s", lambda lease, at: report(lease, at))
        jobs.run()
    """)
    assert output.count("use AsyncJobs") >= 2 and last_attempt(bare_rig.agent)[:2] == ("failed", 1)


def test_canceling_run_waits_for_a_coroutine_but_the_end_of_the_loop_aborts_it(bare_rig):
    slot = Slot(-10)
    for job in "waited", "aborted":
        store_checkpoint(bare_rig.agent, job, slot.record())
    output = run(bare_rig, f"""
        async def clean_up():
            print("cleaned up")

        async def main():
            async def cancel(lease, at):
                task.cancel()
                await asyncio.sleep(0.2)
            jobs = AsyncJobs(after_run=clean_up)
            jobs.add("waited", "{slot.schedule}", cancel)
            task = asyncio.create_task(jobs.run())
            await asyncio.wait([task])

            started, jobs = asyncio.Event(), AsyncJobs()
            jobs.add("aborted", "{slot.schedule}", lambda lease, at: hang(started))
            jobs.supervise()
            await started.wait()

        async def hang(started):
            started.set()
            await asyncio.sleep(600)

        asyncio.run(main())
    """)
    assert [last_attempt(bare_rig.agent, job)[0] for job in ("waited", "aborted")] == ["succeeded", "aborted"] and "cleaned up" in output


def test_the_scheduled_time_is_in_the_zone_and_utc_needs_no_zone_data(bare_rig):
    store_checkpoint(bare_rig.agent, "report", '{"job":{"schedule":"CRON_TZ=Asia/Tokyo 0 2 * * *","due_at":"2020-01-01T00:00:00.000Z"}}')
    output = run(bare_rig, """
        import sys, zoneinfo
        jobs = Jobs(after_run=lambda: jobs.close())
        jobs.add("report", "0 2 * * *", lambda lease, at: print(at.isoformat()), zone="Asia/Tokyo")
        jobs.run()

        zoneinfo.reset_tzpath([])
        sys.modules["tzdata"] = sys.modules["tzdata.zoneinfo"] = None
        Jobs().add("report", "@daily", print, zone="UTC")
        try:
            Jobs().add("report", "@daily", print, zone="Europe/Berlin")
        except ConfigError as error:
            print(error)
    """)
    assert "T02:00:00+09:00" in output and "install tzdata" in output


def test_run_ends_with_an_error_after_the_watchdog_has_fired(bare_rig):
    output = run(bare_rig, """
        def work(lease):
            with lease.watchdog(0.01):
                lease.wait()
        try:
            Election("job", term=600).run(work)
        except TimeoutError as error:
            print("run failed:", error)
    """)
    assert "run failed: work exceeded its watchdog limit of 0.01 s" in output and bare_rig.lease() is None


def test_the_countdown_of_a_hold_off_is_logged_once(bare_rig):
    output = run(bare_rig, """
        import logging
        from election_agent._log import FailureLog, Log
        failures = FailureLog(Log(logging.getLogger(), "job"))
        for left in 900, 800:
            failures.failed(UnavailableError(f"election is in its hold-off; retry in {left} ms"))
            failures.failed(UnavailableError(f"election is in its hold-off; retry in {left} s"))
    """)
    assert output.count("request to agent failed") == 1 and "retry in 900 ms" in output


def test_a_fork_is_reported_and_the_child_runs_no_job(bare_rig):
    output = run(bare_rig, """
        import os
        jobs = Jobs()
        jobs.add("report", "@yearly", print)
        jobs.supervise()
        if os.fork() == 0:
            print("running in the child:", jobs.status().running, flush=True)
            jobs.close()
            os._exit(0)
        os.wait()
        jobs.close()
    """)
    assert "process forked" in output and "running in the child: False" in output


def test_a_signal_handler_can_close_the_jobs_during_a_run_and_while_they_start(bare_rig):
    output = run(bare_rig, """
        import os, signal, time
        from election_agent import _forks
        signal.signal(signal.SIGTERM, lambda *_: jobs.close())

        def report(lease, at):
            os.kill(os.getpid(), signal.SIGTERM)
            lease.wait(0.2)
        jobs = Jobs()
        jobs.add("report", "@every 1s", report)
        jobs.run()

        _forks.watch = lambda *_: signal.raise_signal(signal.SIGTERM)  # called just before the timer starts
        signal.alarm(30)
        jobs = Jobs()
        jobs.add("report", "@every 1s", report)
        jobs.run()
        print("running:", jobs.status().running)
    """)
    assert "running: False" in output and last_attempt(bare_rig.agent)[0] == "succeeded"


def test_a_cancellation_callback_can_close_the_jobs(bare_rig):
    run(bare_rig, """
        import signal
        def report(lease, at):
            lease.on_cancel(jobs.close)
            jobs.close(0)
            lease.wait()
        signal.alarm(30)
        jobs = Jobs()
        jobs.add("report", "@every 1s", report)
        jobs.run()
    """)
    assert last_attempt(bare_rig.agent)[0] == "aborted"


def test_the_watchdog_ends_only_the_worker_of_a_server_that_forks(bare_rig):
    output = run(bare_rig, """
        import os, time
        def work(lease):
            with lease.watchdog(0.01):
                time.sleep(600)
        election = Election("job", term=600, grace=0.1)
        if os.fork() == 0:
            election.run(work)
        print("worker:", os.waitstatus_to_exitcode(os.wait()[1]))
    """)
    assert "worker: 70" in output and bare_rig.lease()


def test_a_forked_child_of_a_job_exits_with_its_own_status(bare_rig):
    output = run(bare_rig, f"""
        import os, sys
        def report(lease, at):
            statuses = []
            for end in lambda: sys.exit(3), sys.exit, lambda: sys.exit("out of paper"), lambda: 1 / 0, lambda: None:
                if os.fork() == 0:
                    return end()
                statuses.append(os.waitstatus_to_exitcode(os.wait()[1]))
            print(statuses)
        jobs = Jobs(after_run=lambda: jobs.close())
        jobs.add("report", "{owed(bare_rig.agent).schedule}", report)
        jobs.run()
    """)
    assert "[3, 0, 1, 1, 0]" in output and last_attempt(bare_rig.agent)[:3] == ("succeeded", 0, 1)


@pytest.mark.thorough
@pytest.mark.timed
def test_a_blocked_event_loop_keeps_the_lease_of_a_job_but_not_of_an_election(bare_rig):
    output = run(bare_rig, f"""
        import time
        async def main():
            leases = asyncio.Queue()
            async def work(lease):
                leases.put_nowait(lease)
                await asyncio.sleep(600)
            async def report(lease, at):
                led = await leases.get()
                while led.is_valid():
                    time.sleep(0.1)
                time.sleep(2)
                print("valid:", lease.is_valid(), led.is_valid())
                await asyncio.sleep(0.1)
            async with AsyncElection("job", term=6) as election:
                election.supervise(work)
                jobs = AsyncJobs(term=6, after_run=lambda: jobs.close())
                jobs.add("report", "{owed(bare_rig.agent).schedule}", report)
                await jobs.run()
        asyncio.run(main())
    """)
    assert "valid: True False" in output and last_attempt(bare_rig.agent)[:3] == ("succeeded", 0, 1)


def test_a_blocked_event_loop_leaves_a_coroutine_to_another_replica(bare_rig):
    slot = owed(bare_rig.agent, "report", "plain")
    blocked = python_program(bare_rig, f"""
        import os, time
        async def main():
            async def report(lease, at):
                print("repeated")
            async with AsyncJobs(name="blocked", term=600) as jobs:
                jobs.add("report", "{slot.schedule}", report)
                jobs.add("plain", "{slot.schedule}", lambda lease, at: None)
                jobs.supervise()
                while not os.path.exists("unblock"):
                    time.sleep(0.02)
                await asyncio.sleep(0.2)
        asyncio.run(main())
    """)
    has_result(bare_rig.agent, "succeeded", 0, 1, "blocked", job="plain")
    start_replica(bare_rig, "asyncio", "healthy").add("report", slot.schedule).supervise()
    has_result(bare_rig.agent, "succeeded", 0, 1, "healthy")
    (bare_rig.directory / "unblock").touch()
    assert blocked.ended(60) == 0 and blocked.output == ""


@pytest.mark.parametrize("cause, result", [("timeout", "timeout"), ("close", "aborted"), ("loop", "aborted")])
@pytest.mark.repetition(quick="timeout-")
def test_a_coroutine_that_is_not_cancelable_outlasts_its_lease_but_not_a_timeout(bare_rig, cause, result):
    output = run(bare_rig, f"""
        async def main():
            continued = asyncio.Event()
            async def report(lease, at):
                lease.cancel()
                try:
                    await asyncio.sleep(0.05)
                    continued.set()
                    await asyncio.sleep(600)
                finally:
                    print("canceled after it continued:", continued.is_set())
            jobs = AsyncJobs(term=600, after_run=lambda: jobs.close())
            jobs.add("report", "{owed(bare_rig.agent).schedule}", report, cancelable=False, timeout={2 if cause == "timeout" else None})
            jobs.supervise()
            await continued.wait()
            if "{cause}" != "loop":
                await jobs.close({0 if cause == "close" else None})
        asyncio.run(main())
    """)
    assert "canceled after it continued: True" in output and last_attempt(bare_rig.agent)[0] == result


def test_work_that_never_ran_is_not_a_success(bare_rig):
    kinds = {"generator": "a generator", "async_generator": "a generator", "wrapped": "a generator", "forgotten": "a coroutine",
             "observable": "an Observable", "subscriber": None}
    output = run(bare_rig, f"""
        class Subscriber:
            subscribe = print
        class Observable(Subscriber):
            pipe = print
        def generator(lease, at):
            yield
        async def async_generator(lease, at):
            yield
        async def wrapped(lease, at):
            return generator(lease, at)
        async def forgotten(lease, at):
            return wrapped(lease, at)
        observable, subscriber = lambda *_: Observable(), lambda *_: Subscriber()
        async def main():
            ended = asyncio.Queue()
            async with AsyncJobs(after_run=lambda: ended.put(None)) as jobs:
                for name in {list(kinds)}:
                    jobs.add(name, "{owed(bare_rig.agent, *kinds).schedule}", globals()[name], attempts=1)
                jobs.supervise()
                for _ in range({len(kinds)}):
                    await ended.get()
            for name, job in jobs.status().jobs.items():
                print(f"{{name}}: {{job.last_error}}")
        asyncio.run(main())
    """)
    for job, kind in kinds.items():
        assert last_attempt(bare_rig.agent, job)[0] == ("failed" if kind else "succeeded")
        assert (f"{job}: the function returned {kind}" if kind else f"{job}: None") in output


@pytest.mark.timed
def test_a_coroutine_keeps_its_lease_after_an_hour_of_blocking(bare_rig):
    output = run(bare_rig, f"""
        import time
        from election_agent import _asyncio

        class AnHourAgo(_asyncio.Stopwatch):
            def elapsed(self):
                return super().elapsed() + 3600

        async def report(lease, at):
            _asyncio.Stopwatch = AnHourAgo
            time.sleep(1.4 * {TERM / 1000})
            print("valid:", lease.is_valid())

        jobs = AsyncJobs(term={TERM / 1000}, after_run=lambda: jobs.close())
        jobs.add("report", "{owed(bare_rig.agent).schedule}", report)
        asyncio.run(jobs.run())
    """)
    assert "valid: True" in output and "event loop is blocked" not in output


@pytest.mark.thorough
@pytest.mark.parametrize("is_private", [True, False], ids=["private", "shared"])
def test_green_threads_under_exec_cause_a_warning_only_with_a_shared_agent(bare_rig, is_private):
    code = f"""from gevent import monkey; monkey.patch_all()
from election_agent import Jobs
jobs = Jobs(endpoints={None if is_private else bare_rig.agent.url!r}, after_run=lambda: jobs.close())
jobs.add("report", "@every 1s", print)
jobs.run()
"""
    program = bare_rig.spawn(BUILD / "election-agent", "exec", "--store=memory", "--", sys.executable, "-c", code, PYTHONPATH=sdk.library("python"))
    assert program.ended(60) == 0 and ("threads are monkey-patched" in program.output) != is_private, program.output


@pytest.mark.thorough
@pytest.mark.parametrize("prelude, library", [
    ("from gevent import monkey; monkey.patch_all()", "gevent"), ("from gevent import monkey; monkey.patch_all(thread=False)", None),
    ("import eventlet; eventlet.monkey_patch()", "eventlet"), ("import eventlet", None)])
def test_green_threads_cause_one_warning(bare_rig, prelude, library):
    code = f"""{prelude}
from election_agent import Jobs
jobs = Jobs(after_run=lambda: jobs.close())
jobs.add("report", "{owed(bare_rig.agent).schedule}", print)
jobs.run()
"""
    program = bare_rig.spawn(sys.executable, "-c", code, PYTHONPATH=sdk.library("python"), ELECTION_ENDPOINTS=bare_rig.agent.url)
    assert program.ended(60) == 0 and last_attempt(bare_rig.agent)[0] == "succeeded", program.output
    warnings = [line for line in program.log if "threads are monkey-patched" in line]
    assert [library in line and "separate process" in line for line in warnings] == ([True] if library else [])
