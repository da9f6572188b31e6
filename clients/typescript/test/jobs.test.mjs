import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { PassThrough } from 'node:stream'

import { Election, Jobs, Lease } from 'election-agent-client'
import { call } from '../dist/job-call.js'
import { eventParser } from '../dist/job-commands.js'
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
  await withLease(options, name, (lease) =>
    lease.writeCheckpoint(JSON.stringify({ ...record, job })),
  )
  jobs.add(name, SCHEDULE, work, rest)
}

/** Resolves to the record after one attempt. */
async function runOnce(options, work, jobsOptions, jobOptions) {
  const jobs = new Jobs({ ...options, ...jobsOptions, afterRun: () => jobs.close() })
  await addDue(jobs, options, work, jobOptions)
  await jobs.run({ signal: AbortSignal.timeout(60_000) }) // a failure must not hang the process
  return recordOf(options)
}

test('invalid arguments name their cause', async ({ options }) => {
  const jobs = new Jobs(options)
  for (const [action, message] of [
    [() => new Jobs({ priority: 0 }), /priority: does not apply to jobs/],
    [() => new Jobs({ afterRun: 1 }), /afterRun: must be a function/],
    [() => new Jobs({ maxRuns: 0 }), /maxRuns: must be an integer of at least 1, got 0/],
    [() => new Jobs({ errorMessages: 'false' }), /errorMessages: must be a boolean/],
    [() => jobs.add('', '@daily', assert.fail), /name: must be a string/],
    [() => jobs.add('a', '@daily'), /work: must be a function/],
    [() => jobs.add('a', undefined, assert.fail), /invalid schedule for job "a": must be a string/],
    [() => jobs.add('a', '@daily', assert.fail, { timezone: 'UTC' }), /unknown option "timezone"/],
    [() => jobs.put('a', '@daily', assert.fail, { overdueAfterMs: 0 }), /overdueAfterMs: must be/],
    [() => jobs.remove(''), /name: must be a string/],
    [() => jobs.trigger('a', { timeoutMs: -1 }), /timeoutMs: must be 0 or more/],
    [() => jobs.trigger('a'), /there is no job "a"/],
    [() => jobs.close({ timeoutMs: NaN }), /timeoutMs: must be 0 or more/],
    [() => new Lease(1).watchdog('60', assert.fail), /watchdog: must be a positive number/],
  ]) {
    await assert.rejects(async () => action(), { name: 'ConfigError', message })
  }
})

// For ICU, BST is Bangladesh and AST is Alaska. electctl and the other libraries reject both.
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
  assert.equal(new Set(run.mock.calls.map((one) => one.this)).size, 1)
  ends.a()
  await recordOf(options, 'a')
  assert.equal(disable.mock.callCount(), 0)
  ends.b()
  await jobs.close()
  assert.equal(disable.mock.callCount(), 1)
})

