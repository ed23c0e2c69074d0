/**
 * This folder reads LevelDB's files directly, because LevelDB can serve or spread damaged data. `manifest.ts` and
 * `table.ts` parse them, `checker.ts` verifies them, and `DamageDetector` decides when. `version-lookup.ts` finds
 * misordered versions of keys, and the image files transfer whole tables. See `spec/leveldb.md`.
 */
import { dirname } from 'node:path'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { retryIfBusy } from '../../files/disk.ts'
import type { DataChunk } from '../copy.ts'
import { readStoredState } from '../recovery.ts'
import { parseName } from '../segment.ts'
import type { Store } from '../store.ts'
import { corruptionError, damageRemedy, keepAdvice, nonFatalError } from '../store-error.ts'
import type { KeptRecords, Throttle, StoreGuard, TableCheck } from '../store-guard.ts'
import { nodeFiles } from '../system-files.ts'
import { TableChecker } from './checker.ts'
import { DamageMarker, FIRST_MANIFEST } from './damage-marker.ts'
import { diagnoseDirectory, isOfOtherFormat } from './diagnosis.ts'
import { Damage } from './format.ts'
import type { Opening } from './info-log.ts'
import { readOpening } from './info-log.ts'
import type { Table } from './manifest.ts'
import { isOnlyCopy } from './only-copy.ts'
import { CheckedTransfers, overlaps, rootKey } from './transfers.ts'
import { Watermark } from './watermark.ts'

/** Every start checks this much of the tables, beginning with those that LevelDB compacts first. */
const START_BYTES = 32 * 1024 * 1024
/** How long the extra table checks take after an early crash: well within a supervisor's timeout. */
const AFTER_CRASH_MS = 5000

/** The files in the node's directory that record checks of LevelDB. */
export const GUARD_FILES: readonly string[] = ['checked', 'damaged', 'watermark']

/** LevelDB cannot read the files, although they are not known to be damaged. */
class OtherFormatError extends ReplicatorError {}

export interface GuardHost {
  /** Whether the last node on this database died soon after its start. */
  crashedEarly (): boolean
  /** Whether the store is not classic-level, and may thus read files that LevelDB cannot. */
  readonly hasForeignFiles?: boolean
  /** Receives non-fatal errors. */
  onError (error: Error): void
  onWarning (message: string): void
}

/** Finds damage in a LevelDB database. It keeps two files in the node's directory: `watermark` and `damaged`. */
export class DamageDetector implements StoreGuard {
  readonly #directory: string
  readonly #location: string
  readonly #marker: DamageMarker
  readonly #host: GuardHost
  readonly #watermark: Watermark
  #checker: TableChecker
  #transfers: CheckedTransfers
  #isInspected = false
  /** Null until the first inspection. */
  #isOnlyCopy: boolean | null = null
  /** The warning about a hole that was found in LevelDB's log, before the opening deleted that log. */
  #logHole: string | undefined
  #writing: Promise<void> = Promise.resolve()

  /** `directory` is the node's subdirectory of the database. */
  constructor (directory: string, host: GuardHost) {
    this.#directory = directory
    this.#location = dirname(directory)
    this.#marker = new DamageMarker(directory)
    this.#host = host
    this.#watermark = new Watermark(directory)
    this.#checker = new TableChecker(this.#location)
    this.#transfers = new CheckedTransfers(this.#checker)
  }

