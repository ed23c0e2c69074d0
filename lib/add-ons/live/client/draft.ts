import type { Call, Change, Mutators, MutatorTransaction } from '../format.ts'
import { argsOf } from '../format.ts'
import type { Settings } from './connection.ts'
import { errorOf } from './error.ts'
import type { Row, State, Store } from './store.ts'
import { fromBytes } from './store.ts'

/** Writes by their key in base64. */
type Writes = Map<string, Change>

/** The next batch of a copy with mutators. It is used under the writers' lock. */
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

  /** Goes back to the server's data, and applies its changes. */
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
    const [keys, values] = [view.keyEncoding().createViewTranscoder(), view.valueEncoding().createViewTranscoder()]
    const encode = (encoding: typeof keys, data: unknown): string => {
      if (data == null) throw new TypeError('A key or value cannot be null or undefined')
      return toBase64(encoding.encode(data))
    }
    const own: Writes = new Map()
    const tx: MutatorTransaction = {
      get: async key => {
        const id = encode(keys, key)
        const [, value] = own.get(id) ?? await this.#read(id)
        return value === undefined ? undefined : values.decode(fromBytes(value))
      },
      put (key, value) {
        const id = encode(keys, key)
        own.set(id, [[id], [encode(values, value)]])
      },
      del (key) {
        const id = encode(keys, key)
        own.set(id, [[id]])
      },
      reject (reason) { throw errorOf('LEVEL_CONDITION_FAILED', reason) }
    }
    let timer: ReturnType<typeof setTimeout> | undefined
    await Promise.race([
      (mutators as Mutators)[call.name]?.(tx, argsOf(call)),
      new Promise((_resolve, reject) => {
        timer = setTimeout(() => { reject(errorOf('LEVEL_TIMEOUT', `The mutator '${call.name}' hangs`)) }, timeoutMs)
      })
    ]).finally(() => { clearTimeout(timer) })
    for (const [id, change] of own) {
      // Only the first mutation of a key sees the server's value.
      const saved = this.#undo.has(id) ? this.#undo.get(id) : await undo.get(id)
      if (saved === undefined) this.#undo.set(id, await this.#read(id))
      this.#writes.set(id, change)
    }
  }

  /** `rows`: of the outbox. */
  async commit (rows: Row[], state?: State): Promise<void> {
    await this.#store.write([...this.#writes.values()], state, rows, [...this.#undo])
  }

  /** The present value of a key, as the change that restores it. */
  async #read (id: string): Promise<Change> {
    const written = this.#writes.get(id)
    if (written !== undefined) return written
    const stored = await this.#store.data.get(fromBytes([id]))
    return stored === undefined ? [[id]] : [[id], [toBase64(stored)]]
  }
}

function toBase64 (bytes: Uint8Array): string {
  let binary = ''
  for (const byte of bytes) binary += String.fromCharCode(byte)
  return btoa(binary)
}
