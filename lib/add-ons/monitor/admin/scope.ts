/** The keys that a request can name. */
import { toJson } from '../../archive/dump.ts'
import { codes, ReplicatorError } from '../../../base/errors.ts'
import { rootOf } from './data-tokens.ts'
import { bytes, optional } from './fields.ts'
import type { Bytes } from './protocol.ts'
import { bytesOf, endOf } from './protocol.ts'

const key = optional(bytes)

/** The field `sublevel`, read as its prefix. */
export function sublevel (json: unknown, name: string): string {
  const root = json === undefined ? '' : rootOf(json)
  if (root !== null) return root
  throw new ReplicatorError(codes.protocol, `'${name}' must be a name with characters from # to ~, or an array of them`)
}

export const rangeFields = { sublevel, prefix: key, gt: key, gte: key, lt: key, lte: key }

export type Bounds = Record<'prefix' | 'gt' | 'gte' | 'lt' | 'lte', Buffer | undefined>

/** Each key and range of a data route passes through here on its way to the store, and so cannot leave the root. */
export class Scope {
  /** ASCII. */
  readonly #root: string

  /** The prefixes of the token's sublevel, and of the request's within that. */
  constructor (ofToken: string, ofRequest: string) {
    this.#root = ofToken + ofRequest
  }

  get isWhole (): boolean { return this.#root === '' }

  stored (key: Buffer): Buffer {
    return this.isWhole ? key : Buffer.concat([Buffer.from(this.#root), key])
  }

  /** A stored key, as the request names it. */
  local (key: Uint8Array | Bytes): Bytes {
    return toJson((key instanceof Uint8Array ? key : bytesOf(key)).subarray(this.#root.length))
  }

  /** All bounds hold together. An open end is left out, since to abstract-level `undefined` is a bound. */
  range ({ prefix = Buffer.alloc(0), gt, gte, lt, lte }: Bounds): { gte?: Buffer, lt?: Buffer } {
    const next = (key: Buffer | undefined): Buffer | undefined => key && Buffer.concat([key, Buffer.of(0)])
    const stored = (...keys: Array<Buffer | undefined>): Buffer[] => keys.flatMap(key => key ? [this.stored(key)] : [])
    const first = stored(prefix, gte, next(gt)).sort(Buffer.compare).at(-1) as Buffer
    const end = [...stored(lt, next(lte)), endOf(this.stored(prefix)) ?? []].flat().sort(Buffer.compare)[0]
    return { ...first.length > 0 && { gte: first }, ...end !== undefined && { lt: end } }
  }
}

/** Whether a request that deletes takes all keys. An empty bound is mostly an unset variable, and does not count. */
export function takesAll ({ prefix, gt, gte, lt, lte }: Bounds, all: boolean): boolean {
  if ([prefix, gt, gte].some(key => key !== undefined && key.length > 0) || (lt ?? lte) !== undefined) return false
  if (all) return true
  throw new ReplicatorError(codes.protocol, "Without a prefix or a bound, 'all' must be true")
}
