"""A lease reads and writes the checkpoint of its election."""
import sys
import threading

import pytest

from fault_proxy import forward, hang, replace
from harness import sdk
from harness.electctl import Electctl
from harness.program import wait_for
from scenario import ask, with_asyncio

CHECKPOINT = "/elections/default/job/checkpoint"


def read(adapter):
    return ask(adapter, "read_checkpoint", "checkpoint")["value"]


@with_asyncio
def test_a_successor_resumes_and_the_former_leader_cannot_write(rig):
    leader = rig.leader(rig.proxy, rig.proxy, mode="supervise", on_stop="wait", name="worker", exact_name=1)
    assert not read(leader)
    assert ask(leader, "write_checkpoint " + "x" * 1025, "error")["type"] == "config"
    rejection = replace(400, '{"code":"INVALID","message":"value: rejected"}')
    rig.proxy.faults["PUT"] = [rejection, replace(502, "")] * 100  # a rejection is not retried because another endpoint is down
    assert ask(leader, "write_checkpoint x", "error")["type"] == "config"
    rig.proxy.faults.clear()
    ask(leader, "write_checkpoint offset=1", "written")
    ask(leader, "close 0", "on_stop")
    ask(leader, "write_checkpoint offset=é", "written")  # while it is stopping
    leader.send("release")

    successor = rig.leader(name="worker", exact_name=1)  # only the fencing token tells them apart
    assert read(successor) == "offset=é"
    assert ask(leader, "write_checkpoint stale", "error")["type"] == "lost"
    assert rig.agent.json("GET", CHECKPOINT)[1] == {"value": "offset=é"}


@with_asyncio
def test_a_write_that_arrives_late_does_not_replace_a_later_one(rig):
    leader = rig.leader(rig.proxy, rig.proxy)
    rig.proxy.faults["PUT"] = [replace(504, "")]
    ask(leader, "write_checkpoint first", "written")
    ask(leader, "write_checkpoint second", "written")
    late, retry, _ = rig.proxy.sent("PUT")
    assert late.body == retry.body
    assert rig.agent.json("PUT", CHECKPOINT, late.body) == (200, {})
    assert read(leader) == "second"


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_a_rejected_checkpoint_cancels_the_lease_and_is_not_a_failure(rig, language):
    leader = rig.leader(mode="supervise")
    ask(leader, "job write", "job_started")
    assert rig.agent.json("DELETE", rig.PATH, {"leader": rig.lease()["leader"]})[0] == 200
    leader.send("release")
    assert leader.expect("canceled")["reason"] == "lost"
    assert leader.expect("error")["type"] == "lost" if language == "go" else leader.expect("job_done")["ran"]
    leader.expect("started")
    assert ask(leader, "status")["consecutive_failures"] == 0 and rig.agent.json("GET", CHECKPOINT)[0] == 404


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_a_silent_checkpoint_call_ends_with_its_lease(rig):
    """Waiting for each endpoint would fail the test. The term is 600 s, and the grace period 100 s."""
    leader = rig.leader(*[rig.proxy] * 30, mode="supervise")
    ask(leader, "job write", "job_started")
    rig.proxy.faults.update(PUT=[hang] * 100, GET=[hang] * 100, PATCH=[hang] * 100)
    leader.send("release")
    wait_for(lambda: rig.proxy.sent("PUT"), "the write")
    leader.advance(500000)
    assert leader.expect("error")["type"] in ("unavailable", "closed")  # in Go, the cancellation of the context can come first


@pytest.mark.repetition(quick="python")
def test_a_silent_checkpoint_call_is_limited_after_the_lease_has_expired(rig):
    leader = rig.leader(*[rig.proxy] * 30, mode="supervise", on_stop="wait")
    rig.proxy.faults.update(PUT=[hang] * 100, GET=[hang] * 1000)
    leader.advance(600000)
    for command in "write_checkpoint last", "read_checkpoint":
        assert ask(leader, command, "error")["type"] == "unavailable"
    leader.send("release")


@pytest.mark.thorough
def test_checkpoints_fail_over_and_an_outage_is_not_an_empty_checkpoint(rig):
    leader = rig.leader(endpoints=f"{rig.proxy.url},{rig.proxy.url}/")
    rig.proxy.faults["PUT"] = [replace(200, "<html>")]
    ask(leader, "write_checkpoint first", "written")
    rig.proxy.faults["GET"] = [replace(502, "")]
    assert read(leader) == "first"
    rig.proxy.faults.update(GET=[replace(404, "no such backend")] * 2, PUT=[replace(404, "no such backend")] * 2)
    ask(leader, "write_checkpoint second", "written")
    assert read(leader) == "second"
    rig.keeps_leading(leader)


BURSTS = {
    "python": [sys.executable, "-Bc", """
import asyncio
from election_agent import AsyncElection
async def work(lease):
    await asyncio.gather(*(lease.write_checkpoint_async(str(offset)) for offset in range(1, 501)))
asyncio.run(AsyncElection("job").run(work))"""],
    "typescript": ["node", "-e", """
new (require('election-agent-client').Election)('job').run((lease) =>
  Promise.all(Array.from({ length: 500 }, (_, i) => lease.writeCheckpoint(String(i + 1)))))"""],
}


