// Runs the job "report" once, beside `others` that wait for it. Its argument has the options, as JSON.
//
// The job prints "blocked", and blocks the event loop from its first statement until the command `return` on stdin. The command `renewal`
// waits for a renewal of the lease, and `term` waits for a term. `sleep` does so without blocking. Each is printed when it is done. The
// last line is a report.
import assert from 'node:assert/strict'
import { readFileSync, readSync, writeSync } from 'node:fs'
import { setImmediate as yieldOnce, setTimeout as sleep } from 'node:timers/promises'

import { Election, Jobs } from 'election-agent-client'

const SCHEDULE = '@every 8784h'
const { others = 0, timeoutMs, pki, pinned, unaware, reading, ...options } = JSON.parse(process.argv[2])
const report = { valid: true, starts: 0, successes: 0, threads: 0, messages: [] }
const print = (line) => writeSync(1, `${line}\n`)
const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
const log = (line) => report.messages.push(line)
let liveThreads = 0

if (pki) {
  const [ca, cert, key] = ['ca.crt', 'worker.crt', 'worker.key'].map((file) => readFileSync(`${pki}/${file}`))
  options.tls = { ca, cert, key, ...(pinned && { checkServerIdentity() {} }) }
}
process.on('worker', (worker) => {
  report.threads++
  liveThreads++
  worker.on('exit', () => liveThreads--)
})

function readLine() {
  let line = ''
  for (const byte = Buffer.alloc(1); readSync(0, byte) > 0; line += byte) {
    if (String(byte) === '\n') return line
  }
  return 'return'
}

async function obeyCommands(lease) {
  print('blocked')
  for (let command; (command = readLine()) !== 'return'; print(command)) {
    if (command === 'term') block(options.termMs)
    if (command === 'sleep') await sleep(options.termMs)
    if (command !== 'renewal') continue
    const deadline = () => performance.now() + lease.remaining()
    for (const first = deadline(); lease.isValid() && deadline() < first + options.termMs / 3; ) block(20)
  }
}

async function blockDuringRequest(lease) {
  const read = lease.readCheckpoint()
  await yieldOnce() // until the library has started the request
  await obeyCommands(lease)
  await read
}

async function waitFor(condition) {
  for (let tries = 0; !condition(); await sleep(10)) assert.ok(tries++ < 5000, `timed out waiting for ${condition}`)
}

/** Starts jobs that have missed a run. */
async function supervise(names, work) {
  const record = JSON.stringify({ job: { schedule: SCHEDULE, due_at: '2000-01-01T00:00:00Z' } })
  const jobs = new Jobs({ ...options, logger: { info: log, warn: log, error: log } })
  const run = async (lease) => {
    report.starts++
    await work(lease)
    if (!unaware && !lease.isValid()) report.valid = false
  }
  for (const name of names) {
    await new Election(name, options).run((lease) => lease.writeCheckpoint(record))
    jobs.add(name, SCHEDULE, run, { timeoutMs })
  }
  jobs.supervise()
  return jobs
}

async function main() {
  const names = Array.from({ length: others }, (_, index) => `other-${index}`)
  const allStarted = () => waitFor(() => report.starts > others)
  const waiting = await supervise(names, allStarted)
  await waitFor(() => report.starts === others)
  const blocking = await supervise(['report'], reading ? blockDuringRequest : obeyCommands)
  await allStarted()
  await waitFor(() => liveThreads === 0)
  await Promise.all([waiting.close(), blocking.close()])
  for (const name of ['report', ...names]) {
    const { attempt } = JSON.parse(await new Election(name, options).run((lease) => lease.readCheckpoint())).job
    if (attempt.result === 'succeeded') report.successes++
  }
  print(JSON.stringify(report))
}

main()
