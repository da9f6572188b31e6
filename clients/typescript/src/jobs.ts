import { setMaxListeners } from 'node:events'
import { inspect, isDeepStrictEqual } from 'node:util'

import { Client } from './client.js'
import { ConfigError, ElectionError } from './errors.js'
import { Job, type Runtime } from './job.js'
import type { JobWork } from './job-call.js'
import { followCommands } from './job-commands.js'
import {
  checkCount,
  checkFunction,
  parseRules,
  resolveJobOptions,
  type ScheduledJobOptions,
} from './job-definition.js'
import { Slots } from './job-slots.js'
import { Timer } from './job-timer.js'
import { Trigger } from './job-trigger.js'
import { warnAboutLimits } from './limits.js'
import { CLOSED_MESSAGE } from './monitor.js'
import { type Config, createLog, type ElectionOptions, pathOf, resolveOptions } from './options.js'
import { DAY_FIELDS_WARNING } from './schedule.js'
import { WORST_PRIORITY } from './session.js'
import { onAbort, sleep } from './timing.js'

const CLOSE_TIMEOUT_MS = 30 * 60_000
const SLOW_CLOSE_MS = 5000
const TRIGGER_TIMEOUT_MS = 10_000
const ELECTION_ONLY = [
  'graceMs',
  'priority',
  'metadata',
  'failBackDelayMs',
  'minTenureMs',
  'lockDelayMs',
] as const

export interface JobsOptions extends Omit<ElectionOptions, (typeof ELECTION_ONLY)[number]> {
  /** The host in the jobs' records, and the candidate name. Default: the host name. */
  name?: string
  /** Called and awaited after each call of a job. Its errors are only logged. */
  afterRun?: () => unknown
  /** The most runs in progress at a time. A job that waits holds no lease. Default: no limit. */
  maxRuns?: number
  /** Stores the first line of an error's message in the job's record, and not only its type. */
  errorMessages?: boolean
}

/** The state of one job in this process. */
export interface JobStatus {
  /** The next scheduled time. */
  nextTime: Date
  /** The most recent failure of a request or a run. It is never cleared. */
  lastError?: Error
  lastErrorTime?: Date
}

export interface JobsStatus {
  /** Whether `run` or `supervise` is active. */
  running: boolean
  /** Whether the store has responded at least once, for a startup probe. */
  storeReached: boolean
  jobs: Record<string, JobStatus>
}

/** Runs scheduled jobs on one of several processes. Each job has an election of its own. */
export class Jobs {
  readonly #options: JobsOptions
  readonly #config: Config
  readonly #client: Client // supplies the bearer token to the jobs' clients
  readonly #jobs = new Map<string, Job>() // also the removed ones, until they are retired
  readonly #closed = new AbortController()
  readonly #canceled = new AbortController()
  readonly #finished = new AbortController()
  readonly #runtime: Runtime
  readonly #timer = new Timer(this.#jobs, this.#closed.signal, (job) => this.#drop(job))
  #started = false
  #observed = false // the event stream has had a snapshot, or the store is local
  #storeReached = false

  /**
   * Validates the options without contacting an agent.
   *
   * @throws ConfigError if an option is invalid.
   */
  constructor(options: JobsOptions = {}) {
    const { afterRun, maxRuns, errorMessages = false, ...rest } = (this.#options = { ...options })
    const other = ELECTION_ONLY.find((option) => option in options)
    if (other) throw new ConfigError(`${other}: does not apply to jobs`)
    if (afterRun !== undefined) checkFunction('afterRun', afterRun)
    if (maxRuns !== undefined) checkCount('maxRuns', maxRuns)
    if (typeof errorMessages !== 'boolean') {
      throw new ConfigError(`errorMessages: must be a boolean, got ${inspect(errorMessages)}`)
    }
    this.#runtime = {
      closed: this.#closed.signal,
      canceled: this.#canceled.signal,
      slots: new Slots(maxRuns ?? Infinity),
      errorMessages,
      disruptedAt: 0,
      onWaiting: (job) => this.#timer.stopCounting(job),
    }
    this.#config = {
      ...resolveOptions('jobs', { ...rest, priority: WORST_PRIORITY }),
      mayBlock: true,
    }
    this.#client = new Client(this.#config, 'lease')
    setMaxListeners(0, this.#closed.signal, this.#canceled.signal, this.#finished.signal)
  }

