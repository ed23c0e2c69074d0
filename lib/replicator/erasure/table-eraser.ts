import { randomBytes } from 'node:crypto'
import { readdir } from 'node:fs/promises'
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises'
import type { AnyLevel } from '../../base/any-level.ts'
import { compareBytes } from '../../base/bytes.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { writeStateOf } from '../../database/batches.ts'
import { UNGATED } from '../../database/file-methods.ts'
import { privateApi, rootOf } from '../../database/private-api.ts'
import { RESERVED } from '../../store/keys.ts'
import type { Table } from '../../store/leveldb/manifest.ts'
import { ManifestTail } from '../../store/leveldb/manifest-tail.ts'
import { Manifest } from '../../store/leveldb/manifest.ts'
import { overlaps } from '../../store/leveldb/transfers.ts'
import { tableVersions } from '../../store/leveldb/versions.ts'
import type { Store } from '../../store/store.ts'
import { idOf, keyOf } from '../split-keys/native-store.ts'
import type { Waiter } from './host.ts'
import { isIndexEntry } from './index-keys.ts'

const BLOCKS_PER_TURN = 16
/**
 * The pause before compacting again if keys that `#compact()` wrote have survived, so that snapshots that pin them can
 * close.
 */
const SNAPSHOT_WAIT_MS = 1000
const WRITE_AHEAD_LOG = /^(\d+)\.log$/
const TABLE = /^(\d+)\.(ldb|sst)$/

interface Compactable {
  compactRange (first: Uint8Array, last: Uint8Array, options: object): Promise<void>
}

/** Makes LevelDB drop the old versions of keys, and reads its files to check that. See `spec/erasure.md`, "Tables". */
export class TableEraser {
  readonly #db: AnyLevel
  readonly #store: Store
  readonly #prefix: Uint8Array
  readonly #location: string
  readonly #waiter: Waiter
  readonly #tail: ManifestTail
  /**
   * The keys that `#compact()` has written to force compactions. Each begins with a key that is being erased, so it may
   * need erasing too.
   */
  readonly #written = new Set<string>()

  /** Opens the MANIFEST, which only `erase()` closes. */
  constructor (db: AnyLevel, store: Store, location: string, waiter: Waiter) {
    const tail = ManifestTail.open(location)
    if (tail === null) throw new Error('Its store is not a LevelDB, so its files cannot be checked')
    this.#db = db
    this.#store = store
    this.#prefix = store.prefix ?? new Uint8Array(0)
    this.#location = location
    this.#waiter = waiter
    this.#tail = tail
  }

  /** Resolves when no file has a value of these ranges that was deleted or overwritten before the call. */
  async erase (ranges: readonly KeyRange[]): Promise<void> {
    try {
      const manifest = new Manifest(this.#location)
      await manifest.update()
      const opening = manifest.name
      await this.#untilGone(WRITE_AHEAD_LOG, 'LevelDB has not deleted its write-ahead log')
      await manifest.update()
      const { sequence } = manifest
      for (const [gte, lt] of ranges) {
        await this.#eraseRange(Buffer.concat([this.#prefix, gte]), Buffer.concat([this.#prefix, lt]), sequence)
      }
      await this.#untilGone(TABLE, 'An open iterator keeps old tables')
      await manifest.update()
      if (manifest.name !== opening) throw new Error('Its store was reopened during the erasure')
    } finally {
      this.#tail.close()
    }
  }

  #tables (): Table[] {
    this.#tail.read()
    if (!this.#tail.isReadable) throw new Error('Its MANIFEST cannot be read, so its tables cannot be checked')
    return [...this.#tail.tables.values()]
  }

  /** Waits until each existing file that matches `pattern` is deleted, or is listed in the MANIFEST as a live table. */
  async #untilGone (pattern: RegExp, obstacle: string): Promise<void> {
    const unlisted = async (): Promise<string[]> => {
      const names = await readdir(this.#location)
      const listed = new Set(this.#tables().map(({ number }) => number))
      return names.filter(name => pattern.test(name) && !listed.has(parseInt(name, 10)))
    }
    let left = await unlisted()
    await this.#waiter.until(async () => {
      // LevelDB deletes files only after it has written a table.
      if (left.length > 0) await this.#store.flush()
      const now = new Set(await unlisted())
      left = left.filter(name => now.has(name))
      return left.length === 0
    }, obstacle)
  }

  /** Erases a range in slices, cut at each table's last key, to bound the memory and the length of each compaction. */
  async #eraseRange (gte: Uint8Array, lt: Uint8Array, sequence: number): Promise<void> {
    const ends = this.#tables().map(({ largest }) => largest)
      .filter(key => compareBytes(key, gte) > 0 && compareBytes(key, lt) < 0).sort(compareBytes)
    let first = gte
    for (const last of [...ends, lt]) {
      const isClean = async (): Promise<boolean> => {
        const find = (): Promise<Uint8Array[]> => this.#keysWithOldValues(first, last, lt, sequence)
        const keys = await find()
        if (keys.length === 0) return true
        await this.#compact(keys)
        return (await find()).length === 0
      }
      await this.#waiter.until(isClean, 'An open snapshot or transaction keeps old values')
      first = last
    }
  }

