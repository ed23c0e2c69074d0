import { keyString } from '../base/text.ts'
import type { Core } from '../core/core.ts'
import type { Group } from '../core/model/entry.ts'
import { groupBytes, lastPosition } from '../core/model/entry.ts'
import { Operations } from '../core/model/operations.ts'
import type { ReadSet } from '../core/model/read-set.ts'
import { rangeFinder } from '../core/model/read-set.ts'
import { isReserved } from '../store/keys.ts'

/** The size of the applied groups that are kept. */
const KEPT_BYTES = 4 * 2 ** 20
/** A search ends once it has found this many keys, or keys of this size. */
const FOUND_KEYS_MAX = 64
const FOUND_BYTES_MAX = 64 * 1024

/**
 * Finds the keys that have caused a conflict. The log says only that a transaction was refused, but each node has the
 * writes that precede the refusal. So a node keeps its latest groups in memory while transactions are running on it.
 */
export class WriteHistory {
  /** The applied groups, oldest first; null while no transaction runs. */
  #groups: Group[] | null = null
  #bytes = 0

  start (): void {
    this.#groups ??= []
  }

  stop (): void {
    this.#groups = null
    this.#bytes = 0
  }

  onApplied (groups: readonly Group[]): void {
    if (this.#groups === null) return
    for (const group of groups) {
      this.#groups.push(group)
      this.#bytes += groupBytes(group)
    }
    if (this.#bytes <= KEPT_BYTES) return
    // Drop a quarter, because shifting the array for each group would take linear time.
    let count = 0
    while (this.#bytes > 0.75 * KEPT_BYTES) this.#bytes -= groupBytes(this.#groups[count++] as Group)
    this.#groups.splice(0, count)
  }

  /**
   * Returns user keys that committed writes have changed since `reads`, the latest write first. It searches at most
   * `operationsMax` operations. Point reads match by their hashes, so the caller must confirm each key.
   */
  changedKeys (core: Core, reads: Pick<ReadSet, 'position' | 'keys' | 'ranges'>, operationsMax: number): Uint8Array[] {
    const hashes = new Set(reads.keys)
    const isInRange = reads.ranges.length === 0 ? null : rangeFinder(reads.ranges)
    const found = new Map<string, Uint8Array>()
    let bytes = 0
    let searched = 0
    for (const body of this.#writesAfter(core, reads.position)) {
      for (const operations = new Operations(body); operations.next();) {
        const isFull = found.size === FOUND_KEYS_MAX || bytes > FOUND_BYTES_MAX
        if (isFull || ++searched > operationsMax) return [...found.values()]
        if (!hashes.has(operations.keyHash >>> 0) && isInRange?.(operations.key) !== true) continue
        const { key } = operations
        const name = keyString(key)
        if (isReserved(key) || found.has(name)) continue
        found.set(name, key.slice())
        bytes += key.length
      }
    }
    return [...found.values()]
  }

  /** Yields the bodies of the visible writes after a position, the latest first. */
  * #writesAfter (core: Core, position: number): Generator<Uint8Array> {
    for (const groups of [core.tail.after(position), this.#groups ?? []]) {
      for (let index = groups.length - 1; index >= 0; index--) {
        const group = groups[index] as Group
        for (let at = Math.min(lastPosition(group), core.visible); at >= group.first; at--) {
          if (at <= position) return
          const entry = group.entries[at - group.first]
          if (entry?.kind === 'write') yield entry.body
        }
      }
    }
  }
}
