"""Many jobs do not overload a service, and a hang is contained and reported."""
import itertools
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from fault_proxy import forward
from harness.agent import wait_for
from harness.electctl import Electctl
from job_programs import Slot, checkpoint, last_attempt
from job_scenario import completions, every_language, has_result, inject, is_vacant, listed, owed, sent, with_asyncio
from scenario import SHORT_TERM

thorough = pytest.mark.thorough


@every_language
@pytest.mark.repetition(quick="python")
def test_jobs_wait_for_max_runs_in_order_and_without_a_lease(bare_rig, start):
    agent, proxy, waiting = bare_rig.agent, bare_rig.proxy, ["b", "c", "a"]
    slot, later = owed(agent, "long", "report", *waiting), Slot(3600)
    may_read, has_read = {job: threading.Event() for job in [*waiting, "new", *(f"new-{name}" for name in waiting)]}, set()

    def held(job):
        return [lambda exchange: (may_read[job].wait(240), forward(exchange), has_read.add(job))] * 100

    inject(proxy, {job: {"GET": held(job)} for job in may_read})
    replica = start("a", proxy.url, max_runs=2).add("long", slot.schedule, "obeys").add("report", slot.schedule, "obeys")
    replica.add("new", later.schedule)
    for job in sorted(waiting):
        replica.add(job, slot.schedule).add(f"new-{job}", later.schedule)
    replica.supervise().wait_for(lambda: len(replica.all("started")) == 2, "both slots to be taken")
    for job in waiting:  # a registration is not a run, and takes longer than it takes to queue the job before it
        may_read[job].set()
        wait_for(lambda: job in has_read, f"the check of {job}")
        may_read[f"new-{job}"].set()
        wait_for(lambda: sent(proxy, "DELETE", f"new-{job}"), "the registration")
    assert not any(sent(proxy, "POST", job) for job in waiting)
    replica.send("end report return")
    for job in waiting:
        has_result(agent, "succeeded", 0, 1, job=job)

    with ThreadPoolExecutor() as pool:  # a second run also takes a slot, and waits for one
        first = pool.submit(Electctl(agent).run, "jobs", "run", "report")
        replica.wait_for(lambda: len(replica.times("started")) == 2, "the second run")
        has_read.clear()
        second = pool.submit(Electctl(agent).run, "jobs", "run", "a")
        wait_for(lambda: "a" in has_read, "the check of a")
        may_read["new"].set()
        wait_for(lambda: sent(proxy, "DELETE", "new"), "the registration")
        replica.send("end report return")
    assert first.result()[0] == second.result()[0] == 0
    replica.send("end long return")
    replica.ask("close", "closed")
    assert [run["job"] for run in replica.all("started")[2:]] == [*waiting, "report", "a"]
    assert [run["job"] for run in replica.all("started", "completed") if run["job"] != "long"][-4:] == ["report", "report", "a", "a"]


@thorough
@with_asyncio
def test_a_burst_of_jobs_stays_within_max_runs_and_moves_to_a_free_replica(bare_rig, start):
    agent, jobs = bare_rig.agent, [f"tenant-{n}" for n in range(60)]
    slot = owed(agent, *jobs)
    busy, closing, free = replicas = [start(name, max_runs=5) for name in ("busy", "closing", "free")]
    for replica, job in itertools.product(replicas, jobs):
        replica.add(job, slot.schedule, "return" if replica is free else "gate", attempts=1)
    for replica in busy, closing:
        replica.supervise().wait_for(lambda: len(replica.all("started")) >= 5, "five runs")
    closing.ask("close 0", "closed")
    free.supervise().wait_for(lambda: len(free.all("completed")) == 50, "the other runs")
    busy.send("open")
    completions(replicas)
    assert sorted(run["job"] for replica in replicas for run in replica.all("started")) == sorted(jobs)
    assert [len(replica.all("started")) for replica in replicas] == [5, 5, 50]
    assert max(itertools.accumulate(1 if run["event"] == "started" else -1 for run in free.all("started", "completed"))) <= 5


@thorough
@pytest.mark.timed
@with_asyncio
def test_a_hung_after_run_stops_the_job_only_in_its_own_process(bare_rig, start):
    hung, healthy = start("hung", term=SHORT_TERM, after_run="hang"), start("healthy")
    hung.add("report", "@every 1s").supervise().expect("after_run")
    hung.wait_for(lambda: any("after_run" in line for line in hung.messages), "the error")
    wait_for(lambda: is_vacant(bare_rig.agent), "the resignation")
    hung.send("skew 500")  # it would now be the first to campaign
    healthy.add("report", "@every 1s").supervise().wait_for(lambda: len(healthy.all("completed")) >= 3, "three runs")
    completions([healthy])
    assert len(hung.all("started")) == 1
    hung.send("open")
    hung.wait_for(lambda: len(hung.all("completed")) > 1, "another run")
    times = completions([hung, healthy])
    assert len(times) == len(set(times))


@thorough
@pytest.mark.timed
@with_asyncio
def test_the_list_shows_which_job_ended_the_process(bare_rig, clock, start):
    agent, slot = bare_rig.agent, owed(bare_rig.agent, "hangs", "healthy")
    inject(bare_rig.proxy, {"hangs": {"GET": [lambda exchange: (wait_for(lambda: replica.all("started"), "a run"), forward(exchange))] * 100}})
    replica = start("a", bare_rig.proxy.url, term=24000)  # the result must be stored within the grace period
    replica.add("healthy", slot.schedule, "gate").add("hangs", slot.schedule, "read", timeout=100).supervise()
    assert replica.ended(60) in (70, -signal.SIGKILL) and last_attempt(agent, "hangs") == ("timeout", 124, 1, "a")
    clock.jump(24)
    assert {job: row["last_attempt"]["result"] for job, row in listed(agent).items()} == {"hangs": "timeout", "healthy": "lost"}


@thorough
@pytest.mark.timed
@every_language
def test_close_logs_the_jobs_for_which_it_waits(bare_rig, start):
    slot = owed(bare_rig.agent, "backup", "report")
    replica = start("a").add("backup", slot.schedule, "gate").add("report", slot.schedule, "gate").add("idle", Slot(3600).schedule).supervise()
    replica.wait_for(lambda: len(replica.all("started")) == 2 and checkpoint(bare_rig.agent, "idle"), "the runs and the registration")
    replica.send("close")
    replica.wait_for(lambda: replica.messages, "the message")
    replica.ask("open", "closed")
    (message,) = replica.messages
    assert "backup" in message and "report" in message and "idle" not in message
    has_result(bare_rig.agent, "succeeded", 0, 1)
