// Decides when a job runs, and what its record becomes. Has no I/O and no clock.
//
// Times are Unix times in milliseconds. Only the latest past time of the schedule can run.
import { type Attempt, cut, type JobRecord } from './job-record.js'
import type { Schedule } from './schedule.js'
import { clamp } from './timing.js'

const SECOND = 1000
const MINUTE = 60 * SECOND
const CHECK_INTERVAL = 5 * MINUTE
const MAX_CLOCK_AHEAD = 5 * MINUTE
const MIN_LATENESS = 5 * MINUTE
const MAX_LATENESS = 12 * 60 * MINUTE
const MAX_BACKOFF_EXPONENT = 12 // over seven years
const HOST_BYTES = 64
const EXIT_STATUS = { succeeded: 0, failed: 1, aborted: 75, timeout: 124 }

export type Result = keyof typeof EXIT_STATUS

/** A record with a running attempt. */
export type Running = JobRecord & { attempt: Attempt }

/** Wait until a time, write a record, or write a record and call the function. */
export type Decision =
  | { action: 'wait'; until: number }
  | { action: 'register'; record: JobRecord }
  | { action: 'run'; record: Running }

/** One process's view of one job. */
export class Plan {
  readonly #host: string
  #finished?: number // a scheduled time, in case the record is lost

  constructor(
    readonly schedule: Schedule,
    name: string,
    readonly attempts: number,
    private addedAt: number,
  ) {
    this.#host = cut(name, HOST_BYTES)
  }

  decide(stored: JobRecord | undefined, now: number): Decision {
    this.addedAt = Math.min(this.addedAt, now) // the clock may have been set back
    const scheduled = this.latest(now)
    const schedule = this.schedule.text
    const isRegistered = stored?.schedule === schedule && stored.dueAt !== 0
    const record = isRegistered
      ? stored
      : { ...stored, schedule, dueAt: this.#dueAt(scheduled, stored?.attempt) }

    // Only shortly after a scheduled time, so that a process whose own clock is far behind does not
    // repeat a run each time that it checks.
    const trusted = now - scheduled < MINUTE ? withoutFuture(record, now) : record
    if (isFinished(trusted, scheduled)) this.#finished = scheduled
    const startAt = this.#startAt(trusted, scheduled)

    if (startAt <= now) return { action: 'run', record: this.#start(trusted, scheduled, now) }
    if (!isRegistered) return { action: 'register', record }
    return { action: 'wait', until: Math.min(this.next(now), now + CHECK_INTERVAL, startAt) }
  }

  /** Returns the record with the result of the run. */
  finish(run: Running, result: Result, durationMs: number, candidate: string, now: number) {
    const attempt = { ...run.attempt, result, status: EXIT_STATUS[result], durationMs }
    // After a failure, dueAt stays, so that the job becomes overdue.
    if (result !== 'succeeded') return { ...run, attempt }
    const success = { invokedAt: attempt.period, finishedAt: now, host: this.#host, candidate }
    return { ...run, dueAt: this.#dueAt(attempt.period, attempt), success, attempt }
  }

  /** Returns the time to wait after a lost campaign or an error. */
  pause(now: number): number {
    return Math.min(pauseAfter(now - this.latest(now)), this.next(now) - now)
  }

  latest(time: number): number {
    return this.schedule.latest(Math.floor(time / SECOND)) * SECOND
  }

  next(time: number): number {
    return this.schedule.next(Math.floor(time / SECOND)) * SECOND
  }

  /** Returns when this process may start an attempt, or Infinity if no run is owed. */
  #startAt({ attempt, dueAt }: JobRecord, scheduled: number): number {
    if (this.#finished === scheduled) return Infinity
    if (attempt?.period !== scheduled) {
      // A new or rescheduled job does not run on deployment, but a missed run does.
      const wasMissed = dueAt < this.#dueAt(scheduled)
      return this.addedAt < scheduled || wasMissed ? scheduled : Infinity
    }
    if (attempt.number >= this.attempts) return Infinity
    // A running attempt is retried too, because only the lease shows whether it is alive.
    const backoff = SECOND * 5 ** clamp(attempt.number - 1, 0, MAX_BACKOFF_EXPONENT)
    const retryAt = attempt.startedAt + attempt.durationMs + backoff
    // Other hosts go first.
    return attempt.host === this.#host ? retryAt + 2 * pauseAfter(retryAt - scheduled) : retryAt
  }

  #start(record: JobRecord, scheduled: number, now: number): Running {
    const attempt = {
      result: 'running',
      status: 0,
      number: record.attempt?.period === scheduled ? record.attempt.number + 1 : 1,
      host: this.#host,
      period: scheduled,
      invokedAt: scheduled,
      startedAt: now,
      durationMs: 0,
    }
    return { ...record, attempt }
  }

  /** Returns when the run after `scheduled` is overdue. */
  #dueAt(scheduled: number, last?: Attempt): number {
    const next = this.next(scheduled)
    const lateness = clamp((this.next(next) - next) / 2, MIN_LATENESS, MAX_LATENESS)
    return next + lateness + (last?.durationMs ?? 0)
  }
}

function pauseAfter(sinceScheduled: number): number {
  return clamp(Math.floor(sinceScheduled / 10), SECOND, 5 * SECOND)
}

/** Drops what a host with a wrong clock has recorded. It would stop the job until that time. */
function withoutFuture({ success, attempt, ...rest }: JobRecord, now: number): JobRecord {
  const limit = now + MAX_CLOCK_AHEAD
  return {
    ...rest,
    success: success && success.invokedAt <= limit ? success : undefined,
    attempt: attempt && attempt.period <= limit ? attempt : undefined,
  }
}

function isFinished({ success, attempt }: JobRecord, scheduled: number): boolean {
  if (success && success.invokedAt >= scheduled) return true
  // electctl can be invoked slightly early.
  if (attempt?.period === scheduled) return attempt.result === 'succeeded'
  return attempt !== undefined && attempt.period > scheduled
}