  async inspect (isOpen: boolean): Promise<void> {
    // The database may have been replaced since the last inspection.
    this.#checker = new TableChecker(this.#location)
    this.#transfers = new CheckedTransfers(this.#checker)
    const wasInspected = isOpen && this.#isInspected
    this.#isInspected = false
    if (!wasInspected) await this.#diagnose()
    await this.#asCorruption(async () => {
      await this.#assertNotMarked(isOpen)
      const tables = await this.#checker.survey()
      if (tables === null) return
      if (isOpen) await this.#reviewOpening(wasInspected)
      if (!wasInspected) await this.#checkAtStart(tables)
    })
    if (isOpen) await this.#watermark.load()
    this.#isInspected = !isOpen
  }

  async assertOwn (store: Store): Promise<void> {
    if (store.hasForeignFiles !== true) return
    const owner = await this.#watermark.owner()
    const { identity, logFile } = await readStoredState(store)
    if (logFile !== '' && !await this.#hasLog()) {
      throw new ReplicatorError(
        codes.logCorrupt,
        `The log of this node is in files, but ${this.#directory} has none. Nothing was changed. ` +
          `Give compatLevel() the option 'location' that it had before. Otherwise the log is lost. ${damageRemedy}`
      )
    }
    if (owner === null || owner === identity?.id) return
    throw new ReplicatorError(
      codes.logCorrupt,
      `${this.#directory} belongs to a node that this store does not know: either the option 'location' of ` +
        'compatLevel() names the directory of another store, or this store has lost its data. Nothing was changed. ' +
        'Correct the option, or restore a backup. If you have replaced the store on purpose, delete that directory'
    )
  }

  assertKept (identity: { id: string, start: number } | null, records: KeptRecords): void {
    const lost = this.#watermark.findLost(identity, records)
    if (lost === null) return
    if (this.#watermark.isOfReplacedFiles) {
      return this.#host.onWarning(`LevelDB's files in ${this.#location} were replaced by an older copy, which is used`)
    }
    throw new ReplicatorError(
      codes.logCorrupt,
      `The state of the replicator is damaged: its record '${lost}' is missing, or older than it was. ${damageRemedy}`
    )
  }

  get isOnlyCopy (): boolean {
    try {
      return this.#isOnlyCopy ?? isOnlyCopy(this.#directory)
    } catch {
      // An unreadable directory gives no reason to delete it.
      return true
    }
  }

  mayHavePeers (): Promise<boolean> {
    return this.#watermark.mayHavePeers()
  }

  onStarted (identity: { id: string, start: number }, records: KeptRecords & { readonly data: string }): void {
    this.#isOnlyCopy &&= records.data !== ''
    this.#watermark.begin(identity, this.#isOnlyCopy === true)
    this.#watermark.raise(records)
    this.#saveWatermark()
  }

  onDurable (records: KeptRecords): void {
    if (records.view !== null) this.#isOnlyCopy = false
    if (this.#watermark.raise(records)) this.#saveWatermark()
  }

  checkTables (store: Store, ranges: readonly KeyRange[] | null, pace: Throttle): Promise<TableCheck | null> {
    return this.#asCorruption(async () => {
      if (store.hasForeignFiles === true) return null
      const all = await (ranges === null ? this.#checker.survey() : this.#checker.tables())
      if (all === null) return null
      const bounds = ranges?.map(([from, to]) => [rootKey(store, from), rootKey(store, to)] as const)
      const result = { tables: 0, bytes: 0 }
      for (const table of all) {
        if (bounds?.some(([from, to]) => overlaps(table, from, to)) === false) continue
        if (!await this.#checker.check(table, pace)) continue
        result.tables++
        result.bytes += table.size
      }
      return result
    })
  }

  readChunk (store: Store, peer: string, after: Uint8Array, bytesMax: number): Promise<DataChunk> {
    return this.#asCorruption(() => this.#transfers.readChunk(store, peer, after, bytesMax))
  }

  get markedError (): ReplicatorError | null {
    const reason = this.#marker.peek()
    return reason === null ? null : corruptionError(this.#markedDamage(reason), this.isOnlyCopy)
  }

  markDamaged (error: Error): void {
    if (error instanceof OtherFormatError) return
    const reason = error.cause instanceof Error ? error.cause.message : error.message
    this.#write('The damage of the store could not be noted', () => this.#marker.write(reason))
  }

  async forget (): Promise<void> {
    await this.settled()
    await this.#watermark.remove()
  }

  settled (): Promise<void> {
    return this.#writing
  }

  /** Refuses the directory of another program, if LevelDB cannot read it. */
  async #diagnose (): Promise<void> {
    this.#isOnlyCopy = await retryIfBusy(async () => isOnlyCopy(this.#directory))
    const isWanted = this.#isOnlyCopy && this.#host.hasForeignFiles !== true
    const findings = isWanted ? await diagnoseDirectory(this.#location, { sample: true }) : []
    this.#logHole = findings.find(({ kind }) => kind === 'log-hole')?.message
    const refusal = findings.find(isOfOtherFormat)
    if (refusal !== undefined) throw new OtherFormatError(codes.corruption, `${refusal.message}. ${keepAdvice}`)
  }

  async #hasLog (): Promise<boolean> {
    return (await (await nodeFiles(this.#directory)).list()).some(name => parseName(name) != null)
  }

  async #assertNotMarked (isOpen: boolean): Promise<void> {
    const reason = await this.#marker.read(async () => {
      const opening = isOpen ? await this.#readOpening() : null
      return opening !== null && opening.isNew && !opening.deletedOlderTables
    })
    if (reason !== null) throw this.#markedDamage(reason)
  }

  #markedDamage (reason: string): Damage {
    return new Damage(`${reason} (found earlier, and noted in ${this.#marker.path})`)
  }

  async #readOpening (): Promise<Opening & { readonly isNew: boolean }> {
    await this.#checker.tables()
    const name = this.#checker.manifestName
    const opening = await readOpening(this.#location, Number(name.slice('MANIFEST-'.length)))
    // The database may have been opened again meanwhile, and is not new then.
    await this.#checker.tables()
    return { ...opening, isNew: this.#checker.manifestName === FIRST_MANIFEST }
  }

  async #reviewOpening (wasInspected: boolean): Promise<void> {
    const { isNew, deletedOlderTables, lostTables, droppedBytes } = await this.#readOpening()
    if (!wasInspected && (isNew ? deletedOlderTables : lostTables)) {
      const what = isNew
        ? 'CURRENT was missing, so LevelDB has made a new database and deleted the old tables'
        : 'the MANIFEST was truncated, so LevelDB has deleted tables that it no longer listed'
      throw new Damage(`${what}. A replicator prevents that only if it wraps the root database before that opens`)
    }
    if (this.#logHole !== undefined) return this.#host.onWarning(this.#logHole)
    if (droppedBytes === 0) return
    const outcome = this.isOnlyCopy
      ? 'The entries in that hole are lost for good, unless a backup has them'
      : 'This node repeats the writes that its own log has. In a cluster, a scrub finds any others'
    this.#host.onWarning(
      `LevelDB skipped ${droppedBytes} damaged bytes of its write-ahead log in ${this.#location}. ${outcome}`
    )
  }

  /**
   * A damaged block can abort the process, even in a compaction that begins with the opening. If that may have ended
   * the last run, more tables are checked, in random order, so that the next starts reach the block in a database of
   * any size.
   */
  async #checkAtStart (tables: readonly Table[]): Promise<void> {
    const left = [...tables].sort((a, b) => b.level - a.level)
    for (let bytes = 0; bytes < START_BYTES && left.length > 0;) {
      const table = left.pop() as Table
      await this.#checker.check(table, () => {})
      bytes += table.size
    }
    if (!this.#host.crashedEarly()) return
    for (const end = performance.now() + AFTER_CRASH_MS; left.length > 0 && performance.now() < end;) {
      const [table] = left.splice(Math.floor(Math.random() * left.length), 1)
      await this.#checker.check(table as Table, () => {}).catch((error: unknown) => {
        // Record the damage, since the next start may not pick this table.
        if (error instanceof Damage) this.markDamaged(error)
        throw error
      })
    }
  }

  async #asCorruption<Result> (check: () => Promise<Result>): Promise<Result> {
    try {
      return await check()
    } catch (error) {
      throw error instanceof Damage ? corruptionError(error, this.isOnlyCopy) : error
    }
  }

  #saveWatermark (): void {
    this.#write('The watermark of the store could not be written', () => this.#watermark.save())
  }

  #write (what: string, write: () => Promise<void>): void {
    this.#writing = this.#writing.then(write).catch((error: unknown) => {
      this.#host.onError(nonFatalError(what, error))
    })
  }
}
