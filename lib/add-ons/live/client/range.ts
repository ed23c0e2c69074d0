import type { AbstractIteratorOptions } from 'abstract-level'
import type { AnyLevel } from '../../../base/any-level.ts'
import { assertNotUnset, assertOptions } from '../../../base/options.ts'
import type { Codec } from './draft.ts'
import { fromBytes, toBinary } from './store.ts'

/** The bounds are those of an iterator. One that is `undefined` or `null` is a `TypeError`. */
export interface CollectionRange<K = string, V = string> {
  gt?: NoInfer<K>
  gte?: NoInfer<K>
  lt?: NoInfer<K>
  lte?: NoInfer<K>
  /**
   * A sublevel of `copy.db`, at any depth.
   * @defaultValue `copy.db`
   */
  db?: AnyLevel<K, V> | undefined
  /** @defaultValue that of `db` */
  keyEncoding?: AbstractIteratorOptions<K, V>['keyEncoding']
  /** @defaultValue that of `db` */
  valueEncoding?: AbstractIteratorOptions<K, V>['valueEncoding']
}

/** The keys and encodings of a collection. An id is a key of `copy.db` with one character for each byte. */
export class Range<K, V> {
  readonly #prefix: string
  readonly #keys: Codec
  readonly #values: Codec
  readonly #gte: string
  readonly #lt: string | undefined

  constructor (view: AnyLevel, range: CollectionRange<K, V>) {
    if (typeof range !== 'object' || range === null) throw new TypeError("The argument 'range' must be an object")
    const bounds = ['gt', 'gte', 'lt', 'lte'] as const
    assertOptions(range, new Set([...bounds, 'db', 'keyEncoding', 'valueEncoding']))
    assertNotUnset(range, 'db')
    const { db = view } = range
    for (let each: unknown = db; each !== view; each = (each as { parent?: unknown }).parent) {
      if (each == null) throw new TypeError("The option 'db' must be a sublevel of copy.db")
    }
    const prefix = this.#prefix = db.prefixKey('', 'utf8', false).slice(view.prefixKey('', 'utf8', false).length)
    this.#keys = db.keyEncoding(range.keyEncoding as any).createViewTranscoder()
    this.#values = db.valueEncoding(range.valueEncoding as any).createViewTranscoder()
    const [gt, gte, lt, lte] = bounds.map(name => {
      if (!(name in range)) return undefined
      assertNotUnset(range, name)
      return this.idOf(range[name] as K)
    })
    const end = prefix.replace(/.$/s, separator => String.fromCharCode(separator.charCodeAt(0) + 1))
    this.#gte = gte ?? (gt === undefined ? prefix : gt + '\0')
    this.#lt = lte === undefined ? lt ?? (end || undefined) : lte + '\0'
  }

  /** The iterator bounds for `Store.data`. */
  get bounds (): { gte: Uint8Array, lt?: Uint8Array } {
    return { gte: fromBytes([btoa(this.#gte)]), ...this.#lt !== undefined && { lt: fromBytes([btoa(this.#lt)]) } }
  }

  has (id: string): boolean { return id >= this.#gte && (this.#lt === undefined || id < this.#lt) }

  idOf (key: K): string {
    if (key == null) throw new TypeError('A key cannot be null or undefined')
    return this.#prefix + toBinary(this.#keys.encode(key))
  }

  /** Throws LEVEL_DECODE_ERROR, whose `key` is in bytes if the key itself cannot be decoded. */
  decode (storedKey: Uint8Array, storedValue: Uint8Array): [K, V] {
    const bytes = this.#prefix === '' ? storedKey : storedKey.subarray(this.#prefix.length)
    let key: unknown = bytes
    try {
      key = this.#keys.decode(bytes)
      return [key as K, this.#values.decode(storedValue) as V]
    } catch (cause) {
      const name = JSON.stringify(typeof key === 'string' ? key : new TextDecoder().decode(bytes))
      throw Object.assign(new Error(`Could not decode the row ${name}`, { cause }), { code: 'LEVEL_DECODE_ERROR', key })
    }
  }
}
