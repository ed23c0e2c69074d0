import type { Group } from '../core/model/entry.ts'
import { groupBytes, lastPosition } from '../core/model/entry.ts'

/** The log does not reach back so far, or goes on elsewhere. */
export class GapError extends Error {}

interface Chunk {
  readonly first: number
  /** The same as `first` until the chunk is read. */
  last: number
  readonly groups: Promise<Group[]>
}

const CHUNK_BYTES = 2 ** 20
const CHUNKS = 8

/** Reads the log for all feeds: the newest groups from memory, and older ones once for all feeds. */
export class LogReader {
  readonly #read: (first: number, bytesMax: number) => Promise<Group[]>
  readonly #recentBytesMax: number
  #recent: Group[] = []
  #recentBytes = 0
  #chunks: Chunk[] = []

  /** `read`: from the log on disk, beginning with the group that starts at or after `first`. */
  constructor (read: (first: number, bytesMax: number) => Promise<Group[]>, recentBytesMax: number) {
    this.#read = read
    this.#recentBytesMax = recentBytesMax
  }

  take (groups: readonly Group[]): void {
    for (const group of groups) {
      this.#recentBytes += groupBytes(group)
      this.#recent.push(group)
    }
    let old = 0
    while (this.#recentBytes > this.#recentBytesMax && old < this.#recent.length - 1) {
      this.#recentBytes -= groupBytes(this.#recent[old++] as Group)
    }
    if (old > 0) this.#recent.splice(0, old)
  }

  reset (): void {
    this.#recent = []
    this.#recentBytes = 0
    this.#chunks = []
  }

  /** The group that begins at this position, which is applied. Rejects with a GapError if it is not there any more. */
  async group (first: number): Promise<Group> {
    const group = find(this.#recent, first) ?? find(await this.#chunk(first), first)
    if (group === undefined) throw new GapError()
    return group
  }

  async #chunk (first: number): Promise<Group[]> {
    const known = this.#chunks.find(chunk => chunk.first <= first && first <= chunk.last)
    if (known !== undefined) return await known.groups
    const chunk: Chunk = { first, last: first, groups: this.#read(first, CHUNK_BYTES) }
    this.#chunks = [...this.#chunks.slice(1 - CHUNKS), chunk]
    try {
      const groups = await chunk.groups
      const last = groups[groups.length - 1]
      if (last !== undefined) chunk.last = lastPosition(last)
      return groups
    } catch (error) {
      this.#chunks = this.#chunks.filter(other => other !== chunk)
      throw error
    }
  }
}

function find (groups: readonly Group[], first: number): Group | undefined {
  let low = 0
  let high = groups.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((groups[middle] as Group).first < first) low = middle + 1
    else high = middle
  }
  return groups[low]?.first === first ? groups[low] : undefined
}
