// Recognizes that an operator has ended a run's lease with a drain (clients/DESIGN.md, "Jobs").
import type { Reply } from './reply.js'

export const PAUSE_PREFIX = 'electctl/pause@'

export const DRAIN = {
  NONE: 0,
  /** The agent also reports another leader's lease as a conflict. */
  SUSPECTED: 1,
  CONFIRMED: 2,
}

export class Drain {
  /** Holds a value of DRAIN. The renewal thread applies the same rules to it. */
  readonly shared = new Int32Array(new SharedArrayBuffer(4))

  get state(): number {
    return Atomics.load(this.shared, 0)
  }

  renewed(): void {
    Atomics.store(this.shared, 0, DRAIN.NONE)
  }

  rejected(code?: string): void {
    if (code === 'HELD') Atomics.compareExchange(this.shared, 0, DRAIN.NONE, DRAIN.SUSPECTED)
  }

  /** Only a drain rejects a lease that the store still has. */
  read(election: Reply, leader: string, token: number): void {
    const { state } = this
    const isStored = election.leader === leader && election.token === token
    const successor = election.events.find((event) => event.token > token)?.leader
    // A pause drains a run only if it finds no record, and must not cause a second run.
    const isMoved = state === DRAIN.CONFIRMED && !successor?.startsWith(PAUSE_PREFIX)
    const isDrained = isStored ? state !== DRAIN.NONE : isMoved
    Atomics.store(this.shared, 0, isDrained ? DRAIN.CONFIRMED : DRAIN.NONE)
  }
}
