/** Reads times as people and programs write them. Unlike `Date.parse()`, it never guesses or rolls a date over. */
import { parseDuration } from '../../base/duration.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'

const FORMS = "Write it like 2026-12-25T03:14:52Z, '2026-12-25 03:14:52 +0100', '2026-12-25 03:14' (local time), " +
  "'Fri Dec 25 03:14:52 UTC 2026' (the output of date), @1798168492 (Unix seconds) or '10 minutes ago'"

const MINUTE_MS = 60_000
const HOUR_MS = 3_600_000
const DAY_MS = 86_400_000
const MONTHS = 'january february march april may june july august september october november december'.split(' ')
const WEEKDAYS = 'monday tuesday wednesday thursday friday saturday sunday'.split(' ')

/**
 * The zone abbreviations that `date` prints, in hours east of UTC. Among several offsets, the local zone's wins;
 * otherwise the first, unless the name is in `AMBIGUOUS_ZONES`.
 */
const ZONES = new Map(Object.entries<readonly number[]>({
  ...Object.fromEntries(([
    ['z ut utc gmt wet', 0], ['bst cet met west wat', 1], ['cest mest eet cat sast', 2], ['eest msk eat idt', 3],
    ['pkt', 5], ['wib', 7], ['hkt sgt awst wita', 8], ['jst kst wit', 9], ['acst', 9.5], ['aest chst', 10],
    ['acdt', 10.5], ['aedt', 11], ['nzst', 12], ['nzdt', 13], ['ndt', -2.5], ['adt', -3], ['nst', -3.5],
    ['ast edt', -4], ['est', -5], ['mdt', -6], ['mst pdt', -7], ['akdt', -8], ['akst hdt', -9], ['hst', -10]
  ] as const).flatMap(([names, hours]) => names.split(' ').map(name => [name, [hours]]))),
  cdt: [-5, -4],
  cst: [-6, 8, -5],
  ist: [5.5, 1, 2],
  pst: [-8, 8]
}))
const AMBIGUOUS_ZONES = ['cst', 'ist']

const ISO_DATE = /^(\d{4})([-/.])(\d\d?)\2(\d\d?)(?:t(?=\d)|_(?=\d\d?:)|(?=z?$|[ ,]))/
const CLOCK = /(?<![\d+-])(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?(?!\d)(?: ?([ap])\.?m\b\.?)?/
const OFFSET = /^(?:gmt|utc?)?([+-])(\d\d?)(?::?(\d\d))?$/

/** Thrown for text that looks like a time but is invalid. */
class InvalidTime extends Error {}

/**
 * Returns null if `text` is no time at all, so that it may be the name of a checkpoint or a position. Throws
 * LEVEL_INVALID_TIME if it is ambiguous, incomplete or impossible. Without a zone, a time is local; a date alone, like
 * 2026-12-25, is midnight UTC, as in `new Date()`.
 */
export function readTime (text: string, now: Date): Date | null {
  const plain = text.normalize('NFKC').toLowerCase().replace(/[\u2010-\u2015\u2212]/g, '-').replace(/\s+/g, ' ').trim()
  try {
    const ms = relative(plain, now.getTime()) ?? absolute(plain)
    if (ms === null) return null
    if (Number.isNaN(new Date(ms).getTime())) throw new InvalidTime('it is out of range')
    return new Date(ms)
  } catch (error) {
    if (!(error instanceof InvalidTime)) throw error
    throw new ReplicatorError(codes.invalidTime, `Cannot read the time '${text}': ${error.message}. ${FORMS}`)
  }
}

function relative (text: string, now: number): number | null {
  if (text === 'now') return now
  if (/^@\d{1,11}(\.\d+)?$/.test(text)) return Math.round(Number(text.slice(1)) * 1000)
  if (/^(yesterday|today|tomorrow)\b[ \d:.apm]*$/.test(text)) {
    throw new InvalidTime('it depends on the day and the zone')
  }
  const amounts = text.replace(/ ago$/, '').replace(/\b(an?|one) /g, '1 ').replace(/,? and |, /g, ' ')
  const ms = parseDuration(amounts)
  if (!text.endsWith(' ago')) {
    if (!Number.isNaN(ms)) throw new InvalidTime("a duration needs 'ago'")
    return null
  }
  if (Number.isNaN(ms)) throw new InvalidTime("'ago' takes numbers of seconds, minutes, hours, days or weeks")
  return now - ms
}

function absolute (whole: string): number | null {
  const text = whole
    .replace(/ ?\([^)]*\)$/, '')
    .replace(/^(\d{4})(\d\d)(\d\d)t(\d\d)(\d\d)(\d\d)/, '$1-$2-$3t$4:$5:$6')
    .replace(/^\[?(\d\d?)[/-]([a-z]{3})[/-](\d{4})(?::|\b)([^\]]*)\]?$/, '$1 $2 $3 $4')
  if (/^\d\d?([-/.])\d\d?\1(\d\d|\d{4})($|,? \d)/.test(text)) {
    throw new InvalidTime('the order of day and month is ambiguous')
  }
  const iso = ISO_DATE.exec(text)
  const rest = text.slice(iso?.[0].length ?? 0)
  const clock = CLOCK.exec(rest)
  const parts = partsOf(rest.replace(CLOCK, ' ').split(/[ ,]+/).filter(word => word !== '' && word !== 'at'))
  const { numbers, months, weekdays, offsets, zones, unknown } = parts
  if (clock === null && (unknown.length > 0 || (iso === null && (months.length === 0 || numbers.length === 0)))) {
    return null
  }
  if (unknown.length > 0) {
    // A name like 'deploy 14:30' has a clock in it, but no date.
    if (iso === null && !numbers.some(number => number.length === 4)) return null
    throw new InvalidTime(`'${unknown[0]}' is not an English month or weekday, or a known zone`)
  }
  if ([months, weekdays, offsets, zones].some(({ length }) => length > 1)) throw new InvalidTime('a part is repeated')
  const date = calendarDate(...dateOf(iso, parts))
  if (weekdays.some(weekday => weekday !== date.dayOfWeek)) throw new InvalidTime('that date is on another weekday')
  const wall = date.toZonedDateTime('UTC').epochMilliseconds + (clock === null ? 0 : msOfDay(clock))
  if (offsets[0] !== undefined) return wall - offsets[0]
  if (zones[0] !== undefined) return inZone(wall, zones[0], iso !== null)
  return /^\d{4}-\d\d-\d\d$/.test(text) ? wall : inLocalZone(wall)
}

