"""The parts of Jobs and the watchdog that the shared tests cannot reach through their protocol."""
import pytest

from harness import sdk

PRELUDE = """
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Election, Jobs, Lease } from 'election-agent-client'
const lines = [], log = (line) => lines.push(line), logger = { info() {}, warn: log, error: log }
"""


def run(script):
    """The process must exit by itself."""
    sdk.execute("node", "--input-type=module", "-e", PRELUDE + script, cwd=sdk.library("typescript"), ELECTION_ENDPOINTS="local://")


def test_invalid_arguments_name_their_cause():
    run("""
        const rejects = (call, message) => assert.rejects(async () => call(), { name: 'ConfigError', message })
        await rejects(() => new Jobs({ priority: 0 }), /priority: does not apply to jobs/)
        await rejects(() => new Jobs({ afterRun: 1 }), /afterRun: must be a function/)
        await rejects(() => new Jobs().add('', '@daily', log), /name: must be a string/)
        await rejects(() => new Jobs().add('a', '@daily'), /work: must be a function/)
        await rejects(() => new Jobs().add('a', undefined, log), /invalid schedule for job "a": must be a string/)
        await rejects(() => new Jobs().add('a', '@daily', log, { timezone: 'UTC' }), /unknown option "timezone"/)
        await rejects(() => new Jobs().close({ timeoutMs: NaN }), /timeoutMs: must be 0 or more/)
        await rejects(() => new Lease(1).watchdog('60', assert.fail), /watchdog: must be a positive number/)
    """)


def test_zones_that_only_icu_knows_are_rejected():
    """For ICU, BST is Bangladesh and AST is Alaska. electctl and the other libraries reject these names."""
    run("""
        const add = (zone) => new Jobs().add('a', '@daily', log, { zone })
        for (const zone of ['BST', 'bst', 'AST', 'IST', 'PST', '+02:00']) assert.throws(() => add(zone), /unknown time zone/, zone)
        for (const zone of ['CET', 'EST', 'GB', 'Japan', 'Etc/GMT+2', 'EST5EDT']) add(zone)
    """)


def test_the_countdown_of_a_hold_off_is_logged_once():
    run("""
        const { Monitor } = await import('./node_modules/election-agent-client/dist/monitor.js')
        for (const unit of ['ms', 's']) {  // PostgreSQL and Redis
            const monitor = new Monitor({ log: (level, message, { error }) => log(error) })
            for (const left of [10, 9]) monitor.requestFailed(new Error(`hold-off; retry in ${left} ${unit}`))
        }
        assert.deepEqual(lines, ['hold-off; retry in 10 ms', 'hold-off; retry in 10 s'])
    """)


def test_a_logger_that_rejects_does_not_end_the_process():
    run("""
        const reject = async (line) => { log(line); throw new Error('the log server is down') }
        const jobs = new Jobs({ logger: { info: reject, warn: reject, error: reject }, afterRun: () => jobs.close() })
        jobs.add('report', '@every 1s', () => assert.fail('out of paper'))
        await jobs.run()
        assert.ok(lines.some((line) => line.startsWith('job failed')))
    """)


def test_run_fails_if_its_watchdog_fires_although_the_work_returns():
    run("""
        let calls = 0
        const work = ({ watchdog, signal }) => ++calls === 1 && watchdog(1, () => once(signal, 'abort'))
        await assert.rejects(new Election('work', { logger }).run(work), /watchdog limit of 1 ms/)
        assert.equal(await new Lease(1).watchdog(Infinity, () => 'result'), 'result')
    """)


def test_local_keeps_kinds_apart():
    run("""
        await new Election('work', { kind: 'a', logger }).run((lease) => lease.writeCheckpoint('of a'))
        assert.equal(await new Election('work', { kind: 'b', logger }).run((lease) => lease.readCheckpoint()), undefined)
    """)


def test_a_second_close_shortens_the_timeout_and_ends_run_although_a_job_never_settles():
    run("""
        const jobs = new Jobs({ logger, termMs: 1000 }), shutdown = new AbortController()
        const started = new Promise((resolve) => jobs.add('hangs', '@every 1s', (lease) => new Promise(() => resolve(lease)), { timeoutMs: 1e9 }))
        const running = jobs.run({ signal: shutdown.signal })
        const lease = await started
        shutdown.abort()
        assert.ok(!lease.signal.aborted && jobs.status().running)
        await Promise.all([jobs.close({ timeoutMs: 0 }), running])
        assert.ok(lease.signal.aborted && !jobs.status().running)
        assert.equal(lines.filter((line) => line.startsWith('close timed out')).length, 1)
    """)


def test_after_run_can_await_close():
    run("""
        const jobs = new Jobs({ logger, termMs: 600_000, afterRun: () => jobs.close({ timeoutMs: 60_000 }).then(() => log('closed')) })
        jobs.add('report', '@every 1s', (lease) => lease.signal.addEventListener('abort', () => log('released')))
        await jobs.run()
        assert.deepEqual(lines.slice(-2), ['closed', 'released'])
    """)


@pytest.mark.thorough
def test_released_uses_of_lease_and_the_new_types_compile(tmp_path):
    (tmp_path / "node_modules").symlink_to(sdk.project("typescript") / "node_modules")
    (tmp_path / "main.mts").write_text("""
        import { Jobs, type JobsStatus, type JobWork, Lease } from 'election-agent-client'
        class Expired extends Lease { override readonly isValid = () => false }
        export const leases: Lease[] = [new Expired(1), { fencingToken: 1, isValid: () => true } as Lease]
        export const result: Promise<number> = new Lease(1).watchdog(1, async () => 1)
        const work: JobWork = (lease, at) => lease.fencingToken + at.getTime()
        new Jobs({ termMs: 1000 }).add('report', '@daily', work, { zone: 'UTC', attempts: 1, timeoutMs: 1 })
        export const status: JobsStatus = new Jobs().status()
    """)
    sdk.execute(sdk.TSC, "--noEmit", "--strict", "--skipLibCheck", "--module", "node16", "--target", "es2022", "main.mts", cwd=tmp_path)
