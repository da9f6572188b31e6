import { Candidate } from './candidate.js'
import { Client } from './client.js'
import { type Group, Membership } from './membership.js'
import { Monitor } from './monitor.js'

/** Runs the loop of a shard's candidate. Resolves to a value if the work settled by itself. */
export type Lead<T> = (shard: number, candidate: Candidate) => Promise<{ value: T } | void>

interface Running {
  candidate: Candidate
  stop: AbortController
  finished: Promise<void>
}

/** Runs one candidate for each assigned shard, for one call of `run` or `supervise`. */
export class Member<T> {
  readonly stop = new AbortController()
  readonly #membership: Membership
  readonly #running = new Map<number, Running>()
  #assigned = new Set<unknown>()
  #accepted = false // an agent has accepted a campaign, so later rejections are retried
  #outcome?: { value: T } | { error: unknown }

  constructor(
    private readonly group: Group,
    private readonly client: Client,
    private readonly monitor: Monitor,
    private readonly lead: Lead<T>,
  ) {
    this.#membership = new Membership(group, client, monitor, this.stop.signal)
  }

  held(): number[] {
    const held = [...this.#running].filter(([, { candidate }]) => candidate.lease?.isValid())
    return held.map(([shard]) => shard).sort((a, b) => a - b)
  }

  /** Settles like the first work that is not canceled. Resolves to undefined once stopped. */
  async run(persistent: boolean): Promise<T | undefined> {
    try {
      for await (const assigned of this.#membership.assignments(persistent)) {
        if (assigned) this.#apply(new Set(assigned))
        else this.#stopCandidates()
      }
    } finally {
      // Leave first, so that the successors are already waiting, unless there is an outage.
      await this.#membership.leave(() => this.#stopCandidates())
      this.#stopCandidates()
      await Promise.all([...this.#running.values()].map((one) => one.finished))
    }
    if (this.#outcome && 'error' in this.#outcome) throw this.#outcome.error
    return this.#outcome?.value
  }

  #stopCandidates(): void {
    this.#assigned = new Set()
    for (const { stop } of this.#running.values()) stop.abort()
  }

  #apply(assigned: Set<unknown>): void {
    this.#assigned = assigned
    for (const [shard, { candidate, stop }] of this.#running) {
      const { session } = candidate
      this.#accepted ||= session.accepted
      session.retiring = !assigned.has(shard)
      if (session.retiring && !session.granted) stop.abort()
    }
    for (let shard = 0; shard < this.group.count; shard++) this.#startIfDue(shard)
  }

  #startIfDue(shard: number): void {
    if (this.stop.signal.aborted || !this.#assigned.has(shard) || this.#running.has(shard)) return
    const election = this.group.shardElection(shard)
    const config = { ...this.group.configFor(election), name: this.#membership.name }
    const client = new Client(config, 'lease', this.client)
    const stop = new AbortController()
    const candidate = new Candidate(config, client, new Monitor(config, this.monitor), stop.signal)
    candidate.session.accepted = this.#accepted
    const finished = this.lead(shard, candidate)
      .catch((error: unknown) => ({ error }))
      .then((outcome) => {
        client.close()
        this.#running.delete(shard)
        this.#accepted ||= candidate.session.accepted
        if (outcome) {
          this.#outcome ??= outcome
          this.stop.abort()
        }
        this.#startIfDue(shard)
      })
    this.#running.set(shard, { candidate, stop, finished })
  }
}
