import { countWhile } from '../../base/binary-search.ts'
import { keyString } from '../../base/text.ts'
import type { AsideKind, AutopilotState } from '../../replicator/autopilot/volume.ts'
import type { DirectoryImage } from './directory.ts'
import { SimDirectory } from './directory.ts'

/** A change of one key; the value null deletes. Keys are latin1 strings, so they sort like bytes. */
export interface DiskChange {
  readonly key: string
  readonly value: Uint8Array | null
}

/** All that a disk holds. */
export interface DiskImage {
  /** The store's entries, sorted by key. */
  readonly store: ReadonlyArray<readonly [key: string, value: Uint8Array]>
  readonly files: DirectoryImage
  /** Absent if autopilot has stored nothing. */
  readonly autopilot?: AutopilotFiles
}

/** Autopilot's files beside the store. */
export interface AutopilotFiles extends Partial<Record<AsideKind, DiskImage>> {
  readonly state?: AutopilotState | null
  /** The kind of set-aside in progress. */
  readonly moving?: AsideKind | null
}

/** A batch, and how to undo it. */
interface Batch {
  readonly changes: readonly DiskChange[]
  readonly undo: readonly DiskChange[]
  readonly number: number
  /** The number of the batch's log file. */
  readonly file: number
  synced: boolean
}

/**
 * A simulated machine's disk: a store and plain files. Batches are atomic, and a power cut loses a suffix of the
 * unsynced ones, unless `cutPower()` is asked to do worse. Like LevelDB, the store rotates log files. An fsync covers
 * only the newest, so the previous one can lose its unsynced suffix until the next rotation.
 */
export class SimDisk {
  readonly files = new SimDirectory()
  autopilot: AutopilotFiles = {}
  /** All keys, sorted. */
  #keys: string[] = []
  readonly #values = new Map<string, Uint8Array>()
  /** The batches since the oldest unsynced one, inclusive. */
  #batches: Batch[] = []
  #written = 0
  #file = 0
  #torn: string | null = null
  /** The number of the last batch before the first write error. */
  #lastBeforeFailure: number | null = null
  /** Called with each written batch. */
  onBatch: ((changes: readonly DiskChange[]) => void) | null = null
  /** Called when the batches after a failed write are discarded. */
  onForgotten: (() => void) | null = null
  /** Called after `replace()`. */
  onReplace: (() => void) | null = null

  get (key: string): Uint8Array | undefined {
    return this.#values.get(key)
  }

  get size (): number {
    return this.#keys.length
  }

  /** How many batches a power cut could lose. */
  get unsynced (): number {
    return this.#batches.filter(({ synced }) => !synced).length
  }

  /** How many batches were ever written. */
  get written (): number {
    return this.#written
  }

  /** Whether the last batch is only partly written. */
  get torn (): boolean {
    return this.#torn !== null
  }

  /** The key whose value is truncated, if any. */
  get tornKey (): string | null {
    return this.#torn
  }

  /** Returns the key's value without unsynced or torn batches. */
  durable (key: string): Uint8Array | undefined {
    const touching = this.#batches.filter(({ changes }) => changes.some(change => change.key === key))
    const last = touching.filter(({ synced }) => synced).pop()
    if (last !== undefined) return last.changes.filter(change => change.key === key).pop()?.value ?? undefined
    if (touching[0] === undefined) return this.#values.get(key)
    // If a batch changes a key twice, the last undo holds the original value.
    return touching[0].undo.filter(change => change.key === key).pop()?.value ?? undefined
  }

  /** Copies the sorted entries from `from` (inclusive) to `to` (exclusive). */
  range (from: string | null, to: string | null): Array<[string, Uint8Array]> {
    const start = from === null ? 0 : this.#find(from)
    const end = to === null ? this.#keys.length : this.#find(to)
    return this.#keys.slice(start, end).map(key => [key, this.#values.get(key) as Uint8Array])
  }

  /** Captures the disk, including unsynced writes. */
  image (): DiskImage {
    const image = { store: this.range(null, null), files: this.files.image() }
    return Object.keys(this.autopilot).length === 0 ? image : { ...image, autopilot: this.autopilot }
  }

  /** Durably replaces the disk's contents with an image. */
  replace ({ store, files, autopilot = {} }: DiskImage): void {
    this.autopilot = autopilot
    this.#values.clear()
    for (const [key, value] of store) this.#values.set(key, value)
    this.#keys = store.map(([key]) => key)
    this.#batches = []
    this.#torn = null
    this.#lastBeforeFailure = null
    this.files.replace(files)
    this.onReplace?.()
  }

  /** Makes all batches durable, as opening the store does. */
  flush (): void {
    if (!this.torn) this.#batches = []
  }

