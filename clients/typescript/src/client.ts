import { Endpoint } from './endpoint.js'
import { forbiddenStreams, NotLeaderError, overloads, UnavailableError } from './errors.js'
import { callLocal } from './local.js'
import type { Config } from './options.js'
import { decode, type Reply, reportsOverload } from './reply.js'
import { onAbort, setSteppedTimeout } from './timing.js'

const MAX_RESPONSE_LENGTH = 64 * 1024
const MAX_ATTEMPTS = 5
const MIN_HEDGE_MS = 100

interface Request {
  method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  body?: object
  timeoutMs: number
  signal?: AbortSignal
}

/** Sends the requests of one election, and fails over between endpoints. */
export class Client {
  readonly #config: Config
  readonly #endpoints: Endpoint[]
  #bearer: string
  #suspect = false // the last call failed
  index = 0

  /**
   * @param purpose Clients with the same purpose share their connections.
   * @param from Supplies the current bearer token and the endpoint that works.
   */
  constructor(config: Config, purpose: 'lease' | 'lookup', from?: Client) {
    this.#config = config
    this.#bearer = from ? from.#bearer : config.loadBearer()
    this.index = from?.index ?? 0
    this.#endpoints = config.endpoints.map((url) => new Endpoint(url, config, purpose))
  }

  close(): void {
    for (const endpoint of this.#endpoints) endpoint.close()
  }

  get bearer(): string {
    return this.#bearer
  }

  reloadBearer(): void {
    this.#bearer = this.#config.loadBearer()
  }

  /** The number of failed calls after which every known address has been tried. */
  get targets(): number {
    return this.#endpoints.length * Math.max(...this.#endpoints.map((one) => one.addresses))
  }

  /** Moves on from the given endpoint, unless a concurrent request has already done so. */
  skip(index: number): void {
    this.#suspect = true
    this.#endpoints[index].closeIdle()
    this.#advance(index)
  }

  #advance(index: number): void {
    if (this.index === index) this.index = (index + 1) % this.#endpoints.length
  }

  /**
   * Sends a request. While it has no result, further attempts start on new connections, because
   * one address can hide several agents. Campaigns are the exception, since they wait by design.
   * If the call fails, the next call starts at the next endpoint.
   */
  async call(request: Request): Promise<Reply> {
    if (this.#config.local) {
      return callLocal(this.#config, request.method, { ...request.body }, request.signal)
    }
    const first = this.index
    const ended = new AbortController()
    try {
      const { index, result } = await this.#race(request, first, ended.signal)
      this.index = index
      this.#suspect = false
      if (result instanceof NotLeaderError) throw result
      return result
    } catch (error) {
      if (overloads.has(error as Error)) {
        this.#suspect = false
        this.#advance(first)
      } else if (!(error instanceof NotLeaderError) && !request.signal?.aborted) {
        this.skip(first)
      }
      throw error
    } finally {
      ended.abort()
    }
  }

  /** Calls the listener whenever the event stream has data. Rejects when the stream ends. */
  async listen(index: number, signal: AbortSignal, listener: (chunk: string) => void) {
    const endpoint = this.#endpoints[index % this.#endpoints.length]
    const status = await endpoint.send({
      method: 'GET',
      suffix: '/events',
      headers: this.#headers('text/event-stream'),
      fresh: true,
      signal,
      onData: (chunk, status) => status === 200 && listener(chunk),
    })
    const error = new UnavailableError(`${endpoint.url.origin}: HTTP ${status}: event stream ended`)
    if (status === 403) forbiddenStreams.add(error)
    throw error
  }

  /** Resolves to the first definite result. Timers and attempts run until `ended` is aborted. */
  #race(request: Request, first: number, ended: AbortSignal) {
    return new Promise<{ index: number; result: Reply | NotLeaderError }>((resolve, reject) => {
      const { method, timeoutMs, signal } = request
      const { origin } = this.#endpoints[first].url
      const errors: Error[] = []
      let started = 0
      const attempt = () => {
        if (started === (method === 'POST' ? 1 : MAX_ATTEMPTS)) return
        const index = (first + started) % this.#endpoints.length
        const fresh = started++ > 0 || this.#suspect
        this.#attempt(this.#endpoints[index], request, fresh, ended).then(
          (result) => resolve({ index, result }),
          (error: Error) => {
            if (error instanceof NotLeaderError) resolve({ index, result: error })
            else if (errors.push(error) === started) reject(errors[0])
          },
        )
      }
      const fail = (why: string) => reject(errors[0] ?? new UnavailableError(`${origin}: ${why}`))
      const silence = `no response within ${Math.round(timeoutMs)} ms${this.#config.hint}`
      const start = this.#config.mayBlock ? setSteppedTimeout : setTimeout
      const timer = start(() => fail(silence), timeoutMs)
      const hedges = setInterval(attempt, Math.max(timeoutMs / MAX_ATTEMPTS, MIN_HEDGE_MS))
      const unsubscribe = onAbort(signal, () => fail('canceled'))
      onAbort(ended, () => {
        clearTimeout(timer)
        clearInterval(hedges)
        unsubscribe()
      })
      attempt()
    })
  }

  async #attempt(endpoint: Endpoint, request: Request, fresh: boolean, signal: AbortSignal) {
    const { method, body } = request
    const { mayBlock } = this.#config
    // An exclusive campaign must not be repeated, because it could lose to its own first attempt
    // and hide that grant. It avoids the idle connections instead.
    const exclusive = Boolean(body && 'exclusive' in body && body.exclusive)
    const send = async () => {
      let text = ''
      const status = await endpoint.send({
        method,
        headers: this.#headers('application/json'),
        payload: body && JSON.stringify(body),
        fresh: fresh || (mayBlock && exclusive),
        repeatIfClosed: mayBlock,
        keepsConnection: (status) => reportsOverload(status, text),
        signal,
        onData(chunk) {
          text += chunk
          if (text.length > MAX_RESPONSE_LENGTH) throw new Error('response too large')
        },
      })
      return { status, text }
    }
    const bearer = this.#bearer
    let response = await send()
    if (response.status === 401) {
      this.reloadBearer()
      if (this.#bearer !== bearer) response = await send()
    }
    return decode(endpoint.url.origin, method, response, this.#config.hint)
  }

  #headers(accept: string) {
    return {
      accept,
      'content-type': 'application/json',
      ...(this.#bearer && { authorization: `Bearer ${this.#bearer}` }),
    }
  }
}
