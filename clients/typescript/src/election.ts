import { setMaxListeners } from 'node:events'
import { inspect } from 'node:util'

import { Candidate } from './candidate.js'
import { Client } from './client.js'
import { ConfigError, ElectionError, messageOf } from './errors.js'
import type { Work } from './lease.js'
import { warnAboutLimits } from './limits.js'
import { CLOSED_MESSAGE, Monitor } from './monitor.js'
import { type Leader, lookUp, watch } from './observer.js'
import { type Config, type ElectionOptions, resolveOptions } from './options.js'
import { onAbort, sleep, startStopwatch } from './timing.js'
import { Tries } from './tries.js'

/** The state of an election in this process. */
export interface Status {
  /** Whether `run` or `supervise` is active. */
  running: boolean
  /** Whether this process holds a valid lease. */
  leading: boolean
  /** When an agent last responded successfully to a campaign or a renewal. */
  lastContact?: Date
  /** The most recent failure of a request, the work or `onStop`. It is never cleared. */
  lastError?: Error
  lastErrorTime?: Date
  /**
   * How many calls of the supervised work have failed in a row.
   * It returns to 0 when the work has recovered, which takes at least a term.
   * `status()` always sets it. It is optional so that code that constructs a status can omit it.
   */
  consecutiveFailures?: number
}

/** A candidate in one election. */
export class Election {
  readonly #config: Config
  readonly #client: Client
  readonly #lookups: Client // separate, so that renewals never wait on a pool of dead connections
  readonly #monitor: Monitor
  readonly #closed = new AbortController()
  readonly #tries: Tries
  #running?: { candidate: Candidate; finished: AbortSignal }

