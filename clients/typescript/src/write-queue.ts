import { UnavailableError } from './errors.js'
import { onAbort } from './timing.js'

export const ABANDONED = 'checkpoint call abandoned: no response, and the work must stop'
const MAX_TURN_MS = 250

export interface Write {
  value: string
  sequence: number
}

interface Call extends Write {
  signal: AbortSignal
  resolve(isStored: boolean): void
  reject(error: unknown): void
}

interface Request {
  call: Call
  controller: AbortController
  beganCanceled: boolean
  isOverdue: boolean
}

/**
 * Merges the checkpoint writes of one lease (clients/DESIGN.md). A request sends the latest value,
 * and the calls that were waiting at that moment share its result.
 */
export class WriteQueue {
  readonly #calls = new Set<Call>() // pending
  #latest?: Call
  #requests: Request[] = [] // at most two, oldest first
  #last: Promise<unknown> = Promise.resolve()

  constructor(
    private readonly send: (write: Write, signal: AbortSignal) => Promise<boolean>,
    private readonly isCanceled: () => boolean,
  ) {}

  /** @param signal The call's time limit, which includes the wait for its turn. */
  add(write: Write, signal: AbortSignal): Promise<boolean> {
    const result = new Promise<boolean>((resolve, reject) => {
      const call = (this.#latest = { ...write, signal, resolve, reject })
      this.#calls.add(call)
      onAbort(signal, () => this.#expire(call))
    })
    this.#last = Promise.allSettled([this.#last, result]).then(() => undefined)
    void Promise.resolve().then(() => this.#sendLatest()) // after the other calls of a burst
    return result
  }

  /** Returns a promise that resolves after the pending calls, or undefined if there are none. */
  pending(): Promise<unknown> | undefined {
    return this.#calls.size > 0 ? this.#last : undefined
  }

  #sendLatest(): void {
    const isPending = this.#latest && this.#calls.has(this.#latest)
    const call = isPending ? this.#latest : [...this.#calls].at(-1)
    const newest = this.#requests.at(-1)
    if (!call || (newest && newest.call.sequence >= call.sequence)) return
    const beganCanceled = this.isCanceled()
    if (newest && !newest.isOverdue && newest.beganCanceled === beganCanceled) return
    // The oldest request continues, so that writes to a slow store are still acknowledged.
    for (const replaced of this.#requests.splice(1)) replaced.controller.abort()
    const request = { call, controller: new AbortController(), beganCanceled, isOverdue: false }
    this.#requests.push(request)
    void this.#perform(request)
  }

  async #perform(request: Request): Promise<void> {
    const { value, sequence, signal } = request.call
    const dropped = request.controller.signal
    const timer = setTimeout(() => {
      request.isOverdue = true
      this.#sendLatest()
    }, MAX_TURN_MS)
    try {
      const isStored = await this.send({ value, sequence }, AbortSignal.any([signal, dropped]))
      for (const earlier of this.#requests) {
        if (earlier.call.sequence < sequence) earlier.controller.abort()
      }
      for (const call of this.#take(0, sequence)) call.resolve(isStored)
    } catch (error) {
      if (dropped.aborted) return
      const [oldest = request] = this.#requests
      const after = oldest === request ? 0 : oldest.call.sequence // that one can still succeed
      for (const call of this.#take(after, sequence)) call.reject(error)
    } finally {
      clearTimeout(timer)
      this.#requests = this.#requests.filter((r) => r !== request && !r.controller.signal.aborted)
      this.#sendLatest()
    }
  }

  /** A call that has its own request ends with that request's error instead. */
  #expire(call: Call): void {
    if (this.#requests.some((request) => request.call === call)) return
    if (this.#calls.delete(call)) call.reject(new UnavailableError(ABANDONED))
  }

  #take(after: number, upTo: number): Call[] {
    const taken = [...this.#calls].filter(({ sequence }) => sequence > after && sequence <= upTo)
    for (const call of taken) this.#calls.delete(call)
    return taken
  }
}
