import { compareBytes, successorOf } from '../../base/bytes.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { Kernel, RangeWatch } from '../../replicator/kernel/kernel.ts'
import { RESTORING } from '../../store/own-keys.ts'
import type { StepDraft } from './draft.ts'
import { required } from './draft.ts'
import { isSameRange } from './model/admission.ts'
import type { Base, Head } from './model/head.ts'
import { baseIdOf, decodeBase, decodeHead, FIRST_BASE } from './model/head.ts'
import { decodeRegistration, encodeRegistration } from './model/records.ts'
import type { RawSnapshot } from '../../replicator/kernel/raw-snapshot.ts'
import type { Scope } from './scope.ts'

export interface StoredHead {
  readonly bytes: Uint8Array
  readonly base: Base
  /** `head.place` may be ahead of the stored cursor, if the log in between has no relevant writes. */
  readonly head: Head
}

/** Reads an exchange's head record, and caches it until another node writes it. */
export class HeadCache {
  last: StoredHead | null = null
  readonly #kernel: Kernel
  readonly #scope: Scope
  readonly #signal: AbortSignal
  /** Detect writes that invalidate the cache. */
  #watches: RangeWatch[] | null = null
  #isCached = false

  constructor (kernel: Kernel, scope: Scope, signal: AbortSignal) {
    this.#kernel = kernel
    this.#scope = scope
    this.#signal = signal
  }

  /** Returns the head, or null if absent. Throws during a restore, or if the stored range differs. */
  async at (snapshot: RawSnapshot): Promise<StoredHead | null> {
    const isUntouched = this.#isCached && this.#watches?.every(({ isTouched }) => !isTouched) === true
    if (isUntouched && snapshot.isExact && snapshot.position === snapshot.applied) return this.last
    const { keys, name, range } = this.#scope
    const [bytes, registration, restoring] = await snapshot.getMany([keys.head, keys.registration, RESTORING])
    if (restoring !== undefined) {
      throw new ReplicatorError(codes.incomplete, 'This database is being restored: the exchange waits until that ends')
    }
    if (bytes === undefined) return null
    const stored = await this.#decode(snapshot, bytes)
    if (stored.head.wiping === 'purge') return stored
    const known = decodeRegistration(required(registration))
    if (known.name === name && isSameRange(known.range, range)) return stored
    const remedy = 'call purge() on it first, or use another name'
    throw mismatchError(`This database has the exchange ${JSON.stringify(known.name)} with another range: ${remedy}`)
  }

  /** Returns the encoded head; empty if absent. */
  async bytesAt (snapshot: RawSnapshot): Promise<Uint8Array> {
    return (await snapshot.getMany([this.#scope.keys.head]))[0] ?? new Uint8Array(0)
  }

  /** Caches a step's resulting head, or null if deleted. `isNewest` means that nothing else was applied since. */
  keep (stored: StoredHead | null, isNewest: boolean): void {
    this.last = stored
    this.#isCached = isNewest && stored !== null && !this.#signal.aborted
    if (!this.#isCached) return
    this.#watches ??= [this.#scope.keys.head, RESTORING]
      .map(key => this.#kernel.watch([key, successorOf(key)], this.#signal))
    for (const watch of this.#watches) watch.reset()
  }

  async #decode (snapshot: RawSnapshot, bytes: Uint8Array): Promise<StoredHead> {
    const known = this.last
    if (known !== null && compareBytes(known.bytes, bytes) === 0) return known
    const id = baseIdOf(bytes)
    const base = [FIRST_BASE, known?.base].find(base => base?.id === id) ??
      decodeBase(required((await snapshot.getMany([this.#scope.keys.base]))[0]))
    return { bytes, base, head: decodeHead(bytes, base) }
  }
}

/**
 * Registers the exchange's range. Refuses overlaps, because each exchange would skip the other's imports, and lose
 * them.
 */
export async function register (draft: StepDraft): Promise<void> {
  const { snapshot, scope: { keys, name, range } } = draft
  for (let from = keys.registry[0], isEnd = false; !isEnd;) {
    const found = await snapshot.entries([from, keys.registry[1]], Infinity)
    for (const [key, bytes] of found.entries) {
      const other = decodeRegistration(bytes)
      from = successorOf(key)
      const isApart = compareBytes(other.range[0], range[1]) >= 0 || compareBytes(range[0], other.range[1]) >= 0
      if (other.name === name ? isSameRange(other.range, range) : isApart) continue
      const names = `${JSON.stringify(name)} conflicts with the stored range of ${JSON.stringify(other.name)}`
      throw mismatchError(`The range of the exchange ${names}: call purge() on the one that is not used any more`)
    }
    isEnd = found.isEnd
  }
  draft.ranges.push(keys.registry)
  draft.store(keys.registration, encodeRegistration({ name, range }))
}

function mismatchError (message: string): ReplicatorError {
  return new ReplicatorError(codes.exchangeMismatch, message)
}
