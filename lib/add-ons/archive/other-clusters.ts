// Notices that several clusters write to one folder. See `spec/archive-writer.md`, "Other clusters".
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { Catalog, History } from './catalog.ts'
import { provenBy } from './catalog.ts'
import type { ArchiveFile } from './names.ts'
import type { Timeline } from './timelines.ts'
import { isCurrent, timelinesOf } from './timelines.ts'

/** A cluster that has added no file for so long counts as gone. Its branch stays until it is pruned. */
const ACTIVE_MS = 86_400_000

const ADVICE = "Until its files are gone, a restore needs the option 'branch'. Give each cluster a folder of its own"

/** Every history begins `nowhere`, at position 0. */
function areRelated (a: History, b: History): boolean {
  return [...a].some(([line, until]) => Math.min(until, b.get(line) ?? 0) > 0)
}

/** When the later of two histories began, or when both had last written. An idle cluster adds no files. */
function lastOverlap (a: Timeline, b: Timeline): number {
  return Math.max(a.firstTime, b.firstTime, Math.min(a.lastTime, b.lastTime))
}

/** For `verify()`: a sentence if clusters without a common past have lately written to the folder, else nothing. */
export function describeSharing (catalog: Catalog, now: number): string[] {
  // A history without a snapshot is rather the rest of another, behind a missing file.
  const current = timelinesOf(catalog).filter(one => isCurrent(one) && catalog.chains(one.history).length > 0)
  const sharing = current.filter(one => current.some(other =>
    !areRelated(one.history, other.history) && now - lastOverlap(one, other) < ACTIVE_MS))
  if (sharing.length === 0) return []
  const branches = sharing.map(({ branch }) => branch).join(', ')
  return [`A second cluster has written to this archive: the branches ${branches} have nothing in common. ${ADVICE}`]
}

/** What one node knows of the histories in its folder that are not its own. */
export class OtherClusters {
  readonly #folder: string
  /** By line, the position up to which files were accounted for by the last full listing. */
  #known = new Map<string, number>()
  /** The lines of current histories that have nothing in common with this node's. */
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

  /** Takes a listing of the newest files. Returns false if only a full one can tell whose they are. */
  noteRecent (files: readonly ArchiveFile[], own: History): boolean {
    for (const file of files) {
      const point = provenBy(file)
      if (point === null || own.has(point.line)) continue
      if (point.number > (this.#known.get(point.line) ?? -1)) return false
      if (this.#foreign.has(point.line)) this.#activeAt = Math.max(this.#activeAt, file.time)
    }
    return true
  }

  /** Takes a full listing. Until the folder has this node's own history, an `origin` file may be still to come. */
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
        // A history that a restore has replaced is current again with its next file.
        const known = isOurs || isForeign ? Infinity : timeline.newest
        this.#known.set(line, Math.max(this.#known.get(line) ?? 0, known))
        if (isForeign) this.#foreign.add(line)
      }
      const activeAt = Math.max(timeline.lastTime, ...ours.map(one => lastOverlap(one, timeline)))
      if (isForeign && activeAt > this.#activeAt) [this.#branch, this.#activeAt] = [timeline.branch, activeAt]
    }
  }
}
