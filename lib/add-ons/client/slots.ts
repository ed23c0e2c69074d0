import { codes, ReplicatorError } from '../../base/errors.ts'
import { Conditions } from '../../base/wait.ts'
import { SLOTS_MAX } from '../../wire/client-messages.ts'
import type { Connector } from './connector.ts'

/** The slots of plain writes and of renewals, which must not wait for transactions. */
export const [PLAIN_SLOT, RENEWAL_SLOT] = [0, 1]
const SHARED_SLOTS = SLOTS_MAX - 2
/** One slot is reserved for adapters, because every application transaction may be awaiting an adapter call. */
const APPLICATION_SLOTS = SHARED_SLOTS - 1

/** Why a transaction may be late while all slots are taken. */
export const SLOTS_TAKEN = `this client runs ${APPLICATION_SLOTS} transactions at a time, and others wait for them. ` +
  "If a transaction's function writes without its tx, that write waits for its own caller: pass tx to it"

interface Quota {
  readonly heldMax: number
  readonly held: Set<number>
  readonly waiting: Conditions
}

/** Allocates the shared slots, in call order within each quota. */
export class Slots {
  readonly #connector: Connector
  readonly #free = Array.from({ length: SHARED_SLOTS }, (_, i) => SLOTS_MAX - 1 - i)
  readonly #application: Quota
  readonly #adapters: Quota
  /** When a caller has last stopped waiting for a slot. */
  #waitedAt = -Infinity

  constructor (connector: Connector) {
    this.#connector = connector
    this.#application = { heldMax: APPLICATION_SLOTS, held: new Set(), waiting: new Conditions(connector.env) }
    this.#adapters = { heldMax: SHARED_SLOTS, held: new Set(), waiting: new Conditions(connector.env) }
  }

  /** Whether a caller has had to wait for a slot since this time. */
  wasFullSince (time: number): boolean {
    return this.#application.waiting.size + this.#adapters.waiting.size > 0 || this.#waitedAt >= time
  }

  /** Resolves with a slot that nobody else uses until `free()`. */
  async take (deadline: number, signal?: () => AbortSignal, isOfAdapter = false): Promise<number> {
    const { heldMax, held, waiting } = isOfAdapter ? this.#adapters : this.#application
    let slot: number | undefined
    const takes = (): boolean => {
      if (held.size < heldMax) slot = this.#free.pop()
      if (slot !== undefined) held.add(slot)
      return slot !== undefined
    }
    if (!takes()) {
      await waiting.until(takes, { timeoutMs: this.#connector.timeLeft(deadline), signal: signal?.() })
        .finally(() => { this.#waitedAt = this.#connector.env.now() })
    }
    if (slot !== undefined) return slot
    const message = `The transaction timed out behind ${heldMax} others of this client: run fewer at a time, ` +
      "and in a transaction's function, write through its tx"
    throw new ReplicatorError(codes.timeout, message, { outcome: 'aborted' })
  }

  /** Wakes the side with fewer slots first, so neither application nor adapters starve. */
  free (slot: number): void {
    const [application, adapters] = [this.#application, this.#adapters]
    if (!application.held.delete(slot)) adapters.held.delete(slot)
    this.#free.push(slot)
    const shares = adapters.held.size < application.held.size ? [adapters, application] : [application, adapters]
    for (const { waiting } of shares) waiting.check(1)
  }
}
