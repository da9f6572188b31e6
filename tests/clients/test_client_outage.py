"""An outage of the store interrupts the work for no longer than it lasts. Waiting for a lease to expire would fail each test."""
import sys

import pytest

from fault_proxy import forward, replace, unavailable
from harness import sdk
from harness.postgres import Postgres
from harness.program import BUILD, wait_for
from harness.shard_workers import VARIANTS, Group
from scenario import ask, with_asyncio

RETRYING = "request to agent failed; retrying"


def outlast(proxy, method, token=None):
    """Waits for more attempts than the two that follow each other immediately."""
    before = len(proxy.sent(method))
    wait_for(lambda: sum(token in (None, request.body.get("token")) for request in proxy.sent(method)[before:]) >= 3, f"{method} to be repeated")


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_a_checkpoint_and_a_resignation_outlast_an_outage(rig):
    leader = rig.leader(mode="supervise")
    rig.proxy.faults.update(PUT=[unavailable] * 2, GET=[unavailable], DELETE=[unavailable, replace(502, ""), unavailable])
    ask(leader, "write_checkpoint first", "written")
    assert ask(leader, "read_checkpoint", "checkpoint")["value"] == "first"
    rig.keeps_leading(leader)
    leader.logs(RETRYING)
    leader.send("fail")
    assert leader.expect("started")["token"] > leader.token

    rig.proxy.faults["PUT"] = [unavailable]
    ask(leader, "write_checkpoint second", "written")
    assert ask(leader, "read_checkpoint", "checkpoint")["value"] == "second"
    assert "resignation failed" not in leader.output and "ELECTION_ENDPOINTS" not in leader.output


@pytest.mark.repetition(quick="python")
def test_each_outage_is_logged_and_has_its_own_backoff(rig):
    """The client pauses once both endpoints have failed in the same outage."""
    leader = rig.leader(rig.proxy, rig.proxy)
    for outages in 1, 2:
        rig.proxy.faults["PATCH"] = [unavailable] * outages
        rig.keeps_leading(leader)
        leader.logs(RETRYING, outages)
        leader.logs("connection to agent restored", outages)
    failed, succeeded = rig.proxy.sent("PATCH")[-2:]
    assert succeeded.at - failed.at >= 0.09


@pytest.mark.repetition(quick="python")
def test_a_run_ends_after_15_seconds_without_the_store_and_immediately_without_an_agent(rig):
    leader = rig.leader()
    rig.proxy.faults["DELETE"] = [unavailable] * 1000
    leader.send("return")
    leader.logs(RETRYING)
    leader.advance(15000)
    leader.expect("finished")
    assert rig.agent.json("DELETE", rig.PATH, {"leader": rig.lease()["leader"]})[0] == 200

    ask(leader, "run", "started")
    rig.proxy.faults["DELETE"] = [replace(502, "")] * 2
    ask(leader, "return", "finished")
    assert rig.lease(), "the resignation was sent a third time"


@pytest.mark.thorough
@with_asyncio
@pytest.mark.parametrize("ending", ["close", "return", "fail"])
def test_an_ending_election_waits_for_the_store_but_not_for_a_missing_agent(rig, ending):
    for fault, released in (unavailable, True), (replace(502, ""), False):
        leader = rig.leader()
        rig.proxy.faults["DELETE"] = [fault] * 4
        leader.send(ending)
        leader.expect("error" if ending == "fail" else "finished")
        assert (rig.lease() is None) == released
    leader.logs("resignation failed")


@pytest.mark.thorough
@with_asyncio
def test_a_checkpoint_fails_when_the_lease_does_not_survive(rig):
    leader = rig.leader(mode="supervise")
    ask(leader, "job write", "job_started")
    rig.proxy.default = unavailable
    leader.send("release")
    leader.logs(RETRYING)
    leader.advance(510000)  # into the grace period, in less than a term
    assert leader.expect("canceled")["reason"] == "expiring"
    assert leader.expect("error")["type"] in ("unavailable", "closed")  # in Go, the cancellation of the context can come first
    rig.proxy.default = forward
    assert leader.expect("started")["token"] > leader.token


@pytest.mark.repetition(quick="python")
def test_a_checkpoint_that_alone_keeps_failing_gives_up_after_one_term(rig):
    leader = rig.leader(mode="supervise")
    ask(leader, "job write", "job_started")
    rig.proxy.faults["PUT"] = [replace(405, "")] * 1000
    leader.send("release")
    leader.logs(RETRYING)
    for _ in range(4):
        rig.keeps_leading(leader)
    assert leader.expect("error")["type"] == "unavailable"


def test_a_canceled_asyncio_task_stops_repeating_its_checkpoint(bare_rig):
    """A later attempt could replace the value that on_stop writes."""
    code = """if True:
        import asyncio, contextlib, logging
        from election_agent import AsyncElection

        async def work(lease):
            loop, write = asyncio.get_running_loop(), asyncio.create_task(lease.write_checkpoint_async("old"))
            logging.getLogger("election_agent").addFilter(lambda record: loop.call_soon_threadsafe(write.cancel))
            with contextlib.suppress(asyncio.CancelledError):
                await write
            await loop.shutdown_default_executor()

        asyncio.run(AsyncElection("job", term=600).run(work))
    """
    bare_rig.proxy.faults["PUT"] = [unavailable] * 1000
    program = bare_rig.spawn(sys.executable, "-c", code, PYTHONPATH=sdk.library("python"), ELECTION_ENDPOINTS=bare_rig.proxy.url)
    assert program.ended(30) == 0 and RETRYING in program.output, program.output


@pytest.mark.thorough
@pytest.mark.parametrize("variant", VARIANTS)
def test_a_shard_and_a_slot_are_released_after_an_outage(bare_rig, variant):
    proxy = bare_rig.proxy
    with Group([proxy.url], count=2, term=600000, tick=20) as group:
        worker = group.worker(variant).join()
        first = group.balanced(worker)
        proxy.faults["DELETE"] = [unavailable] * 4
        worker.call("fail", 0)
        worker.wait_for(lambda: any(one.token > first[0].token for one in group.tenures() if one.shard == 0), "the shard's work to resume")

        proxy.default = unavailable
        worker.send("close")
        worker.wait_for(lambda: not group.owners(), "the work to stop during the outage")
        outlast(proxy, "DELETE", first[1].token)
        proxy.default = forward
        assert worker.reply() == {}
        assert not bare_rig.agent.json("GET", "/election/default")[1].get("leaders")


@pytest.mark.thorough
@with_asyncio
def test_work_under_exec_resumes_after_each_restart_of_postgresql(rig):
    with Postgres() as database:
        database.start()
        command = [BUILD / "election-agent", "exec", f"--store={database.url()}", "--", *rig.command]
        leader = rig.leader(command=command, endpoints=None, env={"EA_LOG_LEVEL": "error"}, mode="supervise")
        for order, event in ("write_checkpoint first", "written"), ("fail", "started"):
            logged = leader.output.count(RETRYING)
            database.shut_down()
            leader.send(order)
            leader.logs(RETRYING, logged + 1)
            database.start()
            leader.expect(event)
        assert ask(leader, "read_checkpoint", "checkpoint")["value"] == "first"
        leader.close()
