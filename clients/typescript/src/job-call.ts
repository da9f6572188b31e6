// One call of a job's function, and the result that it has earned.
import { types } from 'node:util'

import { ConfigError, messageOf } from './errors.js'
import type { Result } from './job-plan.js'
import type { Lease } from './lease.js'

/** The function of a job. It must throw or reject unless it has completed its work. */
export type JobWork = (lease: Lease, scheduledAt: Date) => unknown

/** The application's code for one job. */
export interface Task {
  work: JobWork
  timeoutMs?: number
  afterRun?: () => unknown
}

export interface Ending {
  result: Result
  /** Wraps the error, because any value can be thrown. */
  thrown?: { error: unknown }
}

/** The members of a lease that describe the run, and reveal no cancellation. */
type RunFacts = Pick<Lease, 'lastSuccess' | 'attempt'>

/** Never rejects. */
export async function call(
  { work, timeoutMs }: Task,
  lease: Lease,
  scheduledAt: Date,
  facts: RunFacts,
): Promise<Ending> {
  if (!lease.isValid()) return { result: 'aborted' }
  let used = false
  const step = () =>
    work(
      viewOf(lease, facts, () => (used = true)),
      scheduledAt,
    )
  let thrown
  try {
    rejectDeferred(await (timeoutMs ? lease.watchdog(timeoutMs, step) : step()))
  } catch (error) {
    thrown = { error }
  }
  if (lease.timedOut()) return { result: 'timeout', thrown: { error: lease.timedOut() } }
  // Work that stops early also returns normally, but only if it can notice a cancellation.
  if (!lease.isValid() && (used || thrown)) return { result: 'aborted', thrown }
  return { result: thrown ? 'failed' : 'succeeded', thrown }
}

/** Throws if a function has returned work that runs only when something consumes it. */
function rejectDeferred(result: unknown): void {
  const reject = (kind: string, remedy: string) => {
    throw new TypeError(`the function returned ${kind}, whose work has not run; ${remedy}`)
  }
  if (types.isGeneratorObject(result)) reject('a generator', 'iterate over it in the job')
  if (isObservable(result)) {
    reject('an Observable', 'await it in the job, for example with lastValueFrom')
  }
}

/** Message clients and stores also have `subscribe`, and a Redux store has `Symbol.observable`. */
function isObservable(value: unknown): boolean {
  const has = (method: string) =>
    typeof (value as Record<string, unknown> | undefined)?.[method] === 'function'
  if (!has('subscribe') || has('on')) return false // streams have `pipe` and `forEach`
  return has('pipe') || has('forEach') || Object.keys(value as object).join() === 'subscribe'
}

/** Returns the function's view of the lease, which reports the use of any other member. */
function viewOf(lease: Lease, facts: RunFacts, onUse: () => void): Lease {
  const rejection = "checkpoint rejected: a job's checkpoint holds its record"
  const writeCheckpoint = () => Promise.reject(new ConfigError(rejection))
  return new Proxy(Object.assign(lease, facts, { writeCheckpoint }), {
    get(target, member): unknown {
      const isFact = member === 'lastSuccess' || member === 'attempt'
      if (!isFact && Object.hasOwn(target, member)) onUse()
      return Reflect.get(target, member)
    },
  })
}

/** Returns the error's type for the record, with its message if the application allows that. */
export function describeError({ result, thrown }: Ending, withMessage: boolean): string {
  if (!thrown || result === 'timeout') return ''
  const { error } = thrown
  let type: string = typeof error
  try {
    if (error instanceof Error) {
      // Many classes inherit the name "Error", and that of node-postgres is "error".
      type = String((/^(error)?$/i.test(error.name) && error.constructor.name) || error.name)
    }
    // The properties of other values can hold credentials.
    const hasMessage = withMessage && (error instanceof Error || typeof error === 'string')
    const message = hasMessage && messageOf(error).trim()
    return message ? `${type}: ${message}` : type
  } catch {
    return type // getters are the application's code
  }
}
