import { compareBytes } from '../../base/bytes.ts'
import type { Core } from '../../core/core.ts'
import type { Group } from '../../core/model/entry.ts'
import { lastPosition } from '../../core/model/entry.ts'
import { Operations } from '../../core/model/operations.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { expiryFor } from '../../store/expiry-tracker.ts'
import { encodeExpiry, expiryEnd, expiryKey, expiryStart } from '../../store/layout.ts'
import { operationAt } from '../../wire/operations.ts'
import type { DataEntry } from '../../wire/scrub-messages.ts'
import { mergeJoin, inRange } from './entries.ts'

/** The value is undefined for a deletion. */
type Change = readonly [key: Uint8Array, value: Uint8Array | undefined, position: number]

/** Beyond this size, a history becomes invalid and its comparison is retried. The largest write has 28 MiB. */
export const HISTORY_BYTES_MAX = 64 * 2 ** 20
const CHANGE_OVERHEAD = 128

/**
 * Records committed changes to one key range, starting at the applied position. Replaying them over the entries that a
 * member has read gives its data at a chosen position. So replicas can be compared without snapshots or pausing
 * applies.
 */
export class RangeHistory {
  /** The caller narrows this range once it knows where its read ended. */
  range: KeyRange
  /** False once a snapshot transfer has replaced the data, or the changes exceed `HISTORY_BYTES_MAX`. */
  isValid = true
  readonly #core: Core
  readonly #changes: Change[] = []
  #position: number
  #bytes = 0

  constructor (core: Core, range: KeyRange) {
    this.#core = core
    this.range = range
    this.#position = core.applied
    this.update()
  }

  /** All changes up to here are recorded. */
  get position (): number { return this.#position }

  /** Must be called after each step of the core, which forgets a group once it is applied. */
  update (): void {
    const { tail, committed, hasCopy } = this.#core
    this.isValid &&= hasCopy && tail.base <= this.#position
    if (!this.isValid || committed === this.#position) return
    tail.visit(this.#position, group => {
      if (lastPosition(group) > committed) return false
      this.#record(group)
      this.#position = lastPosition(group)
      return this.#bytes <= HISTORY_BYTES_MAX
    })
    if (this.#bytes <= HISTORY_BYTES_MAX) return
    this.isValid = false
    this.#changes.length = 0
  }

  /** Returns the entries before `end` as of `position`. None of `entries` may be newer than that position. */
  at (position: number, entries: readonly DataEntry[], end: Uint8Array): readonly DataEntry[] {
    const changes = this.changesUpTo(position)
    const last = entries[entries.length - 1]
    if (changes.length === 0 && (last === undefined || compareBytes(last[0], end) < 0)) return entries
    const merged: DataEntry[] = []
    mergeJoin<DataEntry | Change>([entries, changes], (key, [entry, change]) => {
      const value = (change ?? entry)?.[1]
      if (value !== undefined && compareBytes(key, end) < 0) merged.push([key, value])
    })
    return merged
  }

  /** The last change of each key up to a position, in key order. */
  changesUpTo (position: number): Change[] {
    return this.#changes
      .filter(change => change[2] <= position && inRange(this.range, change[0]))
      .sort((a, b) => compareBytes(a[0], b[0]))
      .filter(([key], i, sorted) => i + 1 === sorted.length || compareBytes(key, (sorted[i + 1] as Change)[0]) !== 0)
  }

  /** Mirrors what an apply does to the data and to the expiry records. */
  #record ({ first, entries, stamp }: Group): void {
    const { range } = this
    const hasExpiryRecords = compareBytes(range[0], expiryEnd) < 0 && compareBytes(expiryStart, range[1]) < 0
    for (const [i, entry] of entries.entries()) {
      if (entry.kind !== 'write') continue
      const before = this.#changes.length
      for (const operations = new Operations(entry.body); operations.next();) {
        const { key, isPut } = operations
        if (inRange(range, key)) this.#changes.push([key, isPut ? operations.value : undefined, first + i])
        const record = hasExpiryRecords ? expiryKey(key) : null
        if (record === null || !inRange(range, record)) continue
        const operation = operationAt(operations)
        const lasts = operation.type === 'put' ? operation.lasts : undefined
        const expiry = lasts === undefined ? undefined : encodeExpiry(expiryFor(lasts, entry.origin, stamp?.age ?? 0))
        this.#changes.push([record, expiry, first + i])
      }
      // A change references its log entry's buffer, so count the whole entry.
      const count = this.#changes.length - before
      if (count > 0) this.#bytes += entry.body.length + CHANGE_OVERHEAD * count
    }
  }
}
