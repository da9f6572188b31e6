import { AsyncLocalStorage } from 'node:async_hooks'
import { randomInt } from 'node:crypto'

import type { Client } from './client.js'
import { ConfigError, ElectionError, messageOf, UnavailableError } from './errors.js'
import type { Task } from './job-call.js'
import type { Plan } from './job-plan.js'
import { RecordError } from './job-record.js'
import { Run } from './job-run.js'
import { JobSession } from './job-session.js'
import type { Slots } from './job-slots.js'
import type { Lease } from './lease.js'
import { Monitor } from './monitor.js'
import type { Config } from './options.js'
import { onAbort, startStopwatch, type Stopwatch } from './timing.js'

const MAX_JITTER_MS = 250

// Each enabled instance slows down every promise of the process, so all jobs share this one.
const context = new AsyncLocalStorage<Lease>()
const current = new Set<Lease>()

/** What the jobs of one `Jobs` share. */
export interface Runtime {
  /** No new run may start. */
  closed: AbortSignal
  /** The current runs must stop. */
  canceled: AbortSignal
  slots: Slots
  errorMessages: boolean
  /** Informs every job, because one that waits for a slot sends no request during an outage. */
  onOutage(): void
}

/** One scheduled job: reads its record, and holds its lease only to register it or to run it. */
export class Job {
  readonly monitor: Monitor
  readonly session: JobSession
  /** A command may have changed the record since the last check began. */
  isStale = false
  /** The current run, until `afterRun` has settled. */
  run?: Run
  #lease?: Lease // the first one of the current check
  #freeSlot?: () => void
  #wait = { since: 0, until: 0 } // from the end of the last check to the next one
  #unregistered?: Stopwatch // since a campaign to register the job was lost
  #hadRecord = false // a missing record was then lost by the store
  #reported = '' // the last problem, which is logged only once

  constructor(
    readonly config: Config,
    readonly client: Client,
    readonly plan: Plan,
    readonly task: Task,
    readonly runtime: Runtime,
  ) {
    this.monitor = new Monitor(config)
    this.monitor.onRequestFailed = (error) => {
      if (error instanceof UnavailableError) runtime.onOutage()
    }
    this.session = new JobSession(config, client, this.monitor, runtime.closed)
  }

  /** Whether the caller is part of the current run, which may be waiting for it. */
  isCaller(): boolean {
    return this.#lease !== undefined && context.getStore() === this.#lease
  }

  msUntilCheck(now: number): number {
    const { since, until } = this.#wait
    return this.isStale || now < since ? 0 : until - now // the clock may have been set back
  }

  /** Does what the record calls for, and sets the time of the next check. One call at a time. */
  async check(): Promise<void> {
    const began = Date.now()
    this.isStale = false
    const until = await this.#check().catch((error: unknown) => this.failed(error))
    await this.run?.cleanup // afterRun must not overlap the next run
    if (this.#lease && current.delete(this.#lease) && current.size === 0) context.disable()
    this.run = this.#lease = undefined
    const now = Date.now()
    const jitter = randomInt(MAX_JITTER_MS + 1)
    const since = Math.max(began, now) // the clock may have been set back after the decision
    this.#wait = { since, until: (until ?? now + this.plan.pause(now)) + jitter }
  }

  /** Resolves to the time of the next check, or to undefined for a pause. */
  async #check(): Promise<number | undefined> {
    const first = await this.#read()
    if (first.action === 'wait') return first.until
    if (first.action === 'register') return this.#campaign(false)
    return this.runtime.slots.take(this.runtime.closed, async (waited, free) => {
      this.#freeSlot = free
      // After a wait, another process has probably run the job, and a read costs less.
      const decision = waited ? await this.#read() : first
      return decision.action === 'wait' ? decision.until : this.#campaign(true)
    })
  }

  async #read() {
    const record = await this.session.readRecord()
    const decision = this.plan.decide(record, Date.now())
    if (record) this.#hadRecord = true
    if (decision.action === 'wait') {
      this.#reported = ''
      this.monitor.requestSucceeded()
    }
    return decision
  }

  async #campaign(mayRun: boolean): Promise<number | undefined> {
    try {
      const lease = await this.session.acquire(this.task.timeoutMs)
      if (lease) return await context.run(lease, () => this.#hold(lease, mayRun))
      if (this.#hadRecord || this.session.lease) return undefined
      if ((this.#unregistered ??= startStopwatch())() < this.config.termMs) return undefined
      const cause = 'its lease is held but it has no record; another election may have its name'
      throw new RecordError(cause)
    } finally {
      await this.session.release()
    }
  }

  async #hold(lease: Lease, mayRun: boolean): Promise<number | undefined> {
    current.add((this.#lease = lease))
    const unsubscribe = onAbort(this.runtime.canceled, () => context.run(lease, lease.cancel))
    try {
      return await this.#act(lease, mayRun)
    } finally {
      lease.cancel()
      unsubscribe()
    }
  }

  async #act(lease: Lease, mayRun: boolean): Promise<number | undefined> {
    const { plan, session } = this
    // Another process may have acted between the first read and the campaign.
    const decision = plan.decideAsLeader(await session.readRecord(lease.remaining), Date.now())
    if (decision.action === 'wait') return decision.until
    if (this.runtime.closed.aborted || !lease.isValid()) return undefined
    if (decision.action === 'run') {
      if (!mayRun) return Date.now()
      // Another job can block the event loop during the write.
      session.protect(lease, decision.record)
    }
    await session.writeRecord(decision.record, lease.remaining)
    this.#reported = ''
    if (decision.action === 'run') this.run = new Run(this, decision.record, lease)
    const stored = this.run ? await this.run.perform(this.#freeSlot) : decision.record
    if (!stored) return undefined
    const next = plan.decide(stored, Date.now())
    return next.action === 'wait' ? next.until : Date.now()
  }

  failed(error: unknown): undefined {
    // A retry cannot help if the agent rejects the job's name or options.
    const isRejected = error instanceof ConfigError && !this.run
    if (error instanceof ElectionError && !(isRejected || error instanceof RecordError)) {
      if (!this.runtime.closed.aborted) this.monitor.requestFailed(error)
      return
    }
    this.monitor.record(error)
    const cause = messageOf(error)
    const problem = isRejected ? 'rejected' : cause // the message differs for each agent
    if (this.#reported !== problem) this.config.log('error', 'job cannot run', { error: cause })
    this.#reported = problem
  }
}
