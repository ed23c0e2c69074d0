import type { Environment, Timer } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { Conditions } from '../../base/wait.ts'
import { fixedLimits } from '../../config/limits.ts'
import type { Yielded } from '../../wire/client-messages.ts'
import { crc32c } from '../../wire/crc32c.ts'
import { toHex } from '../../wire/hex.ts'
import { operationsOf } from '../../wire/operations.ts'
import type { Connector } from './connector.ts'
import { clientClosedError } from './errors.ts'
import type { Tickets } from './tickets.ts'
import { RENEWAL_SLOT } from './tickets.ts'

const LEASE_MS = fixedLimits.clientLeaseMs.value
/** What the client counts on: its clock and that of the log may run at different rates. */
const OWNED_MS = 0.9 * LEASE_MS
const RENEW_MS = LEASE_MS / 3
const RETRY_MS = 250
/** One renewal has no more keys, and about so many bytes of keys and values. */
const [RENEWAL_KEYS, RENEWAL_BYTES] = [1024, 1 << 20]

/** One put of an ephemeral key. The key is the client's own as long as it has this deadline and this value. */
interface Lease {
  readonly key: Uint8Array
  readonly checksum: number
  readonly bytes: number
  /** When the put was acknowledged, by the count of `begin()`. */
  readonly order: number
  /** An age of the log. */
  deadline: number
  /** The key does not expire before. */
  safeUntil: Instant
}

/** A time by both clocks of the client: the monotonic one stands still while the machine is suspended. */
interface Instant {
  readonly at: number
  readonly wall: number
}

const NEVER: Instant = { at: Infinity, wall: Infinity }

/** The moment before a write is first sent. */
export interface Sending extends Instant {
  readonly order: number
}

/** The ephemeral keys of a client. They have a TTL, which it renews on whichever node it is connected to. */
export class Leases {
  readonly #env: Environment
  readonly #connector: Connector
  readonly #tickets: Tickets
  /** By the hex digits of the key. Of concurrent puts, only a renewal tells which came last. */
  readonly #leases = new Map<string, Lease[]>()
  readonly #changed: Conditions
  /** The earliest `safeUntil`, or less; `NEVER` without keys. */
  #safeUntil = NEVER
  #term: AbortController | null = null
  #order = 0
  #renewTimer: Timer | null = null
  #lapseTimer: Timer | null = null
  #renewing: Promise<void> | null = null
  #isClosed = false

  constructor (connector: Connector, tickets: Tickets) {
    this.#env = connector.env
    this.#connector = connector
    this.#tickets = tickets
    this.#changed = new Conditions(connector.env)
  }

  get ownedMs (): number {
    return this.#leases.size === 0 ? 0 : this.#safeMs
  }

