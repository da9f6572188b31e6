const BURST_MS = 250 // renewals that are sent within this time belong to one burst
const START_STEPS = 12 // before the first admission: the load is highest while processes start
const PAUSE_STEPS = 24 // without admissions after a failed or slow renewal

/**
 * Finds out whether a shared agent and its proxies bear the bursts of a renewal group. Times are
 * those at which a renewal was sent. testdata/routine.json has the cases.
 */
export class RenewalGroup {
  size = 0
  readonly #stepMs: number // about half of the time between two bursts
  #nextAdmission = -Infinity
  #healthy = -Infinity
  #unhealthy = Infinity
  #mixed = -Infinity

  constructor(termMs: number) {
    this.#stepMs = termMs / 6
  }

  /** Admits at most two leases per burst, so that a limit is exceeded only slightly. */
  admits(sentAt: number): boolean {
    if (this.#nextAdmission === -Infinity) this.#nextAdmission = sentAt + START_STEPS * this.#stepMs
    if (sentAt < this.#nextAdmission) return false
    this.#nextAdmission = Math.max(this.#nextAdmission + this.#stepMs, sentAt)
    return true
  }

  /**
   * Records the renewal of a member or an applicant, and returns whether the bursts are too large.
   * A limit affects some members of every burst. An outage affects all members, and the restart of
   * one agent affects one burst.
   */
  exceedsLimit(sentAt: number, isHealthy: boolean): boolean {
    if (isHealthy) {
      this.#healthy = sentAt
    } else {
      this.#unhealthy = sentAt
      this.#nextAdmission = sentAt + PAUSE_STEPS * this.#stepMs
    }
    const sinceMixedMs = sentAt - this.#mixed
    const isMixed = Math.abs(this.#healthy - this.#unhealthy) < BURST_MS
    if (!isMixed || sinceMixedMs < this.#stepMs) return false
    this.#mixed = sentAt
    return sinceMixedMs < 3 * this.#stepMs
  }
}
