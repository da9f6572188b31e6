import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { runInNewContext } from 'node:vm'

import { DRAIN, Drain } from '../dist/drain.js'
import { DRAIN_SOURCE } from '../dist/renewal-worker.js'
import { decode } from '../dist/reply.js'

const file = new URL('../../testdata/drains.json', import.meta.url)
const { elections, cases } = JSON.parse(readFileSync(file, 'utf8'))
const thread = runInNewContext(`${DRAIN_SOURCE}; ({ afterRejection, afterRead })`)

for (const [title, { steps, state }] of Object.entries(cases)) {
  test(`${title}: the drain is ${state}`, () => {
    const drain = new Drain()
    for (const step of steps) {
      const text = JSON.stringify(elections[step])
      if (text) drain.read(decode('', 'GET', { status: 200, text }, ''), 'a', 7)
      else if (step === 'renewed') drain.renewed()
      else drain.rejected(step)
    }
    assert.equal(drain.state, DRAIN[state.toUpperCase()])
  })

  test(`${title}: in the renewal thread, the drain is ${state}`, () => {
    let drain = DRAIN.NONE
    for (const step of steps) {
      if (elections[step]) drain = thread.afterRead(drain, elections[step], { leader: 'a', token: 7 })
      else drain = step === 'renewed' ? DRAIN.NONE : thread.afterRejection(drain, step)
    }
    assert.equal(drain, DRAIN[state.toUpperCase()])
  })
}
