import { codes, ReplicatorError } from '../../base/errors.ts'
import type { History } from './catalog.ts'
import { Catalog, isIn } from './catalog.ts'
import type { Folder } from '../folders/folder.ts'
import type { ArchiveUploader } from './uploader.ts'
import type { ArchiveFile, Point } from './names.ts'
import { OtherClusters } from './other-clusters.ts'
import type { Reader } from './reader.ts'
import { isReadFailure, READ_FAILURES_MAX } from './reader.ts'
import { unlessDamaged } from '../folders/seal.ts'

/** The end of a restorable chain: a snapshot and gapless log files lead to `last`. */
export interface ChainEnd {
  readonly last: ArchiveFile
  /** The feed position from which archiving resumes. */
  readonly since: string
}

/** Tracks the files of this node's history in the folder, from the snapshot needed to restore the newest data on. */
export class Inventory {
  readonly #folder: Folder
  readonly #reader: Reader
  readonly #uploader: ArchiveUploader
  /**
   * The known files, by name. `next`, the feed position after a file, is set once this node has written or read it
   * intact.
   */
  readonly #files = new Map<string, { readonly file: ArchiveFile, next: string | undefined }>()
  /** The time of the first part of the snapshot that leads to `chainEnd`. */
  #from = 0
  /** The node's log proved unreadable before this position, whatever `stats().logStart` says. */
  #logStart = 0
  /** Null: nothing can be restored, or the folder has not been listed. */
  chainEnd: ChainEnd | null = null
  /** The log time of the newest snapshot. */
  snapshotTime = 0
  /** The position of the newest snapshot. If `chainEnd` is earlier, log files are missing between them. */
  snapshotNumber = 0
  /** Ends of this history that do not lead to `chainEnd`. Until linked, each looks like a separate history. */
  loose: Point[] = []
  /** While `chainEnd` is null: the ends of the histories that this one replaced, according to `origin` files. */
  origins: Point[] = []
  readonly #others: OtherClusters

  constructor (folder: Folder, reader: Reader, uploader: ArchiveUploader) {
    this.#folder = folder
    this.#reader = reader
    this.#uploader = uploader
    this.#others = new OtherClusters(folder.toString())
  }