  /**
   * Adds a job, which completes once per scheduled time across all processes. Like {@link put} and
   * {@link remove}, it can be called at any time, also from a job.
   *
   * @param name The name of the job, and of its election.
   * @param schedule A cron expression with five fields, a name such as `@daily`, or `@every 30s`.
   * @throws ConfigError if an argument is invalid, or the name is in use.
   */
  add(name: string, schedule: string, work: JobWork, options: ScheduledJobOptions = {}): void {
    if (this.#jobs.get(name)?.definition) {
      throw new ConfigError(`name: job "${name}" has already been added`)
    }
    this.#put(name, schedule, work, options)
  }

  /**
   * Like {@link add}, but replaces a job of the same name. A current run finishes with its old
   * function, and a run that is already due is kept. If only the function differs, no request is
   * sent.
   */
  put(name: string, schedule: string, work: JobWork, options: ScheduledJobOptions = {}): void {
    this.#put(name, schedule, work, options)
  }

  /**
   * Starts no further run of the job in this process. A current run finishes. The record is retired
   * in the background, even if this process has never had the job.
   */
  remove(name: string): void {
    const job = this.#jobs.get(name) ?? this.#newJob(name, this.#configOf(name))
    if (job.removal) return
    job.remove()
    this.#timer.wake(job)
  }

