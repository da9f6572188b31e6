// Retires the record of a removed job.
import { ConfigError, messageOf } from './errors.js'
import { pauseAfter } from './job-plan.js'
import { type JobRecord, RecordError } from './job-record.js'
import type { JobSession } from './job-session.js'
import type { Monitor } from './monitor.js'
import type { Config } from './options.js'

// A replica that removes the job later can list it again with a run, and then crash.
const LAST_CHECK_AFTER_MS = 5 * 60_000

/** The parts of its job that a removal needs. */
interface Owner {
  config: Config
  session: JobSession
  monitor: Monitor
  runtime: { closed: AbortSignal }
  removal?: Removal
}

/**
 * Returns the record to write, or undefined if there is nothing to retire. The attempt stays, or a
 * replica that still has the job would get new attempts.
 */
export function retired(stored: JobRecord | undefined): JobRecord | undefined {
  return stored && !stored.forgotten ? { ...stored, forgotten: true, requestedAt: 0 } : undefined
}

/** One call of `remove`. The checks of its job advance it. */
export class Removal {
  /** `close` must try to store it. */
  isPending = true
  /** The job needs no further check. */
  isFinal = false

  constructor(private removedAt: number) {}

  /** Returns the time to wait after a lost campaign or an error. */
  pause(now: number): number {
    return pauseAfter(now - this.removedAt)
  }

  /** Resolves to the time of the next check, or to undefined for a pause. */
  async advance(job: Owner, now: number): Promise<number | undefined> {
    const isLastTry = job.runtime.closed.aborted
    if (isLastTry) this.isPending = false
    try {
      if (!(await this.#retire(job))) return undefined
      job.monitor.requestSucceeded()
    } catch (error) {
      if (!isLastTry && !(error instanceof ConfigError || error instanceof RecordError)) throw error
      const message = 'cannot retire the job; if it is listed, run electctl jobs forget'
      job.config.log('warn', message, { error: messageOf(error) })
    }
    this.removedAt = Math.min(this.removedAt, now) // the clock may have been set back
    const lastCheck = this.removedAt + LAST_CHECK_AFTER_MS
    this.isPending = false
    this.isFinal = now >= lastCheck
    return lastCheck
  }

  /** Resolves to false if another process has the lease, or the job has been added again. */
  async #retire(job: Owner): Promise<boolean> {
    const { session, runtime } = job
    if (!retired(await session.readRecord())) return true
    try {
      const lease = await session.acquireBriefly()
      if (!lease) return false
      const retryForMs = () => (runtime.closed.aborted ? 0 : lease.remaining())
      const stored = await session.readRecord(retryForMs)
      if (job.removal !== this) return false
      const record = retired(stored)
      if (record) await session.writeRecord(record)
      return true
    } finally {
      await session.release()
    }
  }
}
