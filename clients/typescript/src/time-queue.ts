/** Items that are ordered by time. Each has at most one time. */
export class TimeQueue<T> {
  readonly #heap: { time: number; item: T }[] = []
  readonly #positions = new Map<T, number>()

  /** The earliest time, or Infinity. */
  get next(): number {
    return this.#heap[0]?.time ?? Infinity
  }

  set(item: T, time: number): void {
    this.#place({ time, item }, this.#positions.get(item) ?? this.#heap.length)
  }

  delete(item: T): void {
    const position = this.#positions.get(item)
    if (position === undefined) return
    this.#positions.delete(item)
    const [last] = this.#heap.splice(-1)
    if (last.item !== item) this.#place(last, position)
  }

  /** Removes and yields the items whose time is `now` or earlier, in order. */
  *takeUntil(now: number): Generator<T> {
    while (this.#heap.length > 0 && this.next <= now) {
      const { item } = this.#heap[0]
      this.delete(item)
      yield item
    }
  }

  /** Stores the entry in a free position, after moving that position to where it is in order. */
  #place(entry: { time: number; item: T }, position: number): void {
    const heap = this.#heap
    const timeAt = (index: number) => heap[index]?.time ?? Infinity
    const moveFrom = (index: number) => {
      heap[position] = heap[index]
      this.#positions.set(heap[index].item, position)
      position = index
    }
    while (position > 0 && timeAt((position - 1) >> 1) > entry.time) moveFrom((position - 1) >> 1)
    for (;;) {
      const left = 2 * position + 1
      const child = timeAt(left + 1) < timeAt(left) ? left + 1 : left
      if (timeAt(child) >= entry.time) break
      moveFrom(child)
    }
    heap[position] = entry
    this.#positions.set(entry.item, position)
  }
}
