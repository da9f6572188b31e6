// Decides when a job runs, and what its record becomes. Sends no request, and has no clock.
//
// Times are Unix times in milliseconds. Only the latest past time of the schedule can run, and
// after it a time that an operator has requested, or that was due under the previous schedule.
import { ConfigError } from './errors.js'
import {
  type Attempt,
  cut,
  EMPTY_RECORD,
  errorLine,
  type JobRecord,
  NO_RETRY,
  RUNNER,
} from './job-record.js'
import { Schedule } from './schedule.js'
import { clamp } from './timing.js'

const SECOND = 1000
const MINUTE = 60 * SECOND
const CHECK_INTERVAL = 5 * MINUTE
const MAX_CLOCK_AHEAD = 5 * MINUTE
const MAX_ZONE_DIFFERENCE = 3 * 60 * MINUTE // between two versions of a zone's rules
const MIN_LATENESS = 5 * MINUTE
const MAX_LATENESS = 12 * 60 * MINUTE
const MAX_BACKOFF_EXPONENT = 12 // over seven years
const TAKEOVER_DELAY = 5 * SECOND
const MAX_DEFERRAL = MINUTE
const MAX_DEFERRAL_GAP = 10 * SECOND
const HISTORY_LENGTH = 30
const HOST_BYTES = 64
const EXIT_STATUS = { succeeded: 0, failed: 1, aborted: 75, timeout: 124 }

export type Result = keyof typeof EXIT_STATUS

export interface Outcome {
  result: Result
  durationMs: number
  error?: string
}

/** A record with a running attempt. */
export type Running = JobRecord & { attempt: Attempt }

/** Wait until a time, write a record, or write a record and call the function. */
export type Decision =
  | { action: 'wait'; until: number }
  | { action: 'register'; record: JobRecord }
  | { action: 'run'; record: Running }

export interface Rules {
  schedule: Schedule
  attempts: number
  /** 0 selects the default. */
  overdueAfterMs: number
}

/** One process's view of one job. */
export class Plan {
  readonly #host: string
  #rules: Rules
  #carried = 0 // a time that was due at `change`, until it is over
  #returnedAt: number // after a removal, whose retirement may not be stored
  #finished?: number // a scheduled time, in case the record is lost
  #wasListed = false // whether it has read a record that was not retired
  #requestedAt = 0
  #disruptedAt: number
  #takeoverAt = Infinity
  #deferredFor = 0 // the start of the attempt whose takeover is delayed
  #firstDeferredAt = 0
  #lastDeferredAt = 0
  #seen?: Attempt // the latest one, in case the record is lost

  constructor(
    rules: Rules,
    name: string,
    private addedAt: number,
    { wasRemoved = false } = {},
  ) {
    this.#rules = rules
    this.#host = cut(name, HOST_BYTES)
    this.#disruptedAt = addedAt
    this.#returnedAt = wasRemoved ? addedAt : 0
  }

  get schedule(): Schedule {
    return this.#rules.schedule
  }

  get attempts(): number {
    return this.#rules.attempts
  }

