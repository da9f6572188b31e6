import { Client } from './client.js'
import { NotLeaderError } from './errors.js'
import type { CheckpointStore } from './lease.js'
import type { Config } from './options.js'
import type { Reply } from './reply.js'

const TIMEOUT_MS = 5000

/**
 * Returns the election's checkpoint, as seen by the holder of one lease.
 *
 * @param from Supplies the current bearer token and the endpoint that works.
 */
export function checkpointOf(
  config: Config,
  from: Client,
  holder: { leader: string; token: number },
): CheckpointStore {
  const path = `${config.path.replace('/election/', '/elections/')}/checkpoint`

  /** Resolves to undefined if there is no checkpoint, or if the lease has ended. */
  async function call(method: 'GET' | 'PUT', body?: object): Promise<Reply | undefined> {
    const client = new Client({ ...config, path }, 'lease', from)
    try {
      for (let failures = 1; ; failures++) {
        try {
          return await client.call({ method, body, timeoutMs: TIMEOUT_MS })
        } catch (error) {
          if (error instanceof NotLeaderError) return undefined
          if (failures >= client.targets) throw error
        }
      }
    } finally {
      client.close()
    }
  }

  return {
    read: async () => (await call('GET'))?.value,
    write: async (value) => Boolean(await call('PUT', { ...holder, value })),
  }
}
