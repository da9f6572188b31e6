// Starts the check of each job when it is due.
import type { Job } from './job.js'
import { TimeQueue } from './time-queue.js'
import { onAbort, sleep, startStopwatch, type Stopwatch } from './timing.js'

const MIN_RECHECK_INTERVAL_MS = 60_000
const MAX_SLEEP_MS = 10_000 // the wall clock can be set at any time
// Thousands of simultaneous checks would each open a connection, and time out together.
const MAX_BUSY = 512
const MAX_STANDSTILL_MS = 1000 // so that checks that hang do not keep the other jobs waiting
const MAX_PATIENCE_MS = 5 * 60_000 // after that, a rare job no longer yields to frequent ones

/** A pass visits only the jobs that are due or have changed, so its cost is that of one job. */
export class Timer {
  readonly #woken = new Set<Job>()
  readonly #queue = new TimeQueue<Job>()
  #due = new TimeQueue<Job>() // waiting for their check
  readonly #checking = new Set<Job>()
  readonly #busy = new Set<Job>() // the checks that count toward the limit
  #lastStart = 0 // of a check, on the monotonic clock
  #changed = new AbortController() // wakes the timer, which then replaces it
  #lastNow = 0
  #missedCommands = false
  #rechecked?: Stopwatch // since a reconnection caused a check of all jobs

  /** @param drop Deletes a job from `jobs` once its removal is final. */
  constructor(
    private readonly jobs: ReadonlyMap<string, Job>,
    private readonly closed: AbortSignal,
    private readonly drop: (job: Job) => void,
  ) {}

  /** Reports a new job, or one whose time has changed. */
  wake(job: Job): void {
    this.#woken.add(job)
    this.#changed.abort()
  }

  /** Exempts a check from the limit, because it now waits for the application. */
  stopCounting(job: Job): void {
    if (this.#busy.delete(job) && this.#due.first) this.#changed.abort()
  }

  checkAll({ isReconnection }: { isReconnection: boolean }): void {
    if (isReconnection) this.#missedCommands = true
    else this.#markAllStale()
    this.#changed.abort()
  }

  /** Resolves once the jobs are closed, and after the last check. */
  async run(): Promise<void> {
    onAbort(this.closed, () => this.#changed.abort())
    while (!this.closed.aborted) {
      const { signal } = (this.#changed = new AbortController())
      await sleep(this.#pass(), signal)
    }
    await this.#finish()
  }

  /** Returns the milliseconds until the next pass. */
  #pass(): number {
    if (this.#missedCommands && (this.#rechecked?.() ?? Infinity) >= MIN_RECHECK_INTERVAL_MS) {
      this.#missedCommands = false
      this.#rechecked = startStopwatch()
      this.#markAllStale()
    }
    const now = Date.now()
    const wasSetBack = now < this.#lastNow // the queue's times then no longer apply
    this.#lastNow = now
    for (const job of this.#queue.takeUntil(wasSetBack ? Infinity : now)) this.#woken.add(job)
    for (const job of this.#woken) this.#visit(job, now)
    this.#woken.clear()
    return Math.min(this.#startDueChecks(), this.#queue.next - Date.now(), MAX_SLEEP_MS)
  }

  #visit(job: Job, now: number): void {
    if (this.#checking.has(job) || this.#due.has(job)) return
    this.#queue.delete(job)
    if (job.removal?.isFinal) return this.drop(job)
    const waitMs = job.msUntilCheck(now)
    if (waitMs > 0) this.#queue.set(job, now + waitMs)
    else this.#addDue(job, now)
  }

  /** The job with the nearest next time goes first, because that time would replace its run. */
  #addDue(job: Job, now: number): void {
    const next = job.definition?.rules.schedule.next(Math.floor(now / 1000)) ?? Infinity
    this.#due.set(job, Math.min(next * 1000, now + MAX_PATIENCE_MS))
  }

  /** Waits for the checks, and gives one more to each removal that is not stored. */
  async #finish(): Promise<void> {
    this.#due = new TimeQueue()
    for (const job of this.jobs.values()) this.#woken.add(job)
    for (;;) {
      const { signal } = (this.#changed = new AbortController())
      for (const job of this.#woken) {
        if (job.removal?.isPending && !this.#checking.has(job)) this.#addDue(job, Date.now())
      }
      this.#woken.clear()
      const sleepMs = this.#startDueChecks()
      if (this.#checking.size === 0) return
      // Canceled work may never settle, and must not keep the process alive.
      await sleep(sleepMs, signal, { ref: false })
    }
  }

  /** Returns the milliseconds after which another check can start at the latest. */
  #startDueChecks(): number {
    for (let job = this.#due.first; job; job = this.#due.first) {
      if (this.#busy.size >= MAX_BUSY) {
        const leftMs = this.#lastStart + MAX_STANDSTILL_MS - performance.now()
        if (leftMs > 0) return leftMs
        this.#busy.clear()
      }
      this.#due.delete(job)
      this.#checking.add(job)
      this.#busy.add(job)
      this.#lastStart = performance.now()
      void job.check().finally(() => {
        this.#checking.delete(job)
        this.#busy.delete(job)
        this.wake(job)
      })
    }
    return Infinity
  }

  #markAllStale(): void {
    for (const job of this.jobs.values()) {
      job.isStale = true
      this.#woken.add(job)
    }
  }
}
