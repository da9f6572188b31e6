// Notices when `electctl jobs` or `trigger` has changed a record, by observing the kind.
import type { Client } from './client.js'
import { forbiddenStreams } from './errors.js'
import { parseObject } from './reply.js'
import { between, onAbort, sleep, startStopwatch } from './timing.js'

/** Follows the process's own name, which a token rule may require. */
export const TRIGGER_SUFFIX = '.trigger'
const COMMAND_NAME = /^electctl\/jobs\.|\.trigger\.[0-9a-f]{12}$/
const LEASE_ENDED: unknown[] = ['resigned', 'expired', 'stepped_down']
const MAX_SILENCE_MS = 60_000 // an agent sends a keepalive every 15 s
const MAX_LINE_LENGTH = 64 * 1024
const MIN_BACKOFF_MS = 250
const MAX_BACKOFF_MS = 5000
const DENIED_BACKOFF_MS = 300_000

interface Listener {
  onCommand(job: string): void
  /** Commands before a snapshot may have been missed. */
  onSnapshot(): void
}

/** Runs until `stop`. Failures are not logged, because the periodic checks also find a command. */
export async function followCommands(client: Client, stop: AbortSignal, listener: Listener) {
  let backoffMs = MIN_BACKOFF_MS
  for (let { index } = client; !stop.aborted; index++) {
    const opened = startStopwatch()
    const stream = new AbortController()
    const unsubscribe = onAbort(stop, () => stream.abort())
    const silence = setTimeout(() => stream.abort(), MAX_SILENCE_MS)
    const parse = eventParser(listener)
    const denied = await client
      .listen(index, stream.signal, (chunk) => {
        silence.refresh()
        parse(chunk)
      })
      .catch((error: Error) => forbiddenStreams.has(error))
    clearTimeout(silence)
    unsubscribe()
    backoffMs = opened() > MAX_BACKOFF_MS ? MIN_BACKOFF_MS : Math.min(2 * backoffMs, MAX_BACKOFF_MS)
    await sleep(denied ? DENIED_BACKOFF_MS : between(backoffMs / 2, backoffMs), stop)
    try {
      client.reloadBearer()
    } catch {
      // The checks report a token file that cannot be read.
    }
  }
  client.close()
}

/** Returns a function that takes the stream in chunks, and throws if a line is too long. */
export function eventParser(listener: Listener): (chunk: string) => void {
  let rest = ''
  return (chunk) => {
    const lines = (rest + chunk).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines.filter((one) => one.startsWith('data:'))) {
      const { action, election, leader } = parseObject(line.slice('data:'.length)) ?? {}
      if (action === 'complete') listener.onSnapshot()
      const isCommand = typeof leader === 'string' && COMMAND_NAME.test(leader)
      if (isCommand && LEASE_ENDED.includes(action) && typeof election === 'string') {
        listener.onCommand(election)
      }
    }
    if (rest.length > MAX_LINE_LENGTH) throw new Error('event too large')
  }
}
