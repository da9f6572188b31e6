// Prints the resident memory, in bytes, of a process that has 200 runs and has blocked its event loop for longer than a term.
// With the argument "without-worker", the library cannot start its thread, which gives the baseline.
import assert from 'node:assert/strict'
import { syncBuiltinESMExports } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'
import threads from 'node:worker_threads'

const RUNS = 200
const hasWorker = process.argv[2] !== 'without-worker'
if (!hasWorker) {
  threads.Worker = function () {
    throw new Error('disabled for the baseline')
  }
  syncBuiltinESMExports()
}

const { Jobs } = await import('election-agent-client')
const jobs = new Jobs()
const leases = []
for (let n = 0; n < RUNS; n++) jobs.add(`job-${n}`, '@every 2s', (lease) => new Promise(() => leases.push(lease)))
jobs.supervise()
while (leases.length < RUNS) await sleep(100)
await sleep(1000)
Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20_000)
const bytes = process.memoryUsage.rss()
assert.equal(leases.filter((lease) => lease.isValid()).length, hasWorker ? RUNS : 0)
process.stdout.write(String(bytes), () => process.exit())
