/** How each addon reads the options of a range. abstract-level and abstract-leveldown pass them almost unchanged. */
import type { Data, RangeItems } from '../protocol.ts'
import { NODE_LIMITS } from '../protocol.ts'

export type Options = Readonly<Record<string, unknown>>

export interface Range {
  readonly items: RangeItems
  /** Whether a `seek()` to this key finds entries. Otherwise it ends the iterator. */
  readonly admits: (target: Data) => boolean
}

interface Bound {
  readonly key: Data
  readonly isIncluded: boolean
}

/** The direction in which a bound gets tighter. */
const [LOWER, UPPER] = [1, -1]
const EMPTY = Buffer.alloc(0)

/** The addons take anything but a string or bytes for empty. */
export function dataOf (value: unknown): Data {
  if (typeof value === 'string' || Buffer.isBuffer(value)) return value
  return ArrayBuffer.isView(value) ? new Uint8Array(value.buffer, value.byteOffset, value.byteLength) : EMPTY
}

/** Cuts a key that is too long to be stored. The rest is still too long, and compares alike with all stored keys. */
export function keyOf (value: unknown): Data {
  const [key, bytesMax] = [dataOf(value), NODE_LIMITS.keyBytesMax + 1]
  if (typeof key !== 'string') return key.length > bytesMax ? key.subarray(0, bytesMax) : key
  return 3 * key.length > bytesMax ? Buffer.from(key.slice(0, bytesMax + 1)).subarray(0, bytesMax) : key
}

/** In classic-level, `gte` and `lte` take precedence, and an empty bound counts. */
export function classicRange (options: Options): Range {
  const bound = (name: string): Bound | undefined => name in options ? boundOf(options, name) : undefined
  const [lower, upper] = [bound('gte') ?? bound('gt'), bound('lte') ?? bound('lt')]
  return rangeOf(options, lower, upper, [lower], [upper])
}

/** leveldown 6.0.3 and later ignore empty bounds, start at `gte` even if `gt` is tighter, and end at any bound. */
export function leveldownRange (options: Options): Range {
  const [gt, gte, lt, lte] = ['gt', 'gte', 'lt', 'lte'].map(name => nonEmptyBound(options, name))
  const [lowers, uppers] = [[gt, gte], [lt, lte]]
  return options['reverse'] === true
    ? rangeOf(options, tightest(LOWER, lowers), lte ?? lt, lowers, uppers, lte && lt)
    : rangeOf(options, gte ?? gt, tightest(UPPER, uppers), lowers, uppers, gte && gt)
}

/** Earlier versions have `start` and `end` too. At the end of the range, `lt` and `gt` take precedence. */
export function legacyRange (options: Options): Range {
  const [gt, gte, lt, lte, start, end] =
    ['gt', 'gte', 'lt', 'lte', 'start', 'end'].map(name => nonEmptyBound(options, name))
  if (options['reverse'] === true) {
    const upper = tightest(UPPER, [lt, lte]) ?? start
    return rangeOf(options, tightest(LOWER, [gt ?? gte, end]), upper, [gt, gte, end], [upper])
  }
  const lower = tightest(LOWER, [gt, gte]) ?? start
  return rangeOf(options, lower, tightest(UPPER, [lt ?? lte, end]), [lower], [lt, lte, end])
}

type Bounds = ReadonlyArray<Bound | undefined>

function rangeOf (
  { reverse, limit }: Options, lower: Bound | undefined, upper: Bound | undefined, lowers: Bounds, uppers: Bounds,
  guard?: Bound
): Range {
  const admit = (bounds: Bounds, side: number, target: Data): boolean =>
    bounds.every(bound => bound === undefined || side * compare(target, bound.key) >= (bound.isIncluded ? 0 : 1))
  return {
    items: [
      lower && keyOf(lower.key), lower?.isIncluded === true, upper && keyOf(upper.key), upper?.isIncluded === true,
      reverse === true,
      // The addons convert the limit to 32 bits.
      typeof limit === 'number' ? limit | 0 : -1, guard && keyOf(guard.key)
    ],
    admits: target => admit(lowers, LOWER, target) && admit(uppers, UPPER, target)
  }
}

/** Copies the key, since `admits()` needs it after the caller may have changed its buffer. */
function boundOf (options: Options, name: string): Bound {
  const key = dataOf(options[name])
  return { key: typeof key === 'string' ? key : Buffer.from(key), isIncluded: name !== 'gt' && name !== 'lt' }
}

function nonEmptyBound (options: Options, name: string): Bound | undefined {
  return dataOf(options[name]).length > 0 ? boundOf(options, name) : undefined
}

function tightest (side: number, [one, other]: Bounds): Bound | undefined {
  if (one === undefined || other === undefined) return one ?? other
  const order = side * compare(one.key, other.key)
  return order > 0 || (order === 0 && !one.isIncluded) ? one : other
}

function compare (a: Data, b: Data): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b))
}
