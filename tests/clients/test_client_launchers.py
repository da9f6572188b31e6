"""Services that `election-agent exec` starts through a launcher, which exits before they do."""
import contextlib
import os
import signal

import pytest

from harness import sdk
from harness.agent import wait_for
from harness.postgres import Postgres
from harness.replicas import LEASES, STARTUP_S, Replicas, service

pytestmark = [pytest.mark.thorough, pytest.mark.timed]

SCRIPT = ["sh", "-c", '"$@" & wait', "sh"]
LONG_TERM_S = 600  # waiting for such a lease to expire fails the test

# Works on after the cancellation, until the file "finish" exists.
SLOW_JOB = """
import { existsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { Election } from 'election-agent-client'

const shutdown = new AbortController()
process.on('SIGTERM', () => shutdown.abort())
console.log('started')
await new Election('scheduler', { termMs: Number(process.env.TERM_MS) }).run(async (lease) => {
  while (!lease.signal.aborted || !existsSync('finish')) {
    console.log(`work scheduler ${lease.fencingToken} ${process.pid} ${process.hrtime.bigint()}`)
    await sleep(100)
  }
}, { signal: shutdown.signal })
"""


@contextlib.contextmanager
def launched(directory, command, **variables):
    with Postgres() as database, Replicas(directory, command, database.start().url(), **variables) as replicas:
        yield replicas


def stop_launcher(replica):
    replica.signal(signal.SIGTERM)
    replica.process.wait(60)


def agent_ends(replica):
    wait_for(lambda: not replica.helpers(), "the agent and its supervisor to exit", STARTUP_S)


def restart_and_abandon(directory, command):
    with launched(directory, [*SCRIPT, *command]) as replicas:
        stopped = replicas.add(LONG_TERM_S).serves()
        replicas.all_work_runs()
        orphan = replicas.add(4).serves()
        stop_launcher(stopped)
        os.killpg(stopped.pid, signal.SIGTERM)
        stopped.has_exited()
        assert stopped.agent_log == "" and "resignation failed" not in stopped.output
        assert replicas.all_work_runs().replica is orphan

        last = replicas.add(LONG_TERM_S).serves()
        stop_launcher(orphan)
        agent_ends(orphan)
        wait_for(lambda: all(last.ticks and replicas.next_tick(name).replica is last for name in LEASES), "the last replica to do all work")
        assert orphan.get() == "0"  # it is alive, and has no agent
        assert replicas.overlaps() == []


def test_a_stopped_service_resigns_and_an_orphan_stops_leading(tmp_path, language):
    restart_and_abandon(tmp_path, service(language))


def test_a_job_that_outlasts_npm_by_a_term_keeps_its_lease(tmp_path):
    (tmp_path / "node_modules").symlink_to(sdk.library("typescript") / "node_modules")
    (tmp_path / "package.json").write_text('{"scripts": {"start": "node main.mjs"}}')
    (tmp_path / "main.mjs").write_text(SLOW_JOB)
    with launched(tmp_path, ["npm", "start"], npm_config_update_notifier="false", npm_config_cache=tmp_path / "cache") as replicas:
        first = replicas.add(5)
        token = replicas.next_tick().token
        second = replicas.add(5)
        second.wait_for(lambda: "started" in second.log, "the second replica", STARTUP_S)
        first.signal(signal.SIGTERM)
        os.killpg(first.pid, signal.SIGTERM)
        wait_for(lambda: "work continues after the command has exited" in first.agent_log, "a renewal one term later", STARTUP_S)
        assert replicas.next_tick().token == token and second.ticks == []

        (tmp_path / "finish").touch()
        first.has_exited()
        assert replicas.next_tick().replica is second and "resignation failed" not in first.output
        assert replicas.overlaps() == []
