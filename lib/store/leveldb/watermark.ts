import { readFile, unlink, writeFile } from 'node:fs/promises'
import { crc32c } from '../../wire/crc32c.ts'
import type { KeptRecords } from '../store-guard.ts'
import { unless } from '../system-files.ts'

const records = ['vow', 'accepted', 'view'] as const

interface Epoch {
  readonly cluster: string
  readonly epoch: number
}

interface Identity {
  readonly id: string
  readonly start: number
}

type Mark = Identity & Partial<Record<keyof KeptRecords, Epoch>>

/**
 * A file beside the store that says which state records the store has held. LevelDB can lose a record without any
 * error, and an absent record looks like one that was never written. The file is written after the records are
 * durable, and is not synced: it may say too little, but never too much.
 */
export class Watermark {
  readonly #path: string
  #mark: Mark | null = null

  constructor (path: string) {
    this.#path = path
  }

  /** A file that is missing or fails its checksum says nothing. */
  async load (): Promise<void> {
    const [json = '', checksum] = (await unless(['ENOENT'], readFile(this.#path, 'utf8')) ?? '').split('\n')
    this.#mark = checksum === checksumOf(json) ? JSON.parse(json) as Mark : null
  }

  /** The name of a record that is missing from the store, or older than it was; null if there is none. */
  findLost (identity: Identity | null, stored: KeptRecords): string | null {
    const mark = this.#mark
    // The database may have been destroyed or purged, and begun anew.
    if (mark === null || mark.id !== identity?.id) return null
    if (identity.start < mark.start) return 'identity'
    return records.find(name => isOlder(stored[name], mark[name])) ?? null
  }

  begin ({ id, start }: Identity): void {
    this.#mark = { id, start }
  }

  /** Returns whether there is something to save. */
  raise (durable: KeptRecords): boolean {
    const mark = this.#mark
    if (mark === null) return false
    for (const name of records) {
      const record = durable[name]
      if (record !== null) mark[name] = { cluster: record.cluster, epoch: record.epoch }
    }
    return records.some(name => durable[name] !== null)
  }

  async save (): Promise<void> {
    const json = JSON.stringify(this.#mark)
    await writeFile(this.#path, `${json}\n${checksumOf(json)}\n`)
  }

  async remove (): Promise<void> {
    this.#mark = null
    await unless(['ENOENT'], unlink(this.#path))
  }
}

/** Epochs rise within a cluster. A node can move on to another cluster, but never back to none. */
function isOlder (stored: Epoch | null, marked: Epoch | undefined): boolean {
  if (marked === undefined) return false
  if (stored === null) return true
  return stored.cluster === marked.cluster ? stored.epoch < marked.epoch : stored.cluster === ''
}

function checksumOf (json: string): string {
  return crc32c(new TextEncoder().encode(json)).toString(16).padStart(8, '0')
}
