import { between, clamp, startStopwatch, type Stopwatch } from './timing.js'

const FIRST_RESTART_MS = 1000
const MAX_RESTART_MS = 60_000
const MAX_TIME_TO_FAIL_MS = 300_000 // a call that ran for longer was working
const MIN_YIELD_TERMS = 10
const MAX_YIELD_TERMS = 100

/** Consecutive failures in one election. */
interface Series {
  count: number
  first: Stopwatch
  last: Stopwatch
  /** A call that runs for this long ends the series. */
  recoveryMs: number
  yieldsForMs: number
}

/**
 * Counts consecutive failures of supervised work, and decides when a process yields to others. The
 * shards of a member share it, because a member that yields is assigned other shards.
 */
export class WorkFailures {
  readonly #series = new Map<string, Series>()
  readonly #running = new Map<string, Stopwatch>()

  constructor(
    private readonly termMs: number,
    readonly sharded: boolean,
  ) {}

  began(election: string): void {
    this.#running.set(election, startStopwatch())
  }

  /** Returns the milliseconds to wait before the next campaign. */
  ended(election: string, failed: boolean): number {
    const { termMs } = this
    const ranMs = this.#running.get(election)?.() ?? 0
    this.#running.delete(election)
    const old = this.#series.get(election)
    if (old && (ranMs >= old.recoveryMs || old.last() >= 2 * old.yieldsForMs)) {
      this.#series.delete(election)
    }
    if (!failed) return 0
    const earlier = this.#series.get(election)
    const count = (earlier?.count ?? 0) + 1
    const first = earlier?.first ?? startStopwatch()
    const timeToFailMs = ranMs <= MAX_TIME_TO_FAIL_MS ? ranMs : 0
    const recoveryMs = Math.max(earlier?.recoveryMs ?? termMs, 2 * timeToFailMs)
    const ageMs = clamp(first(), MIN_YIELD_TERMS * termMs, MAX_YIELD_TERMS * termMs)
    const yieldsForMs = Math.max(recoveryMs, ageMs)
    this.#series.set(election, { count, first, last: startStopwatch(), recoveryMs, yieldsForMs })
    // The agent offers a shard to other members only after a vacancy.
    if (this.sharded && first() >= termMs) return termMs
    const limitMs = Math.min(FIRST_RESTART_MS * 2 ** (count - 1), termMs, MAX_RESTART_MS)
    return between(limitMs / 2, limitMs)
  }

  /** Returns the length of the longest series that has a recent failure. */
  count(): number {
    const quietMs = MIN_YIELD_TERMS * this.termMs
    const recent = this.#unresolved().filter((s) => s.last() < Math.max(quietMs, s.recoveryMs))
    return Math.max(0, ...recent.map((series) => series.count))
  }

  /** Whether campaigns must not preempt a leader. */
  yields(): boolean {
    return this.#unresolved().some((s) => s.count > 1 && s.last() < s.yieldsForMs)
  }

  /** Returns the series after which no call has begun and run for long enough. */
  #unresolved(): Series[] {
    if (this.#series.size === 0) return []
    const ages = [...this.#running.values()].map((elapsed) => elapsed())
    return [...this.#series.values()].filter(({ recoveryMs, last }) => {
      const quietMs = last()
      return !ages.some((age) => recoveryMs <= age && age <= quietMs)
    })
  }
}