  /**
   * Requests a run now, and resolves once the request is stored. Any replica can run it. If the
   * last run has failed, it is retried with new attempts. If the job is running, this waits for up
   * to `timeoutMs`, by default 10 seconds, for the run to end. `signal` rejects it with its reason.
   *
   * @throws ConfigError if there is no such job.
   * @throws UnavailableError or AuthError if every endpoint fails. The request may be stored.
   * @throws ElectionError if the job is paused or still running. No run was requested.
   */
  async trigger(
    name: string,
    { timeoutMs = TRIGGER_TIMEOUT_MS, signal }: { timeoutMs?: number; signal?: AbortSignal } = {},
  ): Promise<void> {
    checkTimeout(timeoutMs)
    const isOwn = this.#isRunning() && this.#jobs.get(name)?.definition !== undefined
    const options = { isOwn, timeoutMs, signal }
    try {
      await new Trigger(name, this.#configOf(name), this.#client, options).send()
    } finally {
      this.#onCommand(name) // a request can be stored despite an error
    }
  }

  /**
   * Runs the jobs in the background until {@link close}. Failures are logged and retried.
   *
   * @throws ElectionError if the jobs are already running.
   */
  supervise(): void {
    if (this.#isRunning()) throw new ElectionError('the jobs are already running')
    this.#started = true
    if (this.#closed.signal.aborted) {
      this.#config.log('warn', CLOSED_MESSAGE)
      this.#finished.abort()
    } else {
      void this.#serve().finally(() => this.#finished.abort())
    }
  }

  /** Like {@link supervise}, but resolves once the jobs have closed. `signal` closes them. */
  async run({ signal }: { signal?: AbortSignal } = {}): Promise<void> {
    this.supervise()
    const unsubscribe = onAbort(signal, () => void this.close())
    await new Promise<void>((resolve) => onAbort(this.#finished.signal, () => resolve()))
    unsubscribe()
  }

  /** Returns the state of the jobs in this process. Sends no request. */
  status(): JobsStatus {
    const now = Math.floor(Date.now() / 1000)
    const jobs: [string, JobStatus][] = []
    this.#storeReached ||= this.#observed && this.#jobs.size === 0
    for (const [name, { definition, monitor }] of this.#jobs) {
      const { lastContact, lastError, lastErrorTime } = monitor
      if (lastContact) this.#storeReached = true
      if (!definition) continue
      const nextTime = new Date(definition.rules.schedule.next(now) * 1000)
      jobs.push([name, { nextTime, lastError, lastErrorTime }])
    }
    return {
      running: this.#isRunning(),
      storeReached: this.#storeReached,
      jobs: Object.fromEntries(jobs),
    }
  }

  /**
   * Starts no new run, and waits for the current runs without canceling them. After `timeoutMs`,
   * by default 30 minutes, it cancels them and waits about one more term. Called from a run, it
   * does not wait.
   */
  async close({ timeoutMs = CLOSE_TIMEOUT_MS }: { timeoutMs?: number } = {}): Promise<void> {
    checkTimeout(timeoutMs)
    this.#closed.abort()
    if (!this.#isRunning()) return
    const stopped = this.#waitForRuns(timeoutMs)
    if (![...this.#jobs.values()].some((job) => job.isCaller())) await stopped
  }

  #put(name: string, schedule: string, work: JobWork, options: ScheduledJobOptions): void {
    const settings = { schedule, ...resolveJobOptions(options) }
    const config = this.#configOf(name)
    checkFunction('work', work)
    const task = { work, timeoutMs: settings.timeoutMs, afterRun: this.#options.afterRun }
    const known = this.#jobs.get(name)
    if (known && isDeepStrictEqual(known.definition?.settings, settings)) return known.setTask(task)
    const rules = parseRules(name, settings)
    const job = known ?? this.#newJob(name, config)
    job.put({ settings, rules, task, addedAt: Date.now() })
    this.#timer.wake(job)
    warnAboutLimits(config, name)
    const fields = rules.schedule.dayFieldsWarning(Math.floor(Date.now() / 1000))
    if (fields) config.log('warn', DAY_FIELDS_WARNING, fields)
  }

  #configOf(name: string): Config {
    const { kind } = this.#config
    const path = pathOf(kind, name, 'name')
    return { ...this.#config, path, log: createLog(`${kind}/${name}`, this.#options.logger) }
  }

  #newJob(name: string, config: Config): Job {
    const job = new Job(name, config, new Client(config, 'lease', this.#client), this.#runtime)
    this.#jobs.set(name, job)
    return job
  }

  /** Forgets a removed job whose record needs no further check. */
  #drop(job: Job): void {
    this.#jobs.delete(job.name)
    if (job.monitor.lastContact) this.#storeReached = true
    job.client.close()
  }

  #isRunning(): boolean {
    return this.#started && !this.#finished.signal.aborted
  }

  /** Checks each job when it is due. Resolves once closed, and after the last check. */
  async #serve(): Promise<void> {
    this.#runtime.disruptedAt = Date.now()
    if (this.#config.local) this.#observed = true
    else this.#followCommands()
    onAbort(this.#closed.signal, () => void this.#reportSlowClose())
    await this.#timer.run()
    for (const job of this.#jobs.values()) job.client.close()
  }

  #followCommands(): void {
    const config = { ...this.#config, path: `/elections/${encodeURIComponent(this.#config.kind)}` }
    void followCommands(new Client(config, 'lookup', this.#client), this.#closed.signal, {
      onCommand: (name) => this.#onCommand(name),
      onSnapshot: () => {
        this.#timer.checkAll({ isReconnection: this.#observed })
        this.#observed = true
      },
    })
  }

  #onCommand(name: string): void {
    const job = this.#jobs.get(name)
    if (!job) return
    job.isStale = true
    this.#timer.wake(job)
  }

  async #reportSlowClose(): Promise<void> {
    await sleep(SLOW_CLOSE_MS, this.#finished.signal)
    const running = [...this.#jobs].filter(([, job]) => job.run).map(([name]) => name)
    if (running.length === 0 || this.#canceled.signal.aborted) return
    this.#config.log('warn', 'close is waiting for jobs', { jobs: running.sort().join(', ') })
  }

  async #waitForRuns(timeoutMs: number): Promise<void> {
    const { termMs, endpoints, resignTimeoutMs, log } = this.#config
    const { signal } = this.#finished
    if (!(await sleep(timeoutMs, signal))) return
    this.#canceled.abort()
    if (!(await sleep(termMs + (endpoints.length + 1) * resignTimeoutMs, signal))) return
    log('warn', 'close timed out; the lease is held until the work returns or the process exits')
    this.#finished.abort()
  }
}

function checkTimeout(timeoutMs: number): void {
  if (timeoutMs >= 0) return
  throw new ConfigError(`timeoutMs: must be 0 or more, got ${inspect(timeoutMs)}`)
}
