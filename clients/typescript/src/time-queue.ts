interface Entry<T> {
  time: number
  arrival: number
  item: T
}

function precedes<T>(entry: Entry<T> | undefined, other: Entry<T>): boolean {
  return entry !== undefined && (entry.time - other.time || entry.arrival - other.arrival) < 0
}

/** Items that are ordered by time, and then by arrival. Each has at most one time. */
export class TimeQueue<T> {
  readonly #heap: Entry<T>[] = []
  readonly #positions = new Map<T, number>()
  #arrivals = 0

  /** The earliest time, or Infinity. */
  get next(): number {
    return this.#heap[0]?.time ?? Infinity
  }

  get first(): T | undefined {
    return this.#heap[0]?.item
  }

  has(item: T): boolean {
    return this.#positions.has(item)
  }

  set(item: T, time: number): void {
    const entry = { time, arrival: this.#arrivals++, item }
    this.#place(entry, this.#positions.get(item) ?? this.#heap.length)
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
  #place(entry: Entry<T>, position: number): void {
    const heap = this.#heap
    const moveFrom = (index: number) => {
      heap[position] = heap[index]
      this.#positions.set(heap[index].item, position)
      position = index
    }
    while (position > 0 && precedes(entry, heap[(position - 1) >> 1])) moveFrom((position - 1) >> 1)
    for (;;) {
      const left = 2 * position + 1
      const child = precedes(heap[left + 1], heap[left]) ? left + 1 : left
      if (!precedes(heap[child], entry)) break
      moveFrom(child)
    }
    heap[position] = entry
    this.#positions.set(entry.item, position)
  }
}
