import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { setImmediate as settle } from 'node:timers/promises'

import { ConfigError, Election } from 'election-agent-client'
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

test('sequence numbers increase whatever the clock does', () => {
  for (const { last, now, next } of table.sequences) assert.equal(sequenceAfter(last, now), next)
})

const outage = new Error('outage')
const merges = [
  // Writes 2 to 4 wait for write 1. `sent` has the values, and `results` the outcome of each call.
  { title: 'a success', responses: [true, true], sent: '14', results: [true, true, true, true] },
  { title: 'a rejection', responses: [true, false], sent: '14', results: [true, false, false, false] },
  { title: 'an error', responses: [true, outage], sent: '14', results: [true, outage, outage, outage] },
  { title: 'no earlier error', responses: [outage, true], sent: '14', results: [outage, true, true, true] },
  { title: 'no time limit', expired: 2, responses: [true, outage, true], sent: '144', results: [true, outage, true, true] },
]

for (const { title, expired, responses, sent, results } of merges) {
  test(`merged writes share ${title}`, async () => {
    let values = ''
    const queue = new WriteQueue(async ({ value }) => {
      const response = responses[(values += value).length - 1]
      await settle()
      if (response === outage) throw outage
      return response
    })
    const add = (sequence) => {
      const signal = sequence === expired ? AbortSignal.abort() : new AbortController().signal
      return queue.add({ value: String(sequence), sequence }, signal).catch((error) => error)
    }
    const first = add(1)
    await settle()
    assert.deepEqual(await Promise.all([first, ...[2, 3, 4].map(add)]), results)
    assert.equal(values, sent)
  })
}

localTest('an invalid value fails only its own call', async ({ options, own }) => {
  const lease = await new Promise((resolve) => own(new Election('work', options)).supervise(resolve))
  const results = await Promise.allSettled(['1', '2', 'x'.repeat(1025), 3].map(lease.writeCheckpoint))
  assert.deepEqual(results.map(({ reason }) => reason?.name), [undefined, undefined, 'ConfigError', 'ConfigError'])
  assert.equal(await lease.readCheckpoint(), '2')
})
