import type { BoundedEntries } from '../../base/bounded-reads.ts'
import { AS_BYTES, textOf } from '../../base/bounded-reads.ts'
import type { TransactionOptions } from '../../replicator/transactions/call.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { SnapshotReads } from '../table/snapshot-reads.ts'
import type { Address, RowTexts, TableOwner } from '../table/storage.ts'
import { DEFINITIONS } from '../table/storage.ts'
import type { StoredTable } from '../table/stored-table.ts'
import { TemporaryStorage } from '../table/stored-table.ts'
import { metaPrefixOf } from '../table/table-prefixes.ts'
import { assertAllParsable } from './json-memory.ts'
import type { Reads } from './read-limiter.ts'
import { readOne } from './read-limiter.ts'
import { assertWithinBudget, stepLength } from './value-steps.ts'

/**
 * The storage of checks, restores and writes. It loads values in steps, and throws LEVEL_TOO_LARGE before they exhaust
 * the heap: one row may have thousands of unique values, and each has an index entry and a row that owns it.
 */
export class GuardedStorage extends TemporaryStorage {
  readonly #reads: Reads
  readonly #storedKeyOf: (address: Address) => string

  constructor (owner: TableOwner, table: StoredTable, reads: Reads) {
    super(owner, table)
    this.#reads = reads
    const prefixes = { rows: table.prefix, meta: metaPrefixOf(table.prefix) }
    this.#storedKeyOf = ([space, key]) => prefixes[space] + key
  }

  /** Charges each attempt to the read budget, except while it waits for the cluster. */
  override transaction<Result>(
    fn: (tx: Transaction) => Promise<Result>, options?: TransactionOptions
  ): Promise<Result> {
    return super.transaction(tx => readOne(this.#reads, () => fn(tx)), options)
  }

  override async getMany<Value> (
    tx: SnapshotReads | undefined, addresses: readonly Address[], options: object
  ): Promise<Array<Value | undefined>> {
    const values = await super.getMany<Value>(tx, addresses, options)
    this.#reads.sizes.onRead(addresses.map(this.#storedKeyOf), values as Array<string | undefined>)
    return values
  }

  override async read (...[tx, addresses]: Parameters<TemporaryStorage['read']>): Promise<Array<string | undefined>> {
    const texts: Array<string | undefined> = []
    for (let length = 0; texts.length < addresses.length;) {
      // A step arrives as bytes, outside the heap, in case its values are larger than expected.
      const start = texts.length
      for (const bytes of await this.getMany<Uint8Array>(tx, this.#step(addresses, start), AS_BYTES)) {
        assertWithinBudget(length += bytes?.length ?? 0, () => `The rows and index entries of the table ${this.name}`)
        texts.push(...this.#parsable([textOf(bytes)]))
      }
      for (const text of this.#parsable(texts.slice(start))) this.size += text?.length ?? 0
    }
    return this.#parsable(texts)
  }

  override async readRows (tx: SnapshotReads | undefined, keys: readonly string[]): Promise<RowTexts> {
    // The reader asks again for the rows that a step has left out.
    return this.#parsable(await super.readRows(tx, keys, (rows, options) =>
      this.getMany(tx, [DEFINITIONS, ...this.#step(rows, 0)], options)))
  }

  override async scan (...args: Parameters<TemporaryStorage['scan']>): Promise<BoundedEntries> {
    const read = await super.scan(...args)
    this.#parsable(read.entries.map(([, text]) => text))
    return read
  }

  #step (addresses: readonly Address[], start: number): Address[] {
    return addresses.slice(start, start + stepLength(addresses, start, this.#reads.sizes, this.#storedKeyOf))
  }

  #parsable<Texts extends Array<string | undefined>> (texts: Texts): Texts {
    assertAllParsable(texts, () => `A row of the table ${this.name}`)
    return texts
  }
}
