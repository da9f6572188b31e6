// Warns on local:// about values that every agent rejects, whatever its settings. An error would
// break programs that only ever run on local://. Also checks checkpoints before they are sent.
import { ConfigError } from './errors.js'
import type { Config } from './options.js'

const MAX_NAME_BYTES = 253
const MAX_GROUP_BYTES = 230
const MAX_CHECKPOINT_BYTES = 1024
const SUFFIX_BYTES = 13
const MAX_PRIORITY = 1_000_000
const MAX_OPTION_MS = 3_600_000
const MIN_TERM_MS = 100 // resolveOptions has a lower maximum than the agent
const NOT_IN_TEXT = /[\0\p{Cs}]/u

function warn(config: Config, error: string): void {
  config.log('warn', 'value works only with local://', { error })
}

/** @param election The name of the group if `sharded` is set. */
export function warnAboutLimits(config: Config, election: string, sharded = false): void {
  if (!config.local) return
  const checkName = (option: string, name: string, limit: number) => {
    if (Buffer.byteLength(name) <= limit && !/[\p{Cc}\p{Cs}]/u.test(name)) return
    warn(config, `${option}: must be 1 to ${limit} bytes of UTF-8 without control characters`)
  }
  const checkRange = (option: string, value: number, max: number) => {
    if (/^\d+$/.test(String(value)) && value <= max) return
    warn(config, `${option}: must be between 0 and ${max}, got ${value}`)
  }
  if (!/^[\w.-]{1,63}$/.test(config.kind)) {
    warn(config, 'kind: must be 1 to 63 characters of A-Z a-z 0-9 . _ -')
  }
  if (sharded && (Buffer.byteLength(election) > MAX_GROUP_BYTES || election.includes('/'))) {
    warn(config, `group: must be at most ${MAX_GROUP_BYTES} bytes without "/"`)
  }
  checkName('election', election, MAX_NAME_BYTES)
  const suffixes = config.exactName ? 0 : sharded ? 2 : 1
  checkName('name', String(config.name), MAX_NAME_BYTES - suffixes * SUFFIX_BYTES)
  checkRange('priority', config.priority, MAX_PRIORITY)
  if (config.termMs < MIN_TERM_MS) {
    warn(config, `termMs: must be at least ${MIN_TERM_MS}, got ${config.termMs}`)
  }
  const { fail_back_delay, min_tenure, lock_delay, metadata } = config.campaignFields
  checkRange('failBackDelayMs', fail_back_delay, MAX_OPTION_MS)
  checkRange('minTenureMs', min_tenure, MAX_OPTION_MS)
  checkRange('lockDelayMs', lock_delay, MAX_OPTION_MS)
  checkText(config, 'metadata', metadata)
}

/** Returns whether an agent would accept the characters. */
export function checkText(config: Config, option: string, text: string): boolean {
  const invalid = NOT_IN_TEXT.test(text)
  if (invalid) warn(config, `${option}: must be valid Unicode without NUL`)
  return !invalid
}

/** Rejects what an agent would not store, so that it fails no write that it is merged with. */
export function requireCheckpoint(value: unknown, local: boolean): void {
  if (typeof value !== 'string') {
    throw new ConfigError(`value: must be a string, got ${typeof value}`)
  }
  const size = Buffer.byteLength(value)
  if (size < 1 || size > MAX_CHECKPOINT_BYTES) {
    throw new ConfigError(`value: must be between 1 and ${MAX_CHECKPOINT_BYTES} bytes, got ${size}`)
  }
  if (!local && NOT_IN_TEXT.test(value)) {
    const advice = 'encode binary data, and do not truncate text inside a character'
    throw new ConfigError(`value: must be valid Unicode without NUL; ${advice}`)
  }
}
