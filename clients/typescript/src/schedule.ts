// Schedules: the cron expressions of `electctl run --schedule`, and @every.
//
// Times are Unix times in seconds. A local time is a Unix time plus the zone's UTC offset.
import { ConfigError } from './errors.js'

export const DAY_FIELDS_WARNING =
  'schedule restricts both day of month and day of week, which other schedulers combine' +
  ' differently; restrict only the day of week, and check the date in the function'

const MAX_BYTES = 200
const DAY = 86_400
const HORIZON = 41 * 366 * DAY // February 29 can take 40 years to fall on a given day of the week
const EXTRA_FIELDS_HINT =
  '; remove the seconds field (first in Spring and Quartz) and the year field (sixth in' +
  ' EventBridge, seventh in Quartz), and write days of the week as names, because 1 is Sunday in' +
  ' Quartz and EventBridge; for an interval in seconds, use @every, as in @every 10s'
const UTC_NAMES = ['UTC', 'GMT', 'Etc/UTC', 'Etc/GMT']
// ICU also accepts names that electctl does not know. Its BST is Bangladesh, and its AST is Alaska.
const NONSTANDARD_ZONE = /^(?!CET|EET|EST|GMT|HST|MET|MST|PRC|ROC|ROK|UCT|UTC|WET)[A-Z]{3}$|^[+-]/i
const MONTHS =
  'january february march april may june july august september october november december'
