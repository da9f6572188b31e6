import { Client } from './client.js'
import { isRejection, NotLeaderError, UnavailableError } from './errors.js'
import type { CheckpointStore, Lease } from './lease.js'
import { checkText } from './limits.js'
import { Monitor } from './monitor.js'
import type { Config } from './options.js'
import type { Reply } from './reply.js'
import { retryDelayMs, sleep, startStopwatch } from './timing.js'

const TIMEOUT_MS = 5000

type Method = 'GET' | 'PUT'

export type Holder = Pick<Lease, 'fencingToken' | 'remaining'>

/**
 * Returns the election's checkpoint, as seen by the holder of one lease.
 *
 * @param from Supplies the current bearer token and the endpoint that works.
 */
export function checkpointOf(
  config: Config,
  from: Client,
  leader: string,
  lease: Holder,
): CheckpointStore {
  const path = `${config.path.replace('/election/', '/elections/')}/checkpoint`
  const untilGraceMs = () => lease.remaining() - config.graceMs
  let checksText = config.local // until the first warning

  /** Waits out an outage until the lease's grace period begins. */
  async function call(method: Method, body?: object): Promise<Reply | undefined> {
    const client = new Client({ ...config, path }, 'lease', from)
    const failures = new Monitor(config)
    const elapsed = startStopwatch()
    try {
      for (let isRetry = false; ; isRetry = true) {
        try {
          const reply = await tryEachEndpoint(client, method, body)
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

/**
 * Resolves to undefined if there is no checkpoint, or if the lease has ended. If all endpoints
 * fail, it throws a rejection in preference to an outage.
 */
async function tryEachEndpoint(client: Client, method: Method, body?: object) {
  let failure: unknown
  for (let failures = 0; failures < client.targets; failures++) {
    try {
      return await client.call({ method, body, timeoutMs: TIMEOUT_MS })
    } catch (error) {
      if (error instanceof NotLeaderError) return undefined
      if (!isRejection(failure)) failure = error
    }
  }
  throw failure
}
