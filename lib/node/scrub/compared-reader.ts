import type { MemberId } from '../../core/model/entry.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { replicatedRanges } from '../../store/keys.ts'
import { compareBytes } from '../../wire/bytes.ts'
import type { DataEntry } from '../../wire/scrub-messages.ts'
import type { RangeComparison } from './comparer.ts'
import { STEP_BYTES } from './comparer.ts'
import type { PassOptions, PassResult } from './passes.ts'
import { PassPeers } from './passes.ts'

/** Entries on which the members agree. */
export interface ComparedEntries {
  readonly entries: readonly DataEntry[]
  /** Where the entries after them begin; null if there are none. */
  readonly next: Uint8Array | null
  /** They have writes up to here, which are committed but may not be applied yet. */
  readonly position: number
}

export type ConfirmOptions = Pick<PassOptions, 'ranges' | 'peers' | 'oneStepBytes' | 'onCounted'>

/** A pass that its caller drives step by step, and that returns the compared entries, so none is read again. */
export class ComparedReader {
  readonly #self: MemberId
  readonly #confirm: (options: ConfirmOptions) => Promise<PassResult | null>
  readonly #peers = new PassPeers()
  #isAlone = false

  /** `confirm` runs a pass. It resolves with null without other holders, and rejects if the data may be wrong. */
  constructor (self: MemberId, confirm: (options: ConfirmOptions) => Promise<PassResult | null>) {
    this.#self = self
    this.#confirm = confirm
  }

  /** About `bytes` of the first entries of a range, without expiry records. Null once nobody else takes part. */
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
      // The entries of a step that has outvoted this node are those from before the repair.
      else if (!pass.tally.damaged.has(this.#self)) return steps[0]
    }
    return null
  }
}
