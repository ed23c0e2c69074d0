import type { Group } from '../core/model/entry.ts'
import { operationsOf } from '../wire/operations.ts'
import type { StoreGate } from './gate.ts'
import { Overlay } from './overlay.ts'
import { ReadTracker } from './read-tracker.ts'
import { stepOf, TransactionStep, TransactionView } from './transaction-view.ts'

type Snapshot = NonNullable<TransactionView['snapshot']>

interface SnapshotOption {
  readonly snapshot?: object | null
}

/**
 * Writes that are committed and visible on this node, and may not be in the store yet: see `spec/protocol.md`,
 * "Deferred applies". `getSync()` and snapshots cannot wait for an apply, and read these on top of the store.
 */
export class Unapplied {
  readonly #gate: Pick<StoreGate, 'unapplied' | 'onSnapshot'>
  readonly #pinned = new WeakMap<object, Overlay>()
  /** The overlay of `count` groups. It grows with later ones, unless a snapshot shares it. */
  #last: { readonly first: Group, readonly overlay: Overlay, count: number, isPinned: boolean } | null = null

  constructor (gate: Pick<StoreGate, 'unapplied' | 'onSnapshot'>) {
    this.#gate = gate
  }

  /** What a read with these options has to see on top of the store, or of its snapshot; null if nothing. */
  overlayOf ({ snapshot }: SnapshotOption): Overlay | null {
    return snapshot == null ? this.#current() : this.#pinned.get(snapshot) ?? null
  }

  /** This snapshot of the store was taken in this turn. */
  pin (snapshot: object): void {
    const overlay = this.#current()
    if (overlay !== null && this.#last !== null) {
      this.#pinned.set(snapshot, overlay)
      this.#last.isPinned = true
    }
    this.#gate.onSnapshot()
  }

  /**
   * The step of the transaction that a read belongs to. A snapshot with an overlay is read like a transaction that has
   * written it. Null for all other reads.
   */
  stepOf (options: SnapshotOption): TransactionStep | null {
    if (options.snapshot == null) return null
    const overlay = this.overlayOf(options)
    return overlay === null ? stepOf(options) : stepOver(options.snapshot as Snapshot, overlay)
  }

  #current (): Overlay | null {
    const groups = this.#gate.unapplied()
    const [first] = groups
    if (first === undefined) {
      this.#last = null
      return null
    }
    if (this.#last?.first !== first || (this.#last.isPinned && this.#last.count < groups.length)) {
      this.#last = { first, overlay: new Overlay(), count: 0, isPinned: false }
    }
    const { overlay, count } = this.#last
    for (const entry of groups.slice(count).flatMap(({ entries }) => entries)) {
      if (entry.kind === 'write') for (const operation of operationsOf(entry.body)) overlay.set(operation)
    }
    this.#last.count = groups.length
    return overlay
  }
}

/** Reads an overlay on top of a snapshot, or of the store as it is, like a transaction that has written it. */
export function stepOver (snapshot: Snapshot | null, overlay: Overlay): TransactionStep {
  return new TransactionStep(new TransactionView(snapshot, new ReadTracker(), overlay, 0, null), 0, null)
}
