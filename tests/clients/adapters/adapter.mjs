// Conformance adapter for TypeScript. harness/sdk.py describes the protocol.
import dns from 'node:dns'
import { once } from 'node:events'
import { appendFileSync, readFileSync } from 'node:fs'
import os from 'node:os'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { AuthError, ConfigError, Election, LeaseCanceledError, UnavailableError } from 'election-agent-client'

function parse(argument) {
  const [key, value] = argument.split(/=(.*)/s)
  const name = key.replace(/_(.)/g, (_, letter) => letter.toUpperCase())
  if (/term|grace|delay|tenure/.test(key)) return [`${name}Ms`, Number(value)]
  return [name, key === 'priority' ? Number(value) : value]
}

let name, journal, signalOnly, mode, onStop, resolve, slowLog, options
let election, current, order, released, ending, canceler, created, many, calls, stopDelay, offsets

/** Sets the options, and the state with which every scenario starts. */
function configure(pairs) {
  let identity
  ;({ election: name, journal, identity, signalOnly, mode, onStop, resolve, slowLog, ...options } =
    Object.fromEntries(pairs.map(parse)))
  if (identity) {
    const [ca, cert, key] = [options.caFile, `${identity}.crt`, `${identity}.key`].map((file) => readFileSync(file))
    Object.assign(options, { caFile: undefined, tls: { ca, cert, key } })
  }
  election = current = order = undefined
  released = ending = false
  calls = stopDelay = 0
  created = []
  many = []
  offsets = [0, 0]
}
configure(process.argv.slice(2))

if (resolve) {
  const { lookup } = dns
  const addresses = resolve.split(',').map((address) => ({ address, family: 4 }))
  dns.lookup = (host, hints, done) => (host === 'agents.test' ? setImmediate(done, null, addresses) : lookup(host, hints, done))
}

const watches = []
const [now, uptime] = [performance.now.bind(performance), os.uptime]
performance.now = () => now() + offsets[0]
os.uptime = () => uptime() + offsets[1] / 1000

const emit = (event, fields) => console.log(JSON.stringify({ event, ...fields }))
const types = new Map([[ConfigError, 'config'], [AuthError, 'auth'], [UnavailableError, 'unavailable'], [LeaseCanceledError, 'lost']])
const report = (error) => emit('error', { type: types.get(error.constructor) ?? 'other', message: error.message })

async function work(lease) {
  const { signal, fencingToken, isValid, remaining } = (current = lease)
  emit('started', { token: fencingToken })
  try {
    while (!order) {
      if (signalOnly || isValid()) appendFileSync(journal, `${fencingToken}\n`)
      await sleep(20, null, { signal })
    }
    if (order === 'fail') throw new Error('work failed')
  } finally {
    if (signal.aborted) emit('canceled', { reason: signal.reason.reason })
    for (const end = now() + stopDelay; now() < end && !order && !ending; await sleep(20)) {
      if (remaining()) appendFileSync(journal, `${fencingToken}\n`)
    }
    order = undefined
    emit('stopped')
  }
}

async function writeUntilReleased({ fencingToken, remaining }) {
  for (; !released && !ending; await sleep(20)) {
    if (remaining()) appendFileSync(journal, `${fencingToken}\n`)
  }
  released = false
}

async function cleanUp() {
  emit('on_stop')
  if (onStop === 'wait') await writeUntilReleased(current)
  if (onStop === 'fail') throw new Error('cleanup failed')
}

async function job(lease, end) {
  emit('job_started', { token: lease.fencingToken })
  if (end === 'fail') throw new Error('job failed')
  if (end === 'sleep') await sleep(600_000, null, { signal: lease.signal })
  if (end !== 'return') await writeUntilReleased(lease)
  if (end === 'write') await lease.writeCheckpoint('job')
}

function info(message) {
  if (slowLog && message.startsWith('acquired leadership')) offsets = [Number(slowLog), Number(slowLog)]
  console.error(message)
}

function emitLeader(event, { fencingToken, ...leader } = {}) {
  emit(event, { ...leader, fencing_token: fencingToken })
}

async function watch() {
  for await (const leader of election.watch()) emitLeader('watched', leader)
  emit('watch_ended')
}

function superviseMany(count) {
  while (count--) {
    many.push(new Election(`${name}-${many.length}`, { ...options, logger: console }))
    many.at(-1).supervise(({ signal }) => {
      calls++
      return once(signal, 'abort')
    })
  }
}

async function execute(command, ...values) {
  const ms = values.map(Number)
  if (command === 'run') {
    election = new Election(name, { ...options, logger: { ...console, info } })
    created.push(election)
    canceler = new AbortController()
    if (mode === 'supervise') election.supervise(work, cleanUp)
    else if (mode === 'idle') election.supervise()
    else if (mode !== 'none') election.run(work, { signal: canceler.signal }).then(() => emit('finished'), report)
  } else if (command === 'configure') {
    configure(values.map(decodeURIComponent))
  } else if (command === 'reset') {
    ending = true
    await Promise.all([...created, ...many].map((one) => one.close({ timeoutMs: Infinity })))
    await Promise.all(watches.splice(0))
    await sleep(0) // the callbacks that report the result
    emit('reset')
  } else if (command === 'cancel') {
    canceler.abort()
  } else if (command === 'close') {
    await election.close({ timeoutMs: ms[0] })
    emit('closed')
  } else if (command === 'status') {
    const { lastContact, lastError, lastErrorTime, consecutiveFailures, ...status } = election.status()
    const times = { last_contact: lastContact?.getTime() ?? null, last_error_time: lastErrorTime?.getTime() ?? null }
    emit('status', { ...status, ...times, last_error: lastError?.message ?? null, consecutive_failures: consecutiveFailures })
  } else if (command === 'job') {
    election.ifLeader((lease) => job(lease, values[0])).then((ran) => emit('job_done', { ran }), report)
  } else if (command === 'supervise') {
    election.supervise()
    await execute('job', 'return')
  } else if (command === 'read_checkpoint') {
    emit('checkpoint', { value: (await current.readCheckpoint()) ?? null })
  } else if (command === 'write_checkpoint') {
    await current.writeCheckpoint(values[0])
    emit('written')
  } else if (command === 'release') {
    released = true
  } else if (command === 'watch') {
    watches.push(watch().catch(report))
  } else if (['many', 'census', 'close_many'].includes(command)) {
    if (command === 'many') superviseMany(ms[0])
    if (command === 'close_many') await Promise.all(many.map((one) => one.close()))
    emit('census', { leading: many.filter((one) => one.isLeader()).length, calls, threads: 0 })
  } else if (command === 'return' || command === 'fail') {
    order = command
  } else if (command === 'leader') {
    emitLeader('leader', await election.leader())
  } else {
    if (command === 'stop_delay') stopDelay = ms[0]
    if (command === 'jump_clock') offsets = ms
    if (command === 'block') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms[0])
    if (values.length < 3) emit('state', { leader: election.isLeader(), remaining: current?.remaining() ?? 0 })
  }
}

for await (const line of createInterface(process.stdin)) await execute(...line.split(' ')).catch(report)
process.exit()
