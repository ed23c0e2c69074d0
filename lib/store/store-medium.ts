import type { Group, EntryId } from '../core/model/entry.ts'
import { DECODED_ENTRIES_MAX, lastPosition } from '../core/model/entry.ts'
import { WireError } from '../wire/bytes.ts'
import { decodeGroup, encodeGroup } from '../wire/group.ts'
import type { Operation } from '../wire/operations.ts'
import { baseKey, encodeBase, logEnd, logKey, logStart, numberOf } from './layout.ts'
import type { LogMedium, LogWrite } from './log-medium.ts'
import type { Store } from './store.ts'

const DELETE_BATCH_SIZE = 1000

/** The log as records of the store: each write is one batch. */
export class StoreMedium implements LogMedium {
  readonly atomic = true
  readonly #store: Store
  /** Records up to `#deleted` are gone; those up to `#truncated` await deletion. */
  #deleted = 0
  #truncated = 0

  constructor (store: Store) {
    this.#store = store
  }

  async write ({ begin, cut, groups, operations, truncate, sync }: LogWrite): Promise<void> {
    const all: Operation[] = []
    // Records before a new log's base are deleted later, like truncated ones.
    const end = begin ?? cut
    if (end !== null) for (const op of await retryOnce(() => this.#deletionAfter(end.position))) all.push(op)
    const base = truncate ?? begin
    // Spreading could exceed the limit on arguments.
    for (const op of operations) all.push(op)
    if (base !== null) all.push({ type: 'put', key: baseKey, value: encodeBase(base) })
    for (const group of groups) all.push({ type: 'put', key: logKey(group.first), value: encodeGroup(group) })
    if (all.length > 0) await this.#store.batch(all, { sync })
    if (begin !== null) this.#deleted = 0
    if (base !== null) this.#truncated = base.position
  }

  get needsCleanup (): boolean {
    return this.#deleted < this.#truncated
  }

  /**
   * Deletes one batch of truncated records. After a crash, recovery ignores the rest, and the next truncation deletes
   * them.
   */
  async cleanUp (): Promise<void> {
    const truncated = this.#truncated
    const { operations, through } = await retryOnce(() => this.#nextDeletions(this.#deleted, truncated))
    if (operations.length > 0) await this.#store.batch(operations, { sync: false })
    this.#deleted = through
  }

  read (from: number, bytesMax: number): Promise<Group[]> {
    return retryOnce(() => this.#read(from, bytesMax))
  }

  /** Durably deletes all log records, in batches. */
  async clear (): Promise<void> {
    // Resume at `after`, to avoid rescanning tombstones.
    for (let after = 0; ;) {
      const { operations, through } = await this.#nextDeletions(after, Number.MAX_SAFE_INTEGER)
      if (operations.length === 0) return
      after = through
      await this.#store.batch(operations, { sync: true })
      if (through === Number.MAX_SAFE_INTEGER) return
    }
  }

  async #read (from: number, bytesMax: number): Promise<Group[]> {
    const groups: Group[] = []
    let bytes = 0
    for await (const chunk of this.#store.entries({ gte: logKey(from), lt: logEnd }, 64)) {
      for (const [, record] of chunk) {
        const group = decodeGroup(record)
        const last = groups[groups.length - 1]
        if (last !== undefined && group.first !== lastPosition(last) + 1) return groups
        groups.push(group)
        bytes += record.length
        if (bytes >= bytesMax || lastPosition(group) + 1 - from >= DECODED_ENTRIES_MAX) return groups
      }
    }
    return groups
  }

  /** Returns one batch of deletions after `after`, and the position that it reaches. */
  async #nextDeletions (after: number, through: number): Promise<{ operations: Operation[], through: number }> {
    const operations: Operation[] = []
    for await (const keys of this.#store.keys(
      { gt: logKey(after), lte: logKey(through) },
      { limit: DELETE_BATCH_SIZE }
    )) {
      for (const key of keys) operations.push({ type: 'del', key })
    }
    const last = operations[DELETE_BATCH_SIZE - 1]
    return { operations, through: last === undefined ? through : numberOf(last.key) }
  }

  async #deletionAfter (position: number): Promise<Operation[]> {
    const operations: Operation[] = []
    for await (const keys of this.#store.keys({ gte: logKey(position + 1), lt: logEnd })) {
      for (const key of keys) operations.push({ type: 'del', key })
    }
    return operations
  }
}

/**
 * A closing database ends the reads in flight, but not later ones. The node still needs its log then, to settle pending
 * writes.
 */
async function retryOnce<T> (read: () => Promise<T>): Promise<T> {
  try {
    return await read()
  } catch (error) {
    if (error instanceof WireError) throw error
    return await read()
  }
}

/** Yields the log records after `base`, skipping truncated ones that await deletion. */
export async function * storedRecords (
  store: Store,
  base: EntryId
): AsyncGenerator<Array<readonly [first: number, record: Uint8Array]>> {
  for await (const chunk of store.entries({ gte: logStart, lt: logEnd })) {
    yield chunk.map(([key, record]) => [numberOf(key), record] as const).filter(([first]) => first > base.position)
  }
}
