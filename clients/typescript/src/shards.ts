import { createHash } from 'node:crypto'
import { inspect } from 'node:util'

import { Client } from './client.js'
import type { Status } from './election.js'
import { ConfigError, ElectionError, messageOf } from './errors.js'
import type { Lease } from './lease.js'
import { warnAboutLimits } from './limits.js'
import { type Lead, Member } from './member.js'
import type { Group } from './membership.js'
import { CLOSED_MESSAGE, Monitor } from './monitor.js'
import { type Leader, lookUp } from './observer.js'
import { createLog, type ElectionOptions, resolveOptions } from './options.js'
import { onAbort, sleep } from './timing.js'

const MAX_SHARDS = 256

/** The function that only a shard's owner runs. It must settle once `lease.signal` is aborted. */
export type ShardWork<T> = (shard: number, lease: Lease) => T | PromiseLike<T>

export interface ShardsOptions extends Omit<ElectionOptions, 'priority'> {
  /** How long a member waits before a running shard moves to it. Default: `termMs`. */
  failBackDelayMs?: number
}

/**
 * Returns the shard of a key, from 0 to `count - 1`. Every client library gives the same result:
 * the first four bytes of the SHA-256 of the key in UTF-8, as a big-endian unsigned integer, modulo
 * the count.
 */
export function shardOf(key: string, count: number): number {
  checkRange('count', count, 1, MAX_SHARDS)
  return createHash('sha256').update(key, 'utf8').digest().readUInt32BE() % count
}

/** A member of a group that spreads numbered shards evenly over its running processes. */
export class Shards {
  readonly #group: Group
  readonly #client: Client
  readonly #lookups: Client[] // for each shard
  readonly #monitor: Monitor
  readonly #closed = new AbortController()
  #running?: { member: Member<unknown>; finished: AbortSignal }

