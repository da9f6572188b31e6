// Lets a private agent keep a job's lease while this process is too busy to renew it.
import { randomBytes } from 'node:crypto'
import { closeSync, ftruncateSync, openSync, readSync, unlinkSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { isMainThread } from 'node:worker_threads'

import { messageOf } from './errors.js'
import type { Config } from './options.js'
import { startStopwatch } from './timing.js'

const HEADER_BYTES = 8
const MAX_TIMEOUT_MS = 1e12 // a longer one is no limit, and could exceed the agent's range

interface Deno {
  permissions: { querySync(permission: { name: string; path: string }): { state: string } }
}

let warned = false

/** Deno would stop the process, and ask for the permission on the terminal. */
function checkDenoPermissions(path: string): void {
  const permissions = (globalThis as { Deno?: Deno }).Deno?.permissions
  for (const name of ['read', 'write']) {
    if (permissions && permissions.querySync({ name, path }).state !== 'granted') {
      throw new Error(`requires --allow-${name}=${path}`)
    }
  }
}

/**
 * The agent keeps the lease while this file is open, and writes the lease's deadline to it.
 * src/api/service/run_file.h has the format.
 */
export class RunFile {
  readonly reference: string
  readonly timeoutMs: number
  readonly #created = startStopwatch()
  readonly #header = Buffer.alloc(HEADER_BYTES)
  #fd?: number

  private constructor(directory: string, timeoutMs: number) {
    this.timeoutMs = timeoutMs < MAX_TIMEOUT_MS ? Math.ceil(timeoutMs) : 0
    checkDenoPermissions(directory)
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

  /** Returns undefined if each directory is missing, full, read-only or not permitted. */
  static create(
    { log }: Config,
    timeoutMs = Infinity,
    directories = ['/dev/shm', tmpdir()],
  ): RunFile | undefined {
    if ('Bun' in globalThis && !isMainThread) return undefined // the file would outlive the worker
    const errors: string[] = []
    for (const directory of directories) {
      try {
        return new RunFile(directory, timeoutMs)
      } catch (error) {
        errors.push(messageOf(error))
      }
    }
    const message = 'cannot create a run file; a job whose process stalls may be repeated'
    if (!warned) log('warn', message, { error: errors.join('; ') })
    warned = true
    return undefined
  }

  /** The milliseconds for which the run's first lease lasts, or 0. */
  readonly remaining = (): number => {
    if (this.#fd === undefined) return 0
    const elapsed = this.#created() // first, so that a pause cannot make the deadline stale
    readSync(this.#fd, this.#header, 0, HEADER_BYTES, 0)
    return Math.max(0, Number(this.#header.readBigUInt64BE()) - elapsed)
  }

  /** Lets the agent keep the run beyond its timeout, because only the result remains to be stored. */
  liftTimeout(): void {
    if (this.#fd === undefined || !this.timeoutMs) return
    ftruncateSync(this.#fd, HEADER_BYTES + this.reference.length + 1) // needs no free space
  }

  close(): void {
    if (this.#fd !== undefined) closeSync(this.#fd)
    this.#fd = undefined
  }
}
