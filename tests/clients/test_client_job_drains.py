"""A drain moves a job whose function hangs. After any other end of its lease, the runner takes the job back."""
import time
from collections.abc import Callable
from typing import Any

import pytest

from fault_proxy import Exchange, forward, replace
from harness.agent import BUILD, wait_for
from job_programs import Replica, last_attempt
from job_scenario import has_result, is_vacant, lease, owed, revoke, sent, with_asyncio
from rig_fixtures import Rig
from scenario import TERM

pytestmark = [with_asyncio, pytest.mark.timed]
Start = Callable[..., Replica]
WORK_MAY_RUN = 75  # the exit status of a step-down whose drain has timed out
RECLAIM_S = 4  # exceeds the agent's pause after a step-down, plus the time between a runner's campaigns


def check_step_down(rig: Rig, start: Callable[[str], Replica]) -> None:
    """Only the runner has the job "solo"."""
    agent, jobs = rig.agent, ("report", "solo")
    slot, runner = owed(agent, *jobs), start("a")
    for job in jobs:
        runner.add(job, slot.schedule, "ignores")
    runner.supervise().wait_for(lambda: len(runner.all("started")) == len(jobs), "the runs to start", 60)
    commands = [rig.spawn(BUILD / "electctl", "elect", "step-down", job, "--drain=1s", "--host", agent.url) for job in jobs]
    assert [command.ended(60) for command in commands] == [WORK_MAY_RUN] * len(jobs)
    time.sleep(RECLAIM_S)
    assert all(is_vacant(agent, job) for job in jobs), "the runner has taken a lease back"

    other = start("b").add("report", slot.schedule).supervise()
    other.wait_for(lambda: last_attempt(agent) == ("succeeded", 0, 2, "b"), "the retry", 60)
    runner.wait_for(lambda: "run was replaced" in runner.output, "the runner to notice the retry")
    runner.send("end solo return")
    has_result(agent, "succeeded", 0, 1, "a", job="solo")
    assert "cannot record" not in runner.output


@pytest.mark.repetition(quick="python")
def test_a_step_down_moves_a_hung_job(bare_rig: Rig, start: Start) -> None:
    check_step_down(bare_rig, lambda name: start(name, term=TERM))


@pytest.mark.thorough
def test_a_step_down_moves_a_hung_job_with_an_exact_name_and_a_standby_agent(bare_rig: Rig, start: Start) -> None:
    standby = bare_rig.new_agent(DEFAULT_STATE="standby").start()
    check_step_down(bare_rig, lambda name: start(name, f"{bare_rig.agent.url},{standby.url}", term=TERM, exact_name=1))


@pytest.mark.thorough
def test_a_step_down_moves_a_hung_job_under_exec(bare_rig: Rig, start: Start) -> None:
    bare_rig.cluster(1)
    prefix = [BUILD / "election-agent", "exec", f"--store={bare_rig.servers[0].url}", "--"]
    check_step_down(bare_rig, lambda name: start(name, "unused", prefix, term=TERM))


def hang_in(rig: Rig, start: Start, *jobs: str) -> dict[str, Any]:
    """Returns the first lease of each job."""
    slot, runner = owed(rig.agent, *jobs), start("a", rig.proxy.url, term=TERM)
    for job in jobs:
        runner.add(job, slot.schedule, "ignores")
    runner.supervise().wait_for(lambda: len(runner.all("started")) == len(jobs), "the runs to start", 60)
    return {job: lease(rig.agent, job) for job in jobs}


def is_taken_back(rig: Rig, job: str, first: Any) -> bool:
    current = lease(rig.agent, job)
    return bool(current and current["leader"].startswith("a.") and current["token"] != first["token"])


@pytest.mark.repetition(quick="python")
def test_a_runner_takes_its_job_back_after_a_handover_without_a_drain(bare_rig: Rig, start: Start) -> None:
    """`jobs pause --cancel` leaves its lease to expire. Another replica resigns when it finds the running attempt."""
    agent, successors = bare_rig.agent, {"canceled": ("electctl/jobs.host.1", TERM), "overtaken": ("b", 600000)}
    leases = hang_in(bare_rig, start, *successors)
    for job, (leader, term) in successors.items():
        assert agent.json("PUT", f"/election/default/{job}", {"leader": leader, "term": term, "token": leases[job]["token"]})[0] == 200
    wait_for(lambda: sent(bare_rig.proxy, "POST", "overtaken") > 2, "the runner to lose campaigns", 60)
    revoke(agent, "overtaken")
    wait_for(lambda: all(is_taken_back(bare_rig, job, first) for job, first in leases.items()), "new leases", 60)


@pytest.mark.repetition(quick="python")
def test_a_runner_takes_its_job_back_from_a_pause_that_has_found_no_record(bare_rig: Rig, start: Start) -> None:
    """The job was registered after the pause had listed the jobs, or the store has lost the record."""
    def hide_jobs(exchange: Exchange) -> None:
        (replace(200, '{"jobs":[]}') if exchange.path.startswith("/jobs") else forward)(exchange)

    options = {"outlasted": ["--drain=1s"], "abandoned": ["--drain=8s", "--wait=3s"]}
    leases = hang_in(bare_rig, start, *options)
    bare_rig.proxy.default = hide_jobs
    pauses = [bare_rig.spawn(BUILD / "electctl", "pause", job, *limits, "--term=6s", "--host", bare_rig.proxy.url, "--", "true")
              for job, limits in options.items()]
    for pause, cause in zip(pauses, ["the lease expired before the leader stopped", "the work has not stopped within --wait"]):
        assert pause.ended(60) != 0 and cause in pause.output, pause.output
    wait_for(lambda: all(is_taken_back(bare_rig, job, first) for job, first in leases.items()), "new leases", 60)
