import type { BoundedEntries } from '../../base/bounded-reads.ts'
import { quoted } from '../../base/quoted.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Range } from '../queue/storage.ts'
import { Storage } from '../queue/storage.ts'
import { assertAllParsable } from './json-memory.ts'

/** How many times a job is serialized: once for its version, and once for the reply. */
const JOB_ENCODINGS = 2

/** Throws LEVEL_TOO_LARGE if parsing would exhaust the heap, since clients can store any text in a queue. */
export class GuardedQueueStorage extends Storage {
  override async get (tx: Transaction, keys: string[]): Promise<Array<string | undefined>> {
    const texts: Array<string | undefined> = []
    while (texts.length < keys.length) texts.push(...await this.getFirst(tx, keys.slice(texts.length)))
    this.#assertParsable(texts)
    return texts
  }

  override async getFirst (tx: Transaction, keys: readonly string[]): Promise<Array<string | undefined>> {
    const texts = await super.getFirst(tx, keys)
    this.#assertParsable(texts)
    return texts
  }

  override async entries (tx: Transaction, range: Range): Promise<Array<[string, string]>> {
    const all: Array<[string, string]> = []
    for (let rest = range; ;) {
      const { entries, isCut } = await this.firstEntries(tx, rest)
      for (const entry of entries) all.push(entry)
      if (!isCut) break
      const { gt, gte, limit = Infinity, ...others } = range
      const [last] = entries.at(-1) as [string, string]
      rest = { ...range.reverse === true ? { ...range, lt: last } : { ...others, gt: last }, limit: limit - all.length }
    }
    this.#assertParsable(all.map(([, text]) => text))
    return all
  }

  override async firstEntries (tx: Transaction, range: Range): Promise<BoundedEntries> {
    const read = await super.firstEntries(tx, range)
    this.#assertParsable(read.entries.map(([, text]) => text))
    return read
  }

  #assertParsable (texts: ReadonlyArray<string | undefined>): void {
    assertAllParsable(texts, () => `What is stored in the queue ${quoted(this.name)}`, 1, JOB_ENCODINGS)
  }
}
