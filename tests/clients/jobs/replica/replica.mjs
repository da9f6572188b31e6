// A service with jobs, in JavaScript. job_programs.py has the protocol.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, openSync, read, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'

import { AuthError, ConfigError, Election, ElectionError, Jobs, Lease, UnavailableError } from 'election-agent-client'

const options = Object.fromEntries(process.argv.slice(2).map((argument) => argument.split('=')))
const realNow = Date.now
Date.now = () => realNow() + Number(options.skew ?? 0)
const steps = []
const endings = new Map() // by job
let opened = false
let logFails = false

const emit = (event, fields) => writeSync(1, `${JSON.stringify({ event, ...fields })}\n`)
const numberOrDefault = (text) => Number(text) || undefined

function log(message) {
  if (logFails) throw new Error('the log is broken')
  writeSync(2, `${message}\n`)
}

function openSilentFifo() {
  const directory = mkdtempSync(`${tmpdir()}/fifo`)
  execFileSync('mkfifo', [`${directory}/fifo`], { timeout: 60_000 })
  const descriptor = openSync(`${directory}/fifo`, 'r+')
  rmSync(directory, { recursive: true })
  return descriptor
}

async function perform(action, lease) {
  if (action === 'fail') throw new Error('out of paper')
  if (action === 'panic') throw 'out of paper'
  if (action === 'close') await jobs.close()
  if (action === 'checkpoint') await assert.rejects(lease.writeCheckpoint('mine'), ConfigError)
  if (action === 'write') await lease.writeCheckpoint('mine')
  if (action === 'leave') {
    jobs.remove('report')
    jobs.add('successor', '@every 1s', jobFunction('successor', 'return'))
  }
  if (action === 'deaf') lease.signal.addEventListener('abort', () => emit('canceled'))
  while (!opened && (action === 'deaf' || (action === 'gate' && lease.isValid()))) await sleep(20)
  if (action === 'read' || action === 'block_log') {
    logFails = action === 'block_log'
    process.on('exit', () => assert.fail('the exit handler was called'))
    await promisify(read)(openSilentFifo(), Buffer.alloc(1), 0, 1, null)
  }
}

async function awaitEnd(job, at, mayContinue) {
  while (!endings.has(job) && mayContinue()) await sleep(50)
  const ending = endings.get(job)
  endings.delete(job)
  emit(ending === 'return' ? 'completed' : 'stopped', { job, at })
  if (ending === 'fail') throw new Error('out of paper')
  return ending === 'defer' ? (function* () {})() : undefined
}

async function afterRun() {
  emit('after_run')
  if (options.after_run === 'fail') throw new Error('cannot clean up')
  while (options.after_run === 'hang' && !opened) await sleep(20)
}

async function step(lease, limit, action) {
  const { watchdog, isValid } = lease
  emit('stepping')
  await watchdog(Number(limit), () => perform(action, lease))
  emit('stepped', { valid: isValid() })
}

async function work(lease) {
  emit('leading', { token: lease.fencingToken })
  while (lease.isValid()) await (steps.length > 0 ? step(lease, ...steps.shift()) : sleep(20))
}

const shared = { name: options.name, termMs: Number(options.term), exactName: 'exact_name' in options, logger: { info: log, warn: log, error: log } }
const jobs = new Jobs({ afterRun, maxRuns: numberOrDefault(options.max_runs), errorMessages: 'error_messages' in options, ...shared })
const election = new Election('work', { graceMs: numberOrDefault(options.grace), ...shared })

function jobFunction(job, action) {
  return async (lease, scheduledAt) => {
    const at = scheduledAt.getTime() / 1000
    const token = action === 'unaware' || action === 'ignores' ? null : lease.fencingToken
    emit('started', { job, at, token, last_success: lease.lastSuccess ? lease.lastSuccess / 1000 : null, attempt: lease.attempt, action })
    if (action === 'obeys' || action === 'ignores') return awaitEnd(job, at, () => action === 'ignores' || lease.isValid())
    const unchecked = action === 'unaware' || action === 'fenced'
    while (unchecked && !opened) await sleep(20)
    await perform(action, lease)
    if (unchecked || lease.isValid()) emit('completed', { job, at })
  }
}

function define(method, job, action, attempts, timeout, ...schedule) {
  const settings = { attempts: numberOrDefault(attempts), timeoutMs: numberOrDefault(timeout), overdueAfterMs: numberOrDefault(options.overdue) }
  try {
    jobs[method](job, schedule.join(' '), jobFunction(job, action), settings)
    emit('added')
  } catch (error) {
    if (!(error instanceof ElectionError)) throw error
    emit('error', { message: error.message })
  }
}

async function report(event, call) {
  try {
    emit(event, { ran: await call, error: null })
  } catch (error) {
    const kinds = new Map([[ConfigError, 'config'], [AuthError, 'auth'], [UnavailableError, 'unavailable']])
    emit(event, { error: kinds.get(error.constructor) ?? 'other', message: String(error) })
  }
}

const commands = {
  add: (...words) => define('add', ...words),
  put: (...words) => define('put', ...words),
  overdue: (duration) => (options.overdue = duration),
  remove(job) {
    jobs.remove(job)
    emit('removed')
  },
  trigger: (job, timeout) => report('triggered', jobs.trigger(job, { timeoutMs: numberOrDefault(timeout) })),
  try(action, timeout) {
    function locked(lease) {
      emit('trying', { token: lease.fencingToken })
      return perform(action, lease)
    }
    return report('tried', election.tryRun(locked, { signal: Number(timeout) ? AbortSignal.timeout(Number(timeout)) : undefined }))
  },
  close_election: () => election.close().then(() => emit('election_closed')),
  supervise() {
    jobs.supervise()
    emit('supervising')
  },
  status() {
    const { running, storeReached, jobs: states } = jobs.status()
    const each = Object.entries(states).map(([name, job]) => [name, { next_time: job.nextTime / 1000, last_error: job.lastError?.message ?? null }])
    emit('status', { running, store_reached: storeReached, jobs: Object.fromEntries(each) })
  },
  close: (timeout) => jobs.close({ timeoutMs: timeout && Number(timeout) }).then(() => emit('closed')),
  lead: () => election.supervise(work),
  step: (...words) => steps.push(words),
  failures: () => emit('failures', { count: election.status().consecutiveFailures }),
  constructed: (...words) => step(new Lease(1), ...words),
  stall(duration) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(duration))
    emit('resumed')
  },
  open: () => (opened = true),
  end: (job, ending) => endings.set(job, ending),
  skew: (offset) => (options.skew = offset),
}

createInterface({ input: process.stdin }).on('line', (line) => {
  const [name, ...words] = line.split(' ')
  commands[name](...words)
})
// The process must then exit by itself, which shows that the library leaves nothing behind.
process.on('SIGTERM', async () => {
  await jobs.close()
  await election.close()
  process.stdin.destroy()
})
emit('ready')
