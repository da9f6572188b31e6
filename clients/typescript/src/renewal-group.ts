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
  #mixedBursts = 0 // consecutive ones with both results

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
   * A limit affects some leases in every burst. An outage or a restart does so at most at its start
   * and at its end.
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
    this.#mixedBursts = sinceMixedMs < 3 * this.#stepMs ? this.#mixedBursts + 1 : 1
    return this.#mixedBursts > 2
  }
}
