import type { Call, Change, Mutators } from '../format.ts'
import { argsOf } from '../format.ts'
import type { MutatorDelOptions, MutatorRangeOptions } from '../transaction.ts'
import { CONDITION_FAILED, transactionOf } from '../transaction.ts'
import type { Settings } from './connection.ts'
import { errorOf } from '../../../base/page/error.ts'
import type { Row, State, Store } from './store.ts'
import { fromBytes, toBinary } from './store.ts'

/** Writes by their key in base64. */
type Writes = Map<string, Change>

export interface Codec { encode (data: any): Uint8Array, decode (bytes: Uint8Array): unknown }

/** Builds the next batch for a copy with mutators, under the `Store.writers` lock. */
export class Draft {
  readonly #store: Store
  readonly #settings: Settings
  readonly #writes: Writes = new Map()
  /** Changes to the store's undo records; undefined deletes one. */
  readonly #undo = new Map<string, Change | undefined>()

  constructor (store: Store, settings: Settings) {
    this.#store = store
    this.#settings = settings
  }

  /** Undoes the pending mutations, and applies the server's changes. */
  async rebase (changes: Change[], isReplacement: boolean): Promise<void> {
    const { data, undo } = this.#store
    for (const [id, change] of await undo.iterator().all()) {
      this.#writes.set(id, change)
      this.#undo.set(id, undefined)
    }
    if (isReplacement) {
      this.#writes.clear()
      for (const id of (await data.keys().all()).map(toBase64)) this.#writes.set(id, [[id]])
    }
    for (const change of changes) this.#writes.set(toBase64(fromBytes(change[0])), change)
  }

  /** Adds the writes of a mutation, unless it throws or times out. */
  async run (call: Call): Promise<void> {
    const { view, undo } = this.#store
    const { mutators, timeoutMs } = this.#settings
    const keys = (options: MutatorRangeOptions): Codec => view.keyEncoding(options.keyEncoding).createViewTranscoder()
    const values = (options: MutatorRangeOptions): Codec =>
      view.valueEncoding(options.valueEncoding).createViewTranscoder()
    const reject = (reason: string): never => { throw errorOf('LEVEL_CONDITION_FAILED', reason) }
    const own: Writes = new Map()
    /** Each holds a key, this mutation's earlier write to it, and the expected value. */
    const conditions: Array<[string, Change | undefined, string | undefined]> = []
    const write = (key: unknown, options: MutatorDelOptions, value?: string): void => {
      const id = encode(keys(options), key)
      const { ifAbsent, ifValue } = options
      if (ifAbsent) conditions.push([id, own.get(id), undefined])
      if ('ifValue' in options) {
        conditions.push([id, own.get(id), ifValue === undefined ? undefined : encode(values(options), ifValue)])
      }
      own.set(id, value === undefined ? [[id]] : [[id], [value]])
    }
    const tx = transactionOf({
      get: async (key, options) => {
        const id = encode(keys(options), key)
        const [, value] = own.get(id) ?? await this.#read(id)
        return value === undefined ? undefined : values(options).decode(fromBytes(value))
      },
      entries: async (options, isKeysOnly) =>
        (await this.#readRange(options, keys(options), own)).map(([key, value]) =>
          [keys(options).decode(key), isKeysOnly || values(options).decode(value)]),
      put (key, value, options) { write(key, options, encode(values(options), value)) },
      del: write,
      reject
    })
    let timer: ReturnType<typeof setTimeout> | undefined
    await Promise.race([
      (mutators as Mutators)[call.name]?.(tx, argsOf(call)),
      new Promise((_resolve, reject) => {
        timer = setTimeout(() => { reject(errorOf('LEVEL_TIMEOUT', `The mutator '${call.name}' hangs`)) }, timeoutMs)
      })
    ]).finally(() => { clearTimeout(timer) })
    for (const [id, written, wanted] of conditions) {
      const [, value] = written ?? await this.#read(id)
      if ((value === undefined ? value : toBase64(fromBytes(value))) !== wanted) reject(CONDITION_FAILED)
    }
    for (const [id, change] of own) {
      // Only the first mutation of a key sees the server's value.
      const saved = this.#undo.has(id) ? this.#undo.get(id) : await undo.get(id)
      if (saved === undefined) this.#undo.set(id, await this.#read(id))
      this.#writes.set(id, change)
    }
  }

  /** `rows` are written to the outbox. */
  async commit (held: AbortSignal, rows: Row[], state?: State): Promise<void> {
    await this.#store.write(held, [...this.#writes.values()], state, rows, [...this.#undo])
  }

  /** The present entries of a range, with `own` on top. Keys are compared as strings of one character for each byte. */
  async #readRange (options: MutatorRangeOptions, keys: Codec, own: Writes): Promise<Array<[Uint8Array, Uint8Array]>> {
    const { limit = -1, reverse = false } = options
    const isLimited = Number.isInteger(limit) && limit >= 0
    const written = new Map([...this.#writes, ...own])
    const bounds: Record<string, Uint8Array> = {}
    const [lower, upper] = (['gt', 'lt'] as const).map(open => {
      const name = `${open}e` in options ? `${open}e` as const : open
      return name in options ? toBinary(bounds[name] = keys.encode(options[name])) : undefined
    })
    const stored = this.#store.data.iterator({ ...bounds, reverse, limit: isLimited ? limit + written.size : -1 })
    const found = new Map((await stored.all()).map(entry => [toBinary(entry[0]), entry]))
    for (const [id, [key, value]] of written) {
      const at = atob(id)
      const isWithin = (lower === undefined || (bounds.gte ? at >= lower : at > lower)) &&
        (upper === undefined || (bounds.lte ? at <= upper : at < upper))
      if (value === undefined) found.delete(at)
      else if (isWithin) found.set(at, [fromBytes(key), fromBytes(value)])
    }
    const sorted = [...found].sort(([a], [b]) => (reverse ? a > b : a < b) ? -1 : 1).map(([, entry]) => entry)
    return isLimited ? sorted.slice(0, limit) : sorted
  }

  /** The present value of a key, as the change that restores it. */
  async #read (id: string): Promise<Change> {
    const written = this.#writes.get(id)
    if (written !== undefined) return written
    const stored = await this.#store.data.get(fromBytes([id]))
    return stored === undefined ? [[id]] : [[id], [toBase64(stored)]]
  }
}

function encode (codec: Codec, data: unknown): string {
  if (data == null) throw new TypeError('A key or value cannot be null or undefined')
  return toBase64(codec.encode(data))
}

function toBase64 (bytes: Uint8Array): string { return btoa(toBinary(bytes)) }
