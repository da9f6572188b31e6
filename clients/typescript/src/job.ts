import { AsyncLocalStorage } from 'node:async_hooks'
import { randomInt } from 'node:crypto'

import { reportEnd } from './candidate.js'
import { checkpointOf, type Holder } from './checkpoint.js'
import type { Client } from './client.js'
import { ConfigError, ElectionError, messageOf } from './errors.js'
import type { Plan, Result, Running } from './job-plan.js'
import { formatRecord, formatTime, type JobRecord, parseRecord, RecordError } from './job-record.js'
import { type Backup, type Lease, LeaseCanceledError } from './lease.js'
import { Monitor } from './monitor.js'
import type { Config } from './options.js'
import { startBackup } from './renewal-thread.js'
import { Session } from './session.js'
import { onAbort, startStopwatch, type Stopwatch } from './timing.js'

const MAX_JITTER_MS = 250
const NO_LEASE: Holder = { fencingToken: 0, remaining: () => 0 }

// Each enabled instance slows down every promise of the process, so all jobs share this one.
const context = new AsyncLocalStorage<Lease>()
let holders = 0

/** The function of a job. It must throw or reject unless it has completed its work. */
export type JobWork = (lease: Lease, scheduledAt: Date) => unknown

interface Task {
  work: JobWork
  timeoutMs?: number
  afterRun?: () => unknown
  /** No new run may start. */
  closed: AbortSignal
  /** The current run must stop. */
  canceled: AbortSignal
}

/** One scheduled job: reads its record, and holds its lease only to register it or to run it. */
export class Job {
  readonly monitor: Monitor
  readonly #session: Session
  #backup?: Backup
  #lease?: Lease
  #wait = { since: 0, until: 0 } // from the end of the last check to the next one
  #unregistered?: Stopwatch // since a campaign to register the job was lost
  #reported = '' // the last problem, which is logged only once

  constructor(
    private readonly config: Config,
    readonly client: Client,
    readonly plan: Plan,
    private readonly task: Task,
  ) {
    this.monitor = new Monitor(config)
    this.#session = new Session(config, client, this.monitor, task.closed)
    // The successor would have to repeat the run. Renewals still carry a priority, without which a
    // private agent rejects them once its launcher has exited.
    this.#session.preemptible = false
  }

  /** Whether the caller is part of the current run, which may be waiting for it. */
  isCaller(): boolean {
    return this.#lease !== undefined && context.getStore() === this.#lease
  }

  msUntilCheck(now: number): number {
    return now < this.#wait.since ? 0 : this.#wait.until - now // the clock may have been set back
  }

  /** Does what the record calls for, and sets the time of the next check. One call at a time. */
  async check(): Promise<void> {
    const began = Date.now()
    const until = await this.#check().catch((error: unknown) => this.#failed(error))
    const now = Date.now()
    const jitter = randomInt(MAX_JITTER_MS + 1)
    const since = Math.max(began, now) // the clock may have been set back after the decision
    this.#wait = { since, until: (until ?? now + this.plan.pause(now)) + jitter }
  }

