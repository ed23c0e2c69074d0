import { skipWhile } from '../../base/binary-search.ts'
import { assert } from '../../base/errors.ts'
import type { Entry, Group, EntryId } from '../model/entry.ts'
import { emptyLog, groupBytes, lastPosition } from '../model/entry.ts'
import type { LogOutline } from '../model/messages.ts'

/** The in-memory log: the unapplied groups, and the epoch boundaries of the whole log. */
export class LogTail {
  /** Groups with entries after `base`, in order. */
  #groups: Group[] = []
  /** Groups before this index are dropped already (the array is compacted now and then). */
  #head = 0
  /** The last position of each epoch, oldest first. */
  #runs: EntryId[]
  #base: number
  #bytes = 0

  /** `runs` lists the last entry of each epoch, and must end at `base`. */
  constructor (base: number, runs: readonly EntryId[]) {
    this.#base = base
    this.#runs = [...runs]
    assert(this.end.position === base, 'the outline ends at the base')
  }

  /** Everything up to here is dropped from memory. */
  get base (): number {
    return this.#base
  }

  get end (): EntryId {
    return this.#runs[this.#runs.length - 1] ?? emptyLog
  }

  get bytes (): number {
    return this.#bytes
  }

  /** Whether `position` is the base, or the end of a group in memory. */
  isBoundary (position: number): boolean {
    if (position === this.#base) return true
    const group = this.#groups[this.#indexAfter(position - 1)]
    return group !== undefined && lastPosition(group) === position
  }

  append (group: Group): void {
    const end = this.end
    assert(group.entries.length > 0, 'a group is not empty')
    assert(group.first === end.position + 1, 'a group follows the end of the log')
    assert(group.epoch >= end.epoch, 'epochs never go back in a log')

    this.#groups.push(group)
    this.#bytes += groupBytes(group)
    const name = { position: lastPosition(group), epoch: group.epoch }
    if (end.epoch === group.epoch && this.#runs.length > 0) this.#runs[this.#runs.length - 1] = name
    else this.#runs.push(name)
  }

  /** The groups in memory after `position`, oldest first, until `take` returns false. */
  visit (position: number, take: (group: Group) => boolean): void {
    for (let i = this.#indexAfter(position); i < this.#groups.length; i++) {
      if (!take(this.#groups[i] as Group)) return
    }
  }

  after (position: number): Group[] {
    return this.#groups.slice(this.#indexAfter(position))
  }

  /** The entry at `position`; undefined if it is not in memory. */
  entryAt (position: number): Entry | undefined {
    const group = this.#groups[this.#indexAfter(position - 1)]
    return group?.entries[position - group.first]
  }

  /** Forgets groups up to `position`, a group's end. */
  drop (position: number): void {
    while (this.#head < this.#groups.length) {
      const group = this.#groups[this.#head] as Group
      if (lastPosition(group) > position) break
      this.#bytes -= groupBytes(group)
      this.#head++
    }
    this.#base = Math.max(this.#base, position)

    // Compact once half of the array is dropped. Shifting per group would take linear time, and waiting for an empty
    // array would leak under steady load.
    if (2 * this.#head >= this.#groups.length) {
      this.#groups = this.#groups.slice(this.#head)
      this.#head = 0
    }
  }

  /** Empties the log, which continues after the given entry. */
  reset (name: EntryId): void {
    this.#groups = []
    this.#head = 0
    this.#bytes = 0
    this.#base = name.position
    this.#runs = name.position === 0 ? [] : [name]
  }

  /** Removes what is after `position`, a group's end, and returns it. */
  cut (position: number): Group[] {
    assert(position >= this.#base, 'nothing that is applied is cut')
    const index = this.#indexAfter(position)
    const removed = this.#groups.splice(index)
    for (const group of removed) this.#bytes -= groupBytes(group)

    while (this.#runs.length > 0) {
      const previous = this.#runs[this.#runs.length - 2] ?? emptyLog
      if (this.end.position <= position) break
      if (previous.position >= position) this.#runs.pop()
      else {
        this.#runs[this.#runs.length - 1] = { position, epoch: this.end.epoch }
        break
      }
    }
    return removed
  }

  /** The epoch boundaries after `committed`. All are needed: with fewer, aligning could cut entries that must stay. */
  outline (committed: number): LogOutline {
    return { base: committed, runs: this.#runs.filter(run => run.position > committed) }
  }

  /** The id of the entry at `position`, which must not precede the truncation point. */
  nameAt (position: number): EntryId {
    // The empty log has no epoch, whatever follows it.
    if (position === 0) return emptyLog
    return { position, epoch: this.#runs.find(run => run.position >= position)?.epoch ?? 0 }
  }

  /** Whether the log contains this entry. Not valid before the truncation point. */
  has ({ position, epoch }: EntryId): boolean {
    return position <= this.end.position && this.nameAt(position).epoch === epoch
  }

  /** Whether this group, as read from the disk a while ago, is still part of the log. */
  holds (group: Group): boolean {
    return this.has({ position: lastPosition(group), epoch: group.epoch })
  }

  /** Forgets the epochs that end before `position`. */
  truncate (position: number): void {
    this.#runs = this.#runs.filter(run => run.position >= position)
  }

  /**
   * The last position that both logs share. Committed entries are assumed to match; the peer verifies that by comparing
   * the epoch there.
   */
  common (other: LogOutline): number {
    for (let i = other.runs.length - 1; i >= 0; i--) {
      const theirs = other.runs[i] as EntryId
      const ours = this.#runs.find(run => run.epoch === theirs.epoch)
      if (ours !== undefined) {
        return Math.min(this.end.position, Math.max(other.base, Math.min(theirs.position, ours.position)))
      }
    }
    return Math.min(this.end.position, other.base)
  }

  // The groups in memory are consecutive, so a binary search finds the first that ends after a position.
  #indexAfter (position: number): number {
    return skipWhile(this.#head, this.#groups.length, i => lastPosition(this.#groups[i] as Group) <= position)
  }
}
