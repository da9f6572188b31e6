// Cancels work that outlasts its limit, and ends the process if the work does not stop.
import { inspect } from 'node:util'

import { ConfigError, ElectionError } from './errors.js'
import type { Config } from './options.js'
import { onAbort, sleepAcrossSuspend, startStopwatch } from './timing.js'

export function checkLimit(option: string, ms: number): void {
  if (typeof ms === 'number' && ms > 0) return
  throw new ConfigError(`${option}: must be a positive number of milliseconds, got ${inspect(ms)}`)
}

/** @param config Undefined for a lease that the application has constructed. */
export async function guard<T>(
  limitMs: number,
  step: () => T | PromiseLike<T>,
  config: Config | undefined,
  fail: (error: Error) => void,
): Promise<T> {
  checkLimit('watchdog', limitMs)
  // Created here, so that its stack shows the caller.
  const error = new ElectionError(`work exceeded its watchdog limit of ${limitMs} ms`)
  const ended = new AbortController()
  const elapsed = startStopwatch()

  async function watch(): Promise<void> {
    do {
      // An election keeps the process alive by itself, until it is closed.
      await sleepAcrossSuspend(() => limitMs - elapsed(), ended.signal, { ref: !config })
      if (ended.signal.aborted) return
    } while (elapsed() < limitMs)
    let message = 'work exceeded its watchdog limit; canceling it'
    // On local://, a breakpoint must not end a debugging session.
    if (config && !config.local) {
      // The grace period starts only now, so that a process that was paused has time to stop.
      const timer = setTimeout(exit, config.graceMs)
      onAbort(ended.signal, () => clearTimeout(timer))
      message += ', and exiting unless it stops within the grace period'
    }
    fail(error)
    config?.log('error', message, { limit_ms: limitMs }, error)
  }

  void watch()
  try {
    return await step()
  } finally {
    ended.abort()
  }
}

/** process.exit would wait for a file read that hangs, and an exit handler can defeat it. */
function exit(): void {
  process.kill(process.pid, 'SIGKILL')
  process.abort() // PID 1 ignores that signal
}
