/** The faults of the damage matrix: each kind of file of a node, damaged in each way. */
import { readFileSync, rmSync, statSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import type { Random } from '../../../../lib/tools/sim/random.ts'
import { filesIn, flipBit, MANIFEST, overwrite, TABLE, WRITE_AHEAD_LOG } from './files.ts'

/** The files of a kind, in the directory of a database. */
export const fileKinds = {
  table: (location: string) => filesIn(location, TABLE),
  manifest: (location: string) => filesIn(location, MANIFEST),
  current: (location: string) => filesIn(location, /^CURRENT$/),
  'write-ahead log': (location: string) => filesIn(location, WRITE_AHEAD_LOG),
  'log segment': (location: string) => filesIn(join(location, 'quorum-level'), /\.log$/),
  watermark: (location: string) => filesIn(join(location, 'quorum-level'), /^watermark$/)
}

const SECTOR_BYTES = 512

/** `at` is a position in the used part of the file. */
export const faultKinds = {
  flipped (path: string, at: number, random: Random) { flipBit(path, at, random.below(8)) },
  zeroed (path: string, at: number) {
    const start = at - at % SECTOR_BYTES
    overwrite(path, start, new Uint8Array(Math.min(SECTOR_BYTES, statSync(path).size - start)))
  },
  truncated (path: string, at: number) { truncateSync(path, at) },
  deleted (path: string) { rmSync(path) }
}

export type FileKind = keyof typeof fileKinds
export type FaultKind = keyof typeof faultKinds

/** Damages one file, and says where. */
export function inflict (location: string, file: FileKind, fault: FaultKind, random: Random): string {
  const path = random.pick(fileKinds[file](location).filter(path => statSync(path).size > 0))
  const bytes = readFileSync(path)
  // A log segment is made of zeros before it is used.
  let used = bytes.length
  while (used > 1 && bytes[used - 1] === 0) used--
  const at = random.below(used)
  faultKinds[fault](path, at, random)
  return `${path.slice(location.length + 1)} at byte ${at} of ${used}`
}
