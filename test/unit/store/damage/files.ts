/** Finds and damages the files of LevelDB. */
import { createHash } from 'node:crypto'
import { closeSync, openSync, readdirSync, readFileSync, statSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import type { ClassicLevel } from 'classic-level'

export const TABLE = /\.ldb$/
export const MANIFEST = /^MANIFEST-/
export const WRITE_AHEAD_LOG = /^\d+\.log$/

/** The paths of the matching files, oldest first. */
export function filesIn (directory: string, pattern: RegExp): string[] {
  return readdirSync(directory).filter(name => pattern.test(name)).sort().map(name => join(directory, name))
}

/** Writes in place, as a disk does: a process that has the file open or mapped sees it. */
export function overwrite (path: string, position: number, bytes: Uint8Array): void {
  const fd = openSync(path, 'r+')
  writeSync(fd, bytes, 0, bytes.length, position)
  closeSync(fd)
}

export function flipBit (path: string, position: number, bit = 2): void {
  overwrite(path, position, Uint8Array.of(readFileSync(path).readUint8(position) ^ (1 << bit)))
}

/**
 * Flips a bit in the middle of each copy of these bytes in the matching files. The first copy may be obsolete: LevelDB
 * keeps the input tables of a compaction that ends during a read.
 */
export function flipInside (directory: string, pattern: RegExp, bytes: Uint8Array | string): void {
  const wanted = Buffer.from(bytes)
  let copies = 0
  for (const path of filesIn(directory, pattern)) {
    const content = readFileSync(path)
    for (let at = content.indexOf(wanted); at !== -1; at = content.indexOf(wanted, at + wanted.length)) {
      flipBit(path, at + (wanted.length >>> 1))
      copies++
    }
  }
  if (copies === 0) throw new Error(`No file of ${directory} has these bytes`)
}

/** LevelDB's files with a hash of each, without its text log. */
export function fingerprint (directory: string): string[] {
  return filesIn(directory, /^(?!LOG|quorum-level)/)
    .filter(path => statSync(path).isFile())
    .map(path => `${path} ${createHash('sha1').update(readFileSync(path)).digest('hex')}`)
}

/** Text that depends only on `name`, and that LevelDB cannot compress. */
export function valueOf (name: string, length = 100): string {
  return createHash('shake256', { outputLength: length }).update(name).digest('base64url').slice(0, length)
}

/** Moves the write-ahead log into a table. */
export async function flush (db: object): Promise<void> {
  const beyond = new Uint8Array(64).fill(0xff)
  await (db as ClassicLevel<Uint8Array>).compactRange(beyond, beyond, { keyEncoding: 'view' })
}
