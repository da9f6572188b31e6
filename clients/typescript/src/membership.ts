import { randomBytes } from 'node:crypto'

import { Cadence } from './cadence.js'
import { Client } from './client.js'
import { ConfigError, isRejection, messageOf, NotLeaderError } from './errors.js'
import { Monitor } from './monitor.js'
import type { Config } from './options.js'
import { isHealthy, isPrivateAgent } from './pacing.js'
import type { Reply } from './reply.js'
import { resign } from './resignation.js'
import {
  between,
  clamp,
  MAX_RENEWAL_BACKOFF_MS,
  MIN_BACKOFF_MS,
  sleep,
  startStopwatch,
} from './timing.js'

const MAX_WAIT_MS = 20_000 // below the idle timeout of common proxies
const MIN_MARGIN_MS = 2000
const MAX_MARGIN_MS = 5000
const MIN_STARTUP_ATTEMPTS = 3

/** The validated options of a group. */
export interface Group {
  count: number
  /** For requests about the group itself. */
  config: Config
  configFor(election: string): Config
  shardElection(shard: number): string
}

/** The protocol between one member and the agents: join, wait for an assignment, and leave. */
export class Membership {
  readonly name: string
  readonly #cadence: Cadence
  #last?: Reply
  #isSteady = false // the last call has ended without a change
  #responded = startStopwatch()

  constructor(
    private readonly group: Group,
    private readonly client: Client,
    private readonly monitor: Monitor,
    private readonly stop: AbortSignal,
  ) {
    const { name, exactName } = group.config
    this.name = exactName ? name : `${name}.${randomBytes(6).toString('hex')}`
    this.#cadence = new Cadence(group.config)
  }

  /**
   * Yields each assignment until stopped, and undefined while another shard count is in force.
   *
   * @param persistent Whether to retry even if the first requests are rejected.
   */
  async *assignments(persistent: boolean): AsyncGenerator<unknown[] | undefined> {
    const { config } = this.group
    const mismatches = new Monitor(config, this.monitor)
    let rejection: Error | undefined
    let failures = 0
    while (!this.stop.aborted) {
      try {
        this.#last = await this.#assign(failures)
      } catch (error) {
        if (this.stop.aborted) return
        const code = error instanceof NotLeaderError && error.code
        if (code === 'NOT_FOUND' && this.#last) {
          this.#last = undefined // the next call takes a new slot
          continue
        }
        if (code !== 'HELD') {
          if (isRejection(error)) rejection = error
          const lastTry = ++failures >= Math.max(MIN_STARTUP_ATTEMPTS, this.client.targets)
          if (rejection && lastTry && !persistent) throw rejection
          const quietly = this.#cadence.failed(error) && this.#responded() < config.termMs / 6
          if (quietly) this.monitor.recordRequestError(error)
          else this.monitor.requestFailed(error)
          await sleep(this.#backoffMs(failures), this.stop)
          continue
        }
        this.#last = undefined
        mismatches.requestFailed(new ConfigError(messageOf(error)))
      }
      // A mismatch counts as contact, because a rolling update waits for healthy processes.
      this.monitor.requestSucceeded()
      failures = 0
      persistent = true
      yield this.#last?.assigned
      if (!this.#last) await sleep(config.termMs / 6, this.stop)
    }
  }

  /** @param meanwhile Called before each backoff. */
  async leave(meanwhile: () => void): Promise<void> {
    this.#cadence.close()
    if (!this.#last) return
    const config = this.group.configFor(this.#last.slot)
    const client = new Client(config, 'lease', this.client)
    const slot = { leader: this.name, token: this.#last.token, isEnding: () => true, meanwhile }
    await resign(config, client, new Monitor(config, this.monitor), slot)
    client.close()
  }

  async #assign(failures: number): Promise<Reply> {
    const { termMs } = this.group.config
    const { slot, token, version } = this.#last ?? {}
    const mayWait = this.#isSteady && isHealthy(this.client.latencyMs, failures)
    // Read before the next plan, because the previous call's wait has allowed for this value.
    const batchWaitMs = mayWait ? this.#cadence.batchWaitMs : 0
    const wait = slot ? this.#planWait() : 0
    const marginMs = slot ? clamp(termMs / 6, MIN_MARGIN_MS, MAX_MARGIN_MS) : MAX_MARGIN_MS
    const shards = this.group.count
    this.#isSteady = false
    const reply = await this.client.call({
      method: 'POST',
      body: { member: this.name, shards, term: termMs, wait, slot, token, version },
      timeoutMs: wait + marginMs,
      batchWaitMs,
      signal: this.stop,
    })
    this.#isSteady = reply.version === version
    this.#responded = startStopwatch()
    return reply
  }

  /** Returns the `wait` of a call. The next call renews the slot when this one has ended. */
  #planWait(): number {
    const cadence = this.#cadence
    const longestMs = Math.min(Math.floor(this.group.config.termMs / 3), MAX_WAIT_MS)
    cadence.plan(performance.now(), isPrivateAgent(this.group.config.endpoints))
    return cadence.batchWaitMs ? Math.min(longestMs, Math.ceil(cadence.intervalMs)) : longestMs
  }

  /** Returns 0 until every endpoint has failed. */
  #backoffMs(failures: number): number {
    const { endpoints, maxBackoffMs } = this.group.config
    const rounds = failures / endpoints.length
    if (!Number.isInteger(rounds)) return 0
    const longestMs = this.#last ? MAX_RENEWAL_BACKOFF_MS : Infinity
    return between(MIN_BACKOFF_MS, Math.min(MIN_BACKOFF_MS * 2 ** rounds, maxBackoffMs, longestMs))
  }
}
