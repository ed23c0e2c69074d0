import { codes, ReplicatorError } from '../../base/errors.ts'
import { scopedIdempotencyKey } from '../serve/rights.ts'
import { sublevelPrefix } from '../../base/sublevel-prefix.ts'
import { PREFIX_LENGTH_MAX } from '../table/table-prefixes.ts'
import { bytes, optional, fieldError } from './fields.ts'
import { countValues } from './json-memory.ts'
import { endOf } from './protocol.ts'
import type { RequestMemory } from './request-memory.ts'

const key = optional(bytes)

/** The field `sublevel`, read as its prefix. */
export function sublevel (json: unknown, name: string): string {
  const root = json === undefined ? '' : sublevelPrefix(json)
  if (root !== null) return root
  throw new ReplicatorError(codes.protocol, `'${name}' must be a name with characters from # to ~, or an array of them`)
}

/** The field `table`, read as the prefix of its rows. */
function table (json: unknown, name: string): string {
  const prefix = typeof json === 'string' ? sublevelPrefix(json) : null
  if (prefix === null) throw fieldError(name, 'a name with characters from # to ~')
  return prefix
}

export const tableFields = { sublevel, table }
export const rangeFields = { sublevel, prefix: key, gt: key, gte: key, lt: key, lte: key }

export type Bounds = Record<'prefix' | 'gt' | 'gte' | 'lt' | 'lte', Buffer | undefined>

/**
 * Confines the keys and ranges of data routes to a sublevel, and charges each copy of its prefix to the request
 * beforehand.
 */
export class Scope {
  readonly #memory: RequestMemory
  readonly #tokenPrefix: string
  /** The sublevel's full prefix, in ASCII. It begins with `#tokenPrefix`. */
  readonly #root: string

  constructor (memory: RequestMemory, tokenPrefix: string, root = tokenPrefix) {
    this.#memory = memory
    this.#tokenPrefix = tokenPrefix
    this.#root = root
  }

  /** Narrows the scope to a nested sublevel. */
  within (prefix: string): Scope {
    return new Scope(this.#memory, this.#tokenPrefix, this.#root + prefix)
  }

  get tokenPrefixLength (): number { return this.#tokenPrefix.length }

  /** Returns a sublevel's full prefix. Its length is limited, because tables and queues copy it into every key. */
  prefix (ofSublevel: string): string {
    const prefix = this.#root + ofSublevel
    if (prefix.length > PREFIX_LENGTH_MAX) {
      throw new ReplicatorError(codes.tooLarge, `The sublevel's prefix has more than ${PREFIX_LENGTH_MAX} bytes`)
    }
    this.#memory.addPrefix(prefix.length)
    return prefix
  }

  /** Charges memory until the request ends. Throws if the token holds too much. */
  charge (bytes: number): void {
    this.#memory.add(bytes)
  }

  /** Charges the values in a string that may be parsed as a JSON array or object. */
  countJson (text: string): void {
    if (/^\s*[[{]/.test(text)) this.#memory.addValues(countValues(Buffer.from(text)))
  }

  stored (key: Buffer): Buffer {
    if (this.#root === '') return key
    this.#memory.addPrefix(this.#root.length)
    const stored = Buffer.allocUnsafe(this.#root.length + key.length)
    key.copy(stored, stored.write(this.#root))
    return stored
  }

  /** Strips the prefix from a stored key. It copies, since a view would retain the prefix's uncharged memory. */
  local (key: Uint8Array): Uint8Array {
    return this.#root === '' ? key : Buffer.from(key.subarray(this.#root.length))
  }

  /** An idempotency key belongs to the token's sublevel, as that of a client does. */
  idempotencyKey (key: string): string {
    return scopedIdempotencyKey(this.#tokenPrefix, key)
  }

  /** Intersects all bounds. Open ends are omitted, since abstract-level treats `undefined` as a bound. */
  range ({ prefix = Buffer.alloc(0), gt, gte, lt, lte }: Bounds): { gte?: Buffer, lt?: Buffer } {
    const next = (key: Buffer | undefined): Buffer | undefined => key && Buffer.concat([key, Buffer.of(0)])
    const stored = (...keys: Array<Buffer | undefined>): Buffer[] => keys.flatMap(key => key ? [this.stored(key)] : [])
    const first = stored(prefix, gte, next(gt)).sort(Buffer.compare).at(-1) as Buffer
    const end = [...stored(lt, next(lte)), endOf(this.stored(prefix)) ?? []].flat().sort(Buffer.compare)[0]
    return { ...first.length > 0 && { gte: first }, ...end !== undefined && { lt: end } }
  }
}

/**
 * Whether a deletion covers all keys, which throws unless `all` is set. An empty prefix or lower bound is usually an
 * unset variable, so it does not count as a restriction.
 */
export function takesAll ({ prefix, gt, gte, lt, lte }: Bounds, all: boolean): boolean {
  if ([prefix, gt, gte].some(key => key !== undefined && key.length > 0) || (lt ?? lte) !== undefined) return false
  if (all) return true
  throw new ReplicatorError(codes.protocol, "Without a prefix or a bound, 'all' must be true")
}
