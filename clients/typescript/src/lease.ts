import { ElectionError } from './errors.js'
import { isRetiredRecord } from './job-record.js'
import { requireCheckpoint } from './limits.js'
import type { Config } from './options.js'
import { sleepAcrossSuspend, startStopwatch, type Stopwatch } from './timing.js'
import { guard } from './watchdog.js'

/** The function that only the leader runs. It must settle once `lease.signal` is aborted. */
export type Work<T> = (lease: Lease) => T | PromiseLike<T>

/**
 * The reason why the work must stop.
 *
 * - `closed`: the application closed the election or canceled the lease.
 * - `preempted`: a preferred candidate is waiting.
 * - `expiring`: the lease was not renewed in time. At most the grace period remains.
 * - `lost`: the agent rejected a renewal or a checkpoint.
 */
export type CancelReason = 'closed' | 'preempted' | 'expiring' | 'lost'

/** The value of `lease.signal.reason`. */
export class LeaseCanceledError extends ElectionError {
  override name = 'AbortError'

  constructor(readonly reason: CancelReason) {
    super(`lease canceled: ${reason}`)
  }
}

/** Where a lease keeps its checkpoint. */
export interface CheckpointStore {
  read(): Promise<string | undefined>
  /** Resolves to false if the lease has ended. */
  write(value: string): Promise<boolean>
  /** Waits for the pending writes, at most for the time limit of one request. */
  finishWrites?(): Promise<void>
}

/** Keeps a job's lease while the event loop is blocked. */
export interface Backup {
  remaining(): number
  isLost?(): boolean
  /** Reports a renewal by the main thread. */
  renewed?(sent: Stopwatch, validityMs: number): void
  /** Ends the renewals after this time. Undefined removes the limit. */
  setTimeout?(ms: number | undefined): void
  /** Returns, only once, the fencing token of a lease that has replaced this one, or 0. */
  takeGrant?(): number
  stop?(): void
}

function inMemory(): CheckpointStore {
  let stored: string | undefined
  return {
    read: () => Promise.resolve(stored),
    write(value) {
      requireCheckpoint(value, false)
      stored = value
      return Promise.resolve(true)
    },
  }
}

/**
 * One period of leadership. Its members can be destructured.
 * A lease that you construct, for example in a unit test, is valid until you cancel it, and keeps
 * its checkpoint in memory. It rejects the checkpoints that an agent would.
 */
export class Lease {
  readonly #controller = new AbortController()
  #changed = new AbortController() // aborted by each renewal and by the cancellation
  #sent = startStopwatch()
  #validityMs = Infinity
  #graceMs = 0
  #checkpoint = inMemory()
  #config?: Config
  #timeout?: Error
  #backup?: Backup

  /** Aborted with a {@link LeaseCanceledError} when the work must stop. */
  readonly signal: AbortSignal = this.#controller.signal

  /** The scheduled time of the job's last success. Undefined before that, and outside a job. */
  readonly lastSuccess?: Date

  /** The number of the job's attempt for its scheduled time, from 1. Outside a job, 1. */
  readonly attempt: number

  /** @param fencingToken A number that is greater than the token of every earlier leader. */
  constructor(
    readonly fencingToken: number,
    options?: { lastSuccess?: Date; attempt?: number },
  ) {
    this.lastSuccess = options?.lastSuccess
    this.attempt = options?.attempt ?? 1
  }

