// Requests a run by the rules of `electctl jobs run`.
import { Client } from './client.js'
import { ConfigError, ElectionError, messageOf, UnavailableError } from './errors.js'
import { TRIGGER_SUFFIX } from './job-commands.js'
import { formatTime, type JobRecord, NO_RETRY, RUNNER } from './job-record.js'
import { JobSession } from './job-session.js'
import { LeaseCanceledError } from './lease.js'
import { Monitor } from './monitor.js'
import type { Config } from './options.js'
import { clamp, sleep, startStopwatch, type Stopwatch } from './timing.js'

const SECOND = 1000
const MAX_WAIT_MS = 1000 // in the agent's queue
const POLL_INTERVAL_MS = 100
const RETRY_INTERVAL_MS = 500
const RECLAIM_TIME_MS = 5000 // in which a runner takes its lease back, if it can reach the store
const UNATTENDED = 'its last run has lost its lease, but may still be running'

/**
 * Returns the record with a request, or undefined if it already has one.
 *
 * @throws ElectionError if the job cannot be triggered.
 */
export function requested(record: JobRecord, now: number): JobRecord | undefined {
  const { runner, pausedUntil, attempt: last, success, requestedAt } = record
  if (runner !== RUNNER) throw new ElectionError('it is not the job of a service')
  if (now < pausedUntil) throw new ElectionError(`it is paused until ${formatTime(pausedUntil)}`)
  const period = last?.period ?? 0
  const succeeded = success?.invokedAt ?? 0
  const isUnstarted = requestedAt > period || (requestedAt === period && last?.number === 0)
  if (requestedAt > succeeded && isUnstarted) return undefined
  if (last && last.result !== 'succeeded' && !record.forgotten) {
    return { ...record, ...NO_RETRY, attempt: { ...last, number: 0 }, requestedAt: period }
  }
  // A time that is not later than the last run would count as finished.
  const time = Math.max(now, period + SECOND, succeeded + SECOND)
  return { ...record, requestedAt: time - (time % SECOND) }
}

interface Options {
  /** Whether this process runs the job, and so registers it. */
  isOwn: boolean
  timeoutMs: number
  signal?: AbortSignal
}

/** One call of `trigger`. It has a lease of its own, whose end wakes the replicas. */
export class Trigger {
  readonly #client: Client
  readonly #session: JobSession
  readonly #elapsed = startStopwatch()
  readonly #unattended = new Map<number, Stopwatch>() // running attempts without a lease, by start
  #isWriting = false

  /** @param shared Supplies the bearer token, and remembers the endpoint that works. */
  constructor(
    private readonly name: string,
    config: Config,
    private readonly shared: Client,
    private readonly options: Options,
  ) {
    if (!config.exactName) config = { ...config, name: config.name + TRIGGER_SUFFIX }
    const stop = options.signal ?? new AbortController().signal
    this.#client = new Client(config, 'lease', shared)
    this.#session = new JobSession(config, this.#client, new Monitor(config), stop)
  }

  async send(): Promise<void> {
    const { signal } = this.options
    try {
      for (;;) {
        signal?.throwIfAborted()
        try {
          const obstacle = await this.#try()
          if (!obstacle) return
          if (this.#leftMs() <= 0) throw this.#refusal(obstacle)
          await sleep(POLL_INTERVAL_MS, signal)
        } catch (error) {
          signal?.throwIfAborted()
          // After a write, the request may have been stored, and even served.
          const mayRetry = error instanceof UnavailableError && !this.#isWriting
          if (!mayRetry || this.#leftMs() <= 0) throw error
          await sleep(RETRY_INTERVAL_MS, signal)
        }
      }
    } finally {
      this.shared.index = this.#client.index
      this.#client.close()
    }
  }

  #leftMs(): number {
    return this.options.timeoutMs - this.#elapsed()
  }

  /** Resolves to the reason why the request has to wait, or to undefined if the job has one. */
  async #try(): Promise<string | undefined> {
    const session = this.#session
    const first = await this.#read()
    if (!first) return 'it is not registered yet'
    if (!this.#requested(first)) return undefined
    if (this.#awaitsRunner(first)) return UNATTENDED
    try {
      const waitMs = Math.floor(clamp(this.#leftMs(), 0, MAX_WAIT_MS))
      const lease = await session.acquireBriefly(this.options.signal, waitMs)
      this.options.signal?.throwIfAborted()
      if (lease) return await this.#store((await this.#read()) ?? first, lease.remaining)
      if (session.rival) return `its lease is held by "${session.rival}"`
      throw new UnavailableError('cannot take the lease; the agent may be in standby')
    } catch (error) {
      if (!(error instanceof LeaseCanceledError)) throw error
      throw new UnavailableError('the lease ended before the request was stored')
    } finally {
      await session.releaseWithoutWaiting()
    }
  }

  /** Continues `#try` under the lease. */
  async #store(stored: JobRecord, remaining: () => number): Promise<string | undefined> {
    const last = stored.attempt
    if (last?.result === 'running' && !this.#unattended.has(last.startedAt)) {
      this.#unattended.set(last.startedAt, startStopwatch())
    }
    if (this.#awaitsRunner(stored)) return UNATTENDED
    const record = this.#requested(stored)
    if (!record) return undefined
    this.#isWriting = true
    const retryForMs = () => Math.min(remaining(), this.#leftMs())
    await this.#session.writeRecord(record, retryForMs, this.options.signal)
    return undefined
  }

  async #read(): Promise<JobRecord | undefined> {
    const { isOwn, signal } = this.options
    const record = await this.#session.readRecord(() => 0, signal)
    if (isOwn || (record && !record.forgotten)) return record
    throw new ConfigError(`name: there is no job "${this.name}"`)
  }

  #requested(record: JobRecord): JobRecord | undefined {
    try {
      return requested(record, Date.now())
    } catch (error) {
      throw this.#refusal(messageOf(error))
    }
  }

  #awaitsRunner({ attempt }: JobRecord): boolean {
    const since = attempt?.result === 'running' && this.#unattended.get(attempt.startedAt)
    return since ? since() < RECLAIM_TIME_MS : false
  }

  #refusal(reason: string): ElectionError {
    return new ElectionError(`cannot trigger job "${this.name}": ${reason}`)
  }
}
