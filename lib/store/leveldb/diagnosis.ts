/** Finds out why a directory of another program cannot be used as it is. See `spec/leveldb.md`. */
import fs from 'node:fs/promises'
import { join } from 'node:path'
import { readAt, retryIfBusy, unless } from '../../files/disk.ts'
import { retryOnce, TableChecker } from './checker.ts'
import { Damage } from './format.ts'
import type { Table } from './manifest.ts'
import { Manifest, recordsFrom } from './manifest.ts'

/** A sample has about this many bytes of tables. */
const SAMPLE_BYTES = 32 * 1024 * 1024
/** The version of the store is within this many bytes of the beginning of its `OPTIONS-…` file. */
const HEAD_BYTES = 4096
const OPTIONS_FILE = /^OPTIONS-\d+$/

export interface Finding {
  /**
   * - `engine`: the files are those of RocksDB or Pebble.
   * - `line-ending`: `CURRENT` ends with CRLF.
   * - `compression`: the tables have a compression that classic-level lacks.
   * - `format`: the MANIFEST has another comparator, or the fields of a fork.
   * - `damage`: a table, the MANIFEST or `CURRENT` is damaged or missing.
   * - `log-hole`: LevelDB can open the directory, but drops a part of its write-ahead log.
   * - `read-only`: the directory is on a read-only file system.
   */
  readonly kind: 'engine' | 'line-ending' | 'compression' | 'format' | 'damage' | 'log-hole' | 'read-only'
  /** Sentences that name the directory, the cause and the way out, without a final period. */
  readonly message: string
}

/**
 * Returns what keeps classic-level from opening the directory with all its entries; nothing if the directory is sound,
 * or has no database. Only reads, and takes no lock. With `sample`, only about 32 MiB of the tables are read. Rejects
 * with the system's error if a file cannot be read.
 */
export async function diagnoseDirectory (location: string, { sample = false } = {}): Promise<Finding[]> {
  const names = await unless(['ENOENT', 'ENOTDIR'], retryIfBusy(() => fs.readdir(location)))
  if (names === undefined) return []
  const finding = await findEngine(location, names) ?? await findLineEnding(location) ??
    await findInFiles(location, names, sample)
  const findings = finding === null ? [] : [finding]
  if (await fs.access(location, fs.constants.W_OK).then(() => false, ({ code }) => code === 'EROFS')) {
    const message = `${location} is on a read-only file system: mount it for writing, or use a copy of the directory`
    findings.push({ kind: 'read-only', message })
  }
  return findings
}

/** Whether the files are intact as far as is known, but LevelDB cannot read them, and may harm them if it tries. */
export function isOfOtherFormat ({ kind }: Finding): boolean {
  return kind === 'engine' || kind === 'line-ending' || kind === 'compression'
}

async function findEngine (location: string, names: readonly string[]): Promise<Finding | null> {
  const options = names.filter(name => OPTIONS_FILE.test(name)).sort().at(-1)
  const head = options === undefined ? '' : await readHead(join(location, options))
  const isPebble = head.includes('pebble_version=') || names.some(name => name.startsWith('marker.manifest.'))
  const isRocksDb = head.includes('rocksdb_version=') || (options !== undefined && names.includes('IDENTITY'))
  if (!isPebble && !isRocksDb) return null
  const message = isPebble
    ? `${location} holds a database of Pebble, which LevelDB cannot read: export its entries with Pebble`
    : `${location} holds a RocksDB, which LevelDB cannot read: open it with RocksDB, and wrap that with compatLevel()`
  return { kind: 'engine', message }
}

async function findLineEnding (location: string): Promise<Finding | null> {
  if (!/^MANIFEST-\d+\r\n$/.test(await readHead(join(location, 'CURRENT')))) return null
  const message = `The file CURRENT in ${location} ends with CRLF, as after a checkout or a transfer in text mode: ` +
    'copy the directory again in binary mode, or end that file with LF alone'
  return { kind: 'line-ending', message }
}

async function findInFiles (location: string, names: readonly string[], sample: boolean): Promise<Finding | null> {
  try {
    const [checker, manifest] = [new TableChecker(location), new Manifest(location)]
    const tables = await checker.survey() ?? []
    await retryOnce(() => manifest.update())
    if (!manifest.isKnown) {
      const message = `${location} has another comparator, or was written by a fork of LevelDB: ` +
        'export its entries with the program that wrote it'
      return { kind: 'format', message }
    }
    for (const table of sample ? sampleOf(tables) : tables) {
      const type = await checker.foreignCompression(table)
      if (type === null) continue
      const message = `The tables in ${location} have another compression than Snappy (type ${type}, such as zlib ` +
        'or Zstandard), which classic-level cannot read: export the entries with the program that wrote them'
      return { kind: 'compression', message }
    }
    return await findLogHole(location, names.filter(name => /^\d+\.log$/.test(name) && parseInt(name) >= manifest.log))
  } catch (error) {
    if (!(error instanceof Damage)) throw error
    return { kind: 'damage', message: `${location} is damaged: ${error.message}` }
  }
}

/** Tables from all over the list, since a program may have changed its compression. */
function sampleOf (tables: readonly Table[]): Table[] {
  const step = Math.ceil(tables.reduce((bytes, { size }) => bytes + size, 0) / SAMPLE_BYTES)
  return tables.filter((_, i) => i % step === 0)
}

/** LevelDB does not even log a hole of zeros, so the records are checked here. */
async function findLogHole (location: string, logs: readonly string[]): Promise<Finding | null> {
  for (const name of logs) {
    const file = await unless(['ENOENT'], retryIfBusy(() => fs.open(join(location, name))))
    if (file === undefined) continue
    let intactBytes = 0
    try {
      for await (const { end } of recordsFrom(file, 0)) intactBytes = end
    } catch (error) {
      if (!(error instanceof Damage)) throw error
      const message = `LevelDB's write-ahead log ${join(location, name)} has a hole after byte ${intactBytes}. ` +
        'The entries in that hole are lost for good, unless a backup has them'
      return { kind: 'log-hole', message }
    } finally {
      await file.close()
    }
  }
  return null
}

/** The beginning of a file; empty if there is no such file. */
async function readHead (path: string): Promise<string> {
  const file = await unless(['ENOENT'], retryIfBusy(() => fs.open(path)))
  if (file === undefined) return ''
  try {
    const bytes = await unless(['EISDIR'], readAt(file, new Uint8Array(HEAD_BYTES), 0))
    return new TextDecoder().decode(bytes)
  } finally {
    await file.close()
  }
}