  /**
   * Returns the sorted keys for which the tables still hold a superseded value, written at or before `sequence`.
   * Includes deleted index entries, because their keys contain row values, which remain in the tombstone.
   */
  async #keysWithOldValues (
    first: Uint8Array, last: Uint8Array, lt: Uint8Array, sequence: number
  ): Promise<Uint8Array[]> {
    const found = new Map<string, { newest: number, oldestValue: number }>()
    const deletedEntries = new Set<string>()
    let blocks = 0
    for (const versions of tableVersions(this.#location, () => this.#tables(), first, last)) {
      for (const version of versions) {
        const id = idOf(version.key)
        const { newest = 0, oldestValue = Infinity } = found.get(id) ?? {}
        const isOldTombstone = version.value === null && (version.sequence <= sequence || this.#written.has(id))
        if (isOldTombstone && isIndexEntry(version.key)) deletedEntries.add(id)
        found.set(id, {
          newest: Math.max(newest, version.sequence),
          oldestValue: version.value === null ? oldestValue : Math.min(oldestValue, version.sequence)
        })
      }
      if (++blocks % BLOCKS_PER_TURN !== 0) continue
      await nextTurn()
      this.#waiter.assertRunning()
    }
    return [...found]
      .filter(([id, { newest, oldestValue }]) => deletedEntries.has(id) || oldestValue < Math.min(newest, sequence + 1))
      .map(([id]) => id).sort().map(keyOf).filter(key => compareBytes(key, lt) < 0)
  }

  /**
   * Compacts the tables that hold `keys`. `compactRange()` rewrites a table of the deepest level only if a newer one
   * overlaps it. So this first writes within each table's bounds: it deletes a nonexistent key or, if none fits,
   * rewrites an existing one.
   */
  async #compact (keys: readonly Uint8Array[]): Promise<void> {
    const span = [keys[0], keys.at(-1)] as [Uint8Array, Uint8Array]
    const deepestFirst = this.#tables().filter(table => overlaps(table, ...span)).sort((a, b) => b.level - a.level)
    const holders = new Map(keys.map(key => [deepestFirst.find(table => overlaps(table, key, key)), key]))
    const absent: Uint8Array[] = []
    const rewritten: Uint8Array[] = []
    for (const [table, key] of holders) {
      if (table === undefined) continue
      const fitting = [key, span[0]].map(before => Buffer.concat([before, Uint8Array.of(0), randomBytes(16)]))
        .find(candidate => overlaps(table, candidate, candidate))
      if (fitting === undefined) rewritten.push(key)
      else absent.push(fitting)
    }
    this.#waiter.assertRunning()
    const wasKept = keys.some(key => this.#written.has(idOf(key)))
    for (const key of [...absent, ...rewritten]) this.#written.add(idOf(key))
    if (rewritten.length > 0) await writeStateOf(rootOf(privateApi(this.#db))).guard?.rewrite(rewritten)
    // Always write a batch: it waits out a reopening of the store, so `compactRange()` finds the store open.
    const deleted = [RESERVED, ...absent.map(key => key.subarray(this.#prefix.length))]
    await this.#store.batch(deleted.map(key => ({ type: 'del', key })), { sync: false })
    if (wasKept) {
      await delay(SNAPSHOT_WAIT_MS)
      this.#waiter.assertRunning()
      await this.#store.batch([{ type: 'del', key: RESERVED }], { sync: false })
    }
    this.#waiter.assertRunning()
    const last = [span[1], ...absent].sort(compareBytes).at(-1) as Uint8Array
    const root = rootOf(privateApi(this.#db)) as unknown as Compactable
    await root.compactRange(span[0], last, { keyEncoding: 'view', [UNGATED]: true })
  }
}
