/** Stores which versions other nodes have confirmed, so that `flush()` without a link knows it after a restart. */
import { successorOf } from '../../base/bytes.ts'
import { ByteReader, ByteWriter } from '../../wire/bytes.ts'
import type { Dot, Vector } from './model/vector.ts'
import { covers, EMPTY, readDot, union, writeDot } from './model/vector.ts'
import type { Scope } from './scope.ts'
import type { Site } from './site.ts'

export class ConfirmedVersions {
  readonly #site: Site
  readonly #scope: Scope
  #stored: Vector | null = null

  constructor (site: Site, scope: Scope) {
    this.#site = site
    this.#scope = scope
  }

  /** Whether the site has versions for which no confirmation is stored. */
  get isBehind (): boolean { return !covers(this.#stored ?? EMPTY, this.#site.head?.vector ?? EMPTY) }

  async load (): Promise<Vector> {
    while (this.#stored === null) {
      const found = await this.#read()
      this.#stored ??= found
    }
    return this.#stored
  }

  /** Stores the confirmations in these vectors of other nodes, unless they are already stored. */
  async save (vectors: readonly Vector[]): Promise<void> {
    const { keys, batchKeys } = this.#scope
    const stored = await this.load()
    const dots: Dot[] = []
    for (const [writer, last] of this.#site.head?.vector ?? EMPTY) {
      const known = stored.get(writer) ?? 0
      if (last <= known) continue
      const counter = vectors.reduce((highest, vector) => Math.max(highest, vector.get(writer) ?? 0), 0)
      if (counter > known) dots.push({ writer, counter })
    }
    for (let i = 0; i < dots.length; i += batchKeys) {
      await this.#site.perform(async draft => {
        for (const dot of dots.slice(i, i + batchKeys)) {
          const out = new ByteWriter(16)
          writeDot(out, dot)
          draft.store(keys.confirmed(dot.writer), out.finish())
        }
        return true
      })
    }
    this.#stored = union(stored, new Map(dots.map(({ writer, counter }) => [writer, counter])))
  }

  #read (): Promise<Vector | null> {
    const { keys: { confirmations: [start, end] }, batchKeys } = this.#scope
    return this.#site.steps.read(async snapshot => {
      const vector = new Map<string, number>()
      for (let from = start; ;) {
        const { entries, isEnd } = await snapshot.entries([from, end], batchKeys)
        for (const [record, bytes] of entries) {
          const { writer, counter } = readDot(new ByteReader(bytes))
          vector.set(writer, counter)
          from = successorOf(record)
        }
        if (isEnd) return vector
      }
    })
  }
}