  /** Replaces the job's rules as of `now`. A new schedule starts at its next time. */
  change(rules: Rules, now: number): void {
    if (rules.schedule.text !== this.schedule.text) {
      const due = this.latest(now)
      if (this.addedAt < due && this.#finished !== due) this.#carried = due
      this.addedAt = now
    }
    this.#rules = rules
  }

  decide(stored: JobRecord | undefined, now: number): Decision {
    // The clock may have been set back.
    this.addedAt = Math.min(this.addedAt, now)
    this.#returnedAt = Math.min(this.#returnedAt, now)
    let scheduled = this.latest(now)
    let record = stored ?? EMPTY_RECORD
    if (stored && !stored.forgotten) this.#wasListed = true
    record = this.#hasReturned(record) ? asNew(record) : this.#withDueRun(record, now)
    record = this.#registered(this.#withCarriedRun(record, now), scheduled)
    record = this.#withDeadline(this.#postponed(record, scheduled), scheduled)
    if (!this.#hasLostAttempt(record.attempt, now)) this.#seen = record.attempt

    // Only shortly after a scheduled time, so that a process whose own clock is far behind does not
    // repeat a run each time that it checks.
    const trusted = now - scheduled < MINUTE ? withoutFuture(record, now) : record
    if (isFinished(trusted, scheduled)) {
      this.#finished = scheduled
    } else if (this.#hasRunEarlier(trusted, scheduled)) {
      this.addedAt = Math.max(this.addedAt, scheduled) // in case the record loses localTime
    }
    let startAt = this.#isOwed(trusted, scheduled) ? this.#startAt(trusted, scheduled) : Infinity
    const { requestedAt, pausedUntil } = record
    this.#requestedAt = requestedAt
    const isPending = requestedAt > (this.#finished === scheduled ? scheduled : 0)
    if (startAt === Infinity && isPending && !isFinished(trusted, requestedAt)) {
      scheduled = requestedAt
      startAt = this.#startAt(trusted, requestedAt)
    }

    const until = Math.min(this.next(now), now + CHECK_INTERVAL, Math.max(startAt, pausedUntil))
    if (until <= now) return { action: 'run', record: this.#start(trusted, scheduled, now) }
    if (record === stored) return { action: 'wait', until }
    return { action: 'register', record: { ...record, forgotten: false } }
  }

  /** Sets the time of the process's last failed request, or else of its start. */
  disrupted(time: number): void {
    if (time === this.#disruptedAt) return
    this.#disruptedAt = time
    this.#takeoverAt = Infinity
  }

  /** Like `decide`, but a runner that may have shared an outage can take its lease back. */
  decideAsLeader(stored: JobRecord | undefined, now: number): Decision {
    const decision = this.decide(stored, now)
    const isLost = this.#hasLostAttempt(stored?.attempt, now) // which also proves an outage
    const last = isLost ? this.#seen : stored?.attempt
    if (decision.action !== 'run' || last?.result !== 'running') return decision
    if (!isLost && this.#disruptedAt < last.startedAt) return decision
    if (this.#deferredFor !== last.startedAt) this.#takeoverAt = Infinity
    this.#takeoverAt = Math.min(this.#takeoverAt, now + TAKEOVER_DELAY)

    // Another job may stay unavailable, so its failures must not delay a takeover forever.
    // While this process keeps winning the lease, the runner could have won it too.
    const gap = now - this.#lastDeferredAt
    if (this.#deferredFor !== last.startedAt || gap < 0 || gap > MAX_DEFERRAL_GAP) {
      this.#deferredFor = last.startedAt
      this.#firstDeferredAt = now
    }
    this.#lastDeferredAt = now
    const until = Math.min(this.#takeoverAt, this.#firstDeferredAt + MAX_DEFERRAL)
    return now < until ? { action: 'wait', until } : decision
  }

  /** Returns the stored record with the outcome, or undefined if the outcome is obsolete. */
  finish(
    run: Running,
    stored: JobRecord | undefined,
    { result, durationMs, error = '' }: Outcome,
    candidate: string,
    now: number,
  ): JobRecord | undefined {
    const status = EXIT_STATUS[result]
    const attempt = { ...run.attempt, result, status, durationMs, error: errorLine(error) }
    const { period, host, startedAt } = attempt
    const succeeded = result === 'succeeded'
    let record: JobRecord = { ...this.#registered(stored ?? run, startedAt), forgotten: false }
    const last = record.attempt
    if (isFinished(record, period)) return undefined
    if (!last || last.period < period) {
      record = withAttempt(record, attempt) // the store has lost the attempt
    } else if (isSame(last, attempt)) {
      if (!succeeded) attempt.number = last.number // 0 if an operator has requested a retry
    } else if (succeeded) {
      record = withAttempt(record, attempt)
    } else {
      return undefined
    }
    // After a failure, dueAt stays, so that the job becomes overdue.
    if (!succeeded) return this.#withRetry({ ...record, attempt, lastFailure: undefined })
    return {
      ...record,
      ...NO_RETRY,
      attempt,
      success: { invokedAt: period, finishedAt: now, host, candidate },
      dueAt: this.#dueAt(startedAt, attempt),
      overdueAt: this.#overdueAt(startedAt),
      nextAt: this.next(startedAt),
      requestedAt: record.requestedAt > period ? record.requestedAt : 0,
      pausedUntil: record.pausedUntil > startedAt ? record.pausedUntil : 0,
    }
  }

  /** Whether another attempt has followed the run, which must then hold no lease. */
  isReplaced(run: Running, stored: JobRecord | undefined): boolean {
    const { period } = run.attempt
    if (stored && isFinished(stored, period)) return true
    const last = stored?.attempt
    // A store that has lost the attempt has an earlier time, or the attempt before a retry.
    return last?.period === period && !isSame(last, run.attempt) && !isSame(last, run.lastFailure)
  }

  /** Returns the time to wait after a lost campaign or an error. */
  pause(now: number): number {
    const scheduled = Math.max(this.latest(now), this.#requestedAt <= now ? this.#requestedAt : 0)
    return Math.min(pauseAfter(now - scheduled), this.next(now) - now)
  }

  latest(time: number): number {
    return this.schedule.latest(Math.floor(time / SECOND)) * SECOND
  }

  next(time: number): number {
    return this.schedule.next(Math.floor(time / SECOND)) * SECOND
  }

  /** A process that adds a retired job lists it again. An old replica must not do that. */
  #hasReturned({ forgotten, nextAt }: JobRecord): boolean {
    return (forgotten === true && !this.#wasListed) || (nextAt > 0 && nextAt <= this.#returnedAt)
  }

  /** Turns the run that another schedule still owes into a request, which outlasts it. */
  #withDueRun(record: JobRecord, now: number): JobRecord {
    if (record.schedule === this.schedule.text || record.runner !== RUNNER || record.forgotten) {
      return record
    }
    // A time after this process was added is left to the replicas that have the other schedule,
    // unless they have started it. They may have been removed before that time.
    const trusted = withoutFuture(record, now)
    const changedAt = Math.max(this.addedAt, trusted.attempt?.period ?? 0)
    try {
      const schedule = new Schedule(record.schedule)
      const rules = { schedule, attempts: this.attempts, overdueAfterMs: 0 }
      const other = new Plan(rules, this.#host, changedAt)
      const due = other.latest(changedAt)
      const isOpen = other.#isOwed(trusted, due) && other.#startAt(trusted, due) !== Infinity
      // dueAt depends on the zone data.
      const hasCome = due === trusted.attempt?.period || record.nextAt <= due
      if (!isOpen || !hasCome) return record
      return { ...record, requestedAt: Math.max(record.requestedAt, due) }
    } catch (error) {
      if (error instanceof ConfigError) return record // this host may lack the time zone
      throw error
    }
  }

  /** Like `#withDueRun`, but the record may never have had the previous schedule. */
  #withCarriedRun(record: JobRecord, now: number): JobRecord {
    const due = this.#carried
    if (!due) return record
    const trusted = withoutFuture(record, now)
    const isOver = isFinished(trusted, due) || isAbandoned(record, due)
    if (isOver || this.#startAt(trusted, due) === Infinity) this.#carried = 0
    return record.requestedAt < this.#carried ? { ...record, requestedAt: due } : record
  }

  /** Applies another `overdueAfterMs` to the next run, unless the job is behind. */
  #withDeadline(record: JobRecord, scheduled: number): JobRecord {
    const last = record.attempt
    const isBehind = record.nextAt !== this.next(scheduled) || (last && last.result !== 'succeeded')
    if (isBehind || record.forgotten || this.#isOwed(record, scheduled)) return record
    const overdueAt = this.#overdueAt(scheduled)
    return overdueAt === record.overdueAt ? record : { ...record, overdueAt }
  }

  /** Returns the same object if the job needs no registration. */
  #registered(record: JobRecord, scheduled: number): JobRecord {
    const schedule = this.schedule.text
    const isCurrent = record.schedule === schedule && record.dueAt !== 0
    if (isCurrent && record.runner === RUNNER) return record
    if (!isCurrent) {
      const attempt = record.attempt && { ...record.attempt, localTime: 0 } // of another zone
      const dueAt = this.#dueAt(scheduled, attempt)
      record = { ...record, schedule, dueAt, overdueAt: this.#overdueAt(scheduled), attempt }
    }
    const retry = record.attempt?.period === record.requestedAt ? {} : NO_RETRY
    return { ...record, ...retry, runner: RUNNER, nextAt: this.next(scheduled) }
  }

  /** Whether the record is older than a running attempt that this process has read. */
  #hasLostAttempt(stored: Attempt | undefined, now: number): boolean {
    if (this.#seen?.result !== 'running') return false
    const { startedAt } = this.#seen
    return (stored?.startedAt ?? 0) < startedAt && startedAt <= now + MAX_CLOCK_AHEAD
  }

  /** A new or rescheduled job does not run on deployment, but a missed run does. */
  #isOwed(record: JobRecord, scheduled: number): boolean {
    const { attempt, dueAt, nextAt } = record
    if (this.#finished === scheduled || isFinished(record, scheduled)) return false
    if (this.#hasRunEarlier(record, scheduled) || isAbandoned(record, scheduled)) return false
    if (this.addedAt < scheduled || attempt?.period === scheduled) return true
    if (nextAt > 0 && nextAt <= scheduled) return true // dueAt includes the last run's duration
    return dueAt < this.#dueAt(scheduled)
  }

  /**
   * Corrects the due time of a host whose zone data has earlier times. It would look like a missed
   * run, and make the job overdue once that host is gone.
   */
  #postponed(record: JobRecord, scheduled: number): JobRecord {
    const dueAt = this.#dueAt(scheduled, record.attempt)
    if (record.dueAt >= dueAt) return record
    const early = this.next(scheduled) - record.nextAt
    const isSameNext =
      early > 0 && early <= MAX_ZONE_DIFFERENCE && record.nextAt - scheduled > MAX_ZONE_DIFFERENCE
    const isUpToDate = isSameNext && record.dueAt + early >= this.#dueAt(scheduled)
    if (!isUpToDate && !this.#hasRunEarlier(record, scheduled)) return record
    return { ...record, dueAt, overdueAt: this.#overdueAt(scheduled) }
  }

  /** Whether a host with other zone data has just completed the same local time. */
  #hasRunEarlier({ attempt: last }: JobRecord, scheduled: number): boolean {
    if (last?.result !== 'succeeded' || last.period >= scheduled) return false
    if (!last.localTime || last.localTime !== this.#localTime(scheduled)) return false
    // Any other schedule repeats a local time, unless the hosts' times would alternate.
    return this.schedule.isFixed || this.latest(scheduled - 1) < last.period
  }

  #localTime(time: number): number {
    return this.schedule.localTime(Math.floor(time / SECOND)) * SECOND
  }

  /** Returns when this process may start an attempt, or Infinity if no attempt is left. */
  #startAt({ attempt }: JobRecord, scheduled: number): number {
    if (attempt?.period !== scheduled) return scheduled
    if (attempt.number === 0) return scheduled // an operator has requested a retry
    if (attempt.number >= this.attempts) return Infinity
    // A running attempt is retried too, because only the lease shows whether it is alive.
    const retryAt = backoffEnd(attempt)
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
      error: '',
      localTime: this.#localTime(scheduled),
    }
    const requestedAt = record.requestedAt >= scheduled ? record.requestedAt : 0
    const nextAt = this.next(now)
    const listed = { ...record, nextAt, requestedAt, forgotten: false }
    return this.#withRetry(withAttempt(listed, attempt))
  }

  /** Records what follows a failure. The start does so too, because the process can die. */
  #withRetry(record: Running): Running {
    const { attempt } = record
    return attempt.number >= this.attempts
      ? { ...record, retryAt: 0, maxAttempts: this.attempts }
      : { ...record, retryAt: attempt.number && backoffEnd(attempt), maxAttempts: 0 }
  }

  /** Returns when the first run after `time` is overdue. */
  #dueAt(time: number, last?: Attempt): number {
    const next = this.next(time)
    const lateness = clamp((this.next(next) - next) / 2, MIN_LATENESS, MAX_LATENESS)
    return next + lateness + (last?.durationMs ?? 0)
  }

  #overdueAt(time: number): number {
    const { overdueAfterMs } = this.#rules
    return overdueAfterMs && this.next(time) + overdueAfterMs
  }
}

function backoffEnd({ number, startedAt, durationMs }: Attempt): number {
  return startedAt + durationMs + SECOND * 5 ** clamp(number - 1, 0, MAX_BACKOFF_EXPONENT)
}

/** Returns the time between two tries of something that has been due for this long. */
export function pauseAfter(elapsed: number): number {
  return clamp(Math.floor(elapsed / 10), SECOND, 5 * SECOND)
}

/** Drops what the job owes. Its success and its pause stay, so that no run starts by mistake. */
function asNew(record: JobRecord): JobRecord {
  const isOpen = record.attempt && record.attempt.result !== 'succeeded'
  const settled = isOpen ? withAttempt(record, undefined) : record
  return { ...settled, ...NO_RETRY, forgotten: false, dueAt: 0 }
}

/** Replaces the attempt, and moves the old one into the history and the last failure. */
function withAttempt<A extends Attempt | undefined>(record: JobRecord, attempt: A) {
  const last = record.attempt
  let { lastFailure, history } = record
  if (last && last.period !== attempt?.period) {
    history = (history + historyLetter(last, lastFailure)).slice(-HISTORY_LENGTH)
  }
  if (last && last.result !== 'succeeded') {
    lastFailure = last.result === 'running' ? { ...last, result: 'lost' } : last
  }
  return { ...record, attempt, lastFailure, history }
}

function historyLetter(attempt: Attempt, failure?: Attempt): string {
  if (attempt.result !== 'succeeded') return 'f'
  return attempt.number > 1 || failure?.period === attempt.period ? 'r' : 's'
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

/** Whether the time had failed before the job was retired and added again. */
function isAbandoned({ attempt, forgotten, lastFailure }: JobRecord, scheduled: number): boolean {
  return !attempt && !forgotten && lastFailure?.period === scheduled
}

function isSame(attempt: Attempt, other: Attempt | undefined): boolean {
  return attempt.host === other?.host && attempt.startedAt === other.startedAt
}

function isFinished({ success, attempt }: JobRecord, scheduled: number): boolean {
  if (success && success.invokedAt >= scheduled) return true
  // electctl can be invoked slightly early.
  if (attempt?.period === scheduled) return attempt.result === 'succeeded'
  return attempt !== undefined && attempt.period > scheduled
}
