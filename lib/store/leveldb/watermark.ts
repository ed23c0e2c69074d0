import { existsSync, readFileSync } from 'node:fs'
import { readFile, stat, unlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { toBytes } from '../../base/text.ts'
import { retryIfBusy, unless } from '../../files/disk.ts'
import { crc32c } from '../../wire/crc32c.ts'
import type { KeptRecords } from '../store-guard.ts'

const records = ['vow', 'accepted', 'view'] as const

interface Epoch {
  readonly cluster: string
  readonly epoch: number
}

interface Identity {
  readonly id: string
  readonly start: number
}

/** Identifies files in the file system, so that a copy differs from its original. */
interface Origin {
  /** The node's directory. */
  readonly directory: string
  /** LevelDB's `LOCK`, which is created with the database and never written. */
  readonly lock: string
}

interface Mark extends Identity, Partial<Record<keyof KeptRecords, Epoch>> {
  /** Release 0.4.0 wrote neither `origin` nor `hasPeers`. */
  readonly origin?: Origin | undefined
  hasPeers?: boolean
  /** Present while the node has only the data that it found in the directory, and no view. */
  isOnlyCopy?: true
}

/**
 * A file beside the store that records which metadata records the store has held, because LevelDB can lose one
 * silently, and a lost record looks like one never written. The file is written, unsynced, after the records are
 * durable, so it may lag but is never ahead.
 */
export class Watermark {
  /** Whether LevelDB's files were replaced after the watermark was written, as by a restore. */
  isOfReplacedFiles = false
  readonly #directory: string
  readonly #path: string
  #mark: Mark | null = null
  #origin: Origin | undefined

  /** `directory` is the node's subdirectory of the database. */
  constructor (directory: string) {
    this.#directory = directory
    this.#path = join(directory, 'watermark')
  }

  /** Call it once the store is open. */
  async load (): Promise<void> {
    this.#mark = await this.#read()
    const [directory, lock, file] = await Promise.all(
      [this.#directory, join(dirname(this.#directory), 'LOCK'), this.#path]
        .map(path => unless(['ENOENT'], stat(path, { bigint: true })))
    )
    this.isOfReplacedFiles = false
    this.#origin = directory && lock &&
      { directory: `${directory.ino}`, lock: `${lock.ino}:${lock.mtimeNs}:${lock.birthtimeNs}` }
    if (lock === undefined || file === undefined) return
    const marked = this.#mark?.origin
    // A mark that was copied together with the store still describes it.
    this.isOfReplacedFiles = marked === undefined
      ? lock.ctimeNs > file.ctimeNs
      : marked.directory === this.#origin?.directory && marked.lock !== this.#origin.lock
  }

  /** The id of the node that has started here last; null if that is not known. */
  async owner (): Promise<string | null> {
    return (await this.#read())?.id ?? null
  }

  async mayHavePeers (): Promise<boolean> {
    const mark = await this.#read()
    return mark !== null && mark.hasPeers !== false
  }

  /** The name of a record that is missing from the store, or older than it was; null if there is none. */
  findLost (identity: Identity | null, stored: KeptRecords): string | null {
    const mark = this.#mark
    // Another id means that the database was destroyed or purged.
    if (mark === null || mark.id !== identity?.id) return null
    if (identity.start < mark.start) return 'identity'
    return records.find(name => isOlder(stored[name], mark[name])) ?? null
  }

  /** Reads `isOnlyCopy` synchronously. Returns null if there is no watermark. */
  peekOnlyCopy (): boolean | null {
    return existsSync(this.#path) ? parseMark(readFileSync(this.#path, 'utf8'))?.isOnlyCopy === true : null
  }

  begin ({ id, start }: Identity, isOnlyCopy: boolean): void {
    this.#mark = { id, start, origin: this.#origin, hasPeers: false, ...isOnlyCopy && { isOnlyCopy } }
  }

  /** Notes the epochs of these durable records, and returns whether there is something to save. */
  raise (durable: KeptRecords): boolean {
    const mark = this.#mark
    if (mark === null) return false
    for (const name of records) {
      const record = durable[name]
      if (record !== null) mark[name] = { cluster: record.cluster, epoch: record.epoch }
    }
    if (durable.view !== null) {
      mark.hasPeers = durable.view.members.length > 1
      delete mark.isOnlyCopy
    }
    return records.some(name => durable[name] !== null)
  }

  async save (): Promise<void> {
    const json = JSON.stringify(this.#mark)
    await retryIfBusy(() => writeFile(this.#path, `${json}\n${checksumOf(json)}\n`))
  }

  async remove (): Promise<void> {
    this.#mark = null
    await unless(['ENOENT'], unlink(this.#path))
  }

  /** Returns null if the file is missing or fails its checksum. */
  async #read (): Promise<Mark | null> {
    return parseMark(await unless(['ENOENT'], readFile(this.#path, 'utf8')) ?? '')
  }
}

function parseMark (text: string): Mark | null {
  const [json = '', checksum] = text.split('\n')
  return checksum === checksumOf(json) ? JSON.parse(json) as Mark : null
}

/** Epochs rise within a cluster. A node can move on to another cluster, but never back to none. */
function isOlder (stored: Epoch | null, marked: Epoch | undefined): boolean {
  if (marked === undefined) return false
  if (stored === null) return true
  return stored.cluster === marked.cluster ? stored.epoch < marked.epoch : stored.cluster === ''
}

function checksumOf (json: string): string {
  return crc32c(toBytes(json)).toString(16).padStart(8, '0')
}
