import { compareBytes } from '../../base/bytes.ts'
import type { Environment, Timer } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { Conditions } from '../../base/wait.ts'
import { fixedLimits } from '../../config/limits.ts'
import { joinRanges, readHash } from '../../core/model/read-set.ts'
import type { ReadTracker } from '../../database/read-tracker.ts'
import { isOwnedBy } from '../../store/keys.ts'
import type { WriteResult } from '../../wire/client-messages.ts'
import { crc32c } from '../../wire/crc32c.ts'
import { operationsOf } from '../../wire/operations.ts'
import type { Owner } from '../handle/index.ts'
import type { Connector } from './connector.ts'
import { clientClosedError } from './errors.ts'
import type { Instant } from './lease-timer.ts'
import { earlier, NEVER, LeaseTimer } from './lease-timer.ts'
import type { Tickets } from './tickets.ts'
import { RENEWAL_SLOT } from './slots.ts'

/** The fraction of a lease that the client relies on, since its clock and the log's may run at different rates. */
const OWNED_SHARE = 0.9
/** Caps the renewal interval, so that nearly all of a long lease remains when a job blocks the event loop. */
const RENEW_MS_MAX = fixedLimits.clientLeaseMs.value / 3
const RETRY_MS = 250
/** One renewal's limits: the number of keys, and the approximate size of keys and values. */
const [RENEWAL_KEYS, RENEWAL_BYTES] = [1024, 1 << 20]
/** The most slots that `#work()` borrows from transactions, to drain the queue in parallel. */
const BORROWED_MAX = 3
/** Errors with which a single key can fail a whole renewal. */
const singleKeyErrors = new Set<unknown>([codes.conflict, codes.tooLarge])

/** One put of an ephemeral key. The client owns the key while the stored deadline and value match. */
interface Lease {
  /** The key in hex. */
  readonly name: string
  readonly key: Uint8Array
  readonly checksum: number
  readonly bytes: number
  /** The value of `#order` when the put was acknowledged. */
  readonly order: number
  /** The log age at which the key expires. */
  deadline: number
  /** The local time until which the client relies on the key. */
  safeUntil: Instant
  /** When the next renewal is due; Infinity while one is queued or in flight. */
  dueAt: number
}

/** A moment before a write was sent, from which its leases count. */
export interface SendTime extends Instant {
  readonly order: number
}

/** The ephemeral keys of a client. They have a TTL, which it renews on whichever node it is connected to. */
export class ClientLeases {
  /**
   * The read sets of transactions being committed. A renewal of such a key must not overtake the commit, which would
   * then conflict.
   */
  readonly committing = new Set<readonly ReadTracker[]>()
  readonly #env: Environment
  readonly #connector: Connector
  readonly #tickets: Tickets
  readonly #leaseMs: number
  readonly #renewMs: number
  /** By hex key. Concurrent puts leave several leases, until a renewal reveals which came last. */
  readonly #leases = new Map<string, Lease[]>()
  /** Covers all keys, and so ends no later than the earliest `safeUntil`. Without keys, it never ends. */
  readonly #validity: LeaseTimer
  /** One timer per lock ticket, by hex key, so that a lock depends on no other key. */
  readonly #lockTimers = new Map<string, LeaseTimer>()
  readonly #changed: Conditions
  readonly #drained: Conditions
  /** The renewals that wait for a slot. */
  readonly #queue: Lease[][] = []
  #isOwnSlotUsed = false
  #borrowed = 0
  #order = 0
  #timer: { readonly timer: Timer, readonly at: number } | null = null
  /** Null until the client closes. Renewals then delete their keys instead, until this deadline. */
  #releaseBy: number | null = null

  constructor (connector: Connector, tickets: Tickets) {
    this.#env = connector.env
    this.#connector = connector
    this.#tickets = tickets
    this.#leaseMs = connector.settings.leaseMs
    this.#renewMs = Math.min(this.#leaseMs / 3, RENEW_MS_MAX)
    this.#validity = new LeaseTimer(connector.env)
    this.#changed = new Conditions(connector.env)
    this.#drained = new Conditions(connector.env)
  }

