// Validates the arguments of `add` and `put`.
import { inspect } from 'node:util'

import { ConfigError, messageOf } from './errors.js'
import type { Task } from './job-call.js'
import { Plan, type Rules } from './job-plan.js'
import { duration } from './options.js'
import { Schedule } from './schedule.js'
import { checkLimit } from './watchdog.js'

const MAX_OVERDUE_AFTER_MS = 366 * 24 * 3_600_000

export interface JobOptions {
  /** The time zone of the schedule, such as `Europe/Berlin`. Default: UTC. */
  zone?: string
  /** The maximum number of starts for one scheduled time. Default: 7. */
  attempts?: number
  /** Can end the process. Runs the function under `lease.watchdog` with this limit. */
  timeoutMs?: number
}

/** All options of `add` and `put`. */
export interface ScheduledJobOptions extends JobOptions {
  /** The job is overdue unless it has succeeded this long after its time. */
  overdueAfterMs?: number
}

/** The arguments of a job, without its function. */
type Settings = { schedule: string } & ReturnType<typeof resolveJobOptions>

/** One call of `add` or `put`. */
export interface Definition {
  settings: Settings
  rules: Rules
  task: Task
  addedAt: number
}

export function resolveJobOptions(options: ScheduledJobOptions) {
  const { zone, attempts = 7, timeoutMs, overdueAfterMs: overdue, ...unknown } = options
  const [misspelled] = Object.keys(unknown)
  if (misspelled) throw new ConfigError(`unknown option "${misspelled}"`)
  checkCount('attempts', attempts)
  if (timeoutMs !== undefined) checkLimit('timeoutMs', timeoutMs)
  const overdueAfterMs =
    overdue === undefined ? 0 : duration('overdueAfterMs', overdue, 1, MAX_OVERDUE_AFTER_MS)
  return { zone, attempts, timeoutMs, overdueAfterMs }
}

export function parseRules(name: string, settings: Settings): Rules {
  const { schedule, zone, attempts, overdueAfterMs } = settings
  try {
    const rules = { schedule: new Schedule(schedule, zone), attempts, overdueAfterMs }
    new Plan(rules, '', Date.now()).decide(undefined, Date.now()) // throws if no time matches
    return rules
  } catch (error) {
    throw new ConfigError(`invalid schedule for job "${name}": ${messageOf(error)}`)
  }
}

export function checkCount(option: string, value: number): void {
  if (Number.isInteger(value) && value >= 1) return
  throw new ConfigError(`${option}: must be an integer of at least 1, got ${inspect(value)}`)
}

export function checkFunction(option: string, value: unknown): void {
  if (typeof value === 'function') return
  throw new ConfigError(`${option}: must be a function, got ${typeof value}`)
}