const WEEKDAYS = 'sunday monday tuesday wednesday thursday friday saturday'
const SUNDAY = 7
const MACROS = new Map([
  ['@hourly', '0 * * * *'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@weekly', '0 0 * * 0'],
  ['@monthly', '0 0 1 * *'],
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
])

interface Field {
  name: string
  min: number
  max: number
  /** The names of the values, starting at `min`. */
  names?: string
}

const FIELDS: Field[] = [
  { name: 'minute', min: 0, max: 59 },
  { name: 'hour', min: 0, max: 23 },
  { name: 'day of month', min: 1, max: 31 },
  { name: 'month', min: 1, max: 12, names: MONTHS },
  { name: 'day of week', min: 0, max: SUNDAY, names: WEEKDAYS },
]

/** Returns the UTC offset at a time. */
type Zone = (time: number) => number

interface Times {
  /** Returns the first scheduled time from `start` on. It may give up after `end`. */
  first(start: number, end: number): number
}

const floorTo = (time: number, unit: number) => Math.floor(time / unit) * unit

/** A parsed schedule. Its methods throw ConfigError if no time matches within 41 years. */
export class Schedule {
  /** As stored in the record. */
  readonly text: string
  readonly #times: Times
  readonly #namesZone: boolean

  constructor(text: string, zone?: string) {
    if (typeof text !== 'string') throw new ConfigError(`must be a string, got ${typeof text}`)
    const words = text.split(/[ \t-\r]/).filter(Boolean)
    if (zone !== undefined) words.unshift(`CRON_TZ=${zone}`)
    this.text = words.join(' ')
    const size = Buffer.byteLength(this.text)
    if (size > MAX_BYTES) throw new ConfigError(`must be at most ${MAX_BYTES} bytes, got ${size}`)
    const prefix = /^(CRON_)?TZ=/
    const named = prefix.test(words[0]) ? words.shift()?.replace(prefix, '') : undefined
    if (prefix.test(words[0])) throw new ConfigError('the time zone is specified twice')
    this.#namesZone = named !== undefined
    if (words[0]?.toLowerCase() !== '@every') {
      this.#times = new Cron(expandMacro(words), loadZone(named ?? 'UTC'))
    } else if (named === undefined) {
      this.#times = every(words.slice(1).join(' '))
    } else {
      throw new ConfigError('@every takes no time zone')
    }
  }

  /** Returns the first scheduled time after `time`. */
  next(time: number): number {
    const found = this.#times.first(time + 1, time + HORIZON)
    return found <= time + HORIZON ? found : neverMatches()
  }

  /** Returns the last scheduled time at or before `time`. */
  latest(time: number): number {
    let found: number | undefined
    for (let low = time - HORIZON, high = time; low <= high; ) {
      const middle = Math.floor((low + high) / 2)
      const later = this.#times.first(middle, high)
      if (later > high) high = middle - 1
      else [found, low] = [later, later + 1]
    }
    return found ?? neverMatches()
  }

  /** Returns the local time of a scheduled time, or 0 for other times and without a zone. */
  localTime(time: number): number {
    if (!(this.#times instanceof Cron) || !this.#namesZone) return 0
    return this.next(time - 1) === time ? this.#times.localTime(time) : 0
  }

  /** Whether a local time that occurs twice runs only once. */
  get isFixed(): boolean {
    return this.#times instanceof Cron && this.#times.fixed
  }

  /** Returns the fields of DAY_FIELDS_WARNING, if it applies. */
  dayFieldsWarning(time: number): Record<string, string> | undefined {
    if (!(this.#times instanceof Cron) || !this.#times.mustMatch) return undefined
    const times = Array.from({ length: 3 }, () => {
      time = this.next(time)
      return new Date(time * 1000).toISOString().replace('.000', '')
    })
    return { must_match: this.#times.mustMatch, next: times.join(', ') }
  }
}

function neverMatches(): never {
  throw new ConfigError('the expression never matches in this time zone')
}

/** The multiples of an interval since 1970. */
function every(text: string): Times {
  const match = /^(?:(\d+)h)?(?:(\d+)m)?(?:(\d+)s)?$/.exec(text)
  const [, hours = 0, minutes = 0, seconds = 0] = match ?? []
  const interval = Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds)
  if (interval === 0 || interval > 366 * DAY) {
    const expected = 'integers with the units h, m and s, such as 90s or 1h30m, from 1s to 8784h'
    throw new ConfigError(`@every: expected ${expected}, got "${text}"`)
  }
  return { first: (start) => floorTo(start - 1, interval) + interval }
}

/**
 * Five fields, with the daylight saving rules of cron(8). If the minute or hour field starts with
 * "*", the job follows the wall clock. Otherwise its time is fixed: a skipped time runs at the
 * moment of the change, and a repeated time runs once.
 */
class Cron implements Times {
  /** How the day fields combine, if both are restricted. */
  readonly mustMatch?: 'both' | 'either'
  readonly fixed: boolean
  readonly #seconds: number[] // since midnight, in ascending order
  readonly #matchesDay: (local: number) => boolean

  constructor(
    words: string[],
    private readonly offsetAt: Zone,
  ) {
    if (words.length !== FIELDS.length) {
      const fields = FIELDS.map((field) => field.name).join(', ')
      const hint = [6, 7].includes(words.length) ? EXTRA_FIELDS_HINT : ''
      throw new ConfigError(`expected 5 fields (${fields}), got ${words.length}${hint}`)
    }
    const texts = words.map((word) => (word === '?' ? '*' : word))
    const [minutes, hours, days, months, weekdays] = texts.map(
      (text, index) => new Set(text.split(',').flatMap((item) => parseItem(FIELDS[index], item))),
    )
    const [anyMinute, anyHour, anyDay, , anyWeekday] = texts.map((text) => text.startsWith('*'))
    if (weekdays.has(SUNDAY)) weekdays.add(0)
    this.#seconds = [...hours]
      .flatMap((hour) => [...minutes].map((minute) => hour * 3600 + minute * 60))
      .sort((a, b) => a - b)
    if (![texts[2], texts[4]].some((text) => text === '*' || text === '*/1')) {
      this.mustMatch = anyDay || anyWeekday ? 'both' : 'either'
    }
    this.fixed = !anyMinute && !anyHour
    this.#matchesDay = (local) => {
      const date = new Date(local * 1000)
      const [day, weekday] = [days.has(date.getUTCDate()), weekdays.has(date.getUTCDay())]
      const matches = anyDay || anyWeekday ? day && weekday : day || weekday
      return matches && months.has(date.getUTCMonth() + 1)
    }
    // Dates and days of the week repeat every 28 years.
    for (let day = 0; !this.#matchesDay(day * DAY); day++) {
      if (day === 28 * 366) throw new ConfigError('no month in the expression has that day')
    }
  }

  /** Each iteration advances to a match, to midnight or to a clock change. */
  first(start: number, end: number): number {
    let offset = this.offsetAt(start - 1)
    while (start <= end) {
      const { local, matches } = this.#seekInDay(start + offset)
      const target = local - offset
      if (this.offsetAt(target) !== offset) {
        const before = offset
        start = this.#findChange(start - 1, target)
        offset = this.offsetAt(start)
        if (this.fixed && this.#matchesBetween(start + before, start + offset)) break
      } else if (!matches) {
        start = target
      } else if (this.fixed && this.#isRepeated(target)) {
        start = target + 1
      } else {
        return target
      }
    }
    return start
  }

  /** If a clock change has skipped the match, it precedes the time that the clock shows. */
  localTime(scheduled: number): number {
    let local = floorTo(scheduled + this.offsetAt(scheduled), 60)
    while (!this.#matchesBetween(local, local + 1)) local -= 60
    return local
  }

  /** Returns the day's first match from `local` on, or else the end of the day. */
  #seekInDay(local: number) {
    const midnight = floorTo(local, DAY)
    const seconds = this.#matchesDay(midnight) ? this.#seconds : []
    const second = seconds.find((one) => midnight + one >= local)
    return { local: midnight + (second ?? DAY), matches: second !== undefined }
  }

  #matchesBetween(local: number, end: number): boolean {
    for (let matches = false; local < end && !matches; ) {
      ;({ local, matches } = this.#seekInDay(local))
    }
    return local < end
  }

  /** Returns the first time after `low`, up to `high`, that has another UTC offset. */
  #findChange(low: number, high: number): number {
    const offset = this.offsetAt(low)
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2)
      if (this.offsetAt(middle) === offset) low = middle
      else high = middle
    }
    return high
  }

  /** Whether the local time occurs for the second time, after a clock change. */
  #isRepeated(time: number): boolean {
    const [offset, earlier] = [this.offsetAt(time), this.offsetAt(time - DAY)]
    return earlier > offset && this.offsetAt(time - (earlier - offset)) === earlier
  }
}

/** An item is "*", "A" or "A-B", each with an optional "/STEP". */
function parseItem({ name, min, max, names }: Field, item: string): number[] {
  const invalid = (cause: string) => new ConfigError(`${name} "${item}": ${cause}`)
  const toNumber = (text: string) => (/^\d+$/.test(text) ? Number(text) : NaN)
  const parseValue = (text: string) => {
    const isNamed = (one: string) => [one, one.slice(0, 3)].includes(text.toLowerCase())
    const index = names?.split(' ').findIndex(isNamed) ?? -1
    const value = index < 0 ? toNumber(text) : min + index
    if (value >= min && value <= max) return value
    throw invalid(`expected values from ${min} to ${max}${names ? ', or names' : ''}`)
  }
  if (item.includes('~')) throw invalid('random ranges are not supported; choose one value')
  const [span, ...steps] = item.split('/')
  const step = steps.length > 0 ? toNumber(steps.join('/')) : 1
  if (!(step > 0)) throw invalid('the step must be a positive integer')
  const [first, ...last] = span.split('-')
  const low = span === '*' ? min : parseValue(first)
  let high = span === '*' || steps.length > 0 ? max : low
  if (last.length > 0) high = parseValue(last.join('-'))
  if (names === WEEKDAYS && high === 0 && low > 0) high = SUNDAY // as in fri-sun
  if (low > high) throw invalid('the range ends before it starts; use a list of two ranges')
  return Array.from({ length: Math.floor((high - low) / step) + 1 }, (_, n) => low + n * step)
}

function expandMacro(words: string[]): string[] {
  const macro = MACROS.get(words.join(' ').toLowerCase())
  if (macro) return macro.split(' ')
  if (words.length !== 1 && !words[0]?.startsWith('@')) return words
  throw new ConfigError(`expected 5 fields, ${[...MACROS.keys()].join(', ')} or @every`)
}

/** Uses Intl, because some builds of Node.js 26 omit Temporal. */
function loadZone(text: string): Zone {
  const timeZone = text.replace(/^(["'])(.*)\1$/, '$2')
  if (UTC_NAMES.includes(timeZone)) return () => 0 // needs no zone data
  const unknown = `unknown time zone "${timeZone}"; use a name such as Europe/Berlin`
  if (NONSTANDARD_ZONE.test(timeZone)) throw new ConfigError(unknown)
  try {
    const format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' })
    return (time) => {
      const match = /GMT(.)(\d+):(\d+)(?::(\d+))?/.exec(format.format(time * 1000))
      const [, sign = '+', hours = 0, minutes = 0, seconds = 0] = match ?? []
      const offset = Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds)
      return sign === '+' ? offset : -offset
    }
  } catch {
    throw new ConfigError(`${unknown}, and install a Node.js build that has ICU`)
  }
}