  /**
   * Validates the options without contacting an agent.
   *
   * @param group The name that all members share.
   * @param count The number of shards, from 1 to 256. All members must specify the same number.
   * @throws ConfigError if an option is invalid.
   */
  constructor(group: string, count: number, options: ShardsOptions = {}) {
    this.#group = resolveGroup(group, count, options)
    this.#client = new Client(this.#group.config, 'lease')
    this.#lookups = Array.from({ length: count }, (_, shard) => {
      const config = this.#group.configFor(this.#group.shardElection(shard))
      return new Client(config, 'lookup', this.#client)
    })
    this.#monitor = new Monitor(this.#group.config, undefined, { sharded: true })
  }

  /**
   * Joins the group in the background until {@link close}, and calls `work` for each shard that
   * this process gains. If the work resolves, the shard is kept. If it fails, the error is logged,
   * and only that shard is released and retried. Every failed request is retried.
   *
   * @param onStop Called after a shard's work has settled. The shard is released after its result
   *   has settled.
   * @throws ElectionError if the shards are already running.
   */
  supervise(work?: ShardWork<unknown>, onStop?: (shard: number) => unknown): void {
    const lead: Lead<unknown> = (shard, candidate) =>
      candidate.supervise(
        (lease) => work?.(shard, lease),
        () => onStop?.(shard),
      )
    this.#begin(lead, true).catch((error) => {
      this.#group.config.log('error', 'election stopped', { error: messageOf(error) }, error)
    })
  }

  /**
   * Joins the group, and calls `work` for each shard that this process gains. If the work settles
   * while its lease is valid, `run` stops all shards, leaves the group and settles the same way. It
   * resolves to undefined after {@link close}, or after `signal` is aborted.
   *
   * @throws ConfigError or AuthError if the first requests are rejected. Later failures are
   *   retried.
   */
  async run<T>(
    work: ShardWork<T>,
    { signal }: { signal?: AbortSignal } = {},
  ): Promise<T | undefined> {
    const lead: Lead<T> = (shard, candidate) => candidate.run((lease) => work(shard, lease))
    return await this.#begin(lead, false, signal)
  }

  /** Returns the shards that have a valid lease here, in ascending order. Sends no request. */
  held(): number[] {
    return this.#running?.member.held() ?? []
  }

  /** Returns the state for health checks. `leading` is whether any shard is held. */
  status(): Status & { consecutiveFailures: number } {
    const running = Boolean(this.#running)
    return { running, leading: this.held().length > 0, ...this.#monitor.history() }
  }

  /** Requests the owner of a shard from an agent. Resolves to undefined if the shard is vacant. */
  async owner(shard: number): Promise<Leader | undefined> {
    checkRange('shard', shard, 0, this.#group.count - 1)
    return await lookUp(this.#lookups[shard])
  }

  /** Like `close()`, but waits for at most `timeoutMs`, which may be 0 or `Infinity`. */
  close(options: { timeoutMs?: number }): Promise<void>
  /**
   * Leaves the group and cancels all work, then waits about one term at most until every shard has
   * been released. If the wait times out, each lease is held until its work settles or the process
   * exits. The work itself should return instead of awaiting this method.
   */
  close(): Promise<void>
  async close(options?: { timeoutMs?: number }): Promise<void> {
    const { termMs, endpoints, resignTimeoutMs, log } = this.#group.config
    const timeoutMs = options?.timeoutMs ?? termMs + 2 * (endpoints.length + 1) * resignTimeoutMs
    if (!(timeoutMs >= 0)) {
      throw new ConfigError(`timeoutMs: must be 0 or more, got ${inspect(timeoutMs)}`)
    }
    this.#closed.abort()
    for (const client of this.#lookups) client.close()
    if (!this.#running) {
      this.#client.close()
    } else if (timeoutMs > 0 && (await sleep(timeoutMs, this.#running.finished))) {
      log('warn', 'close timed out; the lease is held until the work returns or the process exits')
    }
  }

  /** Runs a new member until it ends, the shards are closed, or the signal is aborted. */
  #begin<T>(lead: Lead<T>, persistent: boolean, signal?: AbortSignal): Promise<T | undefined> {
    if (this.#running) throw new ElectionError('the shards are already running')
    if (this.#closed.signal.aborted) this.#group.config.log('warn', CLOSED_MESSAGE)
    const member = new Member(this.#group, this.#client, this.#monitor, lead)
    const finished = new AbortController()
    const signals = [this.#closed.signal, signal]
    const subscriptions = signals.map((one) => onAbort(one, () => member.stop.abort()))
    this.#running = { member, finished: finished.signal }
    return member
      .run(persistent)
      .catch((error: unknown) => {
        this.#monitor.record(error)
        throw error
      })
      .finally(() => {
        for (const unsubscribe of subscriptions) unsubscribe()
        if (this.#closed.signal.aborted) this.#client.close()
        this.#running = undefined
        finished.abort()
      })
  }
}

function resolveGroup(group: string, count: number, options: ShardsOptions): Group {
  checkRange('count', count, 1, MAX_SHARDS)
  if ('priority' in options) throw new ConfigError('priority: does not apply to shards')
  const { kind = 'default', termMs = 15_000, failBackDelayMs = termMs, logger } = options
  const config = resolveOptions(group, { ...options, failBackDelayMs, priority: 0 })
  warnAboutLimits(config, group, true)
  const configFor = (name: string, route = 'election') => ({
    ...config,
    path: `/${route}/${encodeURIComponent(kind)}/${encodeURIComponent(name)}`,
    log: createLog(`${kind}/${name}`, logger),
  })
  const shardElection = (shard: number) => `${group}.${shard}-of-${count}`
  return { count, config: configFor(group, 'groups'), configFor, shardElection }
}

function checkRange(option: string, value: number, min: number, max: number): void {
  if (Number.isInteger(value) && value >= min && value <= max) return
  throw new ConfigError(
    `${option}: must be an integer between ${min} and ${max}, got ${inspect(value)}`,
  )
}
