"""Startup and shutdown lose no job, and misuse is reported."""
import re
import time

import pytest

from fault_proxy import delay, hang
from harness.program import wait_for
from harness.shard_workers import VARIANTS, Group
from scenario import ask, python_program, with_asyncio

OVERRIDDEN = "option overridden by the stored value"
CLOSED = "not campaigning because close was called"


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_a_job_at_startup_waits_for_the_first_campaign_and_a_closed_election_is_reported(rig):
    rig.proxy.faults["POST"] = [delay(lambda: time.sleep(0.1))]
    candidate = rig.candidate(mode="none")
    assert ask(candidate, "supervise", "job_done")["ran"]
    candidate.close()
    assert CLOSED not in candidate.output
    assert not ask(candidate, "supervise", "job_done")["ran"]
    candidate.logs(CLOSED)


@pytest.mark.repetition(quick="python")
def test_jobs_wait_for_a_silent_agent_only_at_startup(rig):
    rig.proxy.faults["POST"] = [hang] * 100
    candidate = rig.candidate(mode="idle")
    wait_for(lambda: rig.proxy.sent("POST"), "the first campaign")
    candidate.advance(5000)
    assert not ask(candidate, "job", "job_done")["ran"]


@pytest.mark.parametrize("language", ["typescript"])
def test_a_job_that_is_aborted_with_its_lease_does_not_reject(rig):
    leader = rig.leader(mode="supervise")
    ask(leader, "job sleep", "job_started")
    leader.advance(600000)
    assert leader.expect("job_done")["ran"] and not leader.all("error")


def test_an_overridden_option_is_logged_once(rig):
    assert rig.agent.json("PUT", "/elections/default/job/options", {"fail_back_delay": 7000, "min_tenure": 8000, "lock_delay": 9000})[0] == 200
    leader = rig.leader(min_tenure=2000, lock_delay=9000)
    ask(leader, "return", "finished")
    leader.logs("stepping down")
    assert re.findall(OVERRIDDEN + r".*option=\W?(\w+)\W? requested_ms=(\d+) stored_ms=(\d+)", leader.output) == [("min_tenure", "2000", "8000")]


@pytest.mark.thorough
@pytest.mark.parametrize("variant", VARIANTS)
def test_a_member_reports_a_changed_fail_back_delay_once_and_a_start_after_close(bare_rig, variant):
    with Group([bare_rig.agent.url], term=600000) as group:
        worker = group.worker(variant)
        for delay_ms in (600000, 600000, 0):
            assert OVERRIDDEN not in worker.output
            group.balanced(worker.join(fail_back_delay=delay_ms))
            worker.leave()
        worker.call("supervise")
        worker.logs(CLOSED)
        assert len(re.findall(OVERRIDDEN + ".*fail_back_delay.* requested_ms=0 stored_ms=600000", worker.output)) == 1


def test_asyncio_accepts_plain_functions(bare_rig):
    program = python_program(bare_rig, """
        async def main():
            for election in AsyncElection("job"), AsyncShards("job", 1):
                calls = asyncio.Queue()
                async with election:
                    election.supervise(lambda *_: calls.put_nowait("resume"), on_stop=lambda *_: calls.put_nowait("pause"))
                    assert await calls.get() == "resume"
                    if isinstance(election, AsyncElection):
                        assert await election.if_leader(lambda lease: None)
                assert await calls.get() == "pause" and calls.empty() and not election.status().last_error

        asyncio.run(main())
    """)
    assert program.ended() == 0 and not program.output, program.output


def test_python_rejects_if_leader_as_a_decorator(bare_rig):
    program = python_program(bare_rig, """
        import functools, xmlrpc.client
        election = Election("job")

        def job(lease):
            pass
        assert election.if_leader(job) is False
        assert election.if_leader(xmlrpc.client.ServerProxy("http://unused.invalid").job) is False

        for other in (lambda function: function), functools.cache:
            try:
                @election.if_leader
                @other
                def decorated(lease):
                    pass
            except TypeError as error:
                print(error)
    """)
    assert program.ended() == 0, program.output
    assert program.output.count("if_leader is not a decorator") == 2
