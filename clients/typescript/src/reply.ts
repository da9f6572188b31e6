import { AuthError, ConfigError, NotLeaderError, UnavailableError } from './errors.js'

export interface Reply {
  elected: boolean
  leader: string
  token: number
  expiresInMs: number
  successor: string
  metadata: string
  slot: string
  version: string
  assigned: unknown[]
}

function parseObject(text: string): Record<string, unknown> {
  try {
    return { ...(JSON.parse(text) as object) }
  } catch {
    return {}
  }
}

/** Returns the reply, or throws the error that corresponds to the response. */
export function decode(origin: string, method: string, status: number, text: string): Reply {
  const fields = parseObject(text)
  const string = (key: string) => (typeof fields[key] === 'string' ? fields[key] : '')
  const token = Number(string('token'))
  const complete =
    method === 'POST' && !string('slot')
      ? fields.elected === false || (fields.elected === true && token > 0)
      : method === 'DELETE' || token > 0
  if (status === 200 && complete) {
    return {
      elected: fields.elected === true,
      leader: string('leader'),
      token,
      expiresInMs: Number(fields.expires_in) || 0,
      successor: string('successor'),
      metadata: string('metadata'),
      slot: string('slot'),
      version: string('version'),
      assigned: Array.isArray(fields.assigned) ? fields.assigned : [],
    }
  }
  // A status without a code may come from a proxy, and implies nothing about the lease.
  const code = string('code')
  const message = `${origin}: HTTP ${status}: ${string('message') || 'unexpected response'}`
  if (['HELD', 'NOT_FOUND'].includes(code)) throw new NotLeaderError(message, code)
  if (code === 'UNKNOWN_METHOD') {
    throw new ConfigError(`${message}; upgrade the agent if it is older than this library`)
  }
  if (['INVALID', 'TOO_LARGE'].includes(code)) throw new ConfigError(message)
  if (status === 401 || status === 403) throw new AuthError(message)
  throw new UnavailableError(message)
}
