import assert from 'node:assert/strict'
import os from 'node:os'
import { test as base } from 'node:test'

import { Cadence, groupsByKey } from '../dist/cadence.js'
import { resolveOptions } from '../dist/options.js'
import { decode } from '../dist/reply.js'
import { startPreciseStopwatch } from '../dist/timing.js'

const PERIOD_MS = 4750

/** Defines a test with stopped clocks. `start` returns leases that have been renewed twice. */
function test(title, body) {
  base(title, (t) => {
    const clock = { monotonic: 0, boot: 0 }
    t.mock.method(performance, 'now', () => clock.monotonic)
    t.mock.method(os, 'uptime', () => clock.boot / 1000)
    t.mock.method(Date, 'now', () => clock.boot)
    const started = []
    const start = (count, endpoints = 'http://a,http://b', termMs = 15_000) => {
      const config = resolveOptions('job', { endpoints, termMs })
      const leases = Array.from({ length: count }, () => new Cadence(config))
      started.push(...leases)
      renew([...leases, ...leases])
      return leases
    }
    try {
      body({ start, clock })
    } finally {
      for (const lease of started) lease.close()
    }
    assert.equal(groupsByKey.size, 0)
  })
}

function renew(leases) {
  for (const lease of leases) lease.plan(0, true)
}

function rejection(status, text = '') {
  try {
    decode('http://a', 'PATCH', { status, text }, '')
  } catch (error) {
    return error
  }
  assert.fail('the response was accepted')
}

function groupSizes(leases) {
  const sizes = new Map()
  for (const { intervalMs } of leases) sizes.set(intervalMs, (sizes.get(intervalMs) ?? 0) + 1)
  return [...sizes.values()].sort((a, b) => a - b)
}

const waits = (leases) => [...new Set(leases.map((lease) => lease.batchWaitMs))]
const repeat = (count, value) => new Array(count).fill(value)

function assertIntervals(leases, minMs, maxMs) {
  for (const { intervalMs: ms } of leases) assert.ok(ms >= minMs && ms <= maxMs, `${ms} ms`)
}

test('the first renewal does not wait', () => {
  const lease = new Cadence(resolveOptions('job', { endpoints: 'http://a' }))
  assert.equal(lease.batchWaitMs, 0)
  assertIntervals([lease], 4500, 4950)
})

test('a single lease waits, but is never early', ({ start }) => {
  const leases = start(1)
  assert.deepEqual(waits(leases), [250])
  assertIntervals(leases, 4500, PERIOD_MS)
})

test('groups have at most 24 members', ({ start }) => {
  const leases = start(50)
  assert.deepEqual(groupSizes(leases), [2, 24, 24])
  assert.deepEqual(waits(leases), [250])
  assertIntervals(leases, 0, PERIOD_MS)
})

test('a new lease takes a free place', ({ start }) => {
  const leases = start(25)
  leases.splice(1, 1)[0].close()
  assert.deepEqual(groupSizes([...leases, ...start(1)]), [1, 24])
})

test('only leases with the same endpoints and term share a group', ({ start }) => {
  const same = [...start(2), ...start(3, 'http://b,http://a')]
  const others = [...start(2, 'http://a'), ...start(4, undefined, 30_000)]
  assert.deepEqual(groupSizes([...same, ...others]), [2, 4, 5])
})

test('short terms and local elections form no groups', ({ start }) => {
  const leases = [...start(3, undefined, 4900), ...start(3, 'local://')]
  assert.deepEqual(groupSizes(leases), repeat(6, 1))
  assert.deepEqual(waits(leases), [0])
})

test('long terms wait but form no groups', ({ start }) => {
  const leases = start(3, undefined, 81_000)
  assert.deepEqual(groupSizes(leases), repeat(3, 1))
  assert.deepEqual(waits(leases), [250])
  assert.deepEqual(groupSizes(start(3, undefined, 80_000)), [3])
})

test('more leases than the groups can hold do not wait', ({ start }) => {
  const leases = start(385)
  assert.deepEqual(waits(leases), [0])
  leases.pop().close()
  renew(leases)
  assert.deepEqual(groupSizes(leases), repeat(16, 24))
})

for (const [count, status, text, dissolves, isQuiet] of [
  [24, 429, '{"code":"EXHAUSTED"}', true, true],
  [24, 429, '<html>', true, true],
  [24, 503, '<html>', true, false],
  [24, 503, '{"code":"LEAVING"}', false, false],
  [24, 502, '<html>', false, false],
  [24, 412, '{"code":"UNAVAILABLE"}', false, false],
  [1, 429, '{"code":"EXHAUSTED"}', false, false],
  [1, 503, '<html>', false, false],
]) {
  const result = dissolves ? 'dissolves' : 'keeps'
  test(`status ${status} with body ${text} ${result} a group of ${count}`, ({ start }) => {
    const leases = start(count)
    assert.equal(leases[0].failed(rejection(status, text)), isQuiet)
    renew(leases)
    assert.deepEqual(groupSizes(leases), dissolves ? repeat(count, 1) : [count])
    assert.deepEqual(waits([...leases, ...start(1)]), [dissolves ? 0 : 250])
  })
}

test('a group at a shared agent grows slowly, and ends at a limit', ({ clock }) => {
  const config = resolveOptions('job', { endpoints: 'http://shared' })
  const leases = Array.from({ length: 6 }, () => new Cadence(config))
  const renewAll = (burst) => {
    clock.monotonic = burst * PERIOD_MS + 250
    for (const lease of leases) lease.plan(burst * PERIOD_MS, false)
  }
  renewAll(-7)
  renewAll(0)
  renewAll(1)
  assert.deepEqual(groupSizes(leases), [1, 1, 1, 3])
  for (const burst of [2, 3, 4]) {
    renewAll(burst)
    assert.deepEqual(waits(leases), [250])
    leases[1].report(burst * PERIOD_MS, true)
    clock.monotonic += 250
    leases[5].report(burst * PERIOD_MS, true) // an applicant
  }
  renewAll(5)
  assert.deepEqual(waits(leases), [0])
  for (const lease of leases) lease.close()
})

test('former members renew early once', ({ start }) => {
  const leases = start(48)
  leases[0].failed(rejection(429))
  renew(leases)
  assert.ok(leases.some((lease) => lease.intervalMs < PERIOD_MS / 2))
  renew(leases)
  assertIntervals(leases, 4500, 4950)
})

test('a rate limit is reported a term after the groups have ended', ({ start, clock }) => {
  const [lease] = start(2)
  assert.ok(lease.failed(rejection(429)))
  clock.monotonic += 14_900
  assert.ok(lease.failed(rejection(429)))
  clock.monotonic += 200
  assert.ok(!lease.failed(rejection(429)))
})

test("a member's stopwatch ignores a step of the boot clock, but not a suspend", ({ clock }) => {
  const elapsed = startPreciseStopwatch()
  Object.assign(clock, { monotonic: 1, boot: 10 })
  assert.equal(elapsed(), 1)
  clock.boot = 6000
  assert.equal(elapsed(), 5990)
})
