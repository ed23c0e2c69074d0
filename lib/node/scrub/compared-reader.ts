import { compareBytes } from '../../base/bytes.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { replicatedRanges } from '../../store/keys.ts'
import type { DataEntry } from '../../wire/scrub-messages.ts'
import type { RangeComparison } from './comparer.ts'
import { STEP_BYTES } from './comparer.ts'
import type { PassOptions, PassResult } from './passes.ts'
import { PassPeers } from './passes.ts'

/** Entries on which the members agree. */
export interface ComparedEntries {
  readonly entries: readonly DataEntry[]
  /** The key at which to continue; null at the end of the range. */
  readonly next: Uint8Array | null
  /** The committed position that the entries reflect. It may not be applied yet. */
  readonly position: number
}

export type ConfirmOptions = Pick<PassOptions, 'ranges' | 'peers' | 'oneStepBytes' | 'onCounted'>

/** Compares a range with peers piece by piece, and returns the entries so that the caller need not reread them. */
export class ComparedReader {
  readonly #self: MemberId
  readonly #confirm: (options: ConfirmOptions) => Promise<PassResult | null>
  readonly #peers = new PassPeers()
  #isAlone = false

  /**
   * `confirm` runs a comparison. It returns null if no other member holds data, and rejects if the data may be wrong.
   */
  constructor (self: MemberId, confirm: (options: ConfirmOptions) => Promise<PassResult | null>) {
    this.#self = self
    this.#confirm = confirm
  }

  /** Reads about `bytes` from the start of a range, without expiry records. Returns null once no peer participates. */
  async read ([from, to]: KeyRange, bytes: number): Promise<ComparedEntries | null> {
    let read: ComparedEntries = { entries: [], next: null, position: 0 }
    for (const { gte, lt } of replicatedRanges(from, to)) {
      const step = await this.#step([gte, lt], Math.min(bytes, STEP_BYTES))
      if (step === null) return null
      const next = compareBytes(step.end, lt) < 0 ? step.end : null
      read = { entries: read.entries.concat(step.entries), next, position: step.position }
      if (next !== null) break
    }
    return read
  }

  async #step (range: KeyRange, oneStepBytes: number): Promise<RangeComparison | null> {
    while (!this.#isAlone) {
      const steps: RangeComparison[] = []
      const onCounted = (_: Uint8Array, step: RangeComparison): void => { steps.push(step) }
      const pass = await this.#confirm({ ranges: [range], peers: this.#peers, oneStepBytes, onCounted })
      if (pass === null || steps[0] === undefined) this.#isAlone = true
      // If this node was outvoted, the entries predate the repair, so read again.
      else if (!pass.tally.damaged.has(this.#self)) return steps[0]
    }
    return null
  }
}
