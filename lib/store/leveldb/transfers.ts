import { compareBytes } from '../../base/bytes.ts'
import type { DataChunk } from '../copy.ts'
import { readChunk } from '../copy.ts'
import { HIDDEN_END } from '../keys.ts'
import type { Store } from '../store.ts'
import type { TableChecker } from './checker.ts'
import type { Table } from './manifest.ts'

/** The most transfers that are tracked. An evicted one merely rechecks some tables. */
const TRANSFERS_MAX = 64

interface Transfer {
  /** Where its next chunk begins. */
  readonly next: Uint8Array
  readonly checked: Set<number>
}

/**
 * Reads the chunks of snapshot transfers, and checks each table when a transfer reaches it. Checking all tables first
 * would make the receiver time out, and be stale by the end.
 */
export class CheckedTransfers {
  readonly #checker: TableChecker
  /** By peer. */
  readonly #transfers = new Map<string, Transfer>()
  /** Checks under way, by table. Transfers that reach a table together share one. */
  readonly #checking = new Map<number, Promise<unknown>>()

  constructor (checker: TableChecker) {
    this.#checker = checker
  }

  async readChunk (store: Store, peer: string, after: Uint8Array, bytesMax: number): Promise<DataChunk> {
    const before = await this.#checker.tables()
    if (before === null) return await readChunk(store, after, bytesMax)
    const last = this.#transfers.get(peer)
    this.#transfers.delete(peer)
    const checked = last !== undefined && compareBytes(last.next, after) === 0 ? last.checked : new Set<number>()
    const from = rootKey(store, after)

    // First the tables that the read is likely to reach, because LevelDB may abort the process on a damaged block.
    await this.#check(tablesAhead(before, from), checked)
    const chunk = await readChunk(store, after, bytesMax)
    // Then check all tables that the read may have touched, including new ones.
    const through = rootKey(store, chunk.through ?? HIDDEN_END)
    const reached = [...before, ...await this.#checker.tables() ?? []].filter(table => overlaps(table, from, through))
    await this.#check(reached, checked)

    if (chunk.through !== null) this.#transfers.set(peer, { next: chunk.through, checked })
    const [oldest] = this.#transfers.keys()
    if (this.#transfers.size > TRANSFERS_MAX) this.#transfers.delete(oldest as string)
    return chunk
  }

  async #check (tables: readonly Table[], checked: Set<number>): Promise<void> {
    for (const table of tables) {
      const { number } = table
      if (checked.has(number)) continue
      const checking = this.#checking.get(number) ??
        this.#checker.check(table, () => {}).finally(() => { this.#checking.delete(number) })
      this.#checking.set(number, checking)
      await checking
      checked.add(number)
    }
  }
}

/** Whether a table may have keys from `from` through `through`. */
export function overlaps ({ smallest, largest }: Table, from: Uint8Array, through: Uint8Array): boolean {
  return compareBytes(largest, from) >= 0 && compareBytes(smallest, through) <= 0
}

export function rootKey (store: Store, key: Uint8Array): Uint8Array {
  return store.prefix === undefined ? key : Buffer.concat([store.prefix, key])
}

/** The next two tables of each level, and all of level 0, whose tables overlap. */
function tablesAhead (tables: readonly Table[], from: Uint8Array): Table[] {
  const counts: number[] = []
  return tables
    .filter(({ largest }) => compareBytes(largest, from) >= 0)
    .sort((a, b) => compareBytes(a.smallest, b.smallest))
    .filter(({ level }) => level === 0 || (counts[level] = (counts[level] ?? 0) + 1) <= 2)
}
