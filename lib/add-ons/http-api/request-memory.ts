/**
 * Bounds the memory of data tokens' requests: see "Memory" in `spec/admin.md`. Waiting requests hold memory, so a
 * token's largest request never waits, which prevents deadlock.
 */
import { codes, ReplicatorError } from '../../base/errors.ts'
import { abortable } from '../../base/wait.ts'
import type { Caller } from './data-tokens.ts'
import { adminLimits } from './protocol.ts'

/** The JSON values allowed per item of a request. An entry with base64 and a TTL needs six. */
const VALUES_PER_ITEM = 16
/** The memory overhead of a chunk or parsed value, even one as short as `""`. */
export const OBJECT_BYTES = 128

/** The requests of one token. */
interface Account {
  /** The bytes of request bodies and unread replies. */
  held: number
  /** The additional bytes of parsed values and prefixes. */
  expanded: number
  readonly requests: Set<RequestMemory>
  /** For each request that waits: resumes it, if it has room or is the largest. */
  readonly waiters: Set<(largest: RequestMemory) => void>
}

/** The combined memory of a monitor's data tokens. */
export class MemoryPool {
  bytes = 0
  /** Only tokens with active requests. */
  readonly accounts = new Map<Caller, Account>()
}

/** Interrupts parsing in `expand()` until memory is available. */
class NoRoomError extends Error {}

/** Tracks the memory of one request's body, parsed values and unsent reply. */
export class RequestMemory {
  readonly #caller: Caller
  readonly #pool: MemoryPool
  readonly #account: Account
  #held = 0
  #expanded = 0
  #prefixBytes = 0
  #values = 0

  constructor (caller: Caller, pool: MemoryPool) {
    this.#caller = caller
    // A request of the admin token is alone in its pool, so it neither waits nor is refused.
    this.#pool = caller.rights === 'admin' ? new MemoryPool() : pool
    this.#account = this.#pool.accounts.get(caller) ?? { held: 0, expanded: 0, requests: new Set(), waiters: new Set() }
    this.#account.requests.add(this)
    this.#pool.accounts.set(caller, this.#account)
  }

  /** Whether the request must call `waitForRoom()` before it reads more, from its socket or from the store. */
  get mustWait (): boolean { return this.#exceedsShare && !this.#isLargest }

  async waitForRoom (signal: AbortSignal): Promise<void> {
    while (this.mustWait) await this.#waitWhile(() => this.#exceedsShare, signal)
  }

  /**
   * Charges `bytes`, or throws if the token's other requests hold too much. A token's only request is never refused,
   * nor is a small one.
   */
  add (bytes: number): void {
    const isLarge = this.#held + bytes > adminLimits.smallRequestBytes
    if (isLarge && this.#account.held - this.#held > adminLimits.dataTokenBytes) {
      // Release immediately, so that other requests can continue.
      this.release()
      throw new ReplicatorError(codes.queueFull, 'This token has too many large requests or unread replies under way')
    }
    this.hold(bytes)
  }

  /** Runs `parse` once there is room for its calls of `addExpansion()`. It may run again, so it must have no effect. */
  async expand<Result> (parse: () => Result, signal: AbortSignal): Promise<Result> {
    for (;;) {
      try {
        return parse()
      } catch (error) {
        if (!(error instanceof NoRoomError)) throw error
      }
      this.#prefixBytes = this.#values = 0
      this.#change(0, -this.#expanded)
      while (this.#cannotExpand && !this.#isLargest) await this.#waitWhile(() => this.#cannotExpand, signal)
    }
  }

  /** Charges memory beyond the body's size. Call it only within `expand()`. */
  addExpansion (bytes: number): void {
    const small = adminLimits.smallRequestBytes
    const becomesLarge = this.#expanded <= small && this.#expanded + bytes > small
    if (becomesLarge && this.#cannotExpand && !this.#isLargest) throw new NoRoomError()
    this.#change(0, bytes)
  }

  /** Counts JSON values before they are parsed: those of the body, and those of JSON within its strings. */
  addValues (values: number): void {
    const max = VALUES_PER_ITEM * adminLimits.items
    if ((this.#values += values) <= max) return this.addExpansion(OBJECT_BYTES * values)
    const message = `An admin request has at most ${adminLimits.items} items, and ${max} JSON values`
    throw new ReplicatorError(codes.tooLarge, message)
  }

  /** Charges one copy of a sublevel's prefix. The body contains it at most once, but every stored key repeats it. */
  addPrefix (bytes: number): void {
    if ((this.#prefixBytes += bytes) <= adminLimits.prefixBytes) return this.addExpansion(bytes)
    throw new ReplicatorError(
      codes.tooLarge, `The sublevel adds more than ${adminLimits.prefixBytes} bytes to the keys of this request`
    )
  }

  /** Charges memory that can no longer be refused, such as a write's result. */
  hold (bytes: number): void { this.#change(bytes, 0) }

  release (bytes = this.#held): void { this.#change(-bytes, 0) }

  /** Releases everything. Idempotent. */
  close (): void {
    if (!this.#account.requests.delete(this)) return
    if (this.#account.requests.size === 0) this.#pool.accounts.delete(this.#caller)
    this.#change(-this.#held, -this.#expanded)
  }

  /** Whether the pool is full and this token exceeds an equal share, ignoring this request's parsed values. */
  get #exceedsShare (): boolean {
    const { bytes, accounts } = this.#pool
    const { held, expanded } = this.#account
    const max = adminLimits.allTokensBytes
    return bytes - this.#expanded > max && held + expanded - this.#expanded > max / accounts.size
  }

  get #cannotExpand (): boolean {
    return this.#exceedsShare || this.#account.expanded - this.#expanded > adminLimits.dataTokenBytes
  }

  get #isLargest (): boolean { return RequestMemory.#largestOf(this.#account) === this }

  static #largestOf ({ requests }: Account): RequestMemory {
    return [...requests].reduce((a, b) => b.#held + b.#expanded > a.#held + a.#expanded ? b : a)
  }

  async #waitWhile (isFull: () => boolean, signal: AbortSignal): Promise<void> {
    let resume = (): void => {}
    const waiter = (largest: RequestMemory): void => { if (largest === this || !isFull()) resume() }
    this.#account.waiters.add(waiter)
    try {
      await abortable(new Promise<void>(resolve => { resume = resolve }), signal)
    } finally {
      this.#account.waiters.delete(waiter)
    }
  }

  #change (held: number, expanded: number): void {
    this.#held += held
    this.#expanded += expanded
    this.#account.held += held
    this.#account.expanded += expanded
    const wasFull = this.#pool.bytes > adminLimits.allTokensBytes
    this.#pool.bytes += held + expanded
    if (held + expanded > 0) return
    const hasRoomAgain = wasFull && this.#pool.bytes <= adminLimits.allTokensBytes
    for (const account of hasRoomAgain ? this.#pool.accounts.values() : [this.#account]) {
      if (account.waiters.size === 0) continue
      const largest = RequestMemory.#largestOf(account)
      for (const waiter of account.waiters) waiter(largest)
    }
  }
}
