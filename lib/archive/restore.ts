import type { AnyLevel } from '../base/any-level.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { assertOptions } from '../base/read-flags.ts'
import type { Catalog } from './catalog.ts'
import type { Branch, Choice, Wish } from './choice.ts'
import { branchesOf, choose } from './choice.ts'
import type { Write } from './content.ts'
import type { Folder } from './folder.ts'
import { folderOf } from './folder.ts'
import type { ArchiveFile, Point } from './names.ts'
import { Reader } from './reader.ts'
import type { Key } from './seal.ts'
import { KeyError, readKey } from './seal.ts'
import type { Replicated } from './target.ts'
import { Target } from './target.ts'

export interface RestoreOptions {
  /** Where the archive is. */
  folder: Folder | string
  /** An empty database, or its replicator. Only a replicator gets back expiry times and idempotency keys. */
  into: AnyLevel | Replicated
  /** A time, the name of a checkpoint, or a position of the log. Default: the newest state that there is. */
  to?: Date | string | number | undefined
  /** Which history, if there are several: see `branches()`. */
  branch?: string | undefined
  /** The key that encrypted the files. */
  key?: Key | undefined
  /** Called after each file. Each counts twice: first all are checked, then their contents are written. */
  onProgress?: ((progress: { files: number, of: number }) => void) | undefined
}

/** What was restored: everything up to this write. */
export interface Restored {
  time: Date
  position: number
  branch: string
}

/**
 * Restores the data of some moment into an empty database. It reads and checks all files that it needs before it writes
 * anything. If it was interrupted, call it again: it goes on.
 */
export async function restore (options: RestoreOptions): Promise<Restored> {
  // A misspelt moment must not restore the newest.
  assertOptions(options, new Set(['folder', 'into', 'to', 'branch', 'key', 'onProgress']))
  const { to, branch, onProgress = () => {} } = options
  const reader = new Reader(folderOf(options.folder), readKey(options.key))
  const target = new Target(options.into)
  const asked = JSON.stringify([to ?? null, branch ?? null])
  const before = await target.begin(asked)
  const catalog = await reader.catalog()
  const wish = before?.end ?? await wishOf(to, reader, catalog)
  const { choice, end, time } = await check(reader, catalog, wish, before?.branch ?? branch, onProgress)
    .catch((error: unknown) => checkEach(reader, catalog, wish, error, onProgress))
  const files = filesOf(choice)
  // If it began with other files, it begins again.
  const done = before === null ? 0 : files.findIndex(({ name }) => name === before.file) + 1
  if (before !== null && done === 0) {
    // If this is interrupted, too, the next call may choose the first files again.
    await target.start({ ...before, file: '' })
    await target.clear()
  }
  const at = before?.time ?? (to instanceof Date ? to.getTime() : time)
  if (done === 0) await target.start({ asked, branch: choice.branch, end, time: at, file: '' })
  let count = files.length + done
  for await (const { file, writes } of writesIn(reader, choice, done)) {
    await target.write(writes, { asked, branch: choice.branch, end, time: at, file: file.name })
    onProgress({ files: ++count, of: 2 * files.length })
  }
  await target.end()
  return { time: new Date(time), position: end.number, branch: choice.branch }
}

async function wishOf (to: RestoreOptions['to'], reader: Reader, catalog: Catalog): Promise<Wish> {
  if (to === undefined) return {}
  if (typeof to === 'string') return await reader.checkpoint(catalog, to)
  if (typeof to === 'number' && Number.isSafeInteger(to) && to > 0) return { number: to }
  if (to instanceof Date && !Number.isNaN(to.getTime())) return { time: to.getTime() }
  throw new TypeError("The option 'to' must be a Date, the name of a checkpoint, or a position of the log")
}

interface Checked {
  readonly choice: Choice
  /** The last write before that moment. */
  readonly end: Point
  readonly time: number
}

type OnProgress = (progress: { files: number, of: number }) => void

