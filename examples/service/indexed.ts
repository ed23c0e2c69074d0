/** A table with a secondary index. It needs no other file of the example: copy it. */
import type { AnyLevel, Replicator, Transaction } from 'quorum-level'

/**
 * A row and its index entries change in one transaction, so no reader on any node sees one without the other. Write rows
 * only through `put()` and `del()`, and await each.
 */
export class Indexed<Row> {
  readonly rows: AnyLevel<string, Row>
  /** An empty value for each pair of a term and an id. */
  readonly index: AnyLevel<string, string>
  readonly #termsOf: (row: Row) => string[]

  /** `termsOf` says under which terms a row is found. If you change it, rebuild the index under another `name`. */
  constructor (replicator: Replicator, rows: AnyLevel<string, Row>, name: string, termsOf: (row: Row) => string[]) {
    this.rows = rows
    this.index = replicator.db.sublevel(name)
    this.#termsOf = termsOf
  }

  async put (tx: Transaction, id: string, row: Row): Promise<void> {
    await this.del(tx, id)
    tx.put(id, row, { db: this.rows })
    for (const term of this.#termsOf(row)) tx.put(prefixOf(term) + id, '', { db: this.index })
  }

  async del (tx: Transaction, id: string): Promise<void> {
    const old = await tx.get(id, { db: this.rows })
    if (old === undefined) return
    tx.del(id, { db: this.rows })
    for (const term of this.#termsOf(old)) tx.del(prefixOf(term) + id, { db: this.index })
  }

  /** The rows with this term, by id. For a unique index, put only if this finds none: a rival makes `tx` run again. */
  async find (tx: Transaction, term: string, limit = 100): Promise<Array<[id: string, row: Row]>> {
    const prefix = prefixOf(term)
    const keys = await tx.keys({ db: this.index, gte: prefix, lt: `${prefix.slice(0, -1)}#`, limit }).all()
    const ids = keys.map(key => key.slice(prefix.length))
    const rows = await tx.getMany(ids, { db: this.rows })
    return ids.map((id, i) => [id, rows[i] as Row])
  }
}

/** In quotes, so that no term is a prefix of another. `#` is the character after the closing quote. */
function prefixOf (term: string): string {
  return JSON.stringify(term)
}
