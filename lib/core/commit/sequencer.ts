import type { ApplyScheduler, EndOfLog } from '../log/apply-scheduler.ts'
import type { SequencerLimits } from '../model/config.ts'
import { NUMBERS_AHEAD_MAX } from '../model/constants.ts'
import type { Entry, Group, MemberId } from '../model/entry.ts'
import { entryBytes, SYSTEM_ORIGIN } from '../model/entry.ts'
import type { Claimant } from './claims.ts'
import { KeyClaims } from './claims.ts'
import type { FailureDetector } from '../members/failure-detector.ts'
import type { Host } from '../model/host.ts'
import type { IdempotencyTable } from '../model/idempotency.ts'
import { digestOf } from '../model/idempotency.ts'
import type { Lineage } from '../model/lineage.ts'
import { lineAt, noLineage } from '../model/lineage.ts'
import type { LogClock } from '../members/log-clock.ts'
import type { Log } from '../log/log.ts'
import type { Message } from '../model/messages.ts'
import { deletionOf, withTtls } from '../model/operations.ts'
import type { OriginRow, OriginTable } from '../model/origins.ts'
import { owns } from '../model/origins.ts'
import type { Owners } from './owners.ts'
import type { Peers } from '../members/peers.ts'
import type { ReadSet } from '../model/read-set.ts'
import { readBytes, readHash } from '../model/read-set.ts'
import { RecentWrites } from './recent-writes.ts'
import { SilenceReports } from './silence-reports.ts'
import type { Eligibility } from '../catch-up/eligibility.ts'
import { RegistrationQueue } from './registration-queue.ts'
import type { View } from '../model/view.ts'
import { isLive } from '../model/view.ts'

/** How long recent writes are tracked after the last transaction, in case another follows. */
const RECENT_MS = 60_000

export type SequencerParts = Readonly<{
  log: Log
  applyScheduler: ApplyScheduler
  peers: Peers
  failureDetector: FailureDetector
  clock: LogClock
  eligibility: Eligibility
}>

/**
 * An input that waits for a position. `due` names keys that had expired at `position`; they are deleted unless they
 * were written since.
 */
type Incoming =
  | (Entry & { readonly reads?: ReadSet })
  | { readonly kind: 'due', readonly position: number, readonly keys: readonly Uint8Array[] }

/** The most expired keys in one entry, so that their deletion does not hold up other writes. */
const DUE_MAX = 1000
/** The most bytes of recent writes that conflict checks scan in one turn. */
const SCANNED_BYTES_MAX = 2 ** 25

/**
 * The coordinator's queue before phase 1: decides what enters the log in one epoch, and in which order. A write enters
 * at most once, and a transaction only if what it has read is unchanged. See `spec/protocol.md`, "A write" and
 * "Transactions".
 */
export class Sequencer {
  readonly #host: Host
  readonly #parts: SequencerParts
  readonly #view: View
  readonly #limits: SequencerLimits
  readonly #table: OriginTable
  readonly #keys: IdempotencyTable
  /** The inputs that wait for a position, in order. Bounded by the windows of the origins. */
  #incoming: Incoming[] = []
  #incomingBytes = 0
  /** The highest write number accepted from each origin, where it is above the one in the table. */
  readonly #taken = new Map<number, number>()
  /** The queued writes that have been withdrawn, as `origin:number`. */
  readonly #withdrawn = new Set<string>()
  /** Whether the entry that ends a founder's data is in the log, or queued for it. */
  #seeded: boolean
  readonly #lineage: Lineage
  /** The recent writes, for conflict checks; null without recent transactions or expiries. */
  #recent: RecentWrites | null = null
  #recentUntil = 0
  readonly #claims = new KeyClaims()
  /** The last entry, if it belongs to a chain of transactions. `rank` is that chain's place among the claims. */
  #link: { readonly origin: number, readonly number: number, readonly rank: number } | null = null
  readonly owners: Owners
  readonly reports: SilenceReports
  readonly #registrations: RegistrationQueue

