// The record of a scheduled job, in the format that `electctl run` stores in the checkpoint.
//
// Times are Unix times in milliseconds, and 0 if they are unknown.
import { ElectionError } from './errors.js'

export const RUNNER = 'service'
const CANDIDATE_BYTES = 240
const ERROR_BYTES = 120
const SHORT_ERROR_BYTES = 40
const RECORD_BYTES = 1024
const MAX_NUMBER = 2 ** 40
const TIME = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{3})\d*)?Z$/

/** The checkpoint is not a job record, or is damaged. */
export class RecordError extends ElectionError {}

export interface Attempt {
  result: string
  status: number
  /** 1 for the first attempt at this scheduled time. */
  number: number
  host: string
  /** The scheduled time. */
  period: number
  invokedAt: number
  startedAt: number
  durationMs: number
  error: string
  /** `period` in the runner's time zone data, if the schedule names a zone. */
  localTime: number
}

export interface JobRecord {
  /** Retired, so lists and alerts omit the job. */
  forgotten?: boolean
  schedule: string
  /** The job is overdue after this time. */
  dueAt: number
  /** For readers: replaces `dueAt`, from which 1.2 infers a missed run. */
  overdueAt: number
  success?: { invokedAt: number; finishedAt: number; host: string; candidate: string }
  attempt?: Attempt
  /** "service" or "command". */
  runner: string
  /** The next scheduled time, for readers that cannot evaluate the schedule. */
  nextAt: number
  /** One more time, from `electctl jobs run` or the previous schedule. */
  requestedAt: number
  pausedUntil: number
  /** For readers: the earliest retry, unless `attempt` succeeds. */
  retryAt: number
  /** For readers: the limit, if `attempt` has reached it. */
  maxAttempts: number
  /** Before `attempt`, and only while that has not failed. */
  lastFailure?: Attempt
  /** A letter for each time that ran before that of `attempt`. */
  history: string
}

export const NO_RETRY = { retryAt: 0, maxAttempts: 0 }

export const EMPTY_RECORD: JobRecord = {
  schedule: '',
  dueAt: 0,
  overdueAt: 0,
  runner: '',
  nextAt: 0,
  requestedAt: 0,
  pausedUntil: 0,
  ...NO_RETRY,
  history: '',
}

type Members = Record<string, unknown>

const isObject = (value: unknown): value is Members =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

export const formatTime = (time: number) => new Date(time).toISOString()

const optionalTime = (time: number) => (time ? formatTime(time) : undefined)

/** Returns at most `size` bytes of the text, without splitting a character. */
export function cut(text: string, size: number): string {
  const buffer = Buffer.alloc(size)
  return buffer.toString('utf8', 0, buffer.write(text))
}

/** Returns the first line. Control characters become spaces, because agents reject a NUL. */
export function errorLine(text: string): string {
  const [line] = cut(text, ERROR_BYTES).split(/[\r\n]/)
  return line.replace(/[\0-\x1f\x7f]/g, ' ')
}

/** Ignores unknown members, as electctl does. Errors do not quote the text of a checkpoint. */
export function parseRecord(text: string): JobRecord {
  const root = parseObject(text)
  const job = objectOf(root, 'job') ?? {}
  const success = {
    invokedAt: timeOf(root, 'invoked_at'),
    finishedAt: timeOf(root, 'finished_at'),
    host: stringOf(root, 'host'),
    candidate: stringOf(root, 'candidate'),
  }
  if (success.invokedAt && !success.finishedAt) invalid('finished_at')
  if (success.finishedAt && !success.invokedAt) invalid('invoked_at')
  const dueAt = timeOf(job, 'due_at')
  // The first format has only the success. Other values with these times belong to an application.
  if (!dueAt && !(success.invokedAt && 'host' in root && 'candidate' in root)) invalid('due_at')
  return {
    schedule: stringOf(job, 'schedule'),
    dueAt,
    overdueAt: timeOf(job, 'overdue_at'),
    success: success.invokedAt ? success : undefined,
    attempt: attemptOf(job, 'attempt'),
    runner: stringOf(job, 'runner'),
    nextAt: timeOf(job, 'next_at'),
    requestedAt: timeOf(job, 'requested_at'),
    pausedUntil: timeOf(job, 'paused_until'),
    retryAt: timeOf(job, 'retry_at'),
    maxAttempts: numberOf(job, 'max_attempts'),
    lastFailure: attemptOf(job, 'last_failure'),
    history: stringOf(job, 'history'),
    ...(job.forgotten === true && { forgotten: true }),
  }
}