  async owning (): Promise<AbortSignal> {
    const isSafe = (): boolean => !this.#isClosed && this.#safeMs > 0
    if (await this.#changed.until(isSafe, { timeoutMs: this.#connector.settings.timeoutMs })) {
      return (this.#term ??= new AbortController()).signal
    }
    throw new ReplicatorError(codes.timeout, `This client cannot renew its keys. ${this.#connector.waitingFor}`)
  }

  begin (): Sending { return { at: this.#env.now(), wall: this.#env.wall(), order: ++this.#order } }

  /** These bodies have committed, and their ephemeral keys have got `deadline`. */
  onWritten (bodies: readonly Uint8Array[], { deadline }: Yielded, sending: Sending): void {
    if (deadline === 0 && this.#leases.size === 0) return
    const [order, safeUntil] = [++this.#order, safeAfter(sending)]
    for (const body of bodies) {
      for (const operation of operationsOf(body)) {
        const name = toHex(operation.key)
        // This write has replaced the puts that were acknowledged before it was sent, and its own earlier ones.
        const leases = (this.#leases.get(name) ?? [])
          .filter(lease => lease.order > sending.order && lease.order !== order)
        if (deadline > 0 && operation.type === 'put' && operation.lasts === 'owned') {
          const { key, value } = operation
          const bytes = key.length + value.length
          leases.push({ key: new Uint8Array(key), checksum: crc32c(value), bytes, order, deadline, safeUntil })
        }
        this.#set(name, leases)
      }
    }
    if (this.#leases.size === 0) this.#setSafeUntil(NEVER)
    else if (deadline > 0) this.#setSafeUntil(earlier(safeUntil, this.#safeUntil))
    this.#schedule(sending.at + RENEW_MS - this.#env.now())
  }

  /** Renews this key no more, so that it expires. */
  abandon (key: Uint8Array): void {
    this.#leases.delete(toHex(key))
    if (this.#leases.size === 0 && !this.#isClosed) this.#setSafeUntil(NEVER)
  }

  /** Deletes the keys, if a node answers soon. Otherwise they expire. */
  async close (): Promise<void> {
    this.#isClosed = true
    this.#renewTimer?.cancel()
    this.#lapseTimer?.cancel()
    this.#lapse(clientClosedError())
    this.#changed.end(clientClosedError())
    if (this.#leases.size === 0) return
    const timeoutMs = 2 * this.#connector.settings.failureTimeoutMs
    const deadline = this.#env.now() + timeoutMs
    const waiting = new Conditions(this.#env)
    void this.#renewing?.then(() => { waiting.check() })
    if (!await waiting.until(() => this.#renewing === null, { timeoutMs })) return
    await Promise.allSettled([this.#renewAll(true, deadline)])
  }

  #schedule (delayMs: number): void {
    if (this.#renewTimer !== null || this.#renewing !== null || this.#isClosed || this.#leases.size === 0) return
    this.#renewTimer = this.#env.setTimer(() => {
      this.#renewTimer = null
      this.#renewing = this.#renew()
    }, Math.max(0, delayMs), false)
  }

  async #renew (): Promise<void> {
    const began = this.#env.now()
    let nextMs = RETRY_MS
    try {
      await this.#renewAll(false, began + LEASE_MS)
      nextMs = began + RENEW_MS - this.#env.now()
    } catch (error) {
      // If the renewal has committed after all, the client no longer knows the deadlines, and its keys will expire.
      if ((error as ReplicatorError).outcome !== 'aborted') this.#lapse(error)
    }
    this.#renewing = null
    if (this.#isClosed) return
    this.#setSafeUntil([...this.#leases.values()].flat().reduce((min, each) => earlier(min, each.safeUntil), NEVER))
    this.#schedule(nextMs)
  }

  async #renewAll (isRelease: boolean, deadline: number): Promise<void> {
    let [keys, bytes]: [Lease[], number] = [[], 0]
    for (const lease of [...this.#leases.values()].flat()) {
      if (keys.length === RENEWAL_KEYS || (keys.length > 0 && bytes + lease.bytes > RENEWAL_BYTES)) {
        await this.#send(keys, isRelease, deadline)
        ;[keys, bytes] = [[], 0]
      }
      keys.push(lease)
      bytes += lease.bytes
    }
    if (keys.length > 0) await this.#send(keys, isRelease, deadline)
  }

  async #send (keys: readonly Lease[], isRelease: boolean, deadline: number): Promise<void> {
    const safeUntil = safeAfter({ at: this.#env.now(), wall: this.#env.wall() })
    const yielded = await this.#tickets.write(RENEWAL_SLOT, deadline, (connection, ticket) =>
      connection.call('renew', { ticket, timeoutMs: this.#connector.timeLeft(deadline), isRelease, keys }, deadline))
    const lost = new Set(yielded.lost)
    for (const [i, lease] of keys.entries()) {
      const name = toHex(lease.key)
      if (!lost.has(i)) Object.assign(lease, { deadline: yielded.deadline, safeUntil })
      else this.#set(name, this.#leases.get(name)?.filter(other => other !== lease) ?? [])
    }
  }

  #set (name: string, leases: Lease[]): void {
    if (leases.length === 0) this.#leases.delete(name)
    else this.#leases.set(name, leases)
  }

  get #safeMs (): number {
    return Math.max(0, Math.min(this.#safeUntil.at - this.#env.now(), this.#safeUntil.wall - this.#env.wall()))
  }

  #setSafeUntil (time: Instant): void {
    const lapse = (): void => {
      this.#lapse(new ReplicatorError(codes.timeout, 'This client has not renewed its ephemeral keys in time'))
    }
    // After a pause of this process, an answer may be read before the timer fires.
    if (this.#safeMs === 0) lapse()
    this.#safeUntil = time
    this.#lapseTimer?.cancel()
    this.#lapseTimer = time.at === Infinity ? null : this.#env.setTimer(lapse, this.#safeMs, false)
    this.#changed.check()
  }

  #lapse (reason: unknown): void {
    const term = this.#term
    this.#term = null
    term?.abort(reason)
  }
}

function safeAfter ({ at, wall }: Instant): Instant {
  return { at: at + OWNED_MS, wall: wall + OWNED_MS }
}

function earlier (a: Instant, b: Instant): Instant {
  return { at: Math.min(a.at, b.at), wall: Math.min(a.wall, b.wall) }
}
