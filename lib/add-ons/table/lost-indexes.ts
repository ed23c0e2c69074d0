/** Warns when an index that this program saw built is no longer built. */
import { quoted } from '../../base/quoted.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Definitions } from './definitions.ts'
import { indexNamed } from './definitions.ts'
import type { TableStorage } from './storage.ts'

/**
 * The state of each index, by name. One that this program has dropped stays `'dropped'` until its `ready()` rebuilds
 * it.
 */
type IndexStates = Map<string, 'built' | 'dropped'>

/** For each database, the states by the prefix of their table. A program may declare one table many times. */
const known = new WeakMap<object, Map<string, IndexStates>>()

export class LostIndexWarning {
  readonly #storage: TableStorage
  readonly #awaited = new WeakSet<Transaction>()

  constructor (storage: TableStorage) {
    this.#storage = storage
  }

  onBuilt (name: string): void {
    this.#states.set(name, 'built')
  }

  onDrop (name: string): void {
    this.#states.set(name, 'dropped')
  }

  /**
   * Checks the definitions that a write used, once `tx` commits. Until then they may predate the end of a build, or be
   * its own uncommitted writes.
   */
  inspect (tx: Transaction, definitions: Definitions): void {
    const { indexes } = this.#storage.declared
    if (indexes.length === 0) return
    const states = this.#states
    const isBuilt = (name: string): boolean => indexNamed(definitions, name)?.ready === true
    const differs = ({ name }: { name: string }): boolean =>
      isBuilt(name) ? !states.has(name) : states.get(name) === 'built'
    const changed = indexes.filter(differs)
    if (changed.length === 0 || this.#awaited.has(tx)) return
    this.#awaited.add(tx)
    void this.#storage.commits(tx).then(isCommitted => {
      for (const { name, unique } of isCommitted ? changed.filter(differs) : []) {
        if (isBuilt(name)) this.onBuilt(name)
        else this.#warn(name, unique && indexNamed(definitions, name) === undefined)
      }
    })
  }

  #warn (name: string, admitsDuplicates: boolean): void {
    this.#states.delete(name)
    console.warn(`quorum-level: The index ${quoted(name)} of the table ${this.#storage.name} is no longer built, ` +
      'for example after a restore, or because another program has dropped it. Writes go on, but its queries reject' +
      `${admitsDuplicates ? ', and it lets duplicates in' : ''}. If the index is still wanted, call ready(), or ` +
      'restart the application. See docs/table-changes.md#add-change-or-drop-an-index')
  }

  get #states (): IndexStates {
    const { handle: { db }, prefix } = this.#storage
    let tables = known.get(db)
    if (tables === undefined) known.set(db, tables = new Map())
    let states = tables.get(prefix)
    if (states === undefined) tables.set(prefix, states = new Map())
    return states
  }
}
