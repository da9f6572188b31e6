// Lets the leases of a process renew together (clients/DESIGN.md, "Renewal groups").
import { possibleRateLimits, rateLimits } from './errors.js'
import type { Config } from './options.js'
import { batchWaitMs, GROUP_SIZE, groupIntervalMs, GROUPS, ownIntervalMs } from './pacing.js'
import { between, startStopwatch, type Stopwatch } from './timing.js'

// With a longer term, a group's idle connections can close between renewals.
const MAX_GROUP_TERM_MS = 80_000

/** The renewal groups of the leases that have the same endpoints and term. */
interface Groups {
  key: string
  phaseMs: number
  /** Including those without a group. */
  leases: number
  sizes: number[]
  dissolved?: Stopwatch
}

/** Holds only the groups that have a lease. */
export const groupsByKey = new Map<string, Groups>()

/** When one lease is renewed next. */
export class Cadence {
  /** Of the next renewal. */
  batchWaitMs = 0
  /** From the last renewal. */
  intervalMs: number
  readonly #jitter = Math.random()
  #groups?: Groups
  #group?: number

  constructor(private readonly config: Config) {
    this.intervalMs = ownIntervalMs(config.termMs, this.#jitter, 0)
  }

  /**
   * Plans the next renewal after a successful one.
   *
   * @param sentAt By `performance.now()`. That can stop during suspend, which only moves the phase.
   */
  plan(sentAt: number): void {
    const { termMs, local } = this.config
    if (local || !batchWaitMs(termMs)) return
    const groups = (this.#groups ??= this.#join())
    if (groups.dissolved || groups.leases > GROUPS * GROUP_SIZE) {
      this.intervalMs = ownIntervalMs(termMs, this.#jitter, 0)
      if (this.batchWaitMs) this.intervalMs *= Math.random() // one early renewal ends the bursts
      this.batchWaitMs = 0
      return
    }
    this.batchWaitMs = batchWaitMs(termMs)
    if (groups.leases === 1 || termMs > MAX_GROUP_TERM_MS) {
      this.intervalMs = ownIntervalMs(termMs, this.#jitter, this.batchWaitMs)
      return
    }
    if (this.#group === undefined) {
      this.#group = groups.sizes.findIndex((size) => size < GROUP_SIZE)
      groups.sizes[this.#group]++
    }
    this.intervalMs = groupIntervalMs(termMs, this.#group, sentAt + groups.phaseMs)
  }

  /** Dissolves the groups after a rate limit. Returns whether their bursts explain the error. */
  failed(error: unknown): boolean {
    const groups = this.#groups
    if (!groups || !possibleRateLimits.has(error as Error)) return false
    if (groups.leases > 1) groups.dissolved ??= startStopwatch()
    const isRecent = groups.dissolved !== undefined && groups.dissolved() < this.config.termMs
    return isRecent && rateLimits.has(error as Error)
  }

  close(): void {
    const groups = this.#groups
    if (!groups) return
    if (this.#group !== undefined) groups.sizes[this.#group]--
    if (--groups.leases === 0) groupsByKey.delete(groups.key)
    this.#groups = this.#group = undefined
  }

  #join(): Groups {
    const { endpoints, termMs } = this.config
    const key = [termMs, ...new Set(endpoints.map(String).sort())].join(' ')
    const groups = groupsByKey.get(key) ?? {
      key,
      phaseMs: between(0, termMs),
      leases: 0,
      sizes: new Array<number>(GROUPS).fill(0),
    }
    groupsByKey.set(key, groups)
    groups.leases++
    return groups
  }
}
