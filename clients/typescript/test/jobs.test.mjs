import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'

import { Election, Jobs, Lease } from 'election-agent-client'
import { test, waitFor } from './support.mjs'

const SCHEDULE = '@every 8784h'
const quiet = { info() {}, warn() {}, error() {} }
const withLease = (options, name, work) =>
  new Election(name, { ...options, logger: quiet }).run(work)
const recordOf = async (options, name = 'report') =>
  JSON.parse(await withLease(options, name, (lease) => lease.readCheckpoint()))

/** Adds a job that has missed a run, so that it starts immediately and only once. */
async function addDue(jobs, options, work, { name = 'report', record, ...rest } = {}) {
  const job = { schedule: SCHEDULE, due_at: '2000-01-01T00:00:00Z' }
  await withLease(options, name, (lease) => lease.writeCheckpoint(JSON.stringify({ ...record, job })))
  jobs.add(name, SCHEDULE, work, rest)
}

/** Resolves to the record after one attempt. */
async function runOnce(options, work, jobsOptions, jobOptions) {
  const jobs = new Jobs({ ...options, ...jobsOptions, afterRun: () => jobs.close() })
  await addDue(jobs, options, work, jobOptions)
  await jobs.run()
  return recordOf(options)
}

test('invalid arguments name their cause', async ({ options }) => {
  const jobs = new Jobs(options)
  for (const [call, message] of [
    [() => new Jobs({ priority: 0 }), /priority: does not apply to jobs/],
    [() => new Jobs({ afterRun: 1 }), /afterRun: must be a function/],
    [() => jobs.add('', '@daily', assert.fail), /name: must be a string/],
    [() => jobs.add('a', '@daily'), /work: must be a function/],
    [() => jobs.add('a', undefined, assert.fail), /invalid schedule for job "a": must be a string/],
    [() => jobs.add('a', '@daily', assert.fail, { timezone: 'UTC' }), /unknown option "timezone"/],
    [() => jobs.close({ timeoutMs: NaN }), /timeoutMs: must be 0 or more/],
    [() => new Lease(1).watchdog('60', assert.fail), /watchdog: must be a positive number/],
  ]) {
    await assert.rejects(async () => call(), { name: 'ConfigError', message })
  }
})

// For ICU, BST is Bangladesh and AST is Alaska. electctl and the other libraries reject these names.
test('zones that only ICU knows are rejected', ({ options }) => {
  const add = (zone) => new Jobs(options).add('a', '@daily', assert.fail, { zone })
  for (const zone of ['BST', 'bst', 'AST', 'IST', 'PST', '+02:00']) {
    assert.throws(() => add(zone), /unknown time zone/, zone)
  }
  for (const zone of ['CET', 'EST', 'GB', 'Japan', 'Etc/GMT+2', 'EST5EDT']) add(zone)
})

test('a logger that rejects does not end the process', async ({ options, lines, logged }) => {
  const reject = async (line) => {
    lines.push(line)
    throw new Error('the log server is down')
  }
  const logger = { info: reject, warn: reject, error: reject }
  await runOnce(options, () => assert.fail('out of paper'), { logger })
  assert.equal(logged('job failed').length, 1)
})

// Each enabled instance slows down every promise of the process.
test('runs share one AsyncLocalStorage until the last one ends', async ({ t, options, own }) => {
  const run = t.mock.method(AsyncLocalStorage.prototype, 'run')
  const disable = t.mock.method(AsyncLocalStorage.prototype, 'disable')
  const jobs = own(new Jobs(options))
  const ends = {}
  for (const name of ['a', 'b']) {
    await addDue(jobs, options, () => new Promise((resolve) => (ends[name] = resolve)), { name })
  }
  jobs.supervise()
  await waitFor(() => ends.a && ends.b)
  assert.equal(new Set(run.mock.calls.map((call) => call.this)).size, 1)
  ends.a()
  await recordOf(options, 'a')
  assert.equal(disable.mock.callCount(), 0)
  ends.b()
  await jobs.close()
  assert.equal(disable.mock.callCount(), 1)
})

test('a second close ends run although a job never settles', async ({ options, logged }) => {
  const [jobs, shutdown] = [new Jobs({ ...options, termMs: 1000 }), new AbortController()]
  let lease
  await addDue(jobs, options, (held) => new Promise(() => (lease = held)), { timeoutMs: 1e9 })
  const running = jobs.run({ signal: shutdown.signal })
  await waitFor(() => lease)
  shutdown.abort()
  assert.ok(!lease.signal.aborted && jobs.status().running)
  await Promise.all([jobs.close({ timeoutMs: 0 }), running])
  assert.ok(lease.signal.aborted && !jobs.status().running)
  assert.equal(logged('close timed out').length, 1)
})

test('afterRun can await close', async ({ options, lines }) => {
  const afterRun = () => jobs.close({ timeoutMs: 60_000 }).then(() => lines.push('closed'))
  const jobs = new Jobs({ ...options, termMs: 600_000, afterRun })
  await addDue(jobs, options, ({ signal }) => (signal.onabort = () => lines.push('released')))
  await jobs.run()
  assert.deepEqual(lines, ['closed', 'released'])
})

test('a blocked event loop keeps the lease', async ({ options, lines }) => {
  const work = (lease) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000)
    assert.ok(lease.isValid())
  }
  assert.equal((await runOnce(options, work, { termMs: 1000 })).job.attempt.result, 'succeeded')
  assert.deepEqual(lines, [])
})