export function formatRecord(record: JobRecord): string {
  let text = ''
  for (const form of shorterForms(record)) {
    text = toJson(form)
    if (Buffer.byteLength(text) <= RECORD_BYTES) break
  }
  return text
}

/** Yields the record, and then omits more and more of the members that no decision needs. */
function* shorterForms(record: JobRecord): Generator<JobRecord> {
  yield record
  yield (record = cutErrors(record, SHORT_ERROR_BYTES))
  const success = record.success && { ...record.success, candidate: '' }
  yield (record = { ...record, success })
  yield (record = { ...record, lastFailure: undefined })
  yield (record = { ...cutErrors(record, 0), history: '', nextAt: 0, overdueAt: 0, ...NO_RETRY })
  yield { ...record, success: success && { ...success, host: '' } }
}

function cutErrors(record: JobRecord, size: number): JobRecord {
  const shorten = (attempt?: Attempt) => attempt && { ...attempt, error: cut(attempt.error, size) }
  return { ...record, attempt: shorten(record.attempt), lastFailure: shorten(record.lastFailure) }
}

function toJson({ success, ...job }: JobRecord): string {
  return JSON.stringify({
    ...(success && {
      invoked_at: formatTime(success.invokedAt),
      finished_at: formatTime(success.finishedAt),
      host: success.host,
      candidate: cut(success.candidate, CANDIDATE_BYTES),
    }),
    job: {
      schedule: job.schedule,
      due_at: formatTime(job.dueAt),
      overdue_at: optionalTime(job.overdueAt),
      forgotten: job.forgotten || undefined,
      runner: job.runner || undefined,
      next_at: optionalTime(job.nextAt),
      requested_at: optionalTime(job.requestedAt),
      paused_until: optionalTime(job.pausedUntil),
      retry_at: optionalTime(job.retryAt),
      max_attempts: job.maxAttempts || undefined,
      history: job.history || undefined,
      attempt: job.attempt && membersOf(job.attempt),
      last_failure: job.lastFailure && membersOf(job.lastFailure),
    },
  })
}

function membersOf(attempt: Attempt): Members {
  return {
    result: attempt.result,
    status: attempt.status,
    number: attempt.number,
    host: attempt.host,
    period: formatTime(attempt.period),
    invoked_at: formatTime(attempt.invokedAt),
    started_at: formatTime(attempt.startedAt),
    duration_ms: attempt.durationMs,
    error: attempt.error || undefined,
    // It would only take space in a failure.
    local_time: attempt.result === 'succeeded' ? optionalTime(attempt.localTime) : undefined,
  }
}

function attemptOf(job: Members, name: string): Attempt | undefined {
  const attempt = objectOf(job, name)
  if (!attempt) return undefined
  return {
    result: stringOf(attempt, 'result') || invalid('result'),
    period: 'period' in attempt ? timeOf(attempt, 'period') : invalid('period'),
    status: numberOf(attempt, 'status'),
    number: numberOf(attempt, 'number'),
    host: stringOf(attempt, 'host'),
    invokedAt: timeOf(attempt, 'invoked_at'),
    startedAt: timeOf(attempt, 'started_at'),
    durationMs: numberOf(attempt, 'duration_ms'),
    error: stringOf(attempt, 'error'),
    localTime: timeOf(attempt, 'local_time'),
  }
}

export function isRetiredRecord(text: string): boolean {
  try {
    return parseRecord(text).forgotten === true
  } catch {
    return false
  }
}

function parseObject(text: string): Members {
  try {
    const root: unknown = JSON.parse(text)
    if (isObject(root)) return root
  } catch {
    // The parser's message would quote the text.
  }
  throw new RecordError('the checkpoint is not a job record: it is not a JSON object')
}

function objectOf(members: Members, name: string): Members | undefined {
  const value = members[name]
  return value === undefined || isObject(value) ? value : invalid(name)
}

function stringOf(members: Members, name: string): string {
  const value = name in members ? members[name] : ''
  return typeof value === 'string' ? value : invalid(name)
}

function numberOf(members: Members, name: string): number {
  const value = name in members ? members[name] : 0
  const isValid = typeof value === 'number' && Number.isInteger(value)
  return isValid && value >= 0 && value <= MAX_NUMBER ? value : invalid(name)
}

function timeOf(members: Members, name: string): number {
  if (!(name in members)) return 0
  const [, seconds, fraction = '000'] = TIME.exec(stringOf(members, name)) ?? invalid(name)
  const text = `${seconds}.${fraction}Z`
  const date = new Date(text) // accepts February 30 and 24:00
  return date.toJSON() === text ? date.getTime() : invalid(name)
}

function invalid(name: string): never {
  throw new RecordError(`the checkpoint is not a job record: "${name}" is missing or invalid`)
}