/** Several histories had that moment: only what is in their files tells whether they differed by then. */
async function checkEach (
  reader: Reader,
  catalog: Catalog,
  wish: Wish,
  error: unknown,
  onProgress: OnProgress
): Promise<Checked> {
  if ((error as { code?: unknown }).code !== codes.archiveForked || wish.time === undefined) throw error
  const { time: wanted } = wish
  const all: Checked[] = []
  const ended: Branch[] = []
  for (const there of branchesOf(catalog)) {
    const checked = await check(reader, catalog, wish, there.branch, onProgress).catch((reason: { code?: unknown }) => {
      if (reason.code !== codes.archiveGap) throw reason
    })
    if (checked !== undefined) all.push(checked)
    else if (beginningOf(there) <= wanted) ended.push(there)
  }
  const histories = all.map(({ choice }) => catalog.historyOf(choice.branch))
  const [first] = all as [Checked]
  const { number } = first.end
  const hasIt = (line: string): boolean => histories.every(history => (history.get(line) ?? 0) >= number)
  const isShared = [...histories[0]?.keys() ?? []].some(hasIt)
  if (!isShared || all.some(({ end }) => end.number !== number)) throw error
  if (ended.some(branch => isRival(catalog, branch, first))) throw error
  return first
}

/**
 * Whether a history that ended before the wanted moment may be the one that is meant: the other had not gone on without
 * it yet, or is that of another cluster, which was there beside it.
 */
function isRival (catalog: Catalog, ended: Branch, { choice, end: { number } }: Checked): boolean {
  const history = catalog.historyOf(ended.branch)
  const common = [...catalog.historyOf(choice.branch)]
    .map(([line, until]) => Math.min(until, history.get(line) ?? 0))
    .filter(until => until > 0)
  if (common.length > 0) return ended.newest > number && common.some(until => until >= number)
  const other = branchesOf(catalog).find(({ branch }) => branch === choice.branch) as Branch
  return (ended.moments.at(-1)?.to.getTime() ?? 0) >= beginningOf(other)
}

function beginningOf ({ moments }: Branch): number {
  return moments[0]?.from.getTime() ?? Infinity
}

/** Reads all files that are needed. Does without damaged ones, if possible. */
async function check (
  reader: Reader,
  catalog: Catalog,
  wish: Wish,
  branch: string | undefined,
  onProgress: OnProgress
): Promise<Checked> {
  const damaged = new Map<string, Error>()
  for (;;) {
    const choice = chooseWithout(damaged, catalog, wish, branch)
    const files = filesOf(choice)
    let { end, time } = choice.state
    let count = 0
    try {
      for await (const { file, writes } of writesIn(reader, choice, 0)) {
        const last = writes[writes.length - 1]
        if (file.kind === 'log' && last !== undefined) {
          end = { line: file.end.line, number: last.number }
          time = last.time
        }
        onProgress({ files: ++count, of: 2 * files.length })
      }
      return { choice, end, time }
    } catch (error) {
      if ((error as { code?: unknown }).code !== codes.archiveDamaged || error instanceof KeyError) throw error
      damaged.set((files[count] as ArchiveFile).name, error as Error)
    }
  }
}

function chooseWithout (
  damaged: ReadonlyMap<string, Error>,
  catalog: Catalog,
  wish: Wish,
  branch: string | undefined
): Choice {
  if (damaged.size === 0) return choose(catalog, wish, branch)
  try {
    return choose(catalog.without(new Set(damaged.keys())), wish, branch, catalog)
  } catch (error) {
    const messages = [...damaged.values(), error as Error].map(({ message }) => message)
    throw new ReplicatorError(codes.archiveDamaged, messages.join('. '), { cause: error })
  }
}

function filesOf ({ state, logs }: Choice): ArchiveFile[] {
  return [...state.parts, ...logs]
}

/** The writes to restore, from one of the files on. */
async function * writesIn (
  reader: Reader, choice: Choice, first: number
): AsyncGenerator<{ readonly file: ArchiveFile, readonly writes: readonly Write[] }> {
  const { until } = choice
  const files = filesOf(choice)
  let reached = files[first - 1]?.end.number ?? 0
  for await (const [file, { writes }] of reader.readAll(files.slice(first))) {
    const isWanted = ({ number, time }: Write): boolean =>
      number > reached && number <= until.number && time <= until.time
    yield { file, writes: file.kind === 'state' ? writes : writes.filter(isWanted) }
    reached = file.end.number
  }
}
