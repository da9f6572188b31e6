// The calls of `tryRun`. Each is a candidate of its own, which campaigns once.
import { isAbort, reportEnd } from './candidate.js'
import { Client } from './client.js'
import {
  ConfigError,
  ElectionError,
  isRejection,
  NotLeaderError,
  overloads,
  refusals,
  UnavailableError,
} from './errors.js'
import type { Lease, Work } from './lease.js'
import type { Monitor } from './monitor.js'
import type { Config } from './options.js'
import { release } from './releases.js'
import type { Reply } from './reply.js'
import { MAX_MARGIN_MS, Session } from './session.js'
import { onAbort, sleep, startStopwatch } from './timing.js'

const MAX_RESERVATION_MS = 2000
const POLL_INTERVAL_MS = 50

/** Whether a lost campaign shows that another candidate may be working. */
export function isConflict({ leader, blocked }: Reply, name: string, mayHaveWon: boolean): boolean {
  if (blocked === 'standby' || (mayHaveWon && leader === name)) return false
  return leader !== '' || blocked === 'lock_delay'
}

export class Tries {
  /** One signal for each current call, which is aborted after its resignation. */
  readonly finished = new Set<AbortSignal>()
  readonly #client: Client // keeps the connections between the calls

  /** @param from Supplies the bearer token. */
  constructor(
    private readonly config: Config,
    from: Client,
    private readonly monitor: Monitor,
    private readonly closed: AbortSignal,
  ) {
    // No campaign follows a failed one, so an idle connection that the server has closed must not
    // fail it. With an exact name, that would take a new connection for every call.
    this.#client = new Client({ ...config, mayBlock: !config.exactName }, 'lease', from)
    onAbort(closed, () => this.#client.close())
  }

  async run(work: Work<unknown>, signal?: AbortSignal): Promise<boolean> {
    const [stop, finished] = [new AbortController(), new AbortController()]
    const subscriptions = [
      onAbort(signal, () => stop.abort(signal?.reason)),
      onAbort(this.closed, () => stop.abort(new ElectionError('the election is closed'))),
    ]
    this.finished.add(finished.signal)
    try {
      return await new Try(this.config, this.#client, this.monitor, stop.signal).run(work)
    } finally {
      for (const unsubscribe of subscriptions) unsubscribe()
      this.finished.delete(finished.signal)
      finished.abort()
    }
  }
}

class Try {
  readonly #session: Session
  #mayHaveWon = false // a campaign has an unknown outcome, and can still arrive

  constructor(
    private readonly config: Config,
    private readonly client: Client,
    private readonly monitor: Monitor,
    private readonly stop: AbortSignal,
  ) {
    this.#session = new Session(config, client, monitor, stop)
  }

  async run(work: Work<unknown>): Promise<boolean> {
    const { campaign, withdrawal } = this.#session.prepareCampaign()
    let lease
    try {
      lease = await this.#campaignEverywhere(campaign)
      if (lease) await this.#lead(lease, work)
      return lease !== undefined
    } finally {
      if (lease) await this.#session.resignWithoutWaiting(lease)
      if (this.#mayHaveWon) await release(this.config, this.client, withdrawal)
    }
  }

  /** The name stays, so that an agent can recover a lease whose response was lost. */
  async #campaignEverywhere(body: object): Promise<Lease | undefined> {
    const { client, stop } = this
    const errors: unknown[] = []
    for (const first = client.index; errors.length < client.targets && !stop.aborted; ) {
      // Concurrent calls also move the client, and must not make this one miss an endpoint.
      client.index = (first + errors.length) % this.config.endpoints.length
      try {
        return await this.#campaign(body)
      } catch (error) {
        // A 409 means that the name belongs to another type of election.
        errors.push(error instanceof NotLeaderError ? new ConfigError(error.message) : error)
      }
    }
    stop.throwIfAborted()
    const error = errors.find(isRejection) ?? errors[0]
    this.monitor.record(error)
    throw error
  }

  /** Resolves to undefined after a conflict. */
  async #campaign(body: object): Promise<Lease | undefined> {
    const { index } = this.client
    const { reply, sent } = await this.#campaignUntilDecided(body).catch((error: Error) => {
      const wasNotExecuted = overloads.has(error) || refusals.has(error)
      this.#mayHaveWon ||= error instanceof UnavailableError && !wasNotExecuted
      throw error
    })
    this.monitor.requestSucceeded()
    if (reply.elected) {
      const lease = this.#session.newLease(reply.token)
      // A campaign that does not wait has a usable deadline, so no renewal has to confirm it.
      lease.extend(sent, reply.expiresInMs, this.config.graceMs)
      return lease
    }
    if (isConflict(reply, this.#session.name, this.#mayHaveWon)) return undefined
    this.client.skip(index)
    throw new UnavailableError('no agent grants the lease; it may be in standby')
  }

  /** An exact name passes through the agent's queue, which can keep a vacancy for another. */
  async #campaignUntilDecided(body: object) {
    const { client, stop: signal } = this
    const elapsed = startStopwatch()
    for (;;) {
      const sent = startStopwatch()
      const reply = await client.call({ method: 'POST', body, timeoutMs: MAX_MARGIN_MS, signal })
      const isDecided = reply.elected || reply.leader || reply.blocked
      const isOver = isDecided || elapsed() >= MAX_RESERVATION_MS
      if (isOver || !(await sleep(POLL_INTERVAL_MS, signal))) return { reply, sent }
    }
  }

  /** Renews until the work has settled. */
  async #lead(lease: Lease, work: Work<unknown>): Promise<void> {
    this.stop.throwIfAborted()
    if (!lease.isValid()) throw new UnavailableError('the lease was granted too late')
    const unsubscribe = onAbort(this.stop, () => lease.cancel())
    const done = new AbortController()
    const renewals = this.#session.keepRenewing(lease, done.signal)
    const report = reportEnd(this.config, lease, done.signal, { quiet: true })
    try {
      await work(lease)
    } catch (error) {
      if (!lease.timedOut() || !isAbort(error)) throw error
    } finally {
      lease.cancel()
      done.abort()
      await Promise.all([renewals, report])
      await lease.finishWrites() // without renewals, so that a write cannot prolong the lease
      unsubscribe()
    }
    const timeout = lease.timedOut()
    if (timeout) throw timeout
  }
}
