"""Under `exec`, a run keeps its job while its process is busy or stopped. tests/unit/api/service/test_keeper.c has the agent's rules."""
import contextlib
import os
import pathlib
import re
import signal
import sys
import time

import pytest

from harness import sdk
from harness.agent import BUILD, wait_for
from harness.electctl import Electctl
from harness.postgres import PgBouncer, Postgres
from harness.redis import Server
from job_scenario import completions, has_checked, has_result, lease, owed, with_asyncio
from job_stalls import RECOVERED, STALLED, PrivateAgent
from scenario import SHORT_TERM, TERM
from test_client_jobs import on_store

pytestmark = pytest.mark.timed
thorough = pytest.mark.thorough
in_python = pytest.mark.parametrize("language", ["python"])

# The first worker that runs the job blocks its event loop until the file "go-on" exists.
CLUSTER = """
import cluster from 'node:cluster'
import { execSync } from 'node:child_process'
import { writeSync } from 'node:fs'
import { Jobs } from 'election-agent-client'

if (cluster.isPrimary) {
  cluster.fork()
  cluster.fork()
} else {
  const jobs = new Jobs({ termMs: Number(process.env.TERM_MS) })
  jobs.add('report', process.env.SCHEDULE, (lease) => {
    writeSync(1, `started in ${process.pid}\\n`)
    execSync('until [ -e go-on ]; do sleep 0.1; done')
    writeSync(1, `valid: ${lease.isValid()}\\n`)
  })
  jobs.supervise()
}
"""
# The report returns in time. Other code then blocks the event loop before the result is sent.
BLOCKED_AFTER_RETURN = """
import { execSync } from 'node:child_process'
import { Jobs } from 'election-agent-client'

const { promise: returned, resolve } = Promise.withResolvers()
const jobs = new Jobs({ termMs: Number(process.env.TERM_MS) })
jobs.add('report', '@every 1s', () => resolve(), { timeoutMs: 2000 })
jobs.supervise()
await returned
for (let i = 0; i < 20; i++) await 0
execSync('echo blocked; until [ -e go-on ]; do sleep 0.1; done', { stdio: 'inherit' })
"""
# The first worker is terminated during its run.
WORKERS = """
import { Worker, isMainThread, parentPort } from 'node:worker_threads'
import { Jobs } from 'election-agent-client'

const start = () => new Worker(new URL(import.meta.url))
if (isMainThread) {
  const first = start().on('message', async () => {
    await first.terminate()
    start().on('message', () => console.log('retried'))
  })
} else {
  const jobs = new Jobs({ termMs: Number(process.env.TERM_MS) })
  jobs.add('report', '@every 1s', () => new Promise(() => parentPort.postMessage('started')))
  jobs.supervise()
}
"""
# Changing the user has the same effect on /proc, but only root can do that.
NOT_DUMPABLE = """
import ctypes, sys, time, election_agent

def hide():
    ctypes.CDLL(None).prctl(4, 0, 0, 0, 0)

def report(lease, at):
    hide()
    print("ran", flush=True)
    if sys.argv[1] == "run":
        time.sleep(600)

if sys.argv[1] == "startup":
    hide()
jobs = election_agent.Jobs()
jobs.add("report", "@every 1s", report)
jobs.run()
"""


def on_redis(rig, servers=1):
    """Returns the option for a store that `rig.agent` also uses."""
    started = [Server(rig.directory / f"redis-{i}").start() for i in range(servers)]
    rig.servers += started
    url = ",".join(server.url for server in started)
    rig.agent = rig.new_agent(DRIVER=None, STORE=url).start()
    return f"--store={url}"


@pytest.fixture
def database(bare_rig):
    with Postgres() as server:
        bare_rig.agent = bare_rig.new_agent(DRIVER=None, STORE=server.start().url()).start()
        yield server
        bare_rig.agent.stop()


def stopped_runner(rig, start, *store, action="gate", **job):
    """Returns a replica that is stopped during its run, its agent, and a second replica."""
    slot, agent = owed(rig.agent), PrivateAgent(*store)
    runner, other = start("a", "unused", agent.prefix, term=TERM), start("b", "unused", PrivateAgent(*store).prefix, term=TERM)
    other.add("report", slot.schedule)
    runner.add("report", slot.schedule, action, **job).supervise().expect("started")
    runner.pause()
    has_checked(other.supervise())
    return runner, agent, other


def succeeds_once(rig, runner, other):
    runner.go_on()
    runner.send("open")
    has_result(rig.agent, "succeeded", 0, 1, "a")
    assert len(completions([runner, other])) == 1 and not other.all("started")


