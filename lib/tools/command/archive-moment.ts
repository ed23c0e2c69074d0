/** How commands choose a moment of an archive. */
import type { Catalog } from '../../add-ons/archive/catalog.ts'
import { choose } from '../../add-ons/archive/choice.ts'
import { branches } from '../../add-ons/archive/index.ts'
import type { Folder, Key, Restored } from '../../add-ons/archive/index.ts'
import { Fault, Reader } from '../../add-ons/archive/reader.ts'
import type { SourceOptions } from '../../add-ons/archive/source.ts'
import { findCheckpoint, RestoreSource } from '../../add-ons/archive/source.ts'
import { readTime } from '../../add-ons/archive/time.ts'
import { readKey } from '../../add-ons/folders/seal.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { ParsedOptions } from './command.ts'
import { checkedFolderOf, keyOf } from './folder.ts'
import type { Output } from './output.ts'

const CHECKPOINTS_SHOWN = 10

export const momentOptions = {
  to: {
    value: 'MOMENT',
    what: 'restore to this checkpoint, log position or time (local unless it has a zone); default: the latest state'
  },
  branch: { value: 'NAME', what: 'the history to restore, if the archive has several' },
  'allow-unencrypted': { what: 'use unencrypted files even if an encryption key is set' }
} as const

export interface Archive {
  readonly folder: Folder
  readonly key?: Key
  readonly branch: string | undefined
  readonly allowUnencrypted: boolean | undefined
}

export type Moment = Archive & SourceOptions

/** Runs `fn` with the moment that the flags choose in the folder `text`, once its listing shows that moment. */
export async function withArchive<Result> (
  text: string, flags: ParsedOptions<typeof momentOptions>, output: Output,
  fn: (moment: Moment, catalog: Catalog) => Promise<Result>
): Promise<Result> {
  const { to, branch, 'allow-unencrypted': isAllowed } = flags
  const key = keyOf()
  const folder = await checkedFolderOf(text)
  const archive = { folder, ...key && { key }, branch, allowUnencrypted: isAllowed || undefined }
  try {
    const catalog = await new Reader(folder, readKey(key)).catalog()
    const moment = { ...archive, to: to === undefined ? to : await momentOf(to, archive, catalog, output) }
    await checkMoment(moment, catalog)
    return await fn(moment, catalog)
  } catch (error) {
    if (error instanceof ReplicatorError) error.message = withFlags(error.message)
    throw error
  }
}

/** Parses `--to`, and prints its interpretation. A checkpoint's name takes precedence over a position or time. */
export async function momentOf (
  text: string, { folder, key, branch, allowUnencrypted }: Archive, catalog: Catalog, output: Output
): Promise<Date | number | string> {
  const found = await findCheckpoint(new Reader(folder, readKey(key)), catalog, text, branch, allowUnencrypted === true)
  if (found !== null && !(found instanceof Fault)) {
    output.note(`Read '${text}' as the checkpoint at position ${found.number}`)
    return text
  }
  const moment = /^\s*\d{1,15}\s*$/.test(text) ? Number(text) : readTime(text, new Date())
  // A temporarily unavailable file may contain the checkpoint, so do not guess.
  if (found !== null && (moment === null || found.kind !== 'damaged')) throw found.error
  if (moment === null) {
    const all = (await branches(folder, key ? { key } : {}))
      .filter(there => branch === undefined || there.branch === branch)
    const names = [...new Set(all.flatMap(({ checkpoints }) => checkpoints.map(({ name }) => JSON.stringify(name))))]
    const shown = names.slice(-CHECKPOINTS_SHOWN).join(', ') + (names.length > CHECKPOINTS_SHOWN ? ', and older' : '')
    throw new ReplicatorError(
      codes.archiveGap,
      `The archive has no checkpoint ${JSON.stringify(text)}, and that is neither a position nor a time like ` +
        `'2026-12-25 03:14:52 +0100' or '10 minutes ago'. Its checkpoints: ${shown || 'none'}`
    )
  }
  if (found !== null) output.note(`There may be a checkpoint called ${text}, too: ${found.error.message}`)
  output.note(`Read '${text}' as ${
    typeof moment === 'number' ? `position ${moment}` : `${moment.toISOString()} (${moment.toString()})`
  }`)
  return moment
}

/** Rejects if the archive lacks the moment or the branch. */
async function checkMoment (options: SourceOptions, catalog: Catalog): Promise<void> {
  const request = await new RestoreSource(options).resolveRequest(catalog)
  try {
    choose(catalog, request)
  } catch (error) {
    // Tolerate a fork, since an interrupted restore has recorded its branch.
    if ((error as { code?: unknown }).code === codes.archiveForked) return
    const { time = -Infinity } = request
    if (catalog.files.every(file => file.time < time)) {
      (error as Error).message += '. That time is after its last write: for the newest state, leave out --to'
    }
    throw error
  }
}

export function describeRestored (directory: string, { position, time, unencrypted }: Restored): string {
  return `${directory} has everything up to position ${position}, written at ${time.toISOString()}` +
    (unencrypted === undefined ? '' : `\nFiles used that are not encrypted: ${unencrypted.length}`)
}

/** Replaces the option names in a library message with flags. */
export function withFlags (message: string): string {
  return message
    .replace(/(?:the option|(?<=with )) ?'(to|branch)'/g, '--$1')
    .replace("set the option 'allowUnencrypted'", 'add --allow-unencrypted')
}
