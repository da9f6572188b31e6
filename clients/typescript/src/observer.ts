import type { Client } from './client.js'
import { isRejection, messageOf, NotLeaderError, UnavailableError } from './errors.js'
import { Monitor } from './monitor.js'
import type { Config } from './options.js'
import { clamp, onAbort, sleep, startStopwatch } from './timing.js'

const LOOKUP_TIMEOUT_MS = 5000
const MIN_LOOKUP_INTERVAL_MS = 100

/** The leader of an election, as reported by an agent. */
export interface Leader {
  name: string
  fencingToken: number
  metadata: string
}

/** Requests the current leader, from every known address if necessary. */
export async function lookUp(client: Client, signal?: AbortSignal): Promise<Leader | undefined> {
  const failures: unknown[] = []
  do {
    try {
      const reply = await client.call({ method: 'GET', timeoutMs: LOOKUP_TIMEOUT_MS, signal })
      return { name: reply.leader, fencingToken: reply.token, metadata: reply.metadata }
    } catch (error) {
      if (error instanceof NotLeaderError) return undefined
      failures.push(error)
    }
  } while (failures.length < client.targets && !signal?.aborted)
  const causes = [...new Set(failures.map(messageOf))].sort()
  throw failures.find(isRejection) ?? new UnavailableError(causes.join('; '))
}

/**
 * Yields the leader and each change, until one of the signals is aborted. The event stream only
 * triggers lookups: a handover event has no metadata, and a frozen agent sends no events.
 */
export async function* watch(config: Config, client: Client, signals: (AbortSignal | undefined)[]) {
  const intervalMs = clamp(config.termMs / 3, 1000, 5000)
  const monitor = new Monitor(config)
  const stop = new AbortController()
  const events = new Events(config, client, intervalMs, stop.signal)
  const subscriptions = signals.map((signal) => onAbort(signal, () => stop.abort()))
  let last: { leader?: Leader } | undefined
  try {
    for (let silent = false; !stop.signal.aborted; silent = await events.next()) {
      let leader
      try {
        leader = await lookUp(client, stop.signal)
        monitor.requestSucceeded()
      } catch (error) {
        if (!stop.signal.aborted) monitor.requestFailed(error)
        continue
      }
      if (last && JSON.stringify(leader) === JSON.stringify(last.leader)) continue
      if (silent && leader?.fencingToken !== last?.leader?.fencingToken) events.reconnect()
      last = { leader: leader && { ...leader } }
      yield leader
    }
  } finally {
    stop.abort()
    for (const unsubscribe of subscriptions) unsubscribe()
  }
}

/** Keeps the event stream of an election open until it is stopped. */
class Events {
  #stream = new AbortController()
  #arrival = new AbortController()

  constructor(
    private readonly config: Config,
    private readonly client: Client,
    private readonly intervalMs: number,
    private readonly stop: AbortSignal,
  ) {
    onAbort(stop, () => {
      this.#stream.abort()
      this.#arrival.abort()
    })
    if (!config.local) void this.#listen(new Monitor(config)) // local:// is only polled
  }

  /** Waits for data. Resolves to true if none has arrived within the interval. */
  async next(): Promise<boolean> {
    await sleep(MIN_LOOKUP_INTERVAL_MS, this.stop)
    if (this.stop.aborted || this.config.local) return false
    const silent = await sleep(this.intervalMs, this.#arrival.signal)
    this.#arrival = new AbortController()
    return silent
  }

  reconnect(): void {
    this.#stream.abort()
  }

  async #listen(monitor: Monitor): Promise<void> {
    for (let { index } = this.client; !this.stop.aborted; index++) {
      const { signal } = (this.#stream = new AbortController())
      const elapsed = startStopwatch()
      try {
        await this.client.listen(index, signal, () => {
          monitor.requestSucceeded()
          this.#arrival.abort()
        })
      } catch (error) {
        if (!signal.aborted) monitor.requestFailed(error)
      }
      await sleep(this.intervalMs - elapsed(), this.stop)
    }
  }
}
