import { Client } from './client.js'
import { isRejection, NotLeaderError, UnavailableError } from './errors.js'
import type { CheckpointStore, Lease } from './lease.js'
import { checkText } from './limits.js'
import { Monitor } from './monitor.js'
import type { Config } from './options.js'
import type { Reply } from './reply.js'
import { retryDelayMs, sleep, startStopwatch, TICK_MS } from './timing.js'

const TIMEOUT_MS = 5000
const ABANDONED = 'checkpoint call abandoned: no response, and the work must stop'

type Method = 'GET' | 'PUT'

export type Holder = Pick<Lease, 'fencingToken' | 'remaining'>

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

  /** Waits out an outage until the lease's grace period begins. */
  async function call(method: Method, body?: object): Promise<Reply | undefined> {
    const client = new Client({ ...config, path }, 'lease', from)
    const failures = new Monitor(config)
    const elapsed = startStopwatch()
    const ended = new AbortController()
    limit?.(ended)
    try {
      for (let isRetry = false; ; isRetry = true) {
        try {
          const reply = await tryEachEndpoint(client, method, ended.signal, body)
          failures.recovered()
          return reply
        } catch (error) {
          // No lease survives an outage of a whole term, so only this request is failing.
          // One silent connection can use up a short term, so there is always one retry.
          const hopeless = untilGraceMs() <= 0 || (isRetry && elapsed() >= config.termMs)
          if (hopeless || !(error instanceof UnavailableError)) throw error
          failures.requestFailed(error)
          await sleep(Math.min(retryDelayMs(), untilGraceMs()))
          if (untilGraceMs() <= 0) throw error
        }
      }
    } finally {
      ended.abort()
      client.close()
    }
  }

  return {
    read: async () => (await call('GET'))?.value,
    async write(value) {
      checksText &&= checkText(config, 'checkpoint', value)
      return Boolean(await call('PUT', { leader, token: lease.fencingToken, value }))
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
