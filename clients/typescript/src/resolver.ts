import dns from 'node:dns'

export const SLOW_LOOKUP_MS = 250
/** For each address of a name but the last. The default of Node.js abandons a distant agent. */
export const ADDRESS_TIMEOUT_MS = 1000

/**
 * The addresses of a host name, shared by the elections of this process. It runs one lookup at a
 * time. A lookup outlives its request, so that the next request can use the result.
 */
export class HostName {
  static readonly #all = new Map<string, HostName>()
  /** From the last lookup that succeeded. */
  addresses?: dns.LookupAddress[]
  /** False while a lookup is pending, and after one has failed. */
  isConfirmed = false
  #pending?: Promise<dns.LookupAddress[]>
  #options: dns.LookupOptions = {}

  private constructor(private readonly name: string) {}

  static of(name: string): HostName {
    const host = this.#all.get(name) ?? new HostName(name)
    this.#all.set(name, host)
    return host
  }

  /** While DNS is slow or failing, resolves to the previous addresses. */
  resolve(options = this.#options): Promise<dns.LookupAddress[]> {
    this.#options = options
    const previous = this.addresses
    const lookup = (this.#pending ??= this.#lookUp().finally(() => (this.#pending = undefined)))
    if (!previous) return lookup
    return new Promise((resolve) => {
      setTimeout(resolve, SLOW_LOOKUP_MS, previous).unref()
      lookup.then(resolve, () => resolve(previous))
    })
  }

  hasAll(addresses: dns.LookupAddress[]): boolean {
    return addresses.every(({ address }) => this.addresses?.some((one) => one.address === address))
  }

  #lookUp(): Promise<dns.LookupAddress[]> {
    this.isConfirmed = false
    return new Promise((resolve, reject) => {
      dns.lookup(this.name, { ...this.#options, all: true }, (error, addresses) => {
        if (error) return reject(error)
        this.isConfirmed = true
        resolve((this.addresses = addresses))
      })
    })
  }
}
