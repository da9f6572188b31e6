import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { setImmediate as settle } from 'node:timers/promises'

import { ConfigError, Election, Lease } from 'election-agent-client'
import { sequenceAfter } from '../dist/checkpoint.js'
import { requireCheckpoint } from '../dist/limits.js'
import { WriteQueue } from '../dist/write-queue.js'
import { test as localTest } from './support.mjs'

const table = JSON.parse(readFileSync(new URL('../../testdata/checkpoints.json', import.meta.url)))

test('a value is checked before it is sent', () => {
  for (const { text, times, cut, local, error } of table.writes) {
    const check = () => requireCheckpoint(text.repeat(times).slice(0, cut ? -1 : undefined), local)
    if (error) assert.throws(check, (e) => e instanceof ConfigError && e.message.includes(error))
    else check()
  }
})

test('a constructed lease rejects what an agent would', async () => {
  for (const { text, times, cut, error } of table.writes.filter(({ local }) => !local)) {
    const [lease, value] = [new Lease(1), text.repeat(times).slice(0, cut ? -1 : undefined)]
    const write = lease.writeCheckpoint(value)
    if (error) await assert.rejects(write, (e) => e instanceof ConfigError && e.message.includes(error))
    else await write
    assert.equal(await lease.readCheckpoint(), error ? undefined : value)
  }
})

test('sequence numbers increase whatever the clock does', () => {
  for (const { last, now, next } of table.sequences) assert.equal(sequenceAfter(last, now), next)
})

for (const { title, steps, sent, aborted, results } of table.queues) {
  test(`concurrent writes: ${title}`, async ({ mock }) => {
    const timers = new Set()
    mock.method(globalThis, 'setTimeout', (fire) => timers.add(fire) && fire)
    mock.method(globalThis, 'clearTimeout', (fire) => timers.delete(fire))
    const [requests, limits, outcomes] = [{}, {}, {}]
    let isCanceled = false
    const send = ({ sequence }, signal) =>
      new Promise((resolve, reject) => (requests[sequence] = { signal, resolve, reject }))
    const queue = new WriteQueue(send, () => isCanceled)
    const actions = {
      write(n) {
        outcomes[n] = '?'
        limits[n] = new AbortController()
        queue.add({ value: '', sequence: n }, limits[n].signal).then(() => (outcomes[n] = '+'), () => (outcomes[n] = '-'))
      },
      store: (n) => requests[n].resolve(true),
      fail: (n) => requests[n].reject(new Error('outage')),
      expire: (n) => limits[n].abort(),
      wait: () => [...timers].forEach((fire) => timers.delete(fire) && fire()),
      cancel: () => (isCanceled = true),
    }
    for (const [, action, n] of steps.matchAll(/([a-z]+)(\d?)/g)) {
      actions[action](Number(n))
      await settle()
    }
    assert.equal(Object.keys(requests).join(''), sent)
    assert.equal(Object.keys(requests).filter((n) => requests[n].signal.aborted).join(''), aborted)
    assert.equal(Object.values(outcomes).join(''), results)
    assert.equal(Boolean(queue.pending()), results.includes('?'))
  })
}

localTest('an invalid value fails only its own call', async ({ options, own }) => {
  const lease = await new Promise((resolve) => own(new Election('work', options)).supervise(resolve))
  const results = await Promise.allSettled(['1', '2', 'x'.repeat(1025), 3].map(lease.writeCheckpoint))
  assert.deepEqual(results.map(({ reason }) => reason?.name), [undefined, undefined, 'ConfigError', 'ConfigError'])
  assert.equal(await lease.readCheckpoint(), '2')
})
