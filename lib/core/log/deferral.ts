import type { ApplyScheduler } from './apply-scheduler.ts'
import type { Group } from '../model/entry.ts'
import { lastPosition } from '../model/entry.ts'
import type { Log } from './log.ts'

/** Deferral stops when the in-memory log reaches this multiple of `bytesMax`. The margin covers a running apply. */
const VISIBLE_FACTOR = 4

const noGroups: readonly Group[] = []

/**
 * Defers applies. Committed writes become *visible* at once, and are applied later, many in one batch, unless something
 * on this node needs them in the store. See `spec/protocol.md`, "Deferred applies".
 */
export class Deferral {
  /** Entries up to this position are needed in the store, and are not deferred. */
  demanded = 0
  readonly #log: Log
  readonly #applyScheduler: ApplyScheduler
  readonly #bytesMax: number
  /** The position that was visible at the last tick. Entries up to it are not deferred any longer. */
  #due = 0

  constructor ({ log, applyScheduler }: { log: Log, applyScheduler: ApplyScheduler }, bytesMax: number) {
    this.#log = log
    this.#applyScheduler = applyScheduler
    this.#bytesMax = bytesMax
  }

  /** Whether more entries may become visible before they are applied. */
  get isOpen (): boolean {
    return this.demanded <= this.#applyScheduler.applied && this.#log.tail.bytes < VISIBLE_FACTOR * this.#bytesMax
  }

  /** The groups that reads must overlay on the store. Correct whether or not a running apply has finished. */
  get unapplied (): readonly Group[] {
    const { visible, applied, at } = this.#applyScheduler
    if (visible === applied) return noGroups
    return this.#log.tail.after(applied).filter(group => lastPosition(group) <= Math.max(visible, at))
  }

  onTick (): void { this.#due = this.#applyScheduler.visible }

  /**
   * Makes groups visible up to `through`, and passes them to `take`. Stops at a group with entries other than writes
   * and skips.
   */
  reveal (through: number, take: (group: Group) => void): void {
    this.#log.tail.visit(this.#applyScheduler.visible, group => {
      const isPlain = group.entries.every(({ kind }) => kind === 'write' || kind === 'skip')
      if (!isPlain || lastPosition(group) > through) return false
      this.#applyScheduler.reveal(lastPosition(group))
      take(group)
      return true
    })
  }

  /** Whether the next apply, up to `through`, can wait. */
  defers (through: number): boolean {
    const { visible, applied } = this.#applyScheduler
    return visible >= through && applied >= this.#due && this.#log.tail.bytes < this.#bytesMax
  }
}
