import { randomBytes } from 'node:crypto'

import { Client } from './client.js'
import { ConfigError, isRejection, messageOf, NotLeaderError } from './errors.js'
import { Monitor } from './monitor.js'
import type { Config } from './options.js'
import type { Reply } from './reply.js'
import { resign } from './resignation.js'
import { between, clamp, MAX_RENEWAL_BACKOFF_MS, MIN_BACKOFF_MS, sleep } from './timing.js'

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
  #last?: Reply

  constructor(
    private readonly group: Group,
    private readonly client: Client,
    private readonly monitor: Monitor,
    private readonly stop: AbortSignal,
  ) {
    const { name, exactName } = group.config
    this.name = exactName ? name : `${name}.${randomBytes(6).toString('hex')}`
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
        this.#last = await this.#assign()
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
          this.monitor.requestFailed(error)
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
    if (!this.#last) return
    const config = this.group.configFor(this.#last.slot)
    const client = new Client(config, 'lease', this.client)
    const slot = { leader: this.name, token: this.#last.token, isEnding: () => true, meanwhile }
    await resign(config, client, new Monitor(config, this.monitor), slot)
    client.close()
  }

  #assign(): Promise<Reply> {
    const { termMs } = this.group.config
    const { slot, token, version } = this.#last ?? {}
    const wait = slot ? Math.min(Math.floor(termMs / 3), MAX_WAIT_MS) : 0
    const marginMs = slot ? clamp(termMs / 6, MIN_MARGIN_MS, MAX_MARGIN_MS) : MAX_MARGIN_MS
    const shards = this.group.count
    return this.client.call({
      method: 'POST',
      body: { member: this.name, shards, term: termMs, wait, slot, token, version },
      timeoutMs: wait + marginMs,
      signal: this.stop,
    })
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
