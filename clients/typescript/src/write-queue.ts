export interface Write {
  value: string
  sequence: number
}

/**
 * Sends the checkpoint writes of one lease one at a time. A call sends the latest value when its
 * turn comes, and the calls that were waiting at that moment share its result.
 */
export class WriteQueue {
  readonly #send: (write: Write, signal: AbortSignal) => Promise<boolean>
  #turn: Promise<unknown> = Promise.resolve()
  #latest?: Write
  #finished?: { sequence: number; result: Promise<boolean> }

  constructor(send: (write: Write, signal: AbortSignal) => Promise<boolean>) {
    this.#send = send
  }

  /** @param signal The call's time limit, which includes the wait for its turn. */
  add(write: Write, signal: AbortSignal): Promise<boolean> {
    this.#latest = write
    const result = this.#turn.then(() => this.#take(write, signal))
    this.#turn = result.catch(() => undefined)
    return result
  }

  async #take(own: Write, signal: AbortSignal): Promise<boolean> {
    if (this.#finished && this.#finished.sequence >= own.sequence) return this.#finished.result
    const write = this.#latest ?? own
    const result = this.#send(write, signal)
    try {
      await result
    } catch (error) {
      if (signal.aborted) throw error // a later call can still have time
    }
    this.#finished = { sequence: write.sequence, result }
    return result
  }
}
