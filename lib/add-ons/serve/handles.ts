import { codes, ReplicatorError } from '../../base/errors.ts'
import { fixedLimits } from '../../config/limits.ts'
import { WireError } from '../../wire/bytes.ts'

/** A snapshot, iterator, feed or transaction that a node holds for a client between calls. */
export interface HeldResource {
  /** Whether a call is waiting on the resource, which prevents its idle timeout. */
  readonly isBusy?: boolean
  /** Whether an iterator has sent its last entry, so only a seek still needs it. */
  readonly isFinished?: boolean
  readonly heldBytes?: number
  /** Frees data that can be read again. `heldBytes` drops synchronously. */
  suspend? (): Promise<void>
  close (): Promise<unknown>
}

/** Feeds have limits of their own, so that the streams of `live()` leave room for all other calls. */
export type Pool = 'feeds' | 'states'

const pools = {
  feeds: { max: fixedLimits.clientFeeds.value, handleBytes: 12 * 1024, what: 'feeds' },
  states: {
    max: fixedLimits.clientHandles.value, handleBytes: 16 * 1024, what: 'iterators, snapshots and transactions'
  }
}

/** Limits the memory of the handles of all clients. */
export interface HandleOwner {
  /** The estimated bytes of all handles. */
  readonly heldBytes: Record<Pool, number>
  /** A function for each handle that can be suspended, the least recently used first. */
  readonly suspenders: Set<() => void>
  /**
   * Suspends handles until `bytes` more fit. If that is not enough, closes those of the largest client of the secret
   * that holds most, its finished iterators first. Returns false instead of closing any other handle of `spared`.
   */
  makeRoom (pool: Pool, bytes: number, spared: Handles | null): boolean
}

interface Entry {
  readonly handle: HeldResource
  readonly pool: Pool
  /** The handle's memory without any buffered data. */
  readonly baseBytes: number
  readonly suspend: () => void
  bytes: number
  usedAt: number
}

/** The handles of one connection, by the numbers that the client gives them. */
export class Handles {
  readonly counts = { feeds: 0, states: 0 }
  readonly bytes = { feeds: 0, states: 0 }
  readonly #open = new Map<number, Entry>()
  /**
   * The ids of iterators that have reached their end, oldest first, which may be closed to make room. Check
   * `isFinished` again before closing one, because the client may have resumed reading it.
   */
  readonly #finished = new Set<number>()
  readonly #owner: HandleOwner
  readonly #now: () => number
  readonly #onError: (error: Error) => void
  #isEnded = false

  constructor (owner: HandleOwner, now: () => number, onError: (error: Error) => void) {
    this.#owner = owner
    this.#now = now
    this.#onError = onError
  }

  get size (): number { return this.#open.size }

  /** Calls `open` only if there is room. `argumentBytes` is the memory of the arguments that the handle retains. */
  add<Kind extends HeldResource> (id: number, open: () => Kind, pool: Pool = 'states', argumentBytes = 0): Kind {
    if (this.#isEnded) throw lostError()
    if (id === 0 || this.#open.has(id)) throw new WireError('a handle is in use')
    const { max, handleBytes, what } = pools[pool]
    const baseBytes = handleBytes + argumentBytes
    if (this.counts[pool] >= max) this.closeFinished(pool)
    if (this.counts[pool] >= max || !this.#owner.makeRoom(pool, baseBytes, this)) {
      const message = `This client has ${this.counts[pool]} open ${what}, and the node has no room for more: close some`
      throw new ReplicatorError(codes.queueFull, message, { outcome: 'aborted' })
    }
    const handle = open()
    const suspend = (): void => { this.#suspend(entry) }
    const entry = { handle, pool, baseBytes, suspend, bytes: 0, usedAt: this.#now() }
    this.#open.set(id, entry)
    this.counts[pool]++
    this.#resize(entry, baseBytes)
    return handle
  }

  /** Throws LEVEL_SNAPSHOT_LOST unless the handle is open, and of one of these kinds. */
  get<Kinds extends Array<new (...args: any[]) => HeldResource>> (
    id: number, ...kinds: Kinds
  ): InstanceType<Kinds[number]> {
    const entry = this.#open.get(id)
    if (entry === undefined || !kinds.some(kind => entry.handle instanceof kind)) throw lostError()
    entry.usedAt = this.#now()
    return entry.handle as InstanceType<Kinds[number]>
  }

  /** Sets the handle's buffered bytes, which may evict a handle of any client. */
  hold (id: number, bytes: number): void {
    const entry = this.#open.get(id)
    if (entry === undefined) return
    this.#resize(entry, entry.baseBytes + bytes)
    this.#finished.delete(id)
    if (entry.handle.isFinished === true) this.#finished.add(id)
    if (entry.handle.suspend !== undefined) this.#owner.suspenders.add(entry.suspend)
    this.#owner.makeRoom(entry.pool, 0, null)
  }

  /** Like `hold()`, but adds to the current amount. */
  holdMore (id: number, bytes: number): void {
    const entry = this.#open.get(id)
    if (entry !== undefined) this.hold(id, entry.bytes - entry.baseBytes + bytes)
  }

  close (id: number): void {
    const entry = this.#open.get(id)
    if (entry === undefined) return
    this.#open.delete(id)
    this.#finished.delete(id)
    this.counts[entry.pool]--
    this.#resize(entry, 0)
    entry.handle.close().catch(this.#onError)
  }

  /** Closes the iterator that has been finished for longest. Returns false if the pool has none. */
  closeFinished (pool: Pool): boolean {
    for (const id of pool === 'states' ? this.#finished : []) {
      if (this.#open.get(id)?.handle.isFinished !== true) continue
      this.close(id)
      return true
    }
    return false
  }

  closeLargest (pool: Pool): void {
    let [largest, bytes] = [0, 0]
    for (const [id, entry] of this.#open) {
      if (entry.pool === pool && entry.bytes > bytes) [largest, bytes] = [id, entry.bytes]
    }
    this.close(largest)
  }

  closeUnusedSince (time: number): void {
    for (const [id, entry] of this.#open) {
      if (entry.handle.isBusy === true) entry.usedAt = this.#now()
      else if (entry.usedAt < time) this.close(id)
    }
  }

  end (): void {
    this.#isEnded = true
    for (const id of this.#open.keys()) this.close(id)
  }

  #suspend (entry: Entry): void {
    entry.handle.suspend?.().catch(this.#onError)
    this.#resize(entry, entry.baseBytes + (entry.handle.heldBytes ?? 0))
  }

  #resize (entry: Entry, bytes: number): void {
    this.#owner.suspenders.delete(entry.suspend)
    this.bytes[entry.pool] += bytes - entry.bytes
    this.#owner.heldBytes[entry.pool] += bytes - entry.bytes
    entry.bytes = bytes
  }
}

export function lostError (): ReplicatorError {
  const message = 'The node has closed this iterator or snapshot, which was idle for too long, took too much ' +
    'memory, or had reached its end when the node needed room: open a new one'
  return new ReplicatorError(codes.snapshotLost, message, { outcome: 'aborted' })
}
