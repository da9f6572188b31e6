// Lets the leases of a process renew together (clients/DESIGN.md, "Renewal groups").
import { possibleRateLimits, rateLimits } from './errors.js'
import type { Config } from './options.js'
import { batchWaitMs, GROUP_SIZE, groupIntervalMs, GROUPS, ownIntervalMs } from './pacing.js'
import { RenewalGroup } from './renewal-group.js'
import { between, startStopwatch, type Stopwatch } from './timing.js'

// With a longer term, a group's idle connections can close between renewals.
const MAX_GROUP_TERM_MS = 80_000
const SLOW_MS = 200 // beyond the wait of a renewal

/** The renewal groups of the leases that have the same endpoints and term. */
interface Groups {
  key: string
  phaseMs: number
  /** Including those without a group. */
  leases: number
  each: RenewalGroup[]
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
  #reportsTo?: RenewalGroup // also before it has been admitted

  constructor(private readonly config: Config) {
    this.intervalMs = ownIntervalMs(config.termMs, this.#jitter, 0)
  }

  /**
   * Plans the next renewal after a successful one.
   *
   * @param sentAt By `performance.now()`. That can stop during suspend, which only moves the phase.
   */
  plan(sentAt: number, isPrivate: boolean): void {
    const { termMs, local } = this.config
    if (local || !batchWaitMs(termMs)) return
    const groups = (this.#groups ??= this.#join())
    if (groups.dissolved || groups.leases > GROUPS * GROUP_SIZE) {
      this.intervalMs = ownIntervalMs(termMs, this.#jitter, 0)
      // One early renewal ends the group's bursts.
      if (this.batchWaitMs && this.#group !== undefined) this.intervalMs *= Math.random()
      this.batchWaitMs = 0
      return
    }
    this.batchWaitMs = batchWaitMs(termMs)
    const mayGroup = groups.leases > 1 && termMs <= MAX_GROUP_TERM_MS
    if (mayGroup && this.#group === undefined) {
      const free = groups.each.findIndex((group) => group.size < GROUP_SIZE)
      this.#reportsTo = groups.each[free]
      if (isPrivate || this.#reportsTo.admits(sentAt)) {
        this.#group = free
        this.#reportsTo.size++
      }
    }
    this.intervalMs =
      mayGroup && this.#group !== undefined
        ? groupIntervalMs(termMs, this.#group, sentAt + groups.phaseMs)
        : ownIntervalMs(termMs, this.#jitter, this.batchWaitMs)
  }

  /** Dissolves the groups if the renewals at a shared agent show that they exceed a limit. */
  report(sentAt: number, succeeded: boolean): void {
    const groups = this.#groups
    if (!groups || !this.#reportsTo || !this.batchWaitMs) return
    const isQuick = performance.now() - sentAt < this.batchWaitMs + SLOW_MS
    if (this.#reportsTo.exceedsLimit(sentAt, succeeded && isQuick)) {
      groups.dissolved ??= startStopwatch()
    }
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
    if (this.#group !== undefined) groups.each[this.#group].size--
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
      each: Array.from({ length: GROUPS }, () => new RenewalGroup(termMs)),
    }
    groupsByKey.set(key, groups)
    groups.leases++
    return groups
  }
}
