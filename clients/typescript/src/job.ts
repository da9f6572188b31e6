import { AsyncLocalStorage } from 'node:async_hooks'
import { randomInt } from 'node:crypto'

import type { Client } from './client.js'
import { ConfigError, ElectionError, messageOf, UnavailableError } from './errors.js'
import type { Task } from './job-call.js'
import type { Definition } from './job-definition.js'
import { Plan } from './job-plan.js'
import { RecordError } from './job-record.js'
import { Removal } from './job-removal.js'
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
  /**
   * The time of the last failed request, or else of the start. It is shared, because a job that
   * waits for a slot sends no request during an outage.
   */
  disruptedAt: number
  /** A check now waits for the application, and not for an agent. */
  onWaiting(job: Job): void
}

/**
 * One scheduled job: reads its record, and holds its lease only to register, run or retire it.
 * The object outlasts the job's replacements, so that their runs cannot overlap.
 */
export class Job {
  readonly monitor: Monitor
  readonly session: JobSession
  /** Exists after the first `put`, and does not change during a run. */
  plan!: Plan
  /** The latest one, unless the job is removed. */
  definition?: Definition
  removal?: Removal
  /** A command may have changed the record since the last check began. */
  isStale = false
  /** The current run, until `afterRun` has settled. */
  run?: Run
  #lease?: Lease // the first one of the current check
  #isChecking = false
  #changes: { definition: Definition; wasRemoved: boolean }[] = [] // not yet in the plan
  #slotWait?: AbortController
  #freeSlot?: () => void
  #wait = { since: 0, until: 0 } // from the end of the last check to the next one
  #unregistered?: Stopwatch // since a campaign to register the job was lost
  #hadRecord = false // a missing record was then lost by the store
  #reported = '' // the last problem, which is logged only once

  constructor(
    readonly name: string,
    readonly config: Config,
    readonly client: Client,
    readonly runtime: Runtime,
  ) {
    this.monitor = new Monitor(config)
    this.monitor.onRequestFailed = (error) => {
      if (error instanceof UnavailableError) runtime.disruptedAt = Date.now()
    }
    this.session = new JobSession(config, client, this.monitor, runtime.closed)
  }

  put(definition: Definition): void {
    this.#changes.push({ definition, wasRemoved: this.removal !== undefined })
    this.definition = definition
    this.removal = undefined
    this.isStale = true
    if (!this.#isChecking) this.#adoptChanges()
  }

  /** Replaces only the function, which needs no check. */
  setTask(task: Task): void {
    this.definition &&= { ...this.definition, task }
  }

  remove(): void {
    this.#changes = []
    this.definition = undefined
    this.removal = new Removal(Date.now())
    this.isStale = true
    this.#slotWait?.abort() // the retirement must not wait for the runs of other jobs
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
    this.#isChecking = true
    const { removal } = this
    const step = removal ? removal.advance(this, began) : this.#check()
    const until = await step.catch((error: unknown) => this.failed(error))
    await this.run?.cleanup // afterRun must not overlap the next run
    if (this.#lease && current.delete(this.#lease) && current.size === 0) context.disable()
    this.run = this.#lease = undefined
    this.#isChecking = false
    this.#adoptChanges()
    const now = Date.now()
    const jitter = randomInt(MAX_JITTER_MS + 1)
    const since = Math.max(began, now) // the clock may have been set back after the decision
    this.#wait = { since, until: (until ?? now + (removal ?? this.plan).pause(now)) + jitter }
  }

  #adoptChanges(): void {
    for (const { definition, wasRemoved } of this.#changes.splice(0)) {
      const { rules, addedAt } = definition
      if (this.plan && !wasRemoved) this.plan.change(rules, addedAt)
      else this.plan = new Plan(rules, this.config.name, addedAt, { wasRemoved })
    }
  }

  /** Returns undefined if the check must not act. After a change, the next one is due. */
  #currentTask(): Task | undefined {
    const isOutdated = this.runtime.closed.aborted || this.#changes.length > 0
    return isOutdated ? undefined : this.definition?.task
  }

  /** Resolves to the time of the next check, or to undefined for a pause. */
  async #check(): Promise<number | undefined> {
    const first = await this.#read()
    if (first.action === 'wait') return first.until
    if (first.action === 'register') return this.#campaign(false)
    if (this.removal) return undefined
    const { slots, closed } = this.runtime
    const wait = (this.#slotWait = new AbortController())
    const unsubscribe = onAbort(closed, () => wait.abort())
    if (slots.isFull) this.runtime.onWaiting(this)
    try {
      return await slots.take(wait.signal, async (waited, free) => {
        this.#freeSlot = free
        // After a wait, another process has probably run the job, and a read costs less.
        const decision = waited ? await this.#read() : first
        return decision.action === 'wait' ? decision.until : this.#campaign(true)
      })
    } finally {
      unsubscribe()
    }
  }

  async #read() {
    this.#adoptChanges()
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
    const task = this.#currentTask()
    if (!task) return undefined
    try {
      const lease = await this.session.acquire(task.timeoutMs)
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
    const latest = await session.readRecord(lease.remaining)
    plan.disrupted(this.runtime.disruptedAt)
    const decision = plan.decideAsLeader(latest, Date.now())
    if (decision.action === 'wait') return decision.until
    const task = this.#currentTask()
    if (!task || !lease.isValid()) return undefined
    if (decision.action === 'run') {
      if (!mayRun) return Date.now()
      // Another job can block the event loop during the write.
      session.protect(lease, decision.record)
    }
    await session.writeRecord(decision.record, lease.remaining)
    this.#reported = ''
    if (decision.action === 'run') {
      this.run = new Run(this, task, decision.record, lease)
      this.runtime.onWaiting(this)
    }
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
