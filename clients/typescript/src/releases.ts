// Ends leases and campaigns that their caller cannot wait for. Until a resignation or a withdrawal
// succeeds, the election can look occupied.
import type { Client } from './client.js'
import { messageOf, NotLeaderError, UnavailableError } from './errors.js'
import type { Config } from './options.js'
import { between, MAX_RENEWAL_BACKOFF_MS, sleep, startStopwatch } from './timing.js'

const MAX_PENDING = 1000

/** Resolves to whether another request would be useless. */
type Attempt = () => Promise<boolean>

const pending = new Set<Attempt>() // in order

/** Sends the request to each endpoint until one accepts it, and then retries in the background. */
export async function release(config: Config, client: Client, body: object): Promise<void> {
  const elapsed = startStopwatch()
  let failure: unknown
  const giveUp = () => {
    if ('withdraw' in body) return true // the caller has reported the failed campaign
    config.log('warn', 'resignation failed; the lease will expire', { error: messageOf(failure) })
    return true
  }
  const attempt: Attempt = async () => {
    if (failure && elapsed() >= config.termMs) return giveUp()
    try {
      await client.call({ method: 'DELETE', body, timeoutMs: config.resignTimeoutMs })
      return true
    } catch (error) {
      failure = error
      return error instanceof NotLeaderError || (!(error instanceof UnavailableError) && giveUp())
    }
  }
  for (let left = config.endpoints.length; left > 0; left--) if (await attempt()) return
  if (pending.size >= MAX_PENDING) return // the oldest are the likeliest to have a lease
  if (pending.add(attempt).size === 1) void retryPending()
}

/** One loop serves the process, so that an outage does not multiply its requests. */
async function retryPending(): Promise<void> {
  for (const attempt of pending) {
    const isDone = await attempt()
    pending.delete(attempt)
    if (isDone) continue
    pending.add(attempt)
    const delayMs = between(MAX_RENEWAL_BACKOFF_MS / 2, MAX_RENEWAL_BACKOFF_MS)
    await sleep(delayMs, undefined, { ref: false }) // the process can exit here
  }
}
