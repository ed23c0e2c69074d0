/**
 * The file in which a restore into a plain directory leaves what has no place among the user's keys: TTLs, idempotency
 * keys, and the records of exchanges. See `spec/archive.md`, "Restored records".
 */
import { createHash } from 'node:crypto'
import type { FileHandle } from 'node:fs/promises'
import { open, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { codes, ReplicatorError } from '../base/errors.ts'
import { readTextChunks, retryIfBusy, syncDirectory, syncHandle } from '../files/disk.ts'

/** Appended to the path of the node's subdirectory. Earlier releases ignore this file. */
export const RESTORED_SUFFIX = '-restored'
const FORMAT = 1
const CHUNK_LENGTH = 2 ** 18

/** Keys and values are in base64, except idempotency keys. Each `ttlMs` counts from `restoredAt`. */
export type RestoredRecord =
  | readonly [kind: 'ttl', key: string, ttlMs: number, valueHash: string]
  | readonly [kind: 'idempotency', key: string, digest: number]
  | readonly [kind: 'put', hiddenKey: string, value: string, ttlMs: number | null]
  | readonly [kind: 'del', hiddenKey: string]

interface Trailer {
  readonly format: number
  readonly restoredAt: number
  readonly sha256: string
}

export function restoredPathIn (location: string): string {
  return join(location, `quorum-level${RESTORED_SUFFIX}`)
}

export function hashValue (value: Uint8Array): string {
  return createHash('sha256').update(value).digest().toString('base64', 0, 12)
}

/** Writes the file atomically, by a rename after its sync. Without records, no file is created. */
export class RestoredFileWriter {
  readonly #path: string
  readonly #hash = createHash('sha256')
  #file: FileHandle | null = null
  #chunk = ''

  constructor (path: string) { this.#path = path }

  async add (record: RestoredRecord): Promise<void> {
    this.#chunk += `${JSON.stringify(record)}\n`
    if (this.#chunk.length >= CHUNK_LENGTH) await this.#flush()
  }

  /** Replaces the file of an earlier restore. */
  async finish (restoredAt: number): Promise<void> {
    if (this.#file === null && this.#chunk === '') {
      for (const path of [this.#path, this.#partial]) await rm(path, { force: true })
    } else {
      const file = await this.#flush()
      const trailer: Trailer = { format: FORMAT, restoredAt, sha256: this.#hash.update(`${restoredAt}`).digest('hex') }
      await file.writeFile(`${JSON.stringify(trailer)}\n`)
      await syncHandle(file)
      await rename(this.#partial, this.#path)
    }
    await syncDirectory(dirname(this.#path))
  }

  /** Must be called even after a failure. */
  async close (): Promise<void> {
    await this.#file?.close()
    await rm(this.#partial, { force: true })
  }

  get #partial (): string { return `${this.#path}.partial` }

  async #flush (): Promise<FileHandle> {
    const file = this.#file ??= await open(this.#partial, 'w')
    this.#hash.update(this.#chunk)
    await file.writeFile(this.#chunk)
    this.#chunk = ''
    return file
  }
}

/** Checks the whole file, and resolves with the wall time of its restore. */
export async function checkRestoredFile (path: string): Promise<number> {
  const hash = createHash('sha256')
  let last: string | null = null
  for await (const line of linesOf(path)) {
    if (last !== null) hash.update(`${last}\n`)
    last = line
  }
  const { format = FORMAT, restoredAt = NaN, sha256 } = trailerOf(last ?? '')
  if (format === FORMAT && sha256 === hash.update(`${restoredAt}`).digest('hex')) return restoredAt
  throw new ReplicatorError(
    format === FORMAT ? codes.archiveDamaged : codes.logFormat,
    `${path} is ${format === FORMAT ? 'damaged' : 'from a newer version of quorum-level'}. Restore again into an ` +
      'empty directory, or delete the file to start without the TTLs, idempotency keys and exchanges of the backup'
  )
}

/** The records of a file that was checked. */
export async function * readRestoredFile (path: string): AsyncGenerator<RestoredRecord> {
  for await (const line of linesOf(path)) if (line.startsWith('[')) yield JSON.parse(line) as RestoredRecord
}

function trailerOf (line: string): Partial<Trailer> {
  try {
    return Object(JSON.parse(line)) as Partial<Trailer>
  } catch {
    // The caller reports the damage.
    return {}
  }
}

async function * linesOf (path: string): AsyncGenerator<string> {
  const file = await retryIfBusy(() => open(path))
  try {
    let rest = ''
    // Not `readLines()`, which also ends a line at U+2028. An idempotency key may contain that.
    for await (const chunk of readTextChunks(file, 2 ** 20)) {
      const lines = (rest + chunk).split('\n')
      rest = lines.pop() ?? ''
      yield * lines
    }
    if (rest !== '') yield rest
  } finally {
    await file.close()
  }
}
