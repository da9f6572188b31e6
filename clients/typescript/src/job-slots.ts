import { onAbort } from './timing.js'

/** Limits the concurrent runs of a process, and serves the longest-waiting job first. */
export class Slots {
  readonly #queue: AbortController[] = [] // the first `limit` entries have a slot

  constructor(private readonly limit: number) {}

  get isFull(): boolean {
    return this.#queue.length >= this.limit
  }

  /**
   * Calls `use` with a slot, or resolves to undefined once `stop` is aborted. The slot is free
   * again when `use` calls `free` or settles.
   */
  async take<T>(
    stop: AbortSignal,
    use: (waited: boolean, free: () => void) => Promise<T>,
  ): Promise<T | undefined> {
    const turn = new AbortController()
    const free = () => {
      if (!this.#queue.includes(turn)) return
      this.#queue.splice(this.#queue.indexOf(turn), 1)
      this.#queue.at(this.limit - 1)?.abort()
    }
    const waits = this.#queue.push(turn) > this.limit
    const unsubscribe = onAbort(stop, () => turn.abort())
    try {
      if (waits) await new Promise<void>((resolve) => onAbort(turn.signal, () => resolve()))
      return stop.aborted ? undefined : await use(waits, free)
    } finally {
      unsubscribe()
      free()
    }
  }
}