test('a second close ends run although a job never settles', async ({ options, logged, own }) => {
  const [jobs, shutdown] = [own(new Jobs({ ...options, termMs: 1000 })), new AbortController()]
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

test('afterRun can await close', async ({ options, lines, own }) => {
  const afterRun = () => jobs.close({ timeoutMs: 60_000 }).then(() => lines.push('closed'))
  const jobs = own(new Jobs({ ...options, termMs: 600_000, afterRun }))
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

test('after a cancellation, only a function that cannot know of it succeeds', async () => {
  for (const [use, expected] of [
    [() => {}, 'succeeded'],
    [({ lastSuccess }) => lastSuccess, 'succeeded'],
    [({ attempt }) => attempt, 'succeeded'],
    [(lease) => lease, 'succeeded'],
    [(lease) => assert.ok(lease instanceof Lease), 'succeeded'],
    [({ fencingToken }) => fencingToken, 'aborted'],
    [({ signal }) => signal, 'aborted'],
    [(lease) => lease.isValid(), 'aborted'],
    [(lease) => lease.remaining(), 'aborted'],
    [(lease) => ({ ...lease }), 'aborted'],
    [() => Promise.reject(undefined), 'aborted'],
  ]) {
    const lease = new Lease(1)
    const ending = call({ work: use }, lease, new Date())
    lease.cancel('lost')
    assert.equal((await ending).result, expected, String(use))
    assert.deepEqual(await call({ work: assert.fail }, lease, new Date()), { result: 'aborted' })
  }
})

test('lastSuccess is the scheduled time of the last success', async ({ options }) => {
  const seen = []
  const times = { invoked_at: '1999-01-01T00:00:00Z', finished_at: '1999-01-01T00:05:00Z' }
  const record = { ...times, host: 'b', candidate: 'b.1' }
  const lastSuccess = new Date(record.invoked_at)
  const work = (lease) => seen.push(lease.lastSuccess)
  await runOnce(options, work)
  await runOnce(options, work, {}, { record })
  work(new Lease(1, { lastSuccess }))
  assert.deepEqual(seen, [undefined, lastSuccess, lastSuccess])
})

test('the record has the type of an error, and its message on request', async ({ options }) => {
  class PaperError extends Error {}
  for (const [error, type, withMessage] of [
    [new TypeError('secret\nsecond line'), 'TypeError', 'TypeError: secret'],
    [new PaperError(), 'PaperError', 'PaperError'],
    [Object.assign(new PaperError('a\0b'), { name: 'error' }), 'PaperError', 'PaperError: a b'],
    [new DOMException('slow', 'TimeoutError'), 'TimeoutError', 'TimeoutError: slow'],
    ['text', 'string', 'string: text'],
    [{ password: 'secret' }, 'object', 'object'],
    [undefined, 'undefined', 'undefined'],
  ]) {
    for (const errorMessages of [undefined, true]) {
      const { attempt } = (await runOnce(options, () => Promise.reject(error), { errorMessages }))
        .job
      assert.deepEqual(
        [attempt.result, attempt.error],
        ['failed', errorMessages ? withMessage : type],
      )
    }
  }
})

test('jobs wait for maxRuns in order and without a lease', async ({ options, own }) => {
  const jobs = own(new Jobs({ ...options, maxRuns: 2 }))
  const ends = {}
  for (const name of 'abcd') {
    await addDue(jobs, options, () => new Promise((resolve) => (ends[name] = resolve)), { name })
  }
  jobs.supervise()
  await waitFor(() => ends.a && ends.b)
  assert.equal((await recordOf(options, 'c')).job.attempt, undefined)
  ends.b()
  await waitFor(() => ends.c)
  await Promise.all([jobs.close(), ends.a(), ends.c()])
  assert.deepEqual(Object.keys(ends), ['a', 'b', 'c'])
})

test('a hung afterRun releases the lease', async ({ options, logged, own }) => {
  let end
  const afterRun = () => new Promise((resolve) => (end = resolve))
  const jobs = own(new Jobs({ ...options, termMs: 500, afterRun }))
  await addDue(jobs, options, () => {})
  jobs.supervise()
  await waitFor(() => end)
  assert.equal((await recordOf(options)).job.attempt.result, 'succeeded')
  assert.equal(logged('after_run has not returned').length, 1)
  end()
})

test('a timeout is stored before the function returns', async ({ options }) => {
  let stored = false
  const work = ({ readCheckpoint }) =>
    waitFor(async () => (stored = (await readCheckpoint()).includes('"result":"timeout"')))
  const { job } = await runOnce(options, work, {}, { timeoutMs: 1 })
  assert.ok(stored)
  assert.deepEqual([job.attempt.result, job.last_failure], ['timeout', undefined])
})

test('commands are found in an event stream, however it is split', () => {
  const data = (action, election, leader) => `data: ${JSON.stringify({ action, election, leader })}`
  const stream = [
    ': keepalive',
    'data: null',
    'data: {"action":',
    data('complete'),
    data('elected', 'a', 'electctl/jobs.1'),
    data('resigned', 'b', 'web.1'),
    data('resigned', 'c', 1),
    data('resigned', 'd', 'electctl/jobs.1'),
    data('expired', 'e', 'electctl/jobs.1'),
    data('resigned', 'f', 'web.trigger.0123456789ab'),
    data('resigned', 'g', 'web.trigger.example.0123456789ab'),
    '',
  ].join('\r\n\r\n')
  for (let size = 1; size <= stream.length; size *= 2) {
    const seen = []
    const parse = eventParser({
      onCommand: (job) => seen.push(job),
      onSnapshot: () => seen.push('*'),
    })
    for (let start = 0; start < stream.length; start += size)
      parse(stream.slice(start, start + size))
    assert.deepEqual(seen, ['*', 'd', 'e', 'f'])
    assert.throws(() => parse('x'.repeat(70_000)), /too large/)
  }
})

test('work that never ran is not a success', async () => {
  const observable = { subscribe: assert.fail }
  for (const [work, expected] of [
    [function* () {}, /returned a generator/],
    [async function* () {}, /returned a generator/],
    [() => observable, /returned an Observable/],
    [async () => observable, /returned an Observable/],
    [() => Object.assign(Promise.resolve(), observable)],
    [() => Object.create({ ...observable, pipe() {} }), /returned an Observable/], // RxJS
    [() => Object.create({ ...observable, forEach() {} }), /returned an Observable/],
    [() => ({ ...observable, dispatch() {}, '@@observable'() {} })], // a Redux store
    [() => Object.create({ ...observable, publish() {} })], // a client for Redis or MQTT
    [() => Object.assign(new PassThrough(), observable)],
    [() => ({ subscribe: true })],
    [() => [1].values()],
    [() => null],
  ]) {
    const { result, thrown } = await call({ work }, new Lease(1), new Date())
    assert.equal(result, expected ? 'failed' : 'succeeded', String(work))
    if (expected) assert.match(thrown.error.message, expected)
  }
})

test('fake timers do not end a lease on local://', async ({ t, options, own }) => {
  const election = own(new Election('scheduler', options))
  const lease = await new Promise((resolve) => election.supervise(resolve))
  const later = performance.now() + 3_600_000
  t.mock.method(performance, 'now', () => later)
  const state = [election.isLeader(), lease.isValid(), lease.remaining()]
  t.mock.restoreAll()
  assert.deepEqual(state, [true, true, 15_000])
  await election.close()
  assert.equal(lease.remaining(), 0)
})
