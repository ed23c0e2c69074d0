import type { Core } from '../core/core.ts'
import type { Input } from '../core/model/effects.ts'
import { owns } from '../core/model/origins.ts'
import type { GoingKeys } from '../store/going.ts'
import { findGoing, nextGoing } from '../store/going.ts'
import type { Store } from '../store/store.ts'

const KEYS_MAX = 5000
/** If only a reader of the log's clock has come to think so. */
const AGAIN_MS = 100
/** How long the others leave it to the coordinator: then they find what to clear up, and not the keys themselves. */
const OTHERS_MS = 1000

/** Finds the keys whose time has come. The coordinator deletes them; other nodes then delete only what finds them. */
export class Expiry {
  readonly #store: Store
  readonly #going: GoingKeys
  readonly #input: (input: Input) => void
  #looking = false
  /** That of the log, as it was known here last. */
  #age = 0
  /** Nothing goes before `to`, unless more was stored since. Records of keys that were written again may stay there. */
  #searched: { readonly swept: object, readonly stored: number, readonly to: number } | null = null

  constructor (store: Store, going: GoingKeys, input: (input: Input) => void) {
    this.#store = store
    this.#going = going
    this.#input = input
  }

  /** Null if it is not time to look. */
  look (core: Core): Promise<void> | null {
    const { age } = core.clock
    // It was ahead here, while the machine of the coordinator was suspended.
    if (age < this.#age) {
      this.#searched = null
      this.#going.soonest = 0
    }
    this.#age = age
    const wait = core.leads ? 0 : OTHERS_MS
    if (this.#looking || age < this.#going.soonest + wait || !core.complete) return null
    // A wrong expiry record on an outvoted coordinator would delete a good key on every node.
    if (core.isDamaged) return null
    this.#looking = true
    return this.#look(core, age).finally(() => { this.#looking = false })
  }

  async #look (core: Core, age: number): Promise<void> {
    const position = core.applied
    const { swept, settled, stored } = this.#going
    const searched = this.#searched?.swept === swept && this.#searched.stored === stored ? this.#searched.to : 0
    this.#going.soonest = Infinity
    let tidies = false
    // Nothing that is written from now on goes before this.
    const keys = await findGoing(
      this.#store,
      { by: 'time', at: Math.max(swept.to, searched) },
      { by: 'time', at: age + 1 },
      KEYS_MAX,
      ({ at }) => {
        tidies ||= at <= settled
        return at <= settled
      }
    )
    if (keys.length > 0) this.#report(core, position, keys)
    else if (!tidies) this.#searched = { swept, stored, to: Math.max(searched, age + 1) }
    const { ends } = this.#going
    if (this.#going.ownersEnd && !await this.#sweep(core) && ends === this.#going.ends) this.#going.ownersEnd = false
    const next = await nextGoing(this.#store, { by: 'time', at: swept.to }, { by: 'owner', at: 0 })
    swept.to = Math.min(next, settled)
    this.#going.soonest = Math.min(this.#going.soonest, Math.max(this.#going.ownersEnd ? age : next, age + AGAIN_MS))
  }

  /** The keys of owners that have ended. Returns whether there are any left. */
  async #sweep (core: Core): Promise<boolean> {
    let isLeft = false
    for (let owner = 0; ; owner++) {
      owner = await nextGoing(this.#store, { by: 'owner', at: owner }, { by: 'owner', at: Number.MAX_SAFE_INTEGER })
      if (owner === Infinity) return isLeft
      const row = core.table.get(owner)
      if (row !== undefined && owns(row)) continue
      const position = core.applied
      const keys = await findGoing(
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
