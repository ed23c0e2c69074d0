/** Counters and sets that converge. They are ordinary keys, so any site relays them. See `spec/exchange.md`. */
import type { AnyLevel } from '../../base/any-level.ts'
import { compareBytes } from '../../base/bytes.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { toBytes } from '../../base/text.ts'
import { decoderOf, keyBytesOf } from '../../database/decoder.ts'
import type { Edit } from './edits.ts'
import { assertWritable } from './edits.ts'
import type { Scope } from './scope.ts'

export interface DataTypeHost {
  readonly db: AnyLevel
  readonly scope: Scope
  edit<Result> (edit: Edit<Result>): Promise<Result>
}

const TEXT = { keyEncoding: 'utf8', valueEncoding: 'utf8' } as const

/** Named values in one sublevel. The keys of each begin with its name in JSON, so no name is a prefix of another. */
abstract class Collection {
  protected readonly host: DataTypeHost
  protected readonly db: AnyLevel

  constructor (host: DataTypeHost, db: AnyLevel) {
    if (typeof db?.sublevel !== 'function') throw new TypeError("The first argument 'db' must be a sublevel")
    const { range: [from, to] } = decoderOf(db, host.db, { ...TEXT, gte: '"', lt: '#' })
    if (compareBytes(from, host.scope.range[0]) < 0 || compareBytes(to, host.scope.range[1]) > 0) {
      throw new RangeError("The first argument 'db' must be a sublevel within the range of the exchange")
    }
    this.host = host
    this.db = db
  }

  protected keyOf (text: string): Uint8Array {
    const key = keyBytesOf(this.db, this.host.db, text, 'utf8')
    assertWritable(this.host.scope, key)
    return key
  }

  /** Returns the entries under `name`, with that prefix removed from their keys. */
  protected async entriesOf (name: string): Promise<Array<[rest: string, value: string]>> {
    const prefix = quote(name, 'name')
    const entries = await this.db.iterator<string, string>({ ...TEXT, gt: prefix, lt: `${prefix}~` }).all()
    return entries.map(([key, value]) => [key.slice(prefix.length), value])
  }
}

/**
 * Counters that any site can change without waiting for another, and that converge to the sum of all changes.
 *
 * @example
 * const likes = sync.counters(db.sublevel('likes'))
 * await likes.increment('post 17')
 * await likes.get('post 17')
 */
export class Counters extends Collection {
  /** Adds an integer, which may be negative. */
  async increment (name: string, by = 1): Promise<void> {
    const prefix = quote(name, 'name')
    if (!Number.isSafeInteger(by)) throw new TypeError("The second argument 'by' must be a safe integer")
    await this.host.edit(async draft => {
      // A writer id belongs to one node, even after cloning, so its subtotal has no concurrent writes.
      const slot = await draft.loadOne(this.keyOf(prefix + draft.writer))
      const stored = await draft.visibleValue(slot)
      const subtotal = (stored === null ? 0 : readInteger(name, new TextDecoder().decode(stored))) + by
      draft.write(slot, toBytes(String(readInteger(name, String(subtotal)))))
    })
  }

  /** The sum of all changes that have reached this site; 0 if there are none. */
  async get (name: string): Promise<number> {
    const subtotals = (await this.entriesOf(name)).map(([, text]) => BigInt(readInteger(name, text)))
    return readInteger(name, String(subtotals.reduce((sum, subtotal) => sum + subtotal, 0n)))
  }
}

/**
 * Sets of strings that any site can change without waiting for another. A deletion removes the additions that its site
 * has seen: only a concurrent or later `add()` brings the element back.
 *
 * @example
 * const tags = sync.sets(db.sublevel('tags'))
 * await tags.add('post 17', 'news')
 * await tags.values('post 17')
 */
export class Sets extends Collection {
  async add (name: string, element: string): Promise<void> { await this.#write(name, element, Uint8Array.of(0x31)) }

  async delete (name: string, element: string): Promise<void> { await this.#write(name, element, null) }

  async has (name: string, element: string): Promise<boolean> {
    return await this.db.get(quote(name, 'name') + quote(element, 'element'), TEXT) !== undefined
  }

  /** The elements, sorted. */
  async values (name: string): Promise<string[]> {
    return (await this.entriesOf(name)).map(([element]) => JSON.parse(element) as string).sort()
  }

  async #write (name: string, element: string, value: Uint8Array | null): Promise<void> {
    const key = this.keyOf(quote(name, 'name') + quote(element, 'element'))
    await this.host.edit(async draft => { draft.write(await draft.loadOne(key), value) })
  }
}

function quote (text: string, argument: string): string {
  if (typeof text !== 'string') throw new TypeError(`The argument '${argument}' must be a string`)
  return JSON.stringify(text)
}

function readInteger (name: string, text: string): number {
  if (/^-?\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text)
  const message = `The counter ${JSON.stringify(name)} has or would get a value that is not a safe integer`
  throw new ReplicatorError(codes.notANumber, message, { outcome: 'aborted' })
}
