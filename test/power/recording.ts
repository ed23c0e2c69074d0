/** Puts the writes and flushes of all disks into one order with the guest's reports, which are lines that begin with `@`. */
import type { Write } from './disks.ts'
import type { Heads } from './model.ts'
import type { Step } from './scenarios.ts'

export type Event =
  | { readonly type: 'write', readonly write: Write }
  /** A flush has ended. It covers the writes of its disk before the index `began`. */
  | { readonly type: 'flush', readonly disk: number, readonly began: number }
  | { readonly type: 'step', readonly step: Step }
  | { readonly type: 'ack', readonly writer: number, readonly batch: number }
  /** The archive has flushed these batches. */
  | { readonly type: 'archived', readonly heads: Heads }
  /** The archive has reported a gap after this position. */
  | { readonly type: 'gap', readonly from: number }
  /** `adopt` has printed this id. */
  | { readonly type: 'adopted', readonly cluster: string }
  /** The power is cut here in every run, and all unflushed writes are lost. */
  | { readonly type: 'cut' }

/** A flush takes this long, so that a premature acknowledgement can overtake it. */
const FLUSH_MS = 3

export class Recorder {
  #events: Event[] | null = null

  async record (action: () => Promise<void>): Promise<Event[]> {
    const events: Event[] = this.#events = []
    await action().finally(() => { this.#events = null })
    return events
  }

  onWrite (write: Write): void {
    this.#events?.push({ type: 'write', write })
  }

  onFlush (disk: number, done: () => void): void {
    const events = this.#events
    if (events === null) return done()
    const began = events.length
    setTimeout(() => {
      events.push({ type: 'flush', disk, began })
      done()
    }, FLUSH_MS)
  }

  onLine (line: string): void {
    const [word, first = '', second] = line.split(' ')
    if (word === '@step') this.#events?.push({ type: 'step', step: first as Step })
    if (word === '@ack') this.#events?.push({ type: 'ack', writer: Number(first), batch: Number(second) })
    if (word === '@archived') this.#events?.push({ type: 'archived', heads: JSON.parse(first) as Heads })
    if (word === '@gap') this.#events?.push({ type: 'gap', from: Number(first) })
    if (word === '@adopted') this.#events?.push({ type: 'adopted', cluster: JSON.parse(first).cluster })
    if (word === '@cut') this.#events?.push({ type: 'cut' })
  }
}
