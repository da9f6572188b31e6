import { setMaxListeners } from 'node:events'

import type { Client } from './client.js'
import { messageOf } from './errors.js'
import type { Lease, Work } from './lease.js'
import type { Monitor } from './monitor.js'
import type { Config } from './options.js'
import { Session } from './session.js'
import { onAbort, sleep, startStopwatch } from './timing.js'

const MAX_STARTUP_WAIT_MS = 5000

/** How a leadership ended: with the result of `run`, or with a pause before the next campaign. */
interface Outcome<T> {
  result?: { value: T }
  pauseMs?: number
}

export const isAbort = (error: unknown) => error instanceof Error && error.name === 'AbortError'

/** The election loop (campaign, lead, resign) for one call of `run` or `supervise`. */
export class Candidate {
  lease?: Lease
  readonly session: Session
  readonly #jobs = new Set<Promise<unknown>>()
  readonly #age = startStopwatch()

  constructor(
    private readonly config: Config,
    client: Client,
    private readonly monitor: Monitor,
    private readonly stop: AbortSignal,
  ) {
    this.session = new Session(config, client, monitor, stop)
    setMaxListeners(0, this.session.decided.signal) // one for each waiting job
  }

  /** Settles like the first work that is not canceled. Resolves to undefined once stopped. */
  async run<T>(work: Work<T>): Promise<{ value: T } | undefined> {
    for (let lease; (lease = await this.session.acquire(false)); ) {
      const { result } = await this.#lead(lease, async (held) => {
        const result = await this.#perform(held, work)
        const timeout = held.timedOut()
        if (timeout) throw timeout
        return { result }
      })
      if (result) return result
    }
    return undefined
  }

  /** Resolves once stopped. */
  async supervise(work?: Work<unknown>, onStop?: () => unknown): Promise<void> {
    const failures = this.monitor.work
    for (let lease; (lease = await this.session.acquire(true)); ) {
      await this.#lead(lease, async (held) => {
        failures.began(this.config.path)
        return { pauseMs: failures.ended(this.config.path, await this.#hold(held, work, onStop)) }
      })
    }
  }

  /** Calls the job if the lease is valid, and delays the resignation until it has settled. */
  async ifLeader(job: Work<unknown>): Promise<boolean> {
    const { signal } = this.session.decided
    const waitMs = signal.aborted ? 0 : MAX_STARTUP_WAIT_MS - this.#age()
    if (waitMs > 0) await sleep(waitMs, signal)
    const { lease } = this
    if (!lease?.isValid()) return false
    const running = (async () => await job(lease))()
    this.#jobs.add(running)
    try {
      await running
    } catch (error) {
      if (lease.isValid() || !isAbort(error)) throw error
    } finally {
      this.#jobs.delete(running)
    }
    return true
  }

  /** Renews until the body and all jobs have settled, then resigns. */
  async #lead<T>(lease: Lease, body: (lease: Lease) => Promise<Outcome<T>>): Promise<Outcome<T>> {
    const unsubscribe = onAbort(this.stop, () => lease.cancel())
    this.config.log('info', 'acquired leadership', { token: lease.fencingToken })
    this.lease = lease
    this.session.decided.abort()
    const done = new AbortController()
    const renewals = this.session.keepRenewing(lease, done.signal)
    const report = reportEnd(this.config, lease, done.signal)
    let outcome: Outcome<T> | undefined // stays undefined if the body throws
    try {
      outcome = lease.isValid() ? await body(lease) : {}
      return outcome
    } finally {
      lease.cancel()
      await Promise.allSettled(this.#jobs)
      done.abort()
      await Promise.all([renewals, report])
      await lease.finishWrites() // without renewals, so that a write cannot prolong the lease
      unsubscribe()
      await this.session.resign(lease, outcome?.pauseMs ?? 0, !outcome || Boolean(outcome.result))
    }
  }

  /** Calls the work. Resolves to undefined if it was canceled. */
  async #perform<T>(lease: Lease, work: Work<T>): Promise<{ value: T } | undefined> {
    try {
      const value = await work(lease)
      return lease.isValid() ? { value } : undefined
    } catch (error) {
      if (lease.isValid()) throw error
      if (!isAbort(error)) this.#failed('warn', 'work failed after cancellation', error)
      return undefined
    }
  }

  /** One leadership under `supervise`. Resolves to whether the work or `onStop` failed. */
  async #hold(lease: Lease, work?: Work<unknown>, onStop?: () => unknown): Promise<boolean> {
    let failed = false
    try {
      if (work) await this.#perform(lease, work)
      await lease.canceled()
    } catch (error) {
      failed = true
      lease.cancel()
      this.#failed('error', 'work failed; resigning and campaigning again', error)
    }
    if (lease.timedOut()) {
      failed = true
      this.monitor.record(lease.timedOut()) // the watchdog has logged it
    }
    try {
      await onStop?.()
    } catch (error) {
      failed = true
      this.#failed('error', 'on_stop failed', error)
    }
    return failed
  }

  #failed(level: 'warn' | 'error', message: string, error: unknown): void {
    this.monitor.record(error)
    this.config.log(level, message, { error: messageOf(error) }, error)
  }
}

/**
 * Enforces the lease deadline, and logs the end of the leadership.
 *
 * @param quiet Omits the message about a planned end.
 */
export async function reportEnd(
  { log, termMs }: Config,
  lease: Lease,
  done: AbortSignal,
  { quiet = false } = {},
): Promise<void> {
  const reason = await lease.canceled()
  const planned = reason === 'closed' || reason === 'preempted'
  if (!planned || !quiet) log(planned ? 'info' : 'warn', 'stepping down', { reason })
  if (await sleep(termMs, done)) {
    const consequence =
      lease.remaining() > 0
        ? 'no other candidate can lead until it returns'
        : 'it may overlap with the next leader'
    log('error', `work did not stop within one term; ${consequence}`)
  }
}
