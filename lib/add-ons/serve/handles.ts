import { codes, ReplicatorError } from '../../base/errors.ts'
import { fixedLimits } from '../../config/limits.ts'
import { WireError } from '../../wire/bytes.ts'

/** What a node holds for a client between two calls: a snapshot, an iterator, a feed or a transaction. */
export interface Handle {
  /** A call waits on it, so it is not idle. */
  readonly isBusy?: boolean
  close (): Promise<unknown>
}

/** The handles of one connection, by the numbers that the client gives them. */
export class Handles {
  readonly #open = new Map<number, { readonly handle: Handle, usedAt: number }>()
  readonly #now: () => number
  readonly #onError: (error: Error) => void
  #isEnded = false

  constructor (now: () => number, onError: (error: Error) => void) {
    this.#now = now
    this.#onError = onError
  }

  get size (): number { return this.#open.size }

  /** Calls `open` only if there is room. */
  add<Kind extends Handle> (id: number, open: () => Kind): Kind {
    if (this.#isEnded) throw lostError()
    if (id === 0 || this.#open.has(id)) throw new WireError('a handle is in use')
    const max = fixedLimits.clientHandles.value
    if (this.#open.size >= max) {
      const message = `This client has ${max} open iterators, snapshots, feeds and transactions: close some`
      throw new ReplicatorError(codes.queueFull, message, { outcome: 'aborted' })
    }
    const handle = open()
    this.#open.set(id, { handle, usedAt: this.#now() })
    return handle
  }

  /** Throws LEVEL_SNAPSHOT_LOST unless the handle is open, and of one of these kinds. */
  get<Kinds extends Array<new (...args: any[]) => Handle>> (id: number, ...kinds: Kinds): InstanceType<Kinds[number]> {
    const entry = this.#open.get(id)
    if (entry === undefined || !kinds.some(kind => entry.handle instanceof kind)) throw lostError()
    entry.usedAt = this.#now()
    return entry.handle as InstanceType<Kinds[number]>
  }

  close (id: number): void {
    this.#open.get(id)?.handle.close().catch(this.#onError)
    this.#open.delete(id)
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
}

function lostError (): ReplicatorError {
  const message = 'The node no longer holds this iterator or snapshot: it was unused for too long'
  return new ReplicatorError(codes.snapshotLost, message, { outcome: 'aborted' })
}
