import type { AbstractSublevel } from 'abstract-level'
import type { AnyLevel } from '../../../base/any-level.ts'
import type { Bytes, Change } from '../format.ts'

/** Stored in the same batch as the data. Without it, the data are nobody's. */
export interface State {
  /** The user and the path of the URL. */
  readonly owner: string
  readonly position: string
  /** The data are the whole range, as it was at the position. */
  readonly complete: boolean
}

const raw = { keyEncoding: 'view', valueEncoding: 'view' }
const STATE = 'state'

/** The copy and its state, in two sublevels. */
export class Store {
  /** The application reads this. The store writes through sublevels of its own, which stay open longer. */
  readonly view: AnyLevel
  readonly #db: AnyLevel
  readonly #data: AbstractSublevel<AnyLevel, any, Uint8Array, Uint8Array>
  readonly #meta: AbstractSublevel<AnyLevel, any, string, State>

  constructor (db: AnyLevel) {
    this.#db = db
    this.view = db.sublevel('live', { keyEncoding: db.keyEncoding(), valueEncoding: db.valueEncoding() })
    this.#data = db.sublevel('live', raw)
    this.#meta = db.sublevel('live-state', { valueEncoding: 'json' })
  }

  read (): Promise<State | undefined> { return this.#meta.get(STATE) }

  /** The state goes first: if the page dies in between, nobody resumes or trusts what is left. */
  async clear (): Promise<void> {
    await this.#meta.del(STATE)
    await this.#data.clear()
  }

  async write (changes: readonly Change[], state: State): Promise<void> {
    const sublevel = this.#data
    await this.#db.batch([
      ...changes.map(([key, value]) => value === undefined
        ? { type: 'del' as const, sublevel, key: fromBytes(key) }
        : { type: 'put' as const, sublevel, key: fromBytes(key), value: fromBytes(value) }),
      { type: 'put', sublevel: this.#meta, key: STATE, value: state }
    ])
  }

  async close (): Promise<void> {
    await Promise.all([this.view.close(), this.#data.close(), this.#meta.close()])
  }
}

const encoder = new TextEncoder()

function fromBytes (bytes: Bytes): Uint8Array {
  if (typeof bytes === 'string') return encoder.encode(bytes)
  const binary = atob(bytes[0])
  const decoded = new Uint8Array(binary.length)
  for (let i = 0; i < binary.length; i++) decoded[i] = binary.charCodeAt(i)
  return decoded
}
