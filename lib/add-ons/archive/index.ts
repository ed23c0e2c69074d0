/**
 * Continuous backups, restores and dumps. An archive is a folder of immutable snapshot and log files (`names.ts`),
 * indexed by `catalog.ts`. `rounds.ts` decides what to store, and `writer.ts` stores it. `restore.ts` reads through
 * `source.ts`, and writes through `target.ts`. See `spec/archive.md`.
 */
import type { ArchiveOptions } from './archive-options.ts'
import { Archive } from './archive.ts'
import type { Folder } from '../folders/folder.ts'
import type { Archivable, Replicated } from './replicated.ts'

/**
 * Continuously backs up a replicated database into a folder, from which `restore()` can recover any moment. Writes
 * never wait for the archive. After an outage of the folder, archiving resumes by itself.
 */
export function archive (replicator: Archivable, folder: Folder | string, options?: ArchiveOptions): Archive {
  return new Archive(replicator as Replicated, folder, options)
}

export { dump, load } from './dump.ts'
export { prune } from './prune.ts'
export { restore } from './restore.ts'
export { restoreIfEmpty } from './restore-if-empty.ts'
export { restoreRange } from './restore-range.ts'
export { s3 } from '../folders/s3.ts'
export { branches, verify } from './verify.ts'
export type { Archive } from './archive.ts'
export type { ArchiveOptions, ArchiveStats } from './archive-options.ts'
export type { Branch, Checkpoint } from './choice.ts'
export type { LoadOptions } from './dump.ts'
export type { Folder } from '../folders/folder.ts'
export type { Key } from '../folders/seal.ts'
export type { Moments } from './plan.ts'
export type { PruneOptions } from './prune.ts'
export type { RestoreOptions, Restored } from './restore.ts'
export type { SkippedQueue } from './restore-queues.ts'
export type { RestoredRange, RestoreRangeOptions } from './restore-range.ts'
export type { BucketOptions, Credentials } from '../folders/s3.ts'
export type { Verified, VerifyOptions } from './verify.ts'
