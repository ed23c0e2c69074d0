/**
 * A replica that keeps only the dot and the size of each key, for tests of couriers with many sites and days of virtual
 * time. Each key has one site that writes it. Pieces are small, because large files are compressed in other threads.
 */
import type { Environment } from '../../../lib/base/env.ts'
import type { WaitOptions } from '../../../lib/base/wait.ts'
import { Conditions } from '../../../lib/base/wait.ts'
import type { OutgoingDelta, Receipt, Replica, SpoolRecords, SiteSummary } from '../../../lib/add-ons/exchange/delta-transport.ts'
import type { Header } from '../../../lib/add-ons/exchange/model/delta.ts'
import type { Dot, Vector } from '../../../lib/add-ons/exchange/model/vector.ts'
import { covers, EMPTY, hasDot, intersection, union } from '../../../lib/add-ons/exchange/model/vector.ts'

interface Version extends Dot {
  readonly key: string
  readonly bytes: number
}

/** What a version takes in a piece beside its value, at most. */
export const VERSION_BYTES = 90
const PIECE_BYTES = 15_000

class ModelRecords implements SpoolRecords {
  /** How many deltas were spooled. */
  uses = 0
  readonly #records = new Map<number, Uint8Array>()

  async get (number: number): Promise<Uint8Array | undefined> { return this.#records.get(number) }

  async put (number: number, bytes: Uint8Array): Promise<void> {
    this.#records.set(number, bytes)
    if (number === 0) this.uses++
  }

  async clear (): Promise<void> { this.#records.clear() }
}

/** What a site keeps across restarts. */
export class ModelStore {
  readonly spool = new ModelRecords()
  readonly versions = new Map<string, Version>()
  vector: Vector = EMPTY
  inbox: { readonly id: string, readonly pieces: Version[][] } | null = null

  get bytes (): number { return [...this.versions.values()].reduce((sum, { bytes }) => sum + bytes + VERSION_BYTES, 0) }
}

export class ModelReplica implements Replica {
  readonly name = 'model'
  readonly site: string
  readonly cluster: string
  readonly members = 1
  readonly env: Environment
  revision = 0
  readonly #store: ModelStore
  readonly #writer: string
  readonly #changed: Conditions

  constructor (site: string, store: ModelStore, env: Environment) {
    this.site = this.cluster = site
    this.env = env
    this.#store = store
    this.#writer = env.randomBytes(8).toHex()
    this.#changed = new Conditions(env)
  }

  write (key: string, bytes: number): void {
    const [store, writer] = [this.#store, this.#writer]
    const counter = (store.vector.get(writer) ?? 0) + 1
    store.versions.set(key, { key, bytes, writer, counter })
    this.#raise(new Map([[writer, counter]]))
  }

  changed (revision: number, options?: WaitOptions): Promise<boolean> {
    return this.#changed.until(() => this.revision !== revision, options)
  }

  async summary (): Promise<SiteSummary> {
    const { vector, bytes, inbox } = this.#store
    return { vector, bytes, inbox: inbox && { id: inbox.id, pieces: inbox.pieces.length } }
  }

  async export (known: Vector, id = this.env.randomBytes(8).toHex()): Promise<OutgoingDelta | null> {
    const { vector, versions } = this.#store
    if (covers(known, vector)) return null
    const pieces: Version[][] = [[]]
    let bytes = 0
    for (const version of versions.values()) {
      if (hasDot(known, version)) continue
      bytes += version.bytes + VERSION_BYTES
      if (bytes > PIECE_BYTES) {
        pieces.push([])
        bytes = version.bytes + VERSION_BYTES
      }
      pieces.at(-1)?.push(version)
    }
    const { name, site } = this
    const range = [Uint8Array.of(0), Uint8Array.of(255)] as const
    return {
      header: { id, name, range, schema: 1, site, since: intersection(known, vector), vector, horizon: EMPTY },
      piece: async number => {
        const [items = [], isLast] = [pieces[number], number === pieces.length - 1]
        const values = ' '.repeat(items.reduce((sum, { bytes }) => sum + bytes, 0))
        return { bytes: Buffer.from(JSON.stringify({ number, isLast, items }) + values), isLast }
      },
      close: async () => {}
    }
  }

  check (): void {}

  async receive ({ id, since, vector }: Header, bytes: Uint8Array): Promise<Receipt> {
    const store = this.#store
    if (covers(store.vector, vector)) return 'known'
    const text = Buffer.from(bytes).toString('latin1').trimEnd()
    const { number, isLast, items } = JSON.parse(text) as { number: number, isLast: boolean, items: Version[] }
    const pieces = store.inbox?.id === id ? store.inbox.pieces : []
    if (!covers(store.vector, since) || number > pieces.length) return 'stale'
    pieces[number] = items
    if (!isLast) {
      store.inbox = { id, pieces }
      return 'stored'
    }
    if (store.inbox?.id === id) store.inbox = null
    for (const version of pieces.flat()) if (!hasDot(store.vector, version)) store.versions.set(version.key, version)
    this.#raise(vector)
    return 'applied'
  }

  #raise (vector: Vector): void {
    this.#store.vector = union(this.#store.vector, vector)
    this.revision++
    this.#changed.check()
  }
}