  /** `line` is this epoch's history id. */
  constructor (
    host: Host,
    parts: SequencerParts,
    view: View,
    { table, keys, lineage, seeded }: EndOfLog,
    limits: SequencerLimits,
    line: string,
    owners: Owners
  ) {
    this.#host = host
    this.#parts = parts
    this.#view = view
    this.#table = table
    this.#keys = keys
    this.#seeded = seeded
    this.#limits = limits
    this.#registrations = new RegistrationQueue(host.awake)
    this.owners = owners
    this.reports = new SilenceReports(host, parts.peers, view, () => owners.silent(table, host.awake))
    const first = parts.log.end + 1
    this.#lineage = view.level > 1 ? { ...lineage, lines: [...lineage.lines, [first, line]] } : noLineage
    // Log the history id first, so that it covers every position of this epoch.
    if (view.level > 1) this.#incoming.push({ kind: 'line', name: line })
  }

  get isEmpty (): boolean {
    return this.#incoming.length === 0 && this.#registrations.isEmpty
  }

  onTick (): void {
    const { awake } = this.#host
    if (awake > this.#recentUntil) this.#recent = null
    for (const origin of this.owners.expired(this.#table, awake)) this.#end(origin)
    this.reports.update()
  }

  /** Queues the entry that gives this incarnation its origin id. */
  onRegister (node: MemberId, start: number, observer: boolean, isRelayed = false): void {
    if (this.#table.find(node, start) !== undefined) return
    // A REGISTER delayed in a relay must not end a later incarnation.
    if (this.#table.hasLater(node, start)) return
    // Queue one REGISTER per node, for its latest incarnation.
    const other = this.#incoming.findIndex(entry => entry.kind === 'register' && entry.node === node)
    const { start: newest = 0 } = (this.#incoming[other] ?? {}) as Partial<Entry & { kind: 'register' }>
    if (start < newest) return
    if (other === -1 && observer && this.#view.level > 1) {
      return this.#registrations.add({ kind: 'register', node, start, observer }, isRelayed)
    }
    this.#incoming.splice(other === -1 ? this.#incoming.length : other, 1, {
      kind: 'register',
      node,
      start,
      ...observer ? { observer } : {}
    })
  }

  /**
   * Takes a message that a member relays for an observer. Either session may drop its last messages. Accepting a number
   * after a gap would rule out the missing write, so such a number is refused, and the observer sends both again.
   */
  onRelay (via: MemberId, { node, start, message }: Message & { type: 'relay' }): void {
    // Members are never relayed: they have sessions of their own.
    if (this.#view.members.includes(node)) return
    if (message.type === 'register') return this.onRegister(node, start, true, true)
    const row = this.#table.get(message.origin)
    if (message.type === 'renew') {
      // RENEW is periodic, so losing one is harmless.
    } else if (row?.node === node && row.start === start) {
      const number = message.type === 'submit' ? message.first : message.number
      if (number > this.#highest(message.origin) + 1) return this.#refuse(node, via, 'leaves out a number')
    } else if (message.type === 'submit') {
      // Drop an earlier incarnation's writes. Its WITHDRAW still counts, as a query for an outcome.
      return
    }
    if (message.type === 'renew') this.onRenew(node, message, via)
    else if (message.type === 'submit') this.onSubmit(node, message, via)
    else this.onWithdraw(node, message.origin, message.number, via)
  }

  /** Queues the new writes of a SUBMIT. `via` is the member that relayed it, or the sending node itself. */
  onSubmit (node: MemberId, message: Message & { type: 'submit' }, via = node): void {
    const row = this.#table.get(message.origin)
    if (row === undefined || row.node !== node || row.ended === true || this.owners.isEnding(message.origin)) return

    if (this.#isFull(via !== node)) return this.#refuse(node, via, 'submits more than its window')
    if (
      message.first + message.writes.length - 1 > this.#highest(message.origin) + NUMBERS_AHEAD_MAX ||
      message.writes.some(({ body }) => body.length > this.#limits.bodyBytesMax)
    ) {
      return this.#refuse(node, via, 'submits an invalid write number or size')
    }

    let number = message.first - 1
    for (const { body, kind, key = '', reads, sessionMs } of message.writes) {
      number++
      // Until a founder's data are in the log, no other write enters it. Afterwards, further seeds are skipped.
      if (!this.#seeded && (kind === 'write' || node !== this.#view.seeder)) return
      // At most once: a number at or below the highest is in the log already, or never will be.
      if (number <= this.#highest(message.origin)) continue
      this.#taken.set(message.origin, number)
      const origin = message.origin
      this.#incomingBytes += body.length + readBytes(reads)
      if (reads !== undefined) this.#trackWrites()
      if (kind !== 'write' && this.#seeded) {
        this.#incoming.push({ kind: 'skip', origin, number, reason: 'seeded' })
      } else if (kind === 'seeded') {
        this.#seeded = true
        this.#incoming.push({ kind: 'seeded', origin, number })
      } else if (reads === undefined && sessionMs === undefined) {
        this.#incoming.push({ kind: 'write', origin, number, body, key })
      } else {
        // The owner may last have been heard from in the previous epoch.
        if (sessionMs !== undefined) this.owners.onHeard(origin, this.#host.awake)
        const more = { ...reads === undefined ? {} : { reads }, ...sessionMs === undefined ? {} : { sessionMs } }
        this.#incoming.push({ kind: 'write', origin, number, body, key, ...more })
      }
    }
  }

  /**
   * Like `onSubmit()`, for writes sent in an earlier epoch. They are taken only if they are next in order, because the
   * writes before them may have been lost, and will be sent again.
   */
  onLateSubmit (node: MemberId, message: Message & { type: 'submit' }): void {
    if (message.first <= this.#highest(message.origin) + 1) this.onSubmit(node, message)
  }

  onWithdraw (node: MemberId, origin: number, number: number, via = node): void {
    const row = this.#table.get(origin)
    if (row === undefined) return
    const isTooFarAhead = number > this.#highest(origin) + NUMBERS_AHEAD_MAX
    // Ignore, rather than refuse, a bad query about another node's write: the caller may have misspelt the id.
    if (row.node !== node && (isTooFarAhead || !this.#isOver(row))) return
    // The id of a write from the sender's earlier incarnation may be misspelt too.
    if (isTooFarAhead && this.#isOver(row)) return
    if (this.#isFull(via !== node) || isTooFarAhead) return this.#refuse(node, via, 'withdraws beyond its window')

    if (number > this.#highest(origin)) {
      this.#taken.set(origin, number)
      this.#incoming.push({ kind: 'skip', origin, number, reason: 'withdrawn' })
    } else if (number > row.highest) {
      // Mark the write instead of searching the queue: all nodes may withdraw all their writes at once.
      this.#withdrawn.add(`${origin}:${number}`)
    }
  }

  /**
   * Relayed messages may fill only half of the queue, because this node cannot disconnect an observer behind a relay.
   */
  #isFull (isRelayed: boolean): boolean {
    const share = isRelayed ? 0.5 : 1
    return (
      this.#incoming.length > share * this.#limits.incomingMax ||
      this.#incomingBytes > share * this.#limits.incomingBytesMax
    )
  }

  #refuse (node: MemberId, via: MemberId, reason: string): void {
    if (via === node) this.#host.emit({ type: 'disconnect', peer: node, reason })
    else this.#host.send(via, { type: 'unrelayed', node })
  }

  /** Whether this incarnation has stopped participating, so that other nodes may withdraw its writes. */
  #isOver ({ node, start }: OriginRow): boolean {
    const { peers, failureDetector } = this.#parts
    if (node === this.#host.self) return start !== this.#host.start
    if (peers.isObserver(node) || failureDetector.slowness.isLearner(node)) return !peers.isUp(node, start)
    return !isLive(this.#view, node) || (peers.isUp(node) && !peers.isUp(node, start))
  }

  /**
   * Renews or ends the session of an owner of ephemeral keys. Answers only if that session is sure not to have ended.
   */
  onRenew (node: MemberId, { origin, sent, ends }: Message & { type: 'renew' }, via = node): void {
    const row = this.#table.get(origin)
    if (row === undefined || row.node !== node || row.ended === true || this.owners.isEnding(origin)) return
    if (ends) return this.#end(origin)
    this.owners.onHeard(origin, this.#host.awake)
    this.reports.whenRetracted(origin, () => {
      const isOver = this.owners.isEnding(origin) || this.#table.get(origin)?.ended === true
      if (!isOver && this.#parts.eligibility.isCurrent) this.#host.send(via, { type: 'renewed', node, origin, sent })
    })
  }

  #end (origin: number): void {
    if (this.#view.level === 1) return
    this.owners.end(origin)
    this.#incoming.push({ kind: 'end', origin })
  }

  /** Queues the deletion of keys that had expired at `position`. `#decide()` leaves out those written since. */
  onDue (position: number, keys: readonly Uint8Array[]): void {
    // Expired keys are reported repeatedly until they are deleted, so one queued report is enough.
    if (this.#incoming.some(({ kind }) => kind === 'due')) return
    this.#trackWrites()
    let first = 0
    let bytes = 0
    for (const [i, { length }] of keys.entries()) {
      if (i - first === DUE_MAX || (i > first && bytes + length > this.#limits.groupBytesMax)) {
        this.#incoming.push({ kind: 'due', position, keys: keys.slice(first, i) })
        first = i
        bytes = 0
      }
      bytes += length
    }
    if (first < keys.length) this.#incoming.push({ kind: 'due', position, keys: keys.slice(first) })
  }

  /**
   * The entry that an input becomes, or null for none. A write becomes a skip if the log has its idempotency key
   * already, or if what its transaction has read was written since.
   */
  #decide (incoming: Incoming): Entry | null {
    if (incoming.kind === 'due') {
      const { position, keys } = incoming
      const readOf = (key: Uint8Array): ReadSet => ({
        line: '',
        position,
        keys: [readHash(key)],
        ranges: [],
        favourMs: 0
      })
      const left = keys.filter(key => this.#recent?.hasChanged(readOf(key)) === false)
      return left.length === 0 ? null : { kind: 'write', origin: SYSTEM_ORIGIN, number: 0, body: deletionOf(left) }
    }
    if (incoming.kind === 'end') return owns(this.#table.get(incoming.origin) ?? { ended: true }) ? incoming : null
    if (incoming.kind !== 'write') return incoming
    const { reads } = incoming
    const entry = reads === undefined ? incoming : withoutReads(incoming)
    const { origin, number, key = '', body } = entry
    if (this.#withdrawn.size > 0 && this.#withdrawn.has(`${origin}:${number}`)) {
      return { kind: 'skip', origin, number, reason: 'withdrawn' }
    }
    const row = this.#table.get(origin)
    // The origin has ended meanwhile, and `outcome()` already reports the write as aborted.
    if (row?.ended === true) return null
    const first = key === '' ? undefined : this.#keys.get(key)
    // A transaction that runs again may write something else, so its body is not compared.
    if (first !== undefined) {
      return {
        kind: 'skip',
        origin,
        number,
        reason: reads !== undefined || first.digest === digestOf(body) ? 'repeated' : 'differs'
      }
    }
    if (reads !== undefined && !this.#readsAreCurrent({ origin, body, reads })) {
      return { kind: 'skip', origin, number, reason: 'conflict' }
    }
    if (row !== undefined && entry.sessionMs !== undefined && !owns(row) && !this.#table.hasRoomForOwner(row)) {
      return { kind: 'skip', origin, number, reason: 'crowded' }
    }
    if (reads?.deadlines === undefined) return entry
    // Convert deadlines to TTLs, which count from the group's timestamp. Only the coordinator knows that.
    const now = this.#parts.clock.age
    return { ...entry, body: withTtls(body, new Map(reads.deadlines.map(({ index, age }) => [index, age - now]))) }
  }

  /** Whether a transaction's reads are still current. Equal history ids prove that its position refers to this log. */
  #readsAreCurrent (claimant: Claimant): boolean {
    const { origin, reads } = claimant
    const isFresh = reads.link?.follows === true
      ? this.#link?.origin === origin && this.#link.number === reads.link.number - 1
      : this.#recent?.hasChanged(reads) === false && lineAt(this.#lineage, reads.position) === reads.line
    return isFresh && !this.#claims.forbids(claimant, this.#rankOf(claimant), this.#host.awake)
  }

  #rankOf (claimant: Claimant): number {
    const follows = claimant.reads.link?.follows === true
    return follows ? this.#link?.rank ?? Infinity : this.#claims.rankOf(claimant, this.#host.awake)
  }

  /** Updates the chain and the claims after `incoming` has entered the log as `entry`. */
  #onPlaced (incoming: Incoming, entry: Entry): void {
    if (incoming.kind !== 'write' || incoming.reads === undefined) {
      this.#link = null
      return
    }
    const { origin, body, reads } = incoming
    const claimant = { origin, body, reads }
    const link = entry.kind === 'write' ? reads.link : undefined
    this.#link = link === undefined ? null : { origin, number: link.number, rank: this.#rankOf(claimant) }
    this.#claims.onDecided(claimant, entry.kind === 'skip' && entry.reason === 'conflict', this.#host.awake)
  }

  /** Starts to track recent writes, or extends the time for which they are tracked. */
  #trackWrites (): void {
    const { awake } = this.#host
    const { tail } = this.#parts.log
    this.#recentUntil = awake + RECENT_MS
    const { recentBytesMax, changedKeysMax } = this.#limits
    this.#recent ??= new RecentWrites(tail.base, tail.after(tail.base), recentBytesMax, changedKeysMax)
  }

  #highest (origin: number): number {
    return this.#taken.get(origin) ?? this.#table.get(origin)?.highest ?? 0
  }

  /**
   * Assigns positions to the queued inputs and forms groups, while the log has room. `append` gets each group before
   * the next is formed. `onPlaced` gets the position of each entry, with the node that submitted it.
   */
  formGroups (append: (group: Group) => void, onPlaced: (node: MemberId, position: number) => void): void {
    const { log: { tail }, applyScheduler: { applied }, peers, clock } = this.#parts
    const { epoch, level } = this.#view
    let used = 0
    const looked = this.#recent?.scannedBytes ?? 0
    /** Whether this turn's budget for conflict checks is spent. The rest waits for the next message or tick. */
    const isBudgetSpent = (): boolean => (this.#recent?.scannedBytes ?? 0) - looked > SCANNED_BYTES_MAX
    this.#keys.drop(applied)
    // Admit more observers only after those that are queued already have their positions.
    if (!this.#registrations.isEmpty &&
      !this.#incoming.some(entry => entry.kind === 'register' && entry.observer === true)) {
      this.#incoming.push(
        ...this.#registrations.next(this.#table, this.#host.awake, (node, start) => peers.isUp(node, start))
      )
    }

    while (used < this.#incoming.length && tail.bytes < this.#limits.tailBytesMax && !isBudgetSpent()) {
      const first = tail.end.position + 1
      const entries: Entry[] = []
      let bytes = 0

      for (; used < this.#incoming.length && !isBudgetSpent(); used++) {
        const incoming = this.#incoming[used] as Incoming
        const entry = this.#decide(incoming)
        if (entry === null) continue
        bytes += entryBytes(entry)
        if (bytes > this.#limits.groupBytesMax && entries.length > 0) break
        const node =
          entry.kind === 'line' || incoming.kind === 'due'
            ? this.#host.self
            : entry.kind === 'register'
              ? entry.node
              : this.#table.get(entry.origin)?.node
        // The origin may have been evicted while its write was queued.
        if (node === undefined) continue
        onPlaced(node, first + entries.length)
        this.#table.take(first + entries.length, entry, undefined, level)
        if (entry.kind === 'register' && entry.observer === true) {
          this.#registrations.onRegistered(first + entries.length, this.#host.awake)
        }
        this.#keys.take(first + entries.length, entry)
        this.#recent?.add(first + entries.length, entry)
        this.#onPlaced(incoming, entry)
        entries.push(entry)
      }

      if (entries.length > 0) {
        append(level > 1 ? { epoch, first, entries, stamp: clock.next(this.#view) } : { epoch, first, entries })
      }
    }

    this.#incoming = this.#incoming.slice(used)
    this.#incomingBytes = this.#incoming.reduce(
      (bytes, entry) => bytes + (entry.kind === 'write' ? entry.body.length + readBytes(entry.reads) : 0),
      0
    )
    if (this.#incoming.length > 0) return
    this.#taken.clear()
    this.#withdrawn.clear()
  }
}

function withoutReads ({ reads, ...entry }: Incoming & { kind: 'write' }): Entry & { kind: 'write' } {
  return entry
}
