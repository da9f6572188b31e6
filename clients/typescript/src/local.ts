// The endpoint local://, which serves the requests of this process from memory.
//
// An election is a lock here. Its lease never expires, because the holder is in this process and
// resigns when its work has settled. There is no preemption, and every member is assigned all
// shards.
import timers from 'node:timers/promises'

import { ConfigError, NotLeaderError, UnavailableError } from './errors.js'
import type { Config } from './options.js'
import { type Reply, toReply } from './reply.js'
import { sleep, startStopwatch } from './timing.js'

const MAX_TEXT_BYTES = 1024
const POLL_INTERVAL_MS = 50
const WARNING =
  'using local:// instead of an agent; every process leads, so do not use it in production'

type Fields = Record<string, unknown>

const leases = new Map<string, Fields>()
const checkpoints = new Map<string, unknown>()
let lastToken = 0
let warned = false

/** Resolves to the reply that an agent would send, or rejects with the corresponding error. */
export async function callLocal(
  config: Config,
  method: string,
  body: Fields,
  signal: AbortSignal = new AbortController().signal,
): Promise<Reply> {
  if (!warned) {
    warned = true
    config.log('warn', WARNING)
  }
  await timers.setImmediate() // a loop of requests must not starve timers and signal handlers
  const [, route, kind, name] = config.path.split('/')
  const waitMs = Number(body.wait ?? 0)
  const elapsed = startStopwatch()
  if (route === 'groups' && (await sleep(waitMs, signal))) {
    const assigned = Array.from({ length: Number(body.shards) }, (_, shard) => shard)
    return toReply({ slot: 'local', token: '1', assigned })
  }
  while (!signal.aborted) {
    const fields = apply(`${kind}/${name}`, method, body, route === 'elections')
    if (fields.elected !== false || elapsed() >= waitMs) return toReply(fields)
    await sleep(POLL_INTERVAL_MS, signal)
  }
  throw new UnavailableError('local://: canceled')
}

function apply(election: string, method: string, body: Fields, isCheckpoint: boolean): Fields {
  const lease = leases.get(election)
  if (method === 'POST') {
    checkSize('metadata', body.metadata, 0)
    if (lease) return { ...lease, elected: false }
    // Like an agent's, the tokens follow the clock, so they also increase across restarts.
    lastToken = Math.max(lastToken + 1, Date.now() * 1000)
    const granted = { leader: body.candidate, metadata: body.metadata, token: String(lastToken) }
    leases.set(election, granted)
    return { ...granted, elected: true, expires_in: body.term }
  }
  if (method === 'GET' && isCheckpoint) {
    if (checkpoints.has(election)) return { value: checkpoints.get(election) }
    throw new NotLeaderError('local://: no checkpoint', 'NOT_FOUND')
  }
  if (method === 'PUT') checkSize('value', body.value, 1)
  if (!lease || (method !== 'GET' && body.token !== Number(lease.token))) {
    throw new NotLeaderError('local://: the lease has ended', 'NOT_FOUND')
  }
  if (method === 'PUT') checkpoints.set(election, body.value)
  if (method === 'DELETE') leases.delete(election)
  return { ...lease, expires_in: body.term }
}

function checkSize(field: string, text: unknown, min: number): void {
  if (typeof text !== 'string') {
    throw new ConfigError(`local://: ${field}: must be a string, got ${typeof text}`)
  }
  const size = Buffer.byteLength(text)
  if (size >= min && size <= MAX_TEXT_BYTES) return
  const limits = `between ${min} and ${MAX_TEXT_BYTES} bytes`
  throw new ConfigError(`local://: ${field}: must be ${limits}, got ${size}`)
}
