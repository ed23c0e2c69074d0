import type { Group } from '../core/model/entry.ts'
import { operationsOf } from '../wire/operations.ts'
import type { Gate } from './gate.ts'
import { Overlay } from './overlay.ts'
import { ReadTracker } from './read-tracker.ts'
import { stepOf, TransactionStep, TransactionView } from './transaction-view.ts'

type Snapshot = NonNullable<TransactionView['snapshot']>

interface SnapshotOption {
  readonly snapshot?: object | null
}

/**
 * Writes that are committed and visible on this node, and may not be in the store yet: see `spec/protocol.md`,
 * "Deferred applies". Reads that can wait do so. `getSync()` and snapshots cannot, and read these on top of the store.
 */
export class Unapplied {
  readonly #gate: Pick<Gate, 'unapplied'>
  readonly #pinned = new WeakMap<object, Overlay>()
  #last: { readonly first: Group, readonly count: number, readonly overlay: Overlay } | null = null

  constructor (gate: Pick<Gate, 'unapplied'>) {
    this.#gate = gate
  }

  /** What a read with these options has to see on top of the store, or of its snapshot; null if nothing. */
  overlayOf ({ snapshot }: SnapshotOption): Overlay | null {
    return snapshot == null ? this.#current() : this.#pinned.get(snapshot) ?? null
  }

  /** This snapshot of the store was taken in this turn. */
  pin (snapshot: object): void {
    const overlay = this.#current()
    if (overlay !== null) this.#pinned.set(snapshot, overlay)
  }

  /**
   * The step of the transaction that a read belongs to. A snapshot with an overlay is read like a transaction that has
   * written it. Null for all other reads.
   */
  stepOf (options: SnapshotOption): TransactionStep | null {
    if (options.snapshot == null) return null
    const overlay = this.overlayOf(options)
    if (overlay === null) return stepOf(options)
    const view = new TransactionView(options.snapshot as Snapshot, new ReadTracker(), overlay, 0, null)
    return new TransactionStep(view, 0, null)
  }

  #current (): Overlay | null {
    const groups = this.#gate.unapplied()
    const [first] = groups
    if (first === undefined) this.#last = null
    else if (this.#last?.first !== first || this.#last.count !== groups.length) {
      this.#last = { first, count: groups.length, overlay: overlayOf(groups) }
    }
    return this.#last?.overlay ?? null
  }
}

function overlayOf (groups: readonly Group[]): Overlay {
  const overlay = new Overlay()
  for (const entry of groups.flatMap(({ entries }) => entries)) {
    if (entry.kind === 'write') for (const operation of operationsOf(entry.body)) overlay.set(operation)
  }
  return overlay
}
