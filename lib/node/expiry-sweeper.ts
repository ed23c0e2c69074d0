import type { Core } from '../core/core.ts'
import type { Input } from '../core/model/effects.ts'
import { owns } from '../core/model/origins.ts'
import type { ExpiryTracker } from '../store/expiry-tracker.ts'
import { findExpiring, nextExpiry } from '../store/expiry-tracker.ts'
import type { Store } from '../store/store.ts'

const KEYS_MAX = 5000
/** If only a reader of the log's clock has come to think so. */
const SWEEP_INTERVAL_MS = 100
/** How long the others leave it to the coordinator: then they find what to clear up, and not the keys themselves. */
const FOLLOWER_DELAY_MS = 1000

/** Finds the keys whose time has come. The coordinator deletes them; other nodes then delete only what finds them. */
export class ExpirySweeper {
  readonly #store: Store
  readonly #tracker: ExpiryTracker
  readonly #input: (input: Input) => void
  #isSweeping = false
  /** That of the log, as it was known here last. */
  #lastLogAge = 0
  /** Nothing goes before `to`, unless more was stored since. Records of keys that were written again may stay there. */
  #searched: { readonly swept: object, readonly stored: number, readonly to: number } | null = null

  constructor (store: Store, tracker: ExpiryTracker, input: (input: Input) => void) {
    this.#store = store
    this.#tracker = tracker
    this.#input = input
  }

  /** Null if it is not time to look. */
  sweepIfDue (core: Core): Promise<void> | null {
    const { age } = core.clock
    // It was ahead here, while the machine of the coordinator was suspended.
    if (age < this.#lastLogAge) {
      this.#searched = null
      this.#tracker.nextSweepAge = 0
    }
    this.#lastLogAge = age
    const wait = core.leads ? 0 : FOLLOWER_DELAY_MS
    if (this.#isSweeping || age < this.#tracker.nextSweepAge + wait || !core.complete) return null
    // A wrong expiry record on an outvoted coordinator would delete a good key on every node.
    if (core.isDamaged) return null
    this.#isSweeping = true
    return this.#sweepExpired(core, age).finally(() => { this.#isSweeping = false })
  }

  async #sweepExpired (core: Core, age: number): Promise<void> {
    const position = core.applied
    const { swept, appliedAge, applyCount } = this.#tracker
    const searched = this.#searched?.swept === swept && this.#searched.stored === applyCount ? this.#searched.to : 0
    this.#tracker.nextSweepAge = Infinity
    let deletesStale = false
    // Nothing that is written from now on goes before this.
    const keys = await findExpiring(
      this.#store,
      { by: 'time', at: Math.max(swept.to, searched) },
      { by: 'time', at: age + 1 },
      KEYS_MAX,
      ({ at }) => {
        deletesStale ||= at <= appliedAge
        return at <= appliedAge
      }
    )
    if (keys.length > 0) this.#report(core, position, keys)
    else if (!deletesStale) this.#searched = { swept, stored: applyCount, to: Math.max(searched, age + 1) }
    const { ownerSweepRequests } = this.#tracker
    if (this.#tracker.needsOwnerSweep && !await this.#sweepOwners(core) &&
      ownerSweepRequests === this.#tracker.ownerSweepRequests) {
      this.#tracker.needsOwnerSweep = false
    }
    const next = await nextExpiry(this.#store, { by: 'time', at: swept.to }, { by: 'owner', at: 0 })
    swept.to = Math.min(next, appliedAge)
    this.#tracker.nextSweepAge = Math.min(
      this.#tracker.nextSweepAge, Math.max(this.#tracker.needsOwnerSweep ? age : next, age + SWEEP_INTERVAL_MS)
    )
  }

  /** The keys of owners that have ended. Returns whether there are any left. */
  async #sweepOwners (core: Core): Promise<boolean> {
    let isLeft = false
    for (let owner = 0; ; owner++) {
      owner = await nextExpiry(this.#store, { by: 'owner', at: owner }, { by: 'owner', at: Number.MAX_SAFE_INTEGER })
      if (owner === Infinity) return isLeft
      const row = core.table.get(owner)
      if (row !== undefined && owns(row)) continue
      const position = core.applied
      const keys = await findExpiring(
        this.#store,
        { by: 'owner', at: owner },
        { by: 'owner', at: owner + 1 },
        KEYS_MAX,
        () => {
          // Behind records that do not count any more, there may be others.
          isLeft = true
          return true
        }
      )
      if (keys.length === 0) continue
      isLeft = true
      this.#report(core, position, keys)
    }
  }

  /** The node may have been outvoted during the search. Keys that are left out are found again by the next one. */
  #report (core: Core, position: number, keys: readonly Uint8Array[]): void {
    if (!core.isDamaged) this.#input({ type: 'due', position, keys })
  }
}
