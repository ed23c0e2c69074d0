import type { Group } from '../core/model/entry.ts'
import { operationsOf } from '../wire/operations.ts'
import { Overlay } from './overlay.ts'
import { ReadTracker } from './read-tracker.ts'
import { stepOf, TransactionStep, TransactionView } from './transaction-view.ts'

type Snapshot = NonNullable<TransactionView['snapshot']>

interface SnapshotOption {
  readonly snapshot?: object | null
}

/** An option of `db.snapshot()`: the caller reads the unapplied writes by itself, so they may stay unapplied. */
export const STORE_ONLY = Symbol('store only')

/** Reads answered from an overlay yield to the event loop once per this many. */
const READS_PER_TURN = 64

/** Returns a result from an overlay, occasionally a turn later, so that polling a key cannot block the event loop. */
export type OverlayPacer = <Result>(result: Result) => Promise<Result>

/** Without `nextTurn`, no read waits. */
export function overlayPacer (nextTurn?: () => Promise<void>): OverlayPacer {
  let reads = 0
  return result => (++reads % READS_PER_TURN === 0 ? nextTurn?.().then(() => result) : null) ?? Promise.resolve(result)
}

/** An overlay that stays as it is until it is released. */
export interface HeldOverlay {
  readonly overlay: Overlay
  release (): void
}

/**
 * Writes that are committed and visible on this node, and may not be in the store yet: see `spec/protocol.md`,
 * "Deferred applies". `getSync()`, snapshots and transactions read these on top of the store.
 */
export class UnappliedWrites {
  readonly #groups: () => readonly Group[]
  readonly #pinned = new WeakMap<object, Overlay>()
  /** The cached overlay of `count` groups. Later groups extend it, unless it is held. */
  #last: { readonly first: Group, readonly overlay: Overlay, count: number, holders: number } | null = null

  constructor (groups: () => readonly Group[]) {
    this.#groups = groups
  }

  /** Returns the writes that this read must see on top of the store or its snapshot, if any. */
  overlayOf ({ snapshot }: SnapshotOption): Overlay | null {
    return snapshot == null ? this.#current() : this.#pinned.get(snapshot) ?? null
  }

  /** Attaches the current unapplied writes to a snapshot taken in this turn. */
  pin (snapshot: object): void {
    const held = this.hold()
    if (held !== null) this.#pinned.set(snapshot, held.overlay)
  }

  /** The unapplied writes as of now; null if there are none. */
  hold (): HeldOverlay | null {
    const [overlay, last] = [this.#current(), this.#last]
    if (overlay === null || last === null) return null
    last.holders++
    return { overlay, release: () => { last.holders-- } }
  }

  /** Returns a read's transaction context, or a synthetic one for a snapshot with unapplied writes; otherwise null. */
  stepOf (options: SnapshotOption): TransactionStep | null {
    if (options.snapshot == null) return null
    const overlay = this.overlayOf(options)
    return overlay === null ? stepOf(options) : stepOver(options.snapshot as Snapshot, overlay)
  }

  #current (): Overlay | null {
    const groups = this.#groups()
    const [first] = groups
    if (first === undefined) {
      this.#last = null
      return null
    }
    if (this.#last?.first !== first || (this.#last.holders > 0 && this.#last.count < groups.length)) {
      this.#last = { first, overlay: new Overlay(), count: 0, holders: 0 }
    }
    const { overlay, count } = this.#last
    for (const { entries, stamp } of groups.slice(count)) {
      for (const entry of entries) {
        for (const op of entry.kind === 'write' ? operationsOf(entry.body) : []) {
          if (op.type === 'put' && typeof op.lasts === 'number') op.deadline = (stamp?.age ?? 0) + op.lasts
          overlay.set(op)
        }
      }
    }
    this.#last.count = groups.length
    return overlay
  }
}

/** Creates a synthetic transaction context, to read `overlay` on top of a snapshot or the live store. */
export function stepOver (snapshot: Snapshot | null, overlay: Overlay): TransactionStep {
  return new TransactionStep(new TransactionView(snapshot, new ReadTracker(), overlay, 0, null), 0, null)
}
