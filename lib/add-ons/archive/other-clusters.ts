// Notices that several clusters write to one folder. See `spec/archive-writer.md`, "Other clusters".
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { Catalog, History } from './catalog.ts'
import { provenBy } from './catalog.ts'
import type { ArchiveFile } from './names.ts'
import type { Timeline } from './timelines.ts'
import { isCurrent, timelinesOf } from './timelines.ts'

/** A cluster that adds no file for this long counts as gone. Its branch stays until pruned. */
const ACTIVE_MS = 86_400_000

const ADVICE = "Until its files are gone, a restore needs the option 'branch'. Give each cluster a folder of its own"

/** Whether two histories share a position beyond 0, where all begin. */
function areRelated (a: History, b: History): boolean {
  return [...a].some(([line, until]) => Math.min(until, b.get(line) ?? 0) > 0)
}

/**
 * Estimates when both histories were last active. The later one's start counts too, since an idle cluster adds no
 * files.
 */
function lastOverlap (a: Timeline, b: Timeline): number {
  return Math.max(a.firstTime, b.firstTime, Math.min(a.lastTime, b.lastTime))
}

/** Returns a problem message for `verify()` if unrelated clusters have recently written to the folder. */
export function describeSharing (catalog: Catalog, now: number): string[] {
  // A history without a snapshot probably continues another, after a missing file.
  const current = timelinesOf(catalog).filter(one => isCurrent(one) && catalog.chains(one.history).length > 0)
  const sharing = current.filter(one => current.some(other =>
    !areRelated(one.history, other.history) && now - lastOverlap(one, other) < ACTIVE_MS))
  if (sharing.length === 0) return []
  const branches = sharing.map(({ branch }) => branch).join(', ')
  return [`A second cluster has written to this archive: the branches ${branches} have nothing in common. ${ADVICE}`]
}

/** Tracks other clusters' histories in this node's archive folder. */
export class OtherClusters {
  readonly #folder: string
  /** By history id, the last position that the latest full listing accounts for. */
  #known = new Map<string, number>()
  /** The ids of current histories that are unrelated to this node's. */
  #foreign = new Set<string>()
  #branch = ''
  #activeAt = -Infinity

  constructor (folder: string) {
    this.#folder = folder
  }

  /** Null unless another cluster has lately written to the folder. */
  errorAt (now: number): Error | null {
    if (now - this.#activeAt >= ACTIVE_MS) return null
    const message = `Another cluster has written to the archive ${this.#folder}, as branch ${this.#branch}. ${ADVICE}`
    return new ReplicatorError(codes.archiveForked, message)
  }

  /** Processes a listing of recent files. Returns false if a full listing is needed to identify their cluster. */
  noteRecent (files: readonly ArchiveFile[], own: History): boolean {
    for (const file of files) {
      const point = provenBy(file)
      if (point === null || own.has(point.line)) continue
      if (point.number > (this.#known.get(point.line) ?? -1)) return false
      if (this.#foreign.has(point.line)) this.#activeAt = Math.max(this.#activeAt, file.time)
    }
    return true
  }

  /**
   * Processes a full listing. Finds no conflict until this node's history appears, since an `origin` file may still
   * arrive.
   */
  noteAll (catalog: Catalog, own: History): void {
    const timelines = timelinesOf(catalog)
    const ours = timelines.filter(({ history }) => areRelated(history, own))
    this.#known = new Map()
    this.#foreign = new Set()
    this.#activeAt = -Infinity
    if (ours.length === 0) return
    for (const timeline of timelines) {
      const isOurs = ours.some(({ history }) => areRelated(history, timeline.history))
      const isForeign = !isOurs && isCurrent(timeline)
      for (const line of timeline.history.keys()) {
        // A history replaced by a restore becomes current again if it gains a file.
        const known = isOurs || isForeign ? Infinity : timeline.newest
        this.#known.set(line, Math.max(this.#known.get(line) ?? 0, known))
        if (isForeign) this.#foreign.add(line)
      }
      const activeAt = Math.max(timeline.lastTime, ...ours.map(one => lastOverlap(one, timeline)))
      if (isForeign && activeAt > this.#activeAt) [this.#branch, this.#activeAt] = [timeline.branch, activeAt]
    }
  }
}
