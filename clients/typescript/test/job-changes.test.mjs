import assert from 'node:assert/strict'
import { setImmediate as settle, setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

import { Jobs, Lease } from 'election-agent-client'
import { Client } from '../dist/client.js'
import { Job } from '../dist/job.js'
import { Timer } from '../dist/job-timer.js'
import { callLocal } from '../dist/local.js'
import { TimeQueue } from '../dist/time-queue.js'
import { test, waitFor } from './support.mjs'

const SCHEDULE = '@every 8784h'

/** Takes no lease, and does not hide a retired record as a lease's `readCheckpoint` does. */
async function recordOf({ kind }, name) {
  const config = { path: `/elections/${kind}/${name}/checkpoint`, log() {} }
  return JSON.parse((await callLocal(config, 'GET', {})).value).job
}

test('a lease has the number of the attempt', async ({ options, own }) => {
  assert.deepEqual([new Lease(1).attempt, new Lease(1, { attempt: 7 }).attempt], [1, 7])
  const [jobs, seen] = [own(new Jobs(options)), []]
  jobs.supervise()
  jobs.add('a', SCHEDULE, ({ attempt }) => assert.equal(seen.push(attempt), 2))
  await jobs.trigger('a')
  await waitFor(() => seen.length === 2)
  assert.deepEqual(seen, [1, 2])
})

test('runs never overlap while many tasks change the jobs', async ({ options, own }) => {
  const jobs = own(new Jobs({ ...options, maxRuns: 2 }))
  const [names, running, overlaps] = [[...'abc'], new Set(), []]
  let runs = 0
  const put = (name, hours) =>
    jobs.put(name, `@every ${hours}h`, async () => {
      if (running.has(name)) overlaps.push(name)
      running.add(name)
      jobs.remove(name)
      put(name, 8784)
      for (let turns = 0; turns < 20; turns++) await settle()
      running.delete(name)
      runs++
    })
  async function edit(name) {
    for (let round = 0; runs < 10; round++) {
      if (round % 5 === 4) jobs.remove(name)
      put(name, 8780 + (round % 3))
      await jobs.trigger(name, { timeoutMs: Infinity })
      await sleep(20)
    }
  }
  jobs.supervise()
  await Promise.all([...names, ...names, ...names].map(edit))
  names.forEach((name) => jobs.remove(name))
  await jobs.close()
  assert.deepEqual([overlaps, [...running]], [[], []])
})

test('a retirement does not wait for a slot', async ({ options, own, t }) => {
  const jobs = own(new Jobs({ ...options, maxRuns: 1 }))
  const waits = t.mock.method(Timer.prototype, 'stopCounting')
  let end
  jobs.add('busy', SCHEDULE, () => new Promise((resolve) => (end = resolve)))
  jobs.supervise()
  await jobs.trigger('busy')
  await waitFor(() => end)
  jobs.add('waits', SCHEDULE, assert.fail)
  await jobs.trigger('waits')
  await waitFor(() => waits.mock.calls.some((call) => call.arguments[0].name === 'waits'))
  jobs.remove('waits')
  await waitFor(async () => (await recordOf(options, 'waits')).forgotten)
  end()
})

test('a removed job is freed after its last check', async ({ options, own, t }) => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc')
  // A mock would keep the receiver and the stack of each call.
  const [{ remove }, { close }, references] = [Job.prototype, Client.prototype, []]
  const closed = new WeakSet()
  let isClientClosed
  Job.prototype.remove = function () {
    const { client } = this
    isClientClosed = () => closed.has(client)
    references.push(new WeakRef(this))
    remove.call(this)
  }
  Client.prototype.close = function () {
    closed.add(this)
    close.call(this)
  }
  t.after(() => [(Job.prototype.remove = remove), (Client.prototype.close = close)])

  const jobs = own(new Jobs(options))
  let hasRun = false
  jobs.add('a', SCHEDULE, () => (hasRun = true))
  jobs.supervise()
  await jobs.trigger('a')
  await waitFor(() => hasRun)
  jobs.remove('a')
  const { now } = Date
  Date.now = () => now() + 301_000
  t.after(() => (Date.now = now))
  await waitFor(() => (collect(), !references[0].deref()))
  assert.ok(isClientClosed())
  assert.deepEqual(jobs.status(), { running: true, storeReached: true, jobs: {} })
})

test('the signal ends a trigger that waits for a run', async ({ options, own }) => {
  const [jobs, caller] = [own(new Jobs(options)), new AbortController()]
  let end
  jobs.add('a', SCHEDULE, () => new Promise((resolve) => (end = resolve)))
  jobs.supervise()
  await jobs.trigger('a')
  await waitFor(() => end)
  const waiting = jobs.trigger('a', { timeoutMs: Infinity, signal: caller.signal })
  setTimeout(() => caller.abort(new RangeError()), 50)
  await assert.rejects(waiting, RangeError)
  end()
  await jobs.close()
  assert.equal((await recordOf(options, 'a')).requested_at, undefined)
})

test('the timer limits its checks, and visits only the jobs that have changed', async ({ t }) => {
  let clock = 0
  t.mock.method(performance, 'now', () => clock)
  const [closed, ends, visited] = [new AbortController(), new Map(), new Set()]
  const all = Array.from({ length: 1200 }, (_, name) => ({
    msUntilCheck: () => (visited.add(name), ends.has(name) ? 60_000 : 0),
    check: () => new Promise((resolve) => ends.set(name, resolve)),
  }))
  const timer = new Timer(new Map(all.entries()), closed.signal, assert.fail)
  all.forEach((job) => timer.wake(job))
  const finished = timer.run()
  t.after(() => (closed.abort(), ends.forEach((end) => end()), finished))
  assert.equal(ends.size, 512)
  visited.clear()
  timer.stopCounting(all[0])
  ends.get(1)()
  await waitFor(() => ends.size === 514)
  assert.deepEqual([...visited], [1])
  clock += 1000
  timer.wake(all[1])
  await waitFor(() => ends.size === 1026)
})

test('the job with the nearest next time is checked first', async () => {
  const [closed, checked] = [new AbortController(), []]
  const all = [86_400, 3600, 60, 1].map((seconds) => ({
    definition: { rules: { schedule: { next: (now) => now + seconds } } },
    msUntilCheck: () => 0,
    check: async () => checked.push(seconds),
  }))
  const timer = new Timer(new Map(all.entries()), closed.signal, assert.fail)
  all.forEach((job) => timer.wake(job))
  const finished = timer.run()
  closed.abort()
  await finished
  assert.deepEqual(checked, [1, 60, 86_400, 3600])
})

test('a time queue stays in order', () => {
  const [queue, times] = [new TimeQueue(), new Map()]
  for (let step = 0, random = 1; step < 5000; step++) {
    random = (random * 48_271) % (2 ** 31 - 1)
    const item = random % 101
    for (const one of [queue, times]) one[step % 3 ? 'set' : 'delete'](item, random)
    assert.equal(queue.next, Math.min(...times.values()))
  }
  const sorted = [...times.keys()].sort((a, b) => times.get(a) - times.get(b))
  assert.deepEqual([...queue.takeUntil(times.get(sorted[9]))], sorted.slice(0, 10))
  assert.deepEqual([...queue.takeUntil(Infinity)], sorted.slice(10))
})