  get ownedMs (): number { return this.#leases.size === 0 ? 0 : this.#validity.leftMs }

  owning (): Promise<AbortSignal> { return this.#owning(() => this.#validity) }

  /** Returns the lease of a single lock ticket. */
  leaseOf (key: Uint8Array): Owner {
    const name = key.toHex()
    const validityOf = (): LeaseTimer | undefined => this.#lockTimers.get(name)
    return {
      get ownedMs () { return validityOf()?.leftMs ?? 0 },
      get graceMs () { return validityOf()?.monotonicMs ?? 0 },
      owning: () => this.#owning(validityOf)
    }
  }

  holds (key: Uint8Array): boolean { return this.#leases.size > 0 && this.#leases.has(key.toHex()) }

  begin (): SendTime { return { at: this.#env.now(), wall: this.#env.wall(), order: ++this.#order } }

  /** Updates the leases after a commit, whose ephemeral keys expire at `deadline`. */
  onWritten (bodies: readonly Uint8Array[], { deadline }: WriteResult, sending: SendTime): void {
    if (this.#releaseBy !== null || (deadline === 0 && this.#leases.size === 0)) return
    const [order, safeUntil, dueAt] = [++this.#order, this.#safeAfter(sending), sending.at + this.#renewMs]
    for (const body of bodies) {
      for (const operation of operationsOf(body)) {
        const name = operation.key.toHex()
        // This write has replaced the puts that were acknowledged before it was sent, and its own earlier ones.
        const leases = (this.#leases.get(name) ?? [])
          .filter(lease => lease.order > sending.order && lease.order !== order)
        if (deadline > 0 && operation.type === 'put' && operation.lasts === 'owned') {
          const [key, { value }] = [new Uint8Array(operation.key), operation]
          const bytes = key.length + value.length
          leases.push({ name, key, checksum: crc32c(value), bytes, order, deadline, safeUntil, dueAt })
          if (isOwnedBy('locks', key) && !this.#lockTimers.has(name)) {
            this.#lockTimers.set(name, new LeaseTimer(this.#env))
          }
        }
        this.#set(name, leases)
      }
    }
    if (this.#leases.size === 0) this.#validity.setEnd(NEVER)
    else if (deadline > 0) this.#validity.setEnd(earlier(safeUntil, this.#validity.end))
    if (deadline > 0) this.#schedule(dueAt)
    this.#changed.check()
  }

  /** Stops renewing the key, so that it expires. */
  abandon (key: Uint8Array): void {
    this.#set(key.toHex(), [])
    if (this.#leases.size === 0 && this.#releaseBy === null) this.#validity.setEnd(NEVER)
  }

  /** Deletes the keys, if a node answers soon. Otherwise they expire. */
  async close (): Promise<void> {
    const timeoutMs = 2 * this.#connector.settings.failureTimeoutMs
    this.#releaseBy = this.#env.now() + timeoutMs
    this.#timer?.timer.cancel()
    for (const validity of [this.#validity, ...this.#lockTimers.values()]) validity.close(clientClosedError())
    this.#lockTimers.clear()
    this.#changed.end(clientClosedError())
    this.#enqueue(Number.MAX_VALUE)
    await this.#drained.until(() => this.#leases.size === 0, { timeoutMs })
  }

  async #owning (validityOf: () => LeaseTimer | undefined): Promise<AbortSignal> {
    const { settings: { timeoutMs } } = this.#connector
    let signal: AbortSignal | undefined
    await this.#changed.until(() => {
      const validity = validityOf()
      if (this.#releaseBy === null && validity !== undefined && validity.leftMs > 0) signal = validity.signal
      return signal !== undefined
    }, { timeoutMs })
    if (signal !== undefined) return signal
    throw new ReplicatorError(codes.timeout, `This client cannot renew its keys. ${this.#connector.waitingFor}`)
  }

  #schedule (at: number): void {
    if (at >= (this.#timer?.at ?? Infinity)) return
    this.#timer?.timer.cancel()
    const timer = this.#env.setTimer(() => {
      this.#timer = null
      // Also renew the keys that are due soon.
      this.#schedule(this.#enqueue(this.#env.now() + this.#renewMs / 2))
      // Update here too, because keys that are rewritten constantly are never renewed.
      this.#updateValidity()
    }, Math.max(0, at - this.#env.now()), false)
    this.#timer = { timer, at }
  }

  /** Starts renewing the keys that are due by `time`. Returns when the next remaining key is due. */
  #enqueue (time: number): number {
    const [locks, others, read]: [Lease[], Lease[], Lease[]] = [[], [], []]
    const isUploading = this.#releaseBy === null && this.#connector.open?.isUploading === true
    const isRead = readBy(isUploading ? [...this.committing].flat() : [])
    let next = Infinity
    for (const leases of this.#leases.values()) {
      for (const lease of leases) {
        if (lease.dueAt > time) next = Math.min(next, lease.dueAt)
        else if (isRead(lease.key)) read.push(Object.assign(lease, { dueAt: Infinity }))
        else (isOwnedBy('locks', lease.key) ? locks : others).push(Object.assign(lease, { dueAt: Infinity }))
      }
    }
    this.#queue.unshift(...batchesOf(locks))
    this.#queue.push(...batchesOf(others))
    this.#work()
    for (const batch of batchesOf(read)) void this.#renewInOrder(batch)
    return next
  }

  #work (): void {
    if (!this.#isOwnSlotUsed && this.#queue.length > 0) void this.#workInOwnSlot()
    while (this.#borrowed < Math.min(BORROWED_MAX, this.#queue.length)) void this.#workInBorrowedSlot()
  }

  async #workInOwnSlot (): Promise<void> {
    this.#isOwnSlotUsed = true
    for (let batch; (batch = this.#queue.shift()) !== undefined;) await this.#renew(batch, RENEWAL_SLOT)
    this.#isOwnSlotUsed = false
  }

  /** Gives up if no slot is free soon, since `RENEWAL_SLOT` also drains the queue. */
  async #workInBorrowedSlot (): Promise<void> {
    this.#borrowed++
    const slot = await this.#tickets.slots.take(this.#env.now() + RETRY_MS).catch(() => null)
    if (slot !== null) {
      for (let batch; (batch = this.#queue.shift()) !== undefined;) await this.#renew(batch, slot)
      this.#tickets.slots.free(slot)
    }
    this.#borrowed--
  }

  /** Renews a batch behind the uploads, in a borrowed slot so that other renewals need not wait; else queues it. */
  async #renewInOrder (batch: Lease[]): Promise<void> {
    const slot = await this.#tickets.slots.take(this.#env.now() + RETRY_MS).catch(() => null)
    if (slot === null) {
      this.#queue.push(batch)
      return this.#work()
    }
    await this.#renew(batch, slot, false)
    this.#tickets.slots.free(slot)
  }

  /** Renews a batch, or requeues its halves if a single key may have failed it. */
  async #renew (batch: readonly Lease[], slot: number, passesUploads = true): Promise<void> {
    const keys = batch.filter(lease => this.#leases.get(lease.name)?.includes(lease))
    const [sending, isRelease] = [this.begin(), this.#releaseBy !== null]
    const deadline = this.#releaseBy ?? sending.at + this.#leaseMs
    let [dueAt, lost] = [sending.at + this.#renewMs, new Set<number>()]
    try {
      if (keys.length > 0) {
        const yielded = await this.#tickets.write(slot, deadline, (connection, ticket) => {
          const timeoutMs = this.#connector.timeLeft(deadline)
          return connection.call('renew', { ticket, timeoutMs, isRelease, keys }, deadline, passesUploads && !isRelease)
        })
        lost = new Set(yielded.lost)
        const renewed = { deadline: yielded.deadline, safeUntil: this.#safeAfter(sending) }
        for (const lease of keys) Object.assign(lease, renewed)
      }
    } catch (error) {
      const { code, outcome } = error as ReplicatorError
      if (keys.length > 1 && outcome === 'aborted' && singleKeyErrors.has(code)) return this.#split(keys)
      // If the renewal has committed after all, the client no longer knows the deadlines, and these keys will expire.
      if (outcome !== 'aborted') {
        for (const validity of [this.#validity, ...this.#lockTimersOf(keys)]) validity.lapse(error)
      }
      dueAt = this.#env.now() + RETRY_MS
    }
    for (const [i, lease] of keys.entries()) {
      const isGone = isRelease || lost.has(i)
      lease.dueAt = dueAt
      this.#set(lease.name, (this.#leases.get(lease.name) ?? []).filter(other => !isGone || other !== lease))
    }
    this.#afterRenewal(dueAt)
  }

  #split (keys: Lease[]): void {
    const halves = [keys.slice(0, keys.length >> 1), keys.slice(keys.length >> 1)]
    if (isOwnedBy('locks', (keys[0] as Lease).key)) this.#queue.unshift(...halves)
    else this.#queue.push(...halves)
    this.#work()
  }

  #afterRenewal (dueAt: number): void {
    if (this.#releaseBy !== null) {
      this.#enqueue(Number.MAX_VALUE)
      return this.#drained.check()
    }
    if (this.#leases.size > 0) this.#schedule(dueAt)
    this.#updateValidity()
  }

  #updateValidity (): void {
    let end = NEVER
    for (const leases of this.#leases.values()) end = earlier(end, safeUntilOf(leases))
    this.#validity.setEnd(end)
    this.#changed.check()
  }

  #lockTimersOf (keys: readonly Lease[]): LeaseTimer[] {
    return keys.flatMap(({ name }) => this.#lockTimers.get(name) ?? [])
  }

  #set (name: string, leases: Lease[]): void {
    const lockTimer = this.#lockTimers.get(name)
    if (leases.length > 0) {
      this.#leases.set(name, leases)
      return lockTimer?.setEnd(safeUntilOf(leases))
    }
    this.#leases.delete(name)
    this.#lockTimers.delete(name)
    lockTimer?.close(undefined)
  }

  #safeAfter ({ at, wall }: Instant): Instant {
    const ownedMs = OWNED_SHARE * this.#leaseMs
    return { at: at + ownedMs, wall: wall + ownedMs }
  }
}

/** Returns a test for whether one of these trackers may have read a key. */
function readBy (trackers: readonly ReadTracker[]): (key: Uint8Array) => boolean {
  const hashes = new Set(trackers.flatMap(({ hashes }) => [...hashes]))
  const ranges = joinRanges(trackers.flatMap(({ ranges }) => ranges))
  return key => (hashes.size > 0 && hashes.has(readHash(key))) ||
    ranges.some(([gte, lt]) => compareBytes(gte, key) <= 0 && compareBytes(key, lt) < 0)
}

function safeUntilOf (leases: readonly Lease[]): Instant {
  return leases.reduce((end, { safeUntil }) => earlier(safeUntil, end), NEVER)
}

function batchesOf (leases: readonly Lease[]): Lease[][] {
  const batches: Lease[][] = []
  let bytes = 0
  for (const lease of leases) {
    const last = batches.at(-1)
    const fits = last !== undefined && last.length < RENEWAL_KEYS && bytes + lease.bytes <= RENEWAL_BYTES
    if (fits) last.push(lease)
    else batches.push([lease])
    bytes = (fits ? bytes : 0) + lease.bytes
  }
  return batches
}
