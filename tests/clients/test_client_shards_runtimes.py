"""The ways in which a language's runtime can end Shards. Each must leave the group and release every shard."""
import signal
import sys

import pytest

from harness import sdk
from harness.program import BUILD, wait_for

pytestmark = pytest.mark.thorough

PYTHON = """
import asyncio, multiprocessing, os, sys
from election_agent import AsyncShards, Shards

shards = Shards("orders", 3, term=600)

def work(shard, lease):
    os.write(1, b"working\\n")
    lease.wait()

async def async_work(shard, lease):
    os.write(1, b"working\\n")
    try:
        await asyncio.Event().wait()
    finally:
        await asyncio.sleep(0.05)
        os.write(1, b"cleaned up\\n")

async def supervise():
    AsyncShards("orders", 3, term=600).supervise(async_work)
    await asyncio.Event().wait()

def when_all_are_held(action):
    def run(shard, lease):
        while shard == 0 and len(shards.held()) < 3 and not lease.wait(0.01):
            pass
        if shard == 0:
            action()
        lease.wait()
    return run

def fork():
    child = multiprocessing.get_context("fork").Process(target=lambda: print("child holds", shards.held()))
    child.start()
    child.join()
    print("parent holds", shards.held())
    shards.close()
"""
GO = """
package main

import (
	"context"

	"election-agent.example/clients/go/election"
)

func main() {
	shards, _ := election.NewShards("orders", 3, election.Options{Term: 600e9})
	_ = shards.Run(context.Background(), func(ctx context.Context, shard int, _ *election.Lease) error {
		if len(shards.Held()) == 3 {
			panic("on purpose")
		}
		<-ctx.Done()
		return nil
	})
}
"""
JAVA = """
public class ShardExit {
  public static void main(String[] args) throws Exception {
    var shards = electionagent.client.Shards.builder("orders", 3).term(java.time.Duration.ofMinutes(10)).build();
    Runtime.getRuntime().addShutdownHook(new Thread(shards::close));
    shards.run((shard, lease) -> {
      if (shards.held().size() == 3) {
        System.exit(7);
      }
      Thread.sleep(Long.MAX_VALUE);
    });
  }
}
"""


def python(rig, statement):
    return rig.spawn("env", "--default-signal=INT", sys.executable, "-c", PYTHON + statement, PYTHONPATH=sdk.library("python"),
                     ELECTION_ENDPOINTS=rig.agent.url)


def assert_released(rig):
    """These programs end within milliseconds of joining, when an Assign in flight can take the slot again. So only its history is checked."""
    for shard in range(3):
        assert rig.agent.json("GET", f"/election/default/orders.{shard}-of-3")[0] == 404
    wait_for(lambda: "resigned" in [event["action"] for event in rig.agent.json("GET", "/elections/default/orders.member-0")[1]["events"]], "the departure")


@pytest.mark.parametrize("statement", ["shards.run(work)", "asyncio.run(AsyncShards('orders', 3, term=600).run(async_work))", "asyncio.run(supervise())"],
                         ids=["threads", "async-run", "async-supervise"])
def test_ctrl_c_in_python(bare_rig, statement):
    program = python(bare_rig, statement)
    wait_for(lambda: program.output.count("working") == 3, "all shards to run")
    program.signal(signal.SIGINT)
    assert program.ended(60) == -signal.SIGINT and "work failed" not in program.output, program.output
    assert program.output.count("cleaned up") == 3 * ("asyncio" in statement)
    assert_released(bare_rig)


@pytest.mark.parametrize("action, status, output", [("lambda: sys.exit(7)", 7, ""), ("fork", 0, "child holds []\nparent holds [0, 1, 2]\n")], ids=["exit", "fork"])
def test_python_work_can_exit_fork_and_close(bare_rig, action, status, output):
    program = python(bare_rig, f"shards.run(when_all_are_held({action}))")
    assert (program.ended(60), program.output) == (status, output)
    assert_released(bare_rig)


def test_python_threads_share_one_tick_and_all_notice_a_suspend(bare_rig):
    program = python(bare_rig, """
import threading, time
from election_agent import Lease

suspended, reads, clock_gettime = 0, [], time.clock_gettime
time.clock_gettime = lambda clock: reads.append(threading.current_thread()) or clock_gettime(clock) + suspended
leases = [Lease(1) for _ in range(20)]
threads = [threading.Thread(target=lease.wait, args=[600], daemon=True) for lease in leases]
for thread in threads:
    thread.start()
    while thread not in reads:
        time.sleep(0.001)
while len(set(reads)) != 1:  # until a whole second passes in which only one thread reads the clock
    reads.clear()
    time.sleep(1)
leases[threads.index(reads[0])].cancel()  # another thread must take over the tick
reads[0].join()
suspended = 600
for thread in threads:
    thread.join(40)  # without the tick, a thread sleeps for 60 s
    assert not thread.is_alive()
""")
    assert program.ended(60) == 0, program.output


@pytest.mark.parametrize("language, name, text, status", [("go", "panic.go", GO, 2), ("java", "ShardExit.java", JAVA, 7)], ids=["go", "java"])
def test_a_panic_or_exit_in_the_work(bare_rig, language, name, text, status):
    source = BUILD / "shard-examples" / name  # a fixed path, so that the build is cached
    source.parent.mkdir(exist_ok=True)
    source.write_text(text)
    program = bare_rig.spawn(*sdk.program(language, source), ELECTION_ENDPOINTS=bare_rig.agent.url)
    assert program.ended(60) == status, program.output
    assert language == "java" or "panic: on purpose" in program.output
    assert_released(bare_rig)