@pytest.mark.parametrize("runtime", BURSTS)
def test_concurrent_writes_are_merged_and_the_last_wins(bare_rig, runtime):
    bare_rig.proxy.faults["PUT"] = [replace(502, "")]
    program = bare_rig.spawn(*BURSTS[runtime], cwd=sdk.library(runtime), ELECTION_ENDPOINTS=bare_rig.proxy.url)
    assert program.ended(60) == 0, program.output
    assert {request.body["value"] for request in bare_rig.proxy.sent("PUT")} <= {"1", "500"}
    assert bare_rig.agent.json("GET", CHECKPOINT)[1] == {"value": "500"}


# The work starts a write, and two more once the file SENT exists. It awaits none of them.
UNAWAITED = {
    "python": [sys.executable, "-Bc", """
import asyncio, os, sys
from election_agent import AsyncElection, AsyncShards
writes = []
async def work(*arguments):
    write = lambda value: writes.append(asyncio.create_task(arguments[-1].write_checkpoint_async(value)))
    write("1")
    while not os.path.exists(os.environ["SENT"]):
        await asyncio.sleep(0.01)
    write("2")
    write("3")
async def main():
    await (AsyncShards("job", 1) if sys.argv[1] == "shards" else AsyncElection("job")).run(work)
    await asyncio.gather(*writes)
asyncio.run(main())"""],
    "typescript": ["node", "-e", """
const { Election, Shards } = require('election-agent-client')
const runner = process.argv[1] === 'shards' ? new Shards('job', 1) : new Election('job')
runner.run(async (...args) => {
  const { writeCheckpoint } = args.at(-1)
  writeCheckpoint('1')
  while (!fs.existsSync(process.env.SENT)) await require('timers/promises').setTimeout(10)
  writeCheckpoint('2')
  writeCheckpoint('3')
})"""],
}


@pytest.mark.parametrize("runtime", UNAWAITED)
@pytest.mark.parametrize("runner", ["election", "shards"])
def test_the_last_write_passes_a_hung_one_and_precedes_the_resignation(bare_rig, tmp_path, runtime, runner):
    proxy, resigned = bare_rig.proxy, threading.Event()

    def first(exchange):
        (tmp_path / "sent").touch()
        hang(exchange)

    def later(exchange):
        resigned.wait(0.3)  # gives a resignation the time to overtake the write
        forward(exchange)

    def resignation(exchange):
        forward(exchange)
        resigned.set()

    proxy.faults.update(PUT=[first, later, later], DELETE=[resignation])
    program = bare_rig.spawn(*UNAWAITED[runtime], runner, cwd=sdk.library(runtime), ELECTION_ENDPOINTS=proxy.url, SENT=str(tmp_path / "sent"))
    assert program.ended(60) == 0, program.output
    hung, *others = proxy.sent("PUT")
    assert "1" not in [request.body["value"] for request in others]
    assert bare_rig.agent.json("GET", hung.path)[1] == {"value": "3"}


# The work leaves a write pending, and returns when its lease is canceled.
ABANDONS_A_WRITE = {
    "python": [sys.executable, "-Bc", """
import asyncio
from election_agent import AsyncElection
writes = []
async def work(lease):
    writes.append(asyncio.create_task(lease.write_checkpoint_async("1")))
    await asyncio.Future()
asyncio.run(AsyncElection("job", term=3).run(work))"""],
    "typescript": ["node", "-e", """
const { Election } = require('election-agent-client')
new Election('job', { termMs: 3000 }).run(async (lease) => {
  lease.writeCheckpoint('1').catch(() => {})
  await events.once(lease.signal, 'abort')
})"""],
}


@pytest.mark.timed
@pytest.mark.parametrize("runtime", ABANDONS_A_WRITE)
def test_a_hung_write_does_not_fail_a_short_drain(bare_rig, runtime):
    bare_rig.proxy.faults.update(PUT=[hang] * 9)
    bare_rig.spawn(*ABANDONS_A_WRITE[runtime], cwd=sdk.library(runtime), ELECTION_ENDPOINTS=bare_rig.proxy.url)
    wait_for(lambda: bare_rig.proxy.sent("PUT"), "the write")
    code, _, err = Electctl(bare_rig.agent).run("pause", "job", "--drain=3s", "--", "true")
    assert code == 0, err


WRITES_AFTER_THE_WORK = """
import asyncio, itertools
from election_agent import AsyncElection
writers = []
async def write_forever(lease):
    for number in itertools.count():
        await lease.write_checkpoint_async(str(number))
async def work(lease):
    writers.extend(asyncio.create_task(write_forever(lease)) for _ in range(4))
    await lease.write_checkpoint_async("last")
async def main():
    await AsyncElection("job").run(work)
    print({str(error) for error in await asyncio.gather(*writers, return_exceptions=True)})
asyncio.run(main())"""


def test_tasks_that_outlive_the_work_cannot_delay_the_resignation(bare_rig):
    program = bare_rig.spawn(sys.executable, "-Bc", WRITES_AFTER_THE_WORK, cwd=sdk.library("python"), ELECTION_ENDPOINTS=bare_rig.proxy.url)
    assert program.ended(60) == 0, program.output
    assert "the lease has ended" in program.output, program.output
