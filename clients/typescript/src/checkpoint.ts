import { Client } from './client.js'
import { isRejection, NotLeaderError, UnavailableError } from './errors.js'
import type { CheckpointStore, Lease } from './lease.js'
import { checkText, requireCheckpoint } from './limits.js'
import { Monitor } from './monitor.js'
import type { Config } from './options.js'
import { retryDelayMs, settlesWithin, sleep, startStopwatch, TICK_MS } from './timing.js'
import { ABANDONED, WriteQueue } from './write-queue.js'

const TIMEOUT_MS = 5000
const MAX_SEQUENCE_MICROS = 4e15 // leaves room below the agent's limit of 2^52

let lastSequence = 0 // of this process, because a job can resume a lease with a new Lease

/** Numbers a write, so that it cannot replace a later one (clients/DESIGN.md). */
export function sequenceAfter(last: number, nowMicros: number): number {
  return Math.max(last + 1, nowMicros < MAX_SEQUENCE_MICROS ? nowMicros : 0)
}

type Method = 'GET' | 'PUT'

export type Holder = Pick<Lease, 'fencingToken' | 'remaining'> & Partial<Pick<Lease, 'isValid'>>

/**
 * Returns the election's checkpoint, as seen by the holder of one lease.
 *
 * @param from Supplies the current bearer token and the endpoint that works.
 * @param limit Called at the start of each call, which it can abort.
 */
export function checkpointOf(
  config: Config,
  from: Client,
  leader: string,
  lease: Holder,
  limit?: (call: AbortController) => unknown,
): CheckpointStore {
  const path = `${config.path.replace('/election/', '/elections/')}/checkpoint`
  const untilGraceMs = () => lease.remaining() - config.graceMs
  let checksText = config.local // until the first warning

  async function withLimit<T>(step: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const ended = new AbortController()
    limit?.(ended)
    try {
      return await step(ended.signal)
    } finally {
      ended.abort()
    }
  }

  /** Waits out an outage until the lease's grace period begins. */
  async function call(method: Method, signal: AbortSignal, body?: object) {
    const client = new Client({ ...config, path }, 'lease', from)
    const failures = new Monitor(config)
    const elapsed = startStopwatch()
    try {
      for (let isRetry = false; ; isRetry = true) {
        try {
          const reply = await tryEachEndpoint(client, method, signal, body)
          failures.recovered()
          return reply
        } catch (error) {
          // No lease survives an outage of a whole term, so only this request is failing.
          // One silent connection can use up a short term, so there is always one retry.
          const hopeless = untilGraceMs() <= 0 || (isRetry && elapsed() >= config.termMs)
          if (hopeless || signal.aborted || !(error instanceof UnavailableError)) throw error
          failures.requestFailed(error)
          await sleep(Math.min(retryDelayMs(), untilGraceMs()), signal)
          if (signal.aborted || untilGraceMs() <= 0) throw error
        }
      }
    } finally {
      client.close()
    }
  }

  const writes = new WriteQueue(
    async (write, signal) =>
      Boolean(await call('PUT', signal, { leader, token: lease.fencingToken, ...write })),
    () => lease.isValid?.() === false,
  )

  return {
    read: async () => (await withLimit((signal) => call('GET', signal)))?.value,
    async write(value) {
      requireCheckpoint(value, config.local)
      checksText &&= checkText(config, 'checkpoint', value)
      const sequence = (lastSequence = sequenceAfter(lastSequence, Date.now() * 1000))
      return withLimit((signal) => writes.add({ value, sequence }, signal))
    },
    async finishWrites() {
      const pending = writes.pending()
      // A drain leaves no time on the lease, and can be short.
      const limitMs = lease.remaining() > 0 ? TIMEOUT_MS : Math.min(1000, config.graceMs)
      if (pending) await settlesWithin(pending, limitMs)
    },
  }
}

/** Aborts a checkpoint call that begins now, early enough to leave the work time to stop. */
export async function limitCall(call: AbortController, lease: Lease, graceMs: number) {
  const elapsed = startStopwatch()
  const reserveMs = Math.min(graceMs, lease.remaining() / 2)
  const leftMs = () => {
    const remaining = lease.remaining()
    if (remaining > 0) return remaining - reserveMs
    // A drain keeps a rejected lease in the store.
    return (lease.isRevoked() ? TIMEOUT_MS : TICK_MS) - elapsed()
  }
  while (await sleep(Math.min(leftMs(), TICK_MS), call.signal)) {
    if (leftMs() <= 0) call.abort()
  }
}

/**
 * Resolves to undefined if there is no checkpoint, or if the lease has ended. If all endpoints
 * fail, it throws a rejection in preference to an outage.
 */
async function tryEachEndpoint(client: Client, method: Method, signal: AbortSignal, body?: object) {
  let failure: unknown
  for (let failures = 0; failures < client.targets; failures++) {
    try {
      return await client.call({ method, body, timeoutMs: TIMEOUT_MS, signal })
    } catch (error) {
      if (error instanceof NotLeaderError) return undefined
      if (signal.aborted) {
        failure ??= new UnavailableError(ABANDONED)
        break
      }
      if (!isRejection(failure)) failure = error
    }
  }
  throw failure
}