  /**
   * Validates the options without contacting an agent.
   *
   * @param election The name that all candidates share.
   * @throws ConfigError if an option is invalid.
   */
  constructor(election: string, options: ElectionOptions = {}) {
    this.#config = resolveOptions(election, options)
    warnAboutLimits(this.#config, election)
    this.#client = new Client(this.#config, 'lease')
    this.#lookups = new Client(this.#config, 'lookup')
    this.#monitor = new Monitor(this.#config)
    this.#tries = new Tries(this.#config, this.#client, this.#monitor, this.#closed.signal)
    setMaxListeners(0, this.#closed.signal) // one for each watch and each call of tryRun
  }

  /**
   * Campaigns in the background until {@link close}, and calls `work` each time this process
   * becomes the leader. If the work resolves, the lease is kept. If it fails, the election logs
   * the error, resigns, backs off and campaigns again. Every failed request is retried.
   *
   * @param onStop Called once when a leadership ends, after the work has settled. The election
   *   resigns after its result has settled.
   * @throws ElectionError if the election is already running.
   */
  supervise(work?: Work<unknown>, onStop?: () => unknown): void {
    const done = this.#begin((candidate) => candidate.supervise(work, onStop))
    done.catch((error: unknown) => {
      this.#config.log('error', 'election stopped', { error: messageOf(error) }, error)
    })
  }

  /**
   * Calls `work` each time this process becomes the leader. When leadership ends, the election
   * aborts `lease.signal`, waits for the work to settle, and campaigns again.
   *
   * If the work settles while its lease is valid, `run` resigns and settles the same way. It
   * resolves to undefined after {@link close}, or after `signal` is aborted.
   *
   * @throws ConfigError or AuthError if the first campaigns are rejected. Later failures are
   *   retried.
   */
  async run<T>(work: Work<T>, { signal }: { signal?: AbortSignal } = {}): Promise<T | undefined> {
    return (await this.#begin((candidate) => candidate.run(work), signal))?.value
  }

  /**
   * Campaigns once, calls `work` if that has won, and resigns. A failure of the work rejects the
   * result, even after its lease was canceled. `signal` cancels the lease. If it is aborted before
   * the work has started, the result rejects with its reason.
   *
   * @returns False only if another candidate has the election, which can be another call in this
   *   process.
   * @throws UnavailableError if the agents or the store are unavailable, or in a hold-off.
   * @throws ConfigError or AuthError if the agents reject the campaign.
   * @throws ElectionError if the election is closed.
   */
  async tryRun(work: Work<unknown>, { signal }: { signal?: AbortSignal } = {}): Promise<boolean> {
    return this.#tries.run(work, signal)
  }

  /**
   * Calls `job` if this process is the leader, and holds the lease until the job has settled.
   * A failure of the job rejects the result, and does not affect the election. An `AbortError`
   * after the lease was canceled is not a failure. In the first 5 seconds of the election, this
   * method waits for the result of the first campaign.
   *
   * @returns Whether the job was called.
   */
  async ifLeader(job: Work<unknown>): Promise<boolean> {
    return (await this.#running?.candidate.ifLeader(job)) ?? false
  }

  /** Whether this process holds a valid lease. Reads the clock, and sends no request. */
  isLeader(): boolean {
    return this.#running?.candidate.lease?.isValid() ?? false
  }

  /** Returns the state of this election, for health checks. Sends no request. */
  status(): Status & { consecutiveFailures: number } {
    return { running: Boolean(this.#running), leading: this.isLeader(), ...this.#monitor.history() }
  }

  /** Requests the current leader from an agent. Resolves to undefined if there is no leader. */
  leader(): Promise<Leader | undefined> {
    return lookUp(this.#lookups)
  }

  /**
   * Yields the current leader and then each change, with undefined while there is no leader.
   * Short-lived states can be skipped. Failed requests are logged and retried. The iteration ends
   * after {@link close}, or after `signal` is aborted.
   */
  watch({ signal }: { signal?: AbortSignal } = {}): AsyncIterableIterator<Leader | undefined> {
    return watch(this.#config, this.#lookups, [this.#closed.signal, signal])
  }

  /** Like `close()`, but waits for at most `timeoutMs`, which may be 0 or `Infinity`. */
  close(options: { timeoutMs?: number }): Promise<void>
  /**
   * Cancels the work and ends all watches, then waits about one term at most for the resignation.
   * If the wait times out, the lease is held until the work settles or the process exits.
   * The work itself should return instead of awaiting this method.
   */
  close(): Promise<void>
  async close(options?: { timeoutMs?: number }): Promise<void> {
    const { termMs, endpoints, resignTimeoutMs, log } = this.#config
    const timeoutMs = options?.timeoutMs ?? termMs + (endpoints.length + 1) * resignTimeoutMs
    if (!(timeoutMs >= 0)) {
      throw new ConfigError(`timeoutMs: must be 0 or more, got ${inspect(timeoutMs)}`)
    }
    this.#closed.abort()
    this.#lookups.close()
    if (!this.#running) this.#client.close()
    if (timeoutMs === 0) return
    const elapsed = startStopwatch()
    for (const finished of [this.#running?.finished, ...this.#tries.finished]) {
      if (!finished || !(await sleep(timeoutMs - elapsed(), finished))) continue
      log('warn', 'close timed out; the lease is held until the work returns or the process exits')
      return
    }
  }

  /** Runs a new candidate until it ends, the election is closed, or the signal is aborted. */
  #begin<T>(loop: (candidate: Candidate) => Promise<T>, signal?: AbortSignal) {
    if (this.#running) throw new ElectionError('the election is already running')
    if (this.#closed.signal.aborted) {
      this.#config.log('warn', CLOSED_MESSAGE)
      return Promise.resolve(undefined)
    }
    const stop = new AbortController()
    const finished = new AbortController()
    const signals = [this.#closed.signal, signal]
    const subscriptions = signals.map((one) => onAbort(one, () => stop.abort()))
    const candidate = new Candidate(this.#config, this.#client, this.#monitor, stop.signal)
    this.#running = { candidate, finished: finished.signal }
    return loop(candidate)
      .catch((error: unknown) => {
        this.#monitor.record(error)
        throw error
      })
      .finally(() => {
        for (const unsubscribe of subscriptions) unsubscribe()
        if (this.#closed.signal.aborted) this.#client.close()
        this.#running = undefined
        finished.abort()
        candidate.session.decided.abort()
      })
  }
}
