import { setMaxListeners } from 'node:events'
import { inspect } from 'node:util'

import { Client } from './client.js'
import { ConfigError, ElectionError, messageOf } from './errors.js'
import { Job, type Runtime } from './job.js'
import type { JobWork } from './job-call.js'
import { followCommands } from './job-commands.js'
import { Plan } from './job-plan.js'
import { Slots } from './job-slots.js'
import { warnAboutLimits } from './limits.js'
import { CLOSED_MESSAGE } from './monitor.js'
import { type Config, createLog, type ElectionOptions, pathOf, resolveOptions } from './options.js'
import { DAY_FIELDS_WARNING, Schedule } from './schedule.js'
import { WORST_PRIORITY } from './session.js'
import { onAbort, sleep, startStopwatch, type Stopwatch } from './timing.js'
import { checkLimit } from './watchdog.js'

const CLOSE_TIMEOUT_MS = 30 * 60_000
const SLOW_CLOSE_MS = 5000
const MIN_RECHECK_INTERVAL_MS = 60_000
const MAX_SLEEP_MS = 10_000 // the wall clock can be set at any time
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

export interface JobOptions {
  /** The time zone of the schedule, such as `Europe/Berlin`. Default: UTC. */
  zone?: string
  /** The maximum number of starts for one scheduled time. Default: 7. */
  attempts?: number
  /** Can end the process. Runs the function under `lease.watchdog` with this limit. */
  timeoutMs?: number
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
  readonly #jobs = new Map<string, Job>()
  readonly #closed = new AbortController()
  readonly #canceled = new AbortController()
  readonly #finished = new AbortController()
  readonly #runtime: Runtime
  #started = false
  #changed = new AbortController() // wakes the timer, which then replaces it
  #missedCommands = false
  #rechecked?: Stopwatch // since a reconnection caused a check of all jobs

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
      onOutage: () => this.#disrupted(),
    }
    this.#config = {
      ...resolveOptions('jobs', { ...rest, priority: WORST_PRIORITY }),
      mayBlock: true,
    }
    this.#client = new Client(this.#config, 'lease')
    setMaxListeners(0, this.#closed.signal, this.#canceled.signal, this.#finished.signal)
  }

  /**
   * Adds a job, which completes once per scheduled time across all processes.
   *
   * @param name The name of the job, and of its election.
   * @param schedule A cron expression with five fields, a name such as `@daily`, or `@every 30s`.
   * @throws ConfigError if an argument is invalid, or the name is in use.
   * @throws ElectionError if the jobs are already running.
   */
  add(name: string, schedule: string, work: JobWork, options: JobOptions = {}): void {
    if (this.#started) {
      throw new ElectionError('the jobs are already running; add every job before that')
    }
    const { zone, attempts = 7, timeoutMs, ...unknown } = options
    const [misspelled] = Object.keys(unknown)
    if (misspelled) throw new ConfigError(`unknown option "${misspelled}"`)
    const { kind } = this.#config
    const { logger, afterRun } = this.#options
    const path = pathOf(kind, name, 'name')
    const config = { ...this.#config, path, log: createLog(`${kind}/${name}`, logger) }
    if (this.#jobs.has(name)) throw new ConfigError(`name: job "${name}" has already been added`)
    checkFunction('work', work)
    checkCount('attempts', attempts)
    if (timeoutMs !== undefined) checkLimit('timeoutMs', timeoutMs)
    let times, plan
    try {
      times = new Schedule(schedule, zone)
      plan = new Plan(times, config.name, attempts, Date.now())
      plan.decide(undefined, Date.now()) // throws if no time matches in this zone
    } catch (error) {
      throw new ConfigError(`invalid schedule for job "${name}": ${messageOf(error)}`)
    }
    warnAboutLimits(config, name)
    const fields = times.dayFieldsWarning(Math.floor(Date.now() / 1000))
    if (fields) config.log('warn', DAY_FIELDS_WARNING, fields)
    const task = { work, timeoutMs, afterRun }
    const client = new Client(config, 'lease', this.#client)
    this.#jobs.set(name, new Job(config, client, plan, task, this.#runtime))
  }

  /**
   * Runs the jobs in the background until {@link close}. Failures are logged and retried.
   *
   * @throws ElectionError if the jobs are already running.
   */
  supervise(): void {
    if (this.#isRunning()) throw new ElectionError('the jobs are already running')
    this.#started = true
    if (this.#closed.signal.aborted) this.#config.log('warn', CLOSED_MESSAGE)
    void this.#serve().finally(() => this.#finished.abort())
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
    const statusOf = ({ plan, monitor: { lastError, lastErrorTime } }: Job): JobStatus => ({
      nextTime: new Date(plan.next(Date.now())),
      lastError,
      lastErrorTime,
    })
    return {
      running: this.#isRunning(),
      storeReached: [...this.#jobs.values()].some((job) => job.monitor.lastContact),
      jobs: Object.fromEntries([...this.#jobs].map(([name, job]) => [name, statusOf(job)])),
    }
  }

  /**
   * Starts no new run, and waits for the current runs without canceling them. After `timeoutMs`,
   * by default 30 minutes, it cancels them and waits about one more term. Called from a run, it
   * does not wait.
   */
  async close({ timeoutMs = CLOSE_TIMEOUT_MS }: { timeoutMs?: number } = {}): Promise<void> {
    if (!(timeoutMs >= 0)) {
      throw new ConfigError(`timeoutMs: must be 0 or more, got ${inspect(timeoutMs)}`)
    }
    this.#closed.abort()
    if (!this.#isRunning()) return
    const stopped = this.#waitForRuns(timeoutMs)
    if (![...this.#jobs.values()].some((job) => job.isCaller())) await stopped
  }

  #isRunning(): boolean {
    return this.#started && !this.#finished.signal.aborted
  }

  /** Checks each job when it is due. Resolves once closed, and after the last check. */
  async #serve(): Promise<void> {
    const checks = new Map<Job, Promise<void>>()
    this.#disrupted()
    if (this.#jobs.size > 0 && !this.#config.local) this.#followCommands()
    onAbort(this.#closed.signal, () => this.#changed.abort())
    while (!this.#closed.signal.aborted) {
      this.#changed = new AbortController()
      if (this.#missedCommands && (this.#rechecked?.() ?? Infinity) >= MIN_RECHECK_INTERVAL_MS) {
        this.#missedCommands = false
        this.#rechecked = startStopwatch()
        this.#markAllStale()
      }
      let sleepMs = MAX_SLEEP_MS
      for (const job of this.#jobs.values()) {
        if (checks.has(job)) continue
        const waitMs = job.msUntilCheck(Date.now())
        if (waitMs > 0) {
          sleepMs = Math.min(sleepMs, waitMs)
          continue
        }
        const check = job.check().finally(() => {
          checks.delete(job)
          this.#changed.abort()
        })
        checks.set(job, check)
      }
      await sleep(sleepMs, this.#changed.signal)
    }
    void this.#reportSlowClose()
    await Promise.all(checks.values())
    for (const job of this.#jobs.values()) job.client.close()
  }

  #disrupted(): void {
    const now = Date.now()
    for (const job of this.#jobs.values()) job.plan.disrupted(now)
  }

  #followCommands(): void {
    const config = { ...this.#config, path: `/elections/${encodeURIComponent(this.#config.kind)}` }
    let snapshots = 0
    void followCommands(new Client(config, 'lookup', this.#client), this.#closed.signal, {
      onCommand: (name) => {
        const job = this.#jobs.get(name)
        if (job) job.isStale = true
        this.#changed.abort()
      },
      onSnapshot: () => {
        if (snapshots++ > 0) this.#missedCommands = true
        else this.#markAllStale() // does not count as a reconnection
        this.#changed.abort()
      },
    })
  }

  #markAllStale(): void {
    for (const job of this.#jobs.values()) job.isStale = true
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

function checkCount(option: string, value: number): void {
  if (Number.isInteger(value) && value >= 1) return
  throw new ConfigError(`${option}: must be an integer of at least 1, got ${inspect(value)}`)
}

function checkFunction(option: string, value: unknown): void {
  if (typeof value === 'function') return
  throw new ConfigError(`${option}: must be a function, got ${typeof value}`)
}