interface Parts {
  readonly numbers: string[]
  readonly months: number[]
  readonly weekdays: number[]
  /** In milliseconds east of UTC. */
  readonly offsets: number[]
  readonly zones: string[]
  readonly unknown: string[]
}

function partsOf (words: readonly string[]): Parts {
  const parts: Parts = { numbers: [], months: [], weekdays: [], offsets: [], zones: [], unknown: [] }
  for (const word of words.map(word => word.replace(/\.$|(?<=^\d\d?)(st|nd|rd|th)$/, ''))) {
    const indexIn = (names: string[]): number => word.length < 3 ? -1 : names.findIndex(name => name.startsWith(word))
    const [, sign, hours = '99', minutes = '0'] = OFFSET.exec(word) ?? []
    if (/^\d+$/.test(word)) parts.numbers.push(word)
    else if (ZONES.has(word)) parts.zones.push(word)
    else if (indexIn(MONTHS) >= 0) parts.months.push(indexIn(MONTHS) + 1)
    else if (indexIn(WEEKDAYS) >= 0) parts.weekdays.push(indexIn(WEEKDAYS) + 1)
    else if (Number(hours) > 23 || Number(minutes) > 59) parts.unknown.push(word)
    else parts.offsets.push((sign === '-' ? -1 : 1) * (Number(hours) * HOUR_MS + Number(minutes) * MINUTE_MS))
  }
  return parts
}

function dateOf (iso: RegExpExecArray | null, { numbers, months: [month] }: Parts): [number, number, number] {
  if (iso !== null) {
    if (numbers.length > 0 || month !== undefined) throw new InvalidTime('the time of day is not like 03:14')
    return [Number(iso[1]), Number(iso[3]), Number(iso[4])]
  }
  const [year, day] = [numbers.find(({ length }) => length === 4), numbers.find(({ length }) => length <= 2)]
  if (year === undefined || month === undefined || day === undefined || numbers.length > 2) {
    throw new InvalidTime('it needs one year of four digits, one month and one day')
  }
  return [Number(year), month, Number(day)]
}

function calendarDate (year: number, month: number, day: number): Temporal.PlainDate {
  try {
    return new Temporal.PlainDate(year, month, day)
  } catch (error) {
    throw error instanceof RangeError ? new InvalidTime('there is no such day') : error
  }
}

function msOfDay ([, hours, minutes, seconds = '0', fraction = '', half]: RegExpExecArray): number {
  const hour = half === undefined ? Number(hours) : Number(hours) % 12 + (half === 'p' ? 12 : 0)
  const milliseconds = Number(fraction.padEnd(3, '0').slice(0, 3))
  const ms = hour * HOUR_MS + Number(minutes) * MINUTE_MS + Number(seconds) * 1000 + milliseconds
  // ISO 8601 allows 24:00, the end of the day.
  if (ms > DAY_MS || Number(minutes) > 59 || Number(seconds) > 59 || (half !== undefined && Number(hours) > 12)) {
    throw new InvalidTime('there is no such time of day')
  }
  return ms
}

/** Converts a clock reading in `zone` to Unix milliseconds. `wall` is that reading, interpreted as UTC. */
function inZone (wall: number, zone: string, isIso: boolean): number {
  const times = (ZONES.get(zone) ?? []).map(hours => wall - hours * HOUR_MS)
  const local = times.find(time => time + localOffset(time) === wall)
  // After an ISO date, CST has the meaning that `Date.parse()` gives it, on which scripts may rely.
  if (local === undefined && AMBIGUOUS_ZONES.includes(zone) && !(isIso && zone === 'cst')) {
    throw new InvalidTime(`several zones are called ${zone.toUpperCase()}, so give the offset instead`)
  }
  return local ?? times[0] as number
}

function inLocalZone (wall: number): number {
  const offsets = new Set([localOffset(wall - DAY_MS), localOffset(wall + DAY_MS)])
  const [time, other] = [...offsets].map(offset => wall - offset).filter(time => time + localOffset(time) === wall)
  if (time === undefined) throw new InvalidTime('the local clocks skip it for daylight saving time')
  if (other !== undefined) throw new InvalidTime('the local clocks show it twice that night, so add the offset')
  return time
}

/** Asks `Date`, because Temporal takes some values of `TZ` for UTC, such as `JST-9` or the path of a zone's file. */
function localOffset (time: number): number {
  return -Math.round(new Date(time).getTimezoneOffset() * MINUTE_MS)
}
