// Holds a lease in each way that the library offers. lease_holders.py describes the interface.
import { existsSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'

import { Election, Jobs, Shards } from 'election-agent-client'

const { NAME, EXACT_NAME, TERM_MS, PRIORITY, SCHEDULE, FAILING_LOGGER } = process.env
const report = (event, holder) => console.log(`${Date.now() * 1000} ${event} ${holder}`)

function log(line) {
  if (FAILING_LOGGER) throw new Error('the logger has failed')
  console.log(line)
}

async function save(holder, lease, value) {
  if (holder !== 'job') await lease.writeCheckpoint(value).then(() => report(value, holder), () => {})
}

async function work(holder, lease) {
  report('start', holder)
  while (await sleep(1000, true, { signal: lease.signal }).catch(() => false)) await save(holder, lease, 'progress')
  report('over', holder)
  await save(holder, lease, 'saved')
}

async function stop(holder) {
  while (!existsSync(holder)) await sleep(50)
  report('stopped', holder)
}

const workAndStop = (holder) => (lease) => work(holder, lease).then(() => stop(holder))

const options = { name: NAME, exactName: Boolean(EXACT_NAME), termMs: Number(TERM_MS), logger: { info: log, warn: log, error: log } }
const graceMs = options.termMs / 3
const elections = ['run', 'supervise', 'if_leader'].map((name) => new Election(name, { ...options, graceMs, priority: Number(PRIORITY) }))
const [running, supervised, guarded] = elections
const shards = new Shards('shard', 1, { ...options, graceMs })
const jobs = new Jobs(options)
const canceled = new AbortController()

running.run(workAndStop('run'), { signal: canceled.signal }).then(() => report('returned', 'run'))
supervised.supervise((lease) => work('supervise', lease), () => stop('supervise'))
guarded.supervise()
shards.supervise((_, lease) => work('shard', lease), () => stop('shard'))
jobs.add('job', SCHEDULE, workAndStop('job'))
jobs.supervise()

createInterface({ input: process.stdin }).on('close', () => process.exit()).on('line', async (command) => {
  if (command === 'cancel') return canceled.abort()
  await Promise.all([...elections, shards, jobs].map((one) => one.close({ timeoutMs: one === jobs ? 1 : 600000 })))
  report('closed', 'all')
})
while (await sleep(100, true)) await guarded.ifLeader(workAndStop('if_leader'))