  /** Null unless another cluster has lately written to the folder. */
  get conflict (): Error | null { return this.#others.errorAt(this.#uploader.env.wall()) }

  /** Records a file that this node has stored. */
  add (file: ArchiveFile, next = ''): void {
    this.#files.set(file.name, { file, next })
    const end = this.chainEnd?.last.end.number ?? -1
    if (file.kind === 'log' && file.after.number <= end && file.end.number > end) {
      this.chainEnd = { last: file, since: next }
    }
  }

  /** Makes the next `refresh()` prefer a later chain, because the node's log no longer continues this one. */
  abandonChain (): void {
    if (this.chainEnd !== null) this.#logStart = this.chainEnd.last.end.number + 2
  }

  /**
   * Lists the files since `chainEnd`, those that the newest restore needs, or all. Resolves with whether another node
   * added any. Rejects with LEVEL_ARCHIVE_GAP if known files vanished; the next call then uses the remaining ones.
   */
  async refresh (
    scope: 'new' | 'needed' | 'all', history: History, logStart: number, end: AbortSignal
  ): Promise<boolean> {
    // Only a full listing shows that the files of another cluster are gone.
    const isFull = scope === 'all' || (scope === 'needed' && this.conflict !== null)
    const from = this.chainEnd === null || isFull ? 0 : scope === 'new' ? this.chainEnd.last.time : this.#from
    const known = [...this.#files.values()].map(({ file }) => file)
    // File names begin with a timestamp.
    const first = new Date(from).toISOString().replace(/[:.]/g, '-')
    const listing = from > 0 ? this.#folder.listFrom?.(first) : undefined
    const names =
      new Set((await this.#uploader.withTimeout(listing ?? this.#folder.list(), end)).filter(n => n >= first))
    const expected = known.filter(({ time }) => time >= Math.max(from, this.#from))
    await this.#assertReadable(expected.filter(({ name }) => !names.has(name)), end)
    const listed = await Catalog.of([...names, ...this.#files.keys()])
    if (from > 0 && !this.#others.noteRecent(listed.files, history)) {
      return await this.refresh('all', history, logStart, end)
    }
    const pruned = new Set<string>()
    for (const file of from > 0 ? [] : listed.files.filter(({ kind }) => kind === 'gone')) {
      const content = await this.#uploader.withTimeout(this.#reader.read(file), end).catch(unlessDamaged)
      for (const name of content?.head.files ?? []) pruned.add(name)
    }
    for (const name of pruned) this.#files.delete(name)
    const all = listed.without(pruned)
    if (from === 0) this.#others.noteAll(all, history)
    const hasNewFiles = all.files.some(file => {
      return !this.#files.has(file.name) && file.time >= this.#from && isIn(history, file.end)
    })
    await this.#findChainEnd(all, history, Math.max(logStart, this.#logStart), end)
    return hasNewFiles
  }

  /** Reads files missing from a listing, which may merely be stale. Throws if a read fails. */
  async #assertReadable (unlisted: readonly ArchiveFile[], ending: AbortSignal): Promise<void> {
    for (const file of unlisted) {
      await this.#uploader.withTimeout(this.#reader.read(file), ending).catch((cause: unknown) => {
        for (const { name } of unlisted) this.#files.delete(name)
        this.chainEnd = null
        const others = unlisted.length > 1 ? ` and ${unlisted.length - 1} more` : ''
        throw new ReplicatorError(
          codes.archiveGap,
          `Files have vanished from ${this.#folder.toString()}: ${file.name}${others}. ` +
            'The newest data are stored again; verify() tells which earlier moments are lost',
          { cause }
        )
      })
    }
  }

  async #findChainEnd (all: Catalog, history: History, logStart: number, ending: AbortSignal): Promise<void> {
    const isOurs = (point: Point): boolean => isIn(history, point)
    const nexts = new Map([...this.#files].map(([name, { next }]) => [name, next]))
    const unread: Error[] = []
    for (let catalog = all; ;) {
      const { state, last } = catalog.endOf(history, logStart)
      const files = catalog.files.filter(({ end }) => isOurs(end) && end.number <= (last?.end.number ?? -1))
      const parts = newestSnapshot(files)
      const isEmpty = last === null || parts.length === 0
      if (unread[0] !== undefined && (isEmpty || unread.length === READ_FAILURES_MAX)) throw unread[0]
      const from = parts.reduce((least, { time }) => Math.min(least, time), Infinity)
      // Verify each file that no other continues: its writer may have crashed while storing it.
      const followed = new Set(files.map(({ kind, after }) => kind === 'log' ? after.number : -1))
      const ends = files.filter(({ kind, time, end }) => kind === 'log' && time >= from && !followed.has(end.number))
      const doubtful = isEmpty ? [] : [last, ...parts.filter(({ isLast }) => isLast), ...ends]
      const file = doubtful.find(({ name }) => nexts.get(name) === undefined)
      if (file !== undefined) {
        const content = await this.#uploader.withTimeout(this.#reader.read(file), ending).catch((error: Error) => {
          if (isReadFailure(error)) unread.push(error)
          return unlessDamaged(error)
        })
        if (content?.head.next === undefined) catalog = catalog.without(new Set([file.name]))
        else nexts.set(file.name, content.head.next)
        continue
      }
      this.chainEnd = isEmpty ? null : { last, since: nexts.get(last.name) as string }
      this.snapshotTime = state?.time ?? 0
      this.snapshotNumber = state?.end.number ?? 0
      const origins = isEmpty ? all.files.filter(({ kind, end }) => kind === 'origin' && isOurs(end)) : []
      this.origins = origins.map(({ after }) => after)
      this.#from = isEmpty ? 0 : from
      // Include damaged files, since their names would otherwise suggest separate histories.
      this.loose = all.heads
        .filter(isOurs)
        .filter(head => head.line !== last?.end.line || head.number > last.end.number)
      for (const file of all.files) {
        const isLoose = this.loose.some(({ line, number }) => line === file.end.line && number === file.end.number)
        const next = nexts.get(file.name)
        if (isOurs(file.end) && (file.time >= this.#from || isLoose)) this.#files.set(file.name, { file, next })
        else this.#files.delete(file.name)
      }
      return
    }
  }
}

/** Returns the parts of the newest complete snapshot. */
function newestSnapshot (files: readonly ArchiveFile[]): ArchiveFile[] {
  const states = files.filter(({ kind }) => kind === 'state')
  for (const last of states.filter(({ isLast }) => isLast).sort((a, b) => b.end.number - a.end.number)) {
    const parts = states.filter(({ id }) => id === last.id)
    if (parts.length === last.part + 1) return parts
  }
  return []
}