def keeps_its_first_lease(rig, start, *store):
    runner, agent, other = stopped_runner(rig, start, *store)
    first = lease(rig.agent)["token"]
    agent.renews_for_a_term()
    runner.wait_for(lambda: re.search(rf"{STALLED}.*report.*{runner.pid}", runner.output), "the report of the stall")
    assert lease(rig.agent)["token"] == first
    runner.go_on()
    runner.wait_for(lambda: RECOVERED in runner.output, "the library to renew again")
    succeeds_once(rig, runner, other)
    assert runner.output.count(STALLED) == 1 and "stepping down" not in runner.output and STALLED not in other.output


@with_asyncio
@pytest.mark.repetition(quick="python")
def test_a_stopped_runner_keeps_its_job_and_is_not_canceled(bare_rig, start):
    keeps_its_first_lease(bare_rig, start, on_redis(bare_rig))


@thorough
@in_python
def test_a_stopped_runner_keeps_its_job_on_a_redis_quorum(bare_rig, start):
    keeps_its_first_lease(bare_rig, start, on_redis(bare_rig, servers=3))


@thorough
@in_python
def test_a_stopped_runner_keeps_its_job_behind_pgbouncer(bare_rig, start, database):
    with PgBouncer(database, pool_mode="transaction") as pooler:
        keeps_its_first_lease(bare_rig, start, f"--store={pooler.start().url()}")


@thorough
@in_python
def test_a_stopped_runner_keeps_its_job_on_kubernetes(bare_rig, start):
    with contextlib.ExitStack() as stack:
        bare_rig.agent = on_store(bare_rig, stack, "kubernetes")
        keeps_its_first_lease(bare_rig, start, "--driver=kubernetes", "--kube.in_cluster=false", f"--kube.config={bare_rig.directory}/kubeconfig")


def agent_pid(port):
    """Of the two processes of `exec` that have this admin port among their arguments, the one that is not the supervisor."""
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "comm").read_text() == "election-agent\n" and f"--admin.port={port}\0" in (process / "cmdline").read_text():
                return int(process.name)
    raise AssertionError("the agent is not running")


@thorough
@with_asyncio
def test_a_stopped_runner_keeps_its_job_through_an_agent_crash_and_an_outage(bare_rig, start, database):
    runner, agent, other = stopped_runner(bare_rig, start, f"--store={database.url()}", action="unaware")
    first = lease(bare_rig.agent)["token"]
    os.kill(agent_pid(agent.port), signal.SIGKILL)
    runner.wait_for(lambda: "the election agent died" in runner.output, "the report of the crash")
    agent.renews_for_a_term()
    assert lease(bare_rig.agent)["token"] == first

    database.shut_down()
    time.sleep(TERM / 1000 + 1)  # the lease must expire
    database.start()
    agent.renews_for_a_term()
    assert lease(bare_rig.agent)["token"] != first and lease(bare_rig.agent)["leader"].startswith("a.")
    succeeds_once(bare_rig, runner, other)


@thorough
@in_python
def test_a_pause_does_not_start_its_command_beside_a_stopped_runner(bare_rig, start, tmp_path):
    runner, _, other = stopped_runner(bare_rig, start, on_redis(bare_rig))
    migrated = tmp_path / "migrated"
    assert Electctl(bare_rig.agent).run("pause", "--all", f"--wait={2 * TERM}ms", "--", "touch", migrated)[0] == 73
    assert not migrated.exists()
    succeeds_once(bare_rig, runner, other)


@thorough
@with_asyncio
def test_a_stopped_runner_loses_its_job_at_the_timeout(bare_rig, start):
    runner, _, other = stopped_runner(bare_rig, start, on_redis(bare_rig), timeout=TERM)
    other.wait_for(lambda: other.all("completed"), "the retry", 60)
    assert "stalled job has exceeded its timeout" in runner.output


@thorough
@in_python
def test_a_killed_runner_loses_its_job(bare_rig, start):
    runner, agent, other = stopped_runner(bare_rig, start, on_redis(bare_rig))
    wait_for(agent.renewals, "the agent to renew the lease", 30)
    runner.kill()
    has_result(bare_rig.agent, "running", 0, 1, "a")
    other.wait_for(lambda: other.all("completed"), "the retry", 60)


@thorough
@with_asyncio
def test_a_runner_that_is_stopped_after_its_result_does_not_block_the_job(bare_rig, start):
    store, slot = on_redis(bare_rig), owed(bare_rig.agent)
    runner, other = (start(name, "unused", PrivateAgent(store).prefix, term=TERM, after_run="hang") for name in "ab")
    other.add("report", slot.schedule)
    runner.add("report", slot.schedule, "fail").supervise().expect("after_run")
    has_result(bare_rig.agent, "failed", 1, 1, "a")
    runner.pause()
    other.supervise().wait_for(lambda: other.all("completed"), "the retry", 20)


