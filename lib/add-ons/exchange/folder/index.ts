/**
 * Carries deltas through a directory or a bucket. `transport.ts` schedules rounds (`rounds.ts`). Each round refreshes
 * the catalog of files, and runs the importer, verifier, exporter and cleaner. `plan.ts` has their pure decisions. See
 * `spec/exchange-folder.md`.
 */
import type { Folder } from '../../folders/folder.ts'
import { DirectoryFolder, folderOf } from '../../folders/folder.ts'
import type { Key } from '../../folders/seal.ts'
import { readKey } from '../../folders/seal.ts'
import { both, checked, number, optional } from '../../../base/options.ts'
import type { DeltaTransport, FolderHost } from '../delta-transport.ts'
import { FolderTransport } from './transport.ts'

export { s3 } from '../../folders/s3.ts'
export type { BucketOptions, Credentials } from '../../folders/s3.ts'
export type { Folder, Key }

export interface FolderOptions {
  /** The path of a directory, `s3://bucket/prefix`, `s3(…)`, or a `Folder` of your own. It holds one exchange. */
  readonly folder: Folder | string
  /** Encrypts the files. All sites need the same key. */
  readonly key?: Key | undefined
  /** The pause between two rounds of reading and writing. Default: 1000 for a directory, otherwise 5000. */
  readonly intervalMs?: number | undefined
}

const interval = optional(
  both(checked('a number', ms => typeof ms === 'number'), number({ min: 1, error: RangeError }))
)

/** Throws if an option is invalid, before anything has started. */
export function folderTransport (host: FolderHost, options: FolderOptions): DeltaTransport {
  const [folder, key] = [folderOf(options.folder, process.env, true), readKey(options.key)]
  const intervalMs = interval(options.intervalMs, 'intervalMs') ?? (folder instanceof DirectoryFolder ? 1000 : 5000)
  return new FolderTransport(host, folder, key, intervalMs)
}
