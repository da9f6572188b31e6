import { inspect } from 'node:util'

const MAX_CAUSES = 5

/** Base class of the errors in this package. */
export class ElectionError extends Error {
  override name = 'ElectionError'
}

/** An option is invalid, or the agent rejected its value. */
export class ConfigError extends ElectionError {
  override name = 'ConfigError'
}

/** The agent rejected the credentials, or a certificate could not be verified. */
export class AuthError extends ElectionError {
  override name = 'AuthError'
}

/** The agent or its store is unavailable. A retry may succeed. */
export class UnavailableError extends ElectionError {
  override name = 'UnavailableError'
}

/** The errors with which an agent responded that it cannot use its store. */
export const storeOutages = new WeakSet<Error>()

/** The errors with which an overloaded agent rejected a request without executing it. */
export const overloads = new WeakSet<Error>()

/** The errors with status 429. */
export const rateLimits = new WeakSet<Error>()

/** The errors with status 429, or with a proxy's 503, which is how nginx reports its limits. */
export const possibleRateLimits = new WeakSet<Error>()

/** The errors of requests that were never sent, because the connection was refused. */
export const refusals = new WeakSet<Error>()

/** The errors of event streams that the client's role does not permit. */
export const forbiddenStreams = new WeakSet<Error>()

/** The election is vacant or has another leader. Never thrown to the application. */
export class NotLeaderError extends ElectionError {
  constructor(
    message: string,
    readonly code?: string,
  ) {
    super(message)
  }
}

export function messageOf(error: unknown): string {
  if (error instanceof AggregateError) return error.errors.map(messageOf).join('; ')
  if (error instanceof Error) return String(error.message).trim()
  return typeof error === 'string' ? error : inspect(error)
}

/** Omits the other properties of an error, which can hold credentials. */
export function traceOf(error: Error, depth = 0): string {
  const trace = error.stack ?? String(error)
  if (!(error.cause instanceof Error) || depth === MAX_CAUSES) return trace
  return `${trace}\nCaused by: ${traceOf(error.cause, depth + 1)}`
}

/** Whether the cause is the options, the credentials or a certificate, rather than an outage. */
export function isRejection(error: unknown): error is AuthError | ConfigError {
  return error instanceof AuthError || error instanceof ConfigError
}