  /** Resolves to the time of the next check, or to undefined for a pause. */
  async #check(): Promise<number | undefined> {
    const record = await this.#read(NO_LEASE)
    const decision = this.plan.decide(record, Date.now())
    if (record) [this.#unregistered, this.#reported] = [undefined, '']
    if (decision.action === 'wait') {
      this.monitor.requestSucceeded()
      return decision.until
    }
    const lease = await this.#session.campaignOnce()
    if (lease) return this.#hold(lease)
    if (!record && (this.#unregistered ??= startStopwatch())() >= this.config.termMs) {
      const cause = 'its lease is held but it has no record; another election may have its name'
      throw new RecordError(cause)
    }
    return undefined
  }

  async #hold(lease: Lease): Promise<number | undefined> {
    const session = this.#session
    const rejection = "checkpoint rejected: a job's checkpoint holds its record"
    this.#lease = lease.withCheckpoint({
      ...checkpointOf(this.config, this.client, session.name, lease),
      write: () => Promise.reject(new ConfigError(rejection)),
    })
    const unsubscribe = onAbort(this.task.canceled, () => context.run(lease, lease.cancel))
    holders++
    const done = new AbortController()
    let background: Promise<void>[] = []
    try {
      if (!(await session.confirm(lease))) return undefined
      return await context.run(lease, () => {
        background = [
          session.keepRenewing(lease, done.signal),
          reportEnd(this.config, lease, done.signal, { quiet: true }),
        ]
        return this.#act(lease)
      })
    } finally {
      lease.cancel()
      done.abort()
      await Promise.all(background)
      unsubscribe()
      this.#lease = undefined
      this.#backup?.stop?.()
      if (--holders === 0) context.disable()
      await session.resign(lease, 0)
    }
  }

  async #act(lease: Lease): Promise<number | undefined> {
    // Another process may have acted between the first read and the campaign.
    const decision = this.plan.decide(await this.#read(lease), Date.now())
    if (decision.action === 'wait') return decision.until
    if (this.task.closed.aborted || !lease.isValid()) return undefined
    if (decision.action === 'run') {
      this.#backup = startBackup(this.config, this.client, this.#session.renewalOf(lease))
      lease.withBackup(this.#backup)
    }
    await this.#write(lease, decision.record)
    const stored =
      decision.action === 'run' ? await this.#run(lease, decision.record) : decision.record
    if (!stored) return undefined
    const next = this.plan.decide(stored, Date.now())
    return next.action === 'wait' ? next.until : Date.now()
  }

  /** Resolves to the record with the result, if it was stored. */
  async #run(lease: Lease, run: Running): Promise<JobRecord | undefined> {
    const { log } = this.config
    const { period, number } = run.attempt
    const elapsed = startStopwatch()
    const { result, error } = await this.#call(lease, new Date(period))
    const durationMs = Math.floor(elapsed())
    const record = this.plan.finish(run, result, durationMs, this.#session.name, Date.now())
    try {
      await this.#write(lease, record)
      return record
    } catch (failure) {
      this.monitor.record(failure)
      const message = 'cannot record the result of the job; the run may be repeated'
      log('error', message, { result, error: messageOf(failure) })
      return undefined
    } finally {
      if (result !== 'succeeded') {
        this.monitor.record(error)
        const outlook = number < this.plan.attempts ? 'it will be retried' : 'no attempts left'
        const fields = { result, scheduled_at: formatTime(period), attempt: number }
        log('error', `job failed; ${outlook}`, { ...fields, error: messageOf(error) }, error)
      }
      try {
        await this.task.afterRun?.()
      } catch (failure) {
        log('error', 'after_run failed', { error: messageOf(failure) }, failure)
      }
    }
  }

  async #call(lease: Lease, scheduledAt: Date): Promise<{ result: Result; error?: unknown }> {
    const { work, timeoutMs } = this.task
    const call = () => lease.isValid() && work(lease, scheduledAt)
    let failure: { error: unknown } | undefined
    this.#backup?.setTimeout?.(timeoutMs)
    try {
      await (timeoutMs ? lease.watchdog(timeoutMs, call) : call())
    } catch (error) {
      failure = { error }
    }
    this.#backup?.setTimeout?.(undefined)
    if (lease.timedOut()) return { result: 'timeout', error: lease.timedOut() }
    if (lease.isValid()) return { result: failure ? 'failed' : 'succeeded', ...failure }
    // Work that stops early also returns normally.
    const error = failure?.error ?? new ElectionError('the run was canceled before it completed')
    return { result: 'aborted', error }
  }

  /** Requests for the record are retried until the lease expires, even after a cancellation. */
  #store(holder: Holder) {
    return checkpointOf({ ...this.config, graceMs: 0 }, this.client, this.#session.name, holder)
  }

  async #read(holder: Holder): Promise<JobRecord | undefined> {
    const text = await this.#store(holder).read()
    this.monitor.lastContact = new Date()
    return text === undefined ? undefined : parseRecord(text)
  }

  async #write(lease: Lease, record: JobRecord): Promise<void> {
    if (await this.#store(lease).write(formatRecord(record))) return
    lease.revoke('lost')
    throw new LeaseCanceledError('lost')
  }

  #failed(error: unknown): undefined {
    if (error instanceof ElectionError && !(error instanceof RecordError)) {
      if (!this.task.closed.aborted) this.monitor.requestFailed(error)
      return
    }
    this.monitor.record(error)
    const cause = messageOf(error)
    if (this.#reported !== cause) this.config.log('error', 'job cannot run', { error: cause })
    this.#reported = cause
  }
}
