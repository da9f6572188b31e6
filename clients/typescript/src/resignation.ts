import type { Client } from './client.js'
import { messageOf, NotLeaderError, storeOutages } from './errors.js'
import type { Monitor } from './monitor.js'
import type { Config } from './options.js'
import { retryDelayMs, sleep, startStopwatch } from './timing.js'

const MAX_EXIT_DELAY_MS = 15_000 // process managers commonly allow 30 s

interface Resignation {
  leader: string
  token: number
  /** Whether the process may be exiting. */
  isEnding: () => boolean
  /** Called before each backoff. */
  meanwhile?: () => void
}

/**
 * Repeats a resignation until an agent confirms it, or the lease must have expired. Until then, the
 * lease keeps every candidate from working. A process that may be exiting waits only for a store
 * that an agent has reported as unavailable.
 */
export async function resign(
  config: Config,
  client: Client,
  monitor: Monitor,
  { leader, token, isEnding, meanwhile }: Resignation,
): Promise<void> {
  const { termMs, endpoints, resignTimeoutMs } = config
  const elapsed = startStopwatch()
  let exitDelayMs = 0
  for (let attempts = 1; ; attempts++) {
    try {
      await client.call({ method: 'DELETE', body: { leader, token }, timeoutMs: resignTimeoutMs })
      break
    } catch (error) {
      if (error instanceof NotLeaderError) break
      monitor.record(error)
      if (storeOutages.has(error as Error)) exitDelayMs = Math.min(MAX_EXIT_DELAY_MS, termMs)
      if (attempts <= endpoints.length) continue
      if (elapsed() >= (isEnding() ? exitDelayMs : termMs)) {
        config.log('warn', 'resignation failed; the lease will expire', { error: messageOf(error) })
        return
      }
      meanwhile?.()
      monitor.requestFailed(error)
      await sleep(retryDelayMs())
    }
  }
  monitor.recovered()
}