@thorough
@in_python
def test_a_stopped_leader_is_still_replaced(bare_rig, start):
    store = on_redis(bare_rig)
    leader, other = (start(name, "unused", PrivateAgent(store).prefix, term=SHORT_TERM) for name in "ab")
    leader.ask("lead", "leading")
    leader.pause()
    other.ask("lead", "leading")


@thorough
@with_asyncio
def test_a_healthy_run_needs_no_renewal_by_the_agent(bare_rig, start):
    store = on_redis(bare_rig)
    slot, agent = owed(bare_rig.agent), PrivateAgent(store)
    runner = start("a", "unused", agent.prefix, term=30000)  # the agent would act after 2 s of delay
    runner.add("report", slot.schedule, "gate").supervise().expect("started")
    for _ in range(2):
        wait_for(lambda: int(lease(bare_rig.agent)["expires_in"]) < 25000, "the lease to age", 30)
        wait_for(lambda: int(lease(bare_rig.agent)["expires_in"]) > 25000, "a renewal", 30)
    assert agent.renewals() == 0 and "exec:" not in runner.output


def write_module(directory, source):
    (directory / "node_modules").symlink_to(sdk.library("typescript") / "node_modules")
    (directory / "main.mjs").write_text(source)


@thorough
def test_a_node_job_that_has_returned_in_time_is_kept_beyond_its_timeout(bare_rig, tmp_path):
    write_module(tmp_path, BLOCKED_AFTER_RETURN)
    agent = PrivateAgent("--store=memory")
    service = bare_rig.spawn(*agent.prefix, "node", "main.mjs", TERM_MS=TERM)
    service.wait_for(lambda: "blocked" in service.log, "the event loop to block", 60)
    agent.renews_for_a_term()
    assert "timeout" not in service.output


@thorough
@pytest.mark.parametrize("runtime", ["node", "bun"])
def test_a_terminated_worker_thread_loses_its_job(bare_rig, tmp_path, runtime):
    write_module(tmp_path, WORKERS)
    command = sdk.javascript_runtime("bun") if runtime == "bun" else ["node"]
    service = bare_rig.spawn(*PrivateAgent("--store=memory").prefix, *command, "main.mjs", TERM_MS=TERM)
    service.wait_for(lambda: "retried" in service.log, "another worker to run the job", 20)


@thorough
@pytest.mark.parametrize("store", ["memory", "embedded"])
def test_a_blocked_worker_of_a_node_cluster_keeps_its_job(bare_rig, tmp_path, store):
    write_module(tmp_path, CLUSTER)
    agent = PrivateAgent()
    service = bare_rig.spawn(*agent.prefix, "node", "main.mjs", TERM_MS=TERM, SCHEDULE="@every 2s", EA_DRIVER=store, EA_EMBEDDED_PATH=tmp_path / "db")
    worker = service.wait_for(lambda: re.search(r"started in (\d+)", service.output), "a run", 60)[1]
    agent.renews_for_a_term()
    service.wait_for(lambda: re.search(rf"{STALLED}.*{worker}", service.output), "the report of the stall")
    assert service.output.count("started in") == 1

    os.kill(int(worker), signal.SIGKILL)  # its shell and the primary live on
    service.wait_for(lambda: service.output.count("started in") == 2, "the other worker to run the job", 60)
    agent.renews_for_a_term()
    (tmp_path / "go-on").touch()
    assert service.wait_for(lambda: re.search(r"valid: (\w+)", service.output), "the run to end")[1] == "true"


@pytest.mark.parametrize("hidden_from, runs", [("startup", 2), ("run", 1)])
def test_a_process_that_the_agent_cannot_inspect_runs_its_jobs_and_is_reported_once(bare_rig, hidden_from, runs):
    as_in_a_container = ["setpriv", "--bounding-set=-sys_ptrace"] if os.getuid() == 0 else []
    service = bare_rig.spawn(*as_in_a_container, BUILD / "election-agent", "exec", "--store=memory", "--", sys.executable, "-c", NOT_DUMPABLE, hidden_from,
                             PYTHONPATH=sdk.library("python"))
    service.wait_for(lambda: service.log.count("ran") >= runs and "cannot watch a job's process" in service.output, "the runs and the warning", 20)
    [warning] = [line for line in service.log if line != "ran"]
    assert "another user than the agent" in warning
