import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'

import { Election, Lease, Shards } from 'election-agent-client'
import { Monitor } from '../dist/monitor.js'
import { test, waitFor } from './support.mjs'

test('elections with one name take turns and share the checkpoint', async (context) => {
  const { options, logged, own } = context
  const [first, second, third] = [1, 2, 3].map(() => own(new Election('work', options)))
  const lease = await new Promise((resolve) => first.supervise(resolve))
  await lease.writeCheckpoint('first')
  const withdrawn = second.run(assert.fail)
  await waitFor(() => logged('waiting for leadership').length === 1)
  assert.equal(await second.ifLeader(assert.fail), false)
  await Promise.all([second.close(), withdrawn])
  assert.equal((await second.leader()).fencingToken, lease.fencingToken)

  const next = third.run(async (held) => [held.fencingToken, await held.readCheckpoint()])
  await waitFor(() => logged('waiting for leadership').length === 2)
  await first.close()
  const [token, checkpoint] = await next
  assert.ok(token > lease.fencingToken)
  assert.equal(checkpoint, 'first')
  assert.deepEqual(logged('failed'), [])
})

test('a retired job record is not a checkpoint', async ({ options, logged, own }) => {
  const table = JSON.parse(readFileSync(new URL('../../testdata/checkpoints.json', import.meta.url)))
  const lease = await new Promise((resolve) => own(new Election('work', options)).supervise(resolve))
  for (const { stored, ignored } of table.reads) {
    const warnings = logged(table.warning).length
    await lease.writeCheckpoint(stored)
    assert.equal(await lease.readCheckpoint(), ignored ? undefined : stored)
    assert.equal(logged(table.warning).length - warnings, Number(ignored))
  }
})

test('one member owns every shard', async ({ options, logged, own }) => {
  const unusable = { bearer: 'two words', bearerFile: '/nonexistent', caFile: '/nonexistent' }
  let previous = [0, 0, 0, 0]
  for (const method of ['run', 'supervise']) {
    const shards = own(new Shards('tenants', 4, { ...options, ...unusable, metadata: 'web:80' }))
    const tokens = []
    const running = shards[method]((shard, { fencingToken, signal }) => {
      tokens[shard] = fencingToken
      return once(signal, 'abort')
    })
    await waitFor(() => tokens.filter(Boolean).length === 4)
    assert.deepEqual(shards.held(), [0, 1, 2, 3])
    assert.ok(tokens.every((token, shard) => token > previous[shard]))
    const status = shards.status()
    assert.ok(status.running && status.leading && status.lastContact && !status.lastError)
    const owner = await shards.owner(3)
    assert.deepEqual([owner.fencingToken, owner.metadata], [tokens[3], 'web:80'])
    await Promise.all([shards.close(), running])
    assert.equal(await shards.owner(3), undefined)
    previous = tokens
  }
  assert.deepEqual(logged('failed'), [])
})

test('local:// is never a fallback, and keeps the size limit', async ({ options }) => {
  for (const [invalid, message] of [
    [{ endpoints: 'agent.invalid,local://' }, /must be the only endpoint/],
    [
      { endpoints: ' local:// ,agent.invalid', caFile: '/nonexistent' },
      /must be the only endpoint/,
    ],
    [{ endpoints: 'local://name' }, /or local:\/\/, got "local:\/\/name"/],
  ]) {
    assert.throws(() => new Election('work', invalid), { name: 'ConfigError', message })
  }
  const large = { ...options, endpoints: ' local://,', metadata: 'x'.repeat(1025) }
  await assert.rejects(new Election('work', large).run(assert.fail), {
    name: 'ConfigError',
    message: /metadata: must be between 0 and 1024 bytes, got 1025/,
  })
})

test('local:// keeps kinds apart', async ({ options }) => {
  await new Election('work', options).run((lease) => lease.writeCheckpoint('mine'))
  const other = new Election('work', { ...options, kind: 'other' })
  assert.equal(await other.run((lease) => lease.readCheckpoint()), undefined)
})

test('run fails if its watchdog fires, although the work returns', async ({ options }) => {
  let calls = 0
  const work = ({ watchdog, signal }) => ++calls === 1 && watchdog(1, () => once(signal, 'abort'))
  await assert.rejects(new Election('work', options).run(work), /watchdog limit of 1 ms/)
  assert.equal(await new Lease(1).watchdog(Infinity, () => 'result'), 'result')
})

test('the countdown of a hold-off is logged once', () => {
  for (const unit of ['ms', 's']) {
    const errors = []
    const monitor = new Monitor({ log: (level, message, { error }) => errors.push(error) })
    for (const left of [10, 9]) monitor.requestFailed(new Error(`retry in ${left} ${unit}`))
    assert.deepEqual(errors, [`retry in 10 ${unit}`])
  }
})
