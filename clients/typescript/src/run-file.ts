// Lets a private agent keep a job's lease while this process is too busy to renew it.
import { randomBytes } from 'node:crypto'
import { closeSync, openSync, readSync, unlinkSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'

import { startStopwatch } from './timing.js'

/** The agent keeps the lease while this file is open, and writes the lease's deadline to it. */
export class RunFile {
  readonly reference: string
  readonly #created = startStopwatch()
  readonly #header = Buffer.alloc(8)
  #fd?: number

  private constructor(
    directory: string,
    readonly timeoutMs: number,
  ) {
    const id = randomBytes(12).toString('hex')
    const path = `${directory}/election-run-${id}`
    this.#fd = openSync(path, 'wx+', 0o600)
    this.reference = `${process.pid}:${this.#fd}:${id}`
    try {
      unlinkSync(path)
      writeSync(this.#fd, Buffer.concat([this.#header, Buffer.from(this.reference)]))
    } catch (error) {
      this.close()
      throw error
    }
  }

  static create(timeoutMs = Infinity): RunFile | undefined {
    if ('Deno' in globalThis) return undefined // it would ask for the permission to write
    for (const directory of ['/dev/shm', tmpdir()]) {
      try {
        return new RunFile(directory, timeoutMs < 1e12 ? Math.ceil(timeoutMs) : 0)
      } catch {
        // It is missing, full or read-only.
      }
    }
    return undefined
  }

  /** The milliseconds for which the run's first lease lasts, or 0. */
  readonly remaining = (): number => {
    if (this.#fd === undefined) return 0
    const elapsed = this.#created() // first, so that a pause cannot make the deadline stale
    readSync(this.#fd, this.#header, 0, this.#header.length, 0)
    return Math.max(0, Number(this.#header.readBigUInt64BE()) - elapsed)
  }

  close(): void {
    if (this.#fd !== undefined) closeSync(this.#fd)
    this.#fd = undefined
  }
}
