import os from 'node:os'
import timers from 'node:timers/promises'

// Timers stop during suspend, so the clocks are read at least this often.
export const TICK_MS = 250
export const MIN_BACKOFF_MS = 100
/** A lease must not expire in a backoff after the store has recovered. */
export const MAX_RENEWAL_BACKOFF_MS = 800
const TIMEOUT_STEPS = 20
const BOOT_CLOCK_STEP_MS = 10
const MAX_TIMER_MS = 2 ** 31 - 1 // a longer timer would fire immediately

/** Returns the milliseconds that have elapsed since it was started. */
export type Stopwatch = () => number

export function bootTime(): number {
  try {
    return process.platform === 'linux' ? os.uptime() * 1000 : Date.now()
  } catch {
    return Date.now()
  }
}

/** Reads two clocks, because one can stop during suspend and the other can be set back. */
const readClocks = () => ({ monotonic: performance.now(), boot: bootTime() })

type Reading = ReturnType<typeof readClocks>

const elapsed = (from: Reading, to: Reading) =>
  Math.max(to.monotonic - from.monotonic, to.boot - from.boot)

export function startStopwatch(): Stopwatch {
  const start = readClocks()
  return () => elapsed(start, readClocks())
}

/** Like `startStopwatch`, which can be ahead by a step of the boot clock. This one is not. */
export function startPreciseStopwatch(): Stopwatch {
  const { monotonic, boot } = readClocks()
  const start = { monotonic, boot: boot + BOOT_CLOCK_STEP_MS }
  return () => elapsed(start, readClocks())
}

/** Calls the listener once the signal is aborted. Returns a function that unsubscribes. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal?.aborted) listener()
  else signal?.addEventListener('abort', listener, { once: true })
  return () => signal?.removeEventListener('abort', listener)
}

/** Resolves to true after the delay, or to false as soon as the signal is aborted. */
export function sleep(ms: number, signal?: AbortSignal, { ref = true } = {}): Promise<boolean> {
  return timers.setTimeout(clamp(ms, 0, MAX_TIMER_MS), true, { signal, ref }).catch(() => false)
}

/** Resolves to whether the promise has settled before a stepped timeout. */
export function settlesWithin(promise: Promise<unknown>, ms: number): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setSteppedTimeout(() => resolve(false), ms)
    const settled = () => {
      clearInterval(timer)
      resolve(true)
    }
    promise.then(settled, settled)
  })
}

/** Like setTimeout, but a blocked event loop uses up only one step, however long it lasts. */
export function setSteppedTimeout(callback: () => void, ms: number): NodeJS.Timeout {
  let steps = TIMEOUT_STEPS
  const timer = setInterval(
    () => {
      if (--steps > 0) return
      clearInterval(timer)
      callback()
    },
    Math.ceil(ms / steps),
  )
  return timer
}

const sleepers = new Set<(now: Reading) => void>()
let ticker: NodeJS.Timeout | undefined

// Reading the boot time opens a file, so all sleepers share one reading.
function tick(): void {
  const now = readClocks()
  for (const check of sleepers) check(now)
}

/**
 * Resolves once `left` returns no more than 0, even if the system was suspended meanwhile, or as
 * soon as the signal is aborted. It may also resolve a little early.
 *
 * @param left Returns the milliseconds to sleep.
 */
export function sleepAcrossSuspend(left: () => number, signal: AbortSignal, { ref = true } = {}) {
  const start = readClocks() // first, so that a suspend after the call of `left` is counted
  const ms = left()
  return new Promise<void>((resolve) => {
    if (signal.aborted) return resolve()
    const check = (now: Reading) => elapsed(start, now) >= ms && wake()
    const wake = () => {
      clearTimeout(timer)
      unsubscribe()
      sleepers.delete(check)
      if (sleepers.size === 0) clearInterval(ticker)
      resolve()
    }
    const timer = setTimeout(wake, clamp(ms, 0, MAX_TIMER_MS))
    const unsubscribe = onAbort(signal, wake)
    if (!ref) timer.unref()
    if (sleepers.size === 0) ticker = setInterval(tick, TICK_MS).unref()
    sleepers.add(check)
  })
}

export const clamp = (n: number, min: number, max: number) => Math.min(Math.max(n, min), max)

export const between = (min: number, max: number) => min + Math.random() * (max - min)

/** The delay before a request that concerns a current lease is repeated. */
export const retryDelayMs = () => between(MIN_BACKOFF_MS, MAX_RENEWAL_BACKOFF_MS)
