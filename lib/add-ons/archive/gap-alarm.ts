import { codes, ReplicatorError } from '../../base/errors.ts'
import type { Kernel } from '../../replicator/kernel/kernel.ts'
import type { History } from './catalog.ts'
import type { Reader } from './reader.ts'
import type { ArchiveUploader } from './uploader.ts'

/** The folder has the log up to `from`, and a new snapshot begins at `to`. */
export interface Gap {
  readonly from: number
  readonly to: number
}

/** Reports each gap once, to `onError` and the log. See "A gap" in `spec/archive-writer.md`. */
export class GapAlarm {
  readonly #kernel: Kernel
  readonly #folder: string
  readonly #reader: Reader
  readonly #uploader: ArchiveUploader
  /** The start of the last reported gap, so that a retried snapshot does not report it again. */
  #reportedFrom = -1
  /** An unconfirmed gap. `since`: the end of the round that stored the snapshot after it. */
  #suspected: { readonly gap: Gap, since?: number } | null = null

  constructor (kernel: Kernel, folder: string, reader: Reader, uploader: ArchiveUploader) {
    this.#kernel = kernel
    this.#folder = folder
    this.#reader = reader
    this.#uploader = uploader
  }

  report ({ from, to }: Gap): void {
    if (from === this.#reportedFrom) return
    this.#reportedFrom = from
    const message = `The archive ${this.#folder} has a gap between positions ${from} and ${to}, because the log of ` +
      'this node does not reach back. Those moments cannot be restored; later ones can, from a new snapshot on'
    this.#kernel.log(message, { event: 'archive-gap', from, to })
    this.#uploader.notify(new ReplicatorError(codes.archiveGap, message))
  }

  /** Records a gap that other nodes may still fill. `review()` checks it later. */
  suspect (gap: Gap): void { this.#suspected ??= { gap } }

  /** Whether other nodes have had `graceMs` to fill the suspected gap. Call after each round. */
  isDue (graceMs: number): boolean {
    const now = this.#uploader.env.now()
    return this.#suspected !== null && now - (this.#suspected.since ??= now) >= graceMs
  }

  /** Reports the suspected gap if it is still open. */
  async review (history: History, ending: AbortSignal): Promise<void> {
    if (this.#suspected === null) return
    const { from, to } = this.#suspected.gap
    const chains = (await this.#uploader.withTimeout(this.#reader.catalog(), ending)).chains(history)
    this.#suspected = null
    const isClosed = chains.some(({ state, last }) => state.end.number <= from && last.end.number >= to)
    if (!isClosed) this.report({ from, to })
  }
}