  /**
   * Simulates a failed write that misaligns the log file: all later batches, even synced ones, are lost on reopening.
   */
  spoil (): void {
    this.#lastBeforeFailure ??= this.#written
  }

  /** Discards the batches written after `spoil()`, as reopening the store does. */
  forgetSpoiled (): void {
    const last = this.#lastBeforeFailure ?? Infinity
    this.#lastBeforeFailure = null
    const first = this.#batches.findIndex(({ number }) => number > last)
    if (first === -1) return
    for (const batch of this.#batches.splice(first).reverse()) this.#undo(batch)
    this.onForgotten?.()
  }

  /** Marks all batches up to `number` as flushed to table files. */
  flushed (number: number): void {
    for (const batch of this.#batches) batch.synced ||= batch.number <= number
    this.#forgetSynced()
  }

  /** Flushes all log files but the newest to table files. */
  flushOlder (): void {
    for (const batch of this.#batches) batch.synced ||= batch.file < this.#file
    this.#forgetSynced()
  }

  /** Flushes the older log files, and begins a new one. */
  changeFile (): void {
    this.flushOlder()
    this.#file++
  }

  /** Returns the number of this batch, for `sync`. */
  write (changes: readonly DiskChange[]): number {
    this.#written++
    this.#perform(changes)
    this.onBatch?.(changes)
    return this.#written
  }

  /** Makes this batch durable, with the earlier ones of its log file. */
  sync (number: number): void {
    if (number > (this.#lastBeforeFailure ?? Infinity)) return
    const file = this.#batches.find(batch => batch.number === number)?.file
    for (const batch of this.#batches) batch.synced ||= batch.number <= number && batch.file === file
    this.#forgetSynced()
  }

  /**
   * Simulates a power cut. Each log file keeps its first `kept` unsynced batches, and any others for which `survives`
   * returns true. With `tear`, the newest file's first lost batch survives, but its last value is truncated to the
   * length that `tear` returns, which must be shorter. A batch that ends without a value is lost whole.
   */
  cutPower (
    kept: number,
    tear: ((bytes: number) => number) | null = null,
    survives: () => boolean = () => false
  ): void {
    // The previous power cut left nothing more to lose.
    if (this.torn) return
    const unsynced = [this.#file - 1, this.#file].flatMap(file =>
      this.#batches.filter(batch => batch.file === file && !batch.synced).slice(kept)
    )
    const lost = unsynced.filter(() => !survives())
    const batches = this.#batches
    this.#batches = []
    for (const batch of batches.slice().reverse()) this.#undo(batch)
    for (const batch of batches) {
      if (!lost.includes(batch)) for (const { key, value } of batch.changes) this.#set(key, value)
    }
    const first = lost.find(({ file }) => file === this.#file)
    if (tear !== null && first !== undefined) this.#tear(first.changes, tear)
  }

  /** Removes a torn batch entirely. */
  mend (): void {
    if (!this.torn) return
    this.#torn = null
    this.cutPower(0)
  }

  #tear (changes: readonly DiskChange[], tear: (bytes: number) => number): void {
    const last = changes[changes.length - 1]
    if (last === undefined || last.value === null || last.value.length === 0) return
    const value = last.value.slice(0, tear(last.value.length))
    const before = this.#values.get(last.key)
    if (before !== undefined && toText(before) === toText(value)) return
    this.#perform([...changes.slice(0, -1), { key: last.key, value }])
    this.#torn = last.key
  }

  #perform (changes: readonly DiskChange[]): void {
    const undo: DiskChange[] = []
    for (const { key, value } of changes) {
      undo.push({ key, value: this.#values.get(key) ?? null })
      this.#set(key, value)
    }
    this.#batches.push({ changes, undo: undo.reverse(), number: this.#written, file: this.#file, synced: false })
  }

  #forgetSynced (): void {
    const first = this.#batches.findIndex(({ synced }) => !synced)
    this.#batches.splice(0, first === -1 ? this.#batches.length : first)
  }

  #undo ({ undo }: Batch): void {
    for (const { key, value } of undo) this.#set(key, value)
  }

  #set (key: string, value: Uint8Array | null): void {
    if (value === null) {
      if (!this.#values.delete(key)) return
      this.#keys.splice(this.#find(key), 1)
    } else {
      if (!this.#values.has(key)) this.#keys.splice(this.#find(key), 0, key)
      this.#values.set(key, value)
    }
  }

  /** The index of the first key that is not before `key`. */
  #find (key: string): number {
    return countWhile(this.#keys, other => other < key)
  }
}

export const toText: (bytes: Uint8Array) => string = keyString

export function toBytes (text: string): Uint8Array {
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i)
  return bytes
}