  /** Whether the work may continue. Unlike `signal`, correct while the event loop is blocked. */
  readonly isValid = (): boolean => {
    if (this.remaining() <= this.#graceMs) this.cancel('expiring')
    return !this.signal.aborted
  }

  /** The milliseconds until the lease expires, including the grace period. */
  readonly remaining = (): number => {
    if (this.#backup?.isLost?.()) this.revoke('lost')
    const ms = Math.max(0, this.#validityMs - this.#sent(), this.#backup?.remaining() ?? 0)
    if (ms === 0) this.#backup = undefined // a late renewal must not revive the lease
    return ms
  }

  /** Signals the work to stop. A running election then resigns and campaigns again. */
  readonly cancel = (reason: CancelReason = 'closed'): void => {
    if (!this.signal.aborted) this.#controller.abort(new LeaseCanceledError(reason))
    this.#changed.abort()
  }

  /**
   * Requests the text that this or an earlier leader last stored, or undefined if there is none.
   * Waits out an outage for as long as the lease survives it.
   *
   * @throws UnavailableError or AuthError if every endpoint fails.
   */
  readonly readCheckpoint = async (): Promise<string | undefined> => {
    const text = await this.#checkpoint.read()
    if (text === undefined || !this.#config || !isRetiredRecord(text)) return text
    const message = "ignoring a retired job's record; the work starts without a checkpoint"
    this.#config.log('warn', message)
    return undefined
  }

  /**
   * Stores 1 to 1024 bytes of text for later leaders. Also works while the work is stopping.
   * Waits out an outage for as long as the lease survives it. Of concurrent calls, the last wins.
   *
   * @throws LeaseCanceledError if the lease has ended. `signal` is then aborted.
   * @throws ConfigError if the value is empty or too long, or is not valid Unicode without NUL.
   * @throws UnavailableError or AuthError if every endpoint fails. The value may have been stored.
   */
  readonly writeCheckpoint = async (value: string): Promise<void> => {
    if (await this.#checkpoint.write(value)) return
    this.revoke('lost')
    throw new LeaseCanceledError('lost')
  }

  /**
   * Can end the process. Calls `step`, and settles the same way. If the step outlasts `limitMs`,
   * the lease is canceled, and the call counts as a failure of the work. If the step then does not
   * settle within the grace period, the process kills itself with SIGKILL. It never does so on
   * local://, or with a lease that you construct.
   *
   * @throws ConfigError if the limit is not a positive number.
   */
  readonly watchdog = <T>(limitMs: number, step: () => T | PromiseLike<T>): Promise<T> =>
    guard(limitMs, step, this.#config, (error) => {
      this.#timeout = error
      this.cancel()
    })

  /** @internal Returns the error of a watchdog that has fired. */
  timedOut(): Error | undefined {
    return this.#timeout
  }

  /** @internal */
  async finishWrites(): Promise<void> {
    await this.#checkpoint.finishWrites?.()
  }

  /** @internal */
  withConfig(config: Config): this {
    this.#config = config
    return this
  }

  /** @internal */
  withCheckpoint(checkpoint: CheckpointStore): this {
    this.#checkpoint = checkpoint
    return this
  }

  /** @internal */
  withBackup(backup: Backup): this {
    this.#backup = backup
    backup.renewed?.(this.#sent, this.#validityMs)
    return this
  }

  /** @internal */
  age(): number {
    return this.#sent()
  }

  /** @internal */
  extend(sent: Stopwatch, validityMs: number, graceMs: number): void {
    // isValid() cancels an overdue lease first, so a late response cannot revive it.
    if (this.isValid() || this.remaining() > 0) {
      this.#sent = sent
      this.#validityMs = validityMs
      this.#graceMs = graceMs
      this.#backup?.renewed?.(sent, validityMs)
      this.#changed.abort()
      this.#changed = new AbortController()
    }
  }

  /** @internal */
  revoke(reason: CancelReason): void {
    this.#validityMs = 0
    this.#backup = undefined
    this.cancel(reason)
  }

  /** @internal */
  isRevoked(): boolean {
    return this.#validityMs === 0
  }

  /** @internal */
  async canceled(): Promise<CancelReason> {
    while (this.isValid()) {
      await sleepAcrossSuspend(() => this.remaining() - this.#graceMs, this.#changed.signal)
    }
    return (this.signal.reason as LeaseCanceledError).reason
  }
}
