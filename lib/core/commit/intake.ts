import type { Application, EndOfLog } from '../log/application.ts'
import type { IntakeLimits } from '../model/config.ts'
import { NUMBERS_AHEAD_MAX } from '../model/constants.ts'
import type { Entry, Group, MemberId } from '../model/entry.ts'
import { entryBytes, NOBODY } from '../model/entry.ts'
import type { Claimant } from './claims.ts'
import { Claims } from './claims.ts'
import type { Health } from '../members/health.ts'
import type { Host } from '../model/host.ts'
import type { KeyTable } from '../model/idempotency.ts'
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
import type { Standing } from '../catch-up/standing.ts'
import { Turns } from './turns.ts'
import type { View } from '../model/view.ts'
import { isLive } from '../model/view.ts'

/** Transactions may come again. */
const RECENT_MS = 60_000

export type IntakeParts = Readonly<{
  log: Log
  application: Application
  peers: Peers
  health: Health
  clock: LogClock
  standing: Standing
}>

/**
 * An input that waits for a position. `due`: these keys were due at that position, and are deleted unless they were
 * written since.
 */
type Incoming =
  | (Entry & { readonly reads?: ReadSet })
  | { readonly kind: 'due', readonly position: number, readonly keys: readonly Uint8Array[] }

/** In one entry, which is no larger than a group: small enough not to hold up the writes of others. */
const DUE_MAX = 1000
/** In one turn, recent writes are gone through for transactions until these are so many bytes. */
const LOOKED_BYTES_MAX = 2 ** 25

/**
 * **Has to be right.** Decides what enters the log of one epoch: takes what origins submit, and turns it into an entry
 * when it gets its position. So a write enters once, and a transaction only if what it has read still holds. See
 * `spec/protocol.md`, "A write" and "Transactions".
 */
export class Intake {
  readonly #host: Host
  readonly #parts: IntakeParts
  readonly #view: View
  readonly #limits: IntakeLimits
  readonly #table: OriginTable
  readonly #keys: KeyTable
  /** In this order, and without a position yet. Bounded by the windows of the origins. */
  #incoming: Incoming[] = []
  #incomingBytes = 0
  /** The highest number taken of each origin, where it is above the table's. */
  readonly #taken = new Map<number, number>()
  /** The names of writes that wait, and that nobody wants any more. */
  readonly #withdrawn = new Set<string>()
  /** The mark that ends a founder's data is in the log, or on its way there. */
  #seeded: boolean
  readonly #lineage: Lineage
  /** Null while there are no transactions. */
  #recent: RecentWrites | null = null
  #recentUntil = 0
  readonly #claims = new Claims()
  /** The last entry, if it is a write that is a link of a chain; with the place of that chain among the claims. */
  #link: { readonly origin: number, readonly number: number, readonly rank: number } | null = null
  readonly owners: Owners
  readonly reports: SilenceReports
  readonly #turns: Turns

  /** `line`: the random name of the log from here on. */
  constructor (
    host: Host,
    parts: IntakeParts,
    view: View,
    { table, keys, lineage, seeded }: EndOfLog,
    limits: IntakeLimits,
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
    this.#turns = new Turns(host.awake)
    this.owners = owners
    this.reports = new SilenceReports(host, parts.peers, view, () => owners.silent(table, host.awake))
    const first = parts.log.end + 1
    this.#lineage = view.level > 1 ? { ...lineage, lines: [...lineage.lines, [first, line]] } : noLineage
    // At once, so that each position has a name.
    if (view.level > 1) this.#incoming.push({ kind: 'line', name: line })
  }

  /** Nothing waits for a position. */
  get empty (): boolean {
    return this.#incoming.length === 0 && this.#turns.empty
  }

  onTick (): void {
    const { awake } = this.#host
    if (awake > this.#recentUntil) this.#recent = null
    for (const origin of this.owners.lost(this.#table, awake)) this.#end(origin)
    this.reports.update()
  }

  /** `start` is that of the session. */
  onRegister (node: MemberId, start: number, observer: boolean, isRelayed = false): void {
    if (this.#table.find(node, start) !== undefined) return
    // It would end a later start of that node: it was on its way for long, through another.
    if (this.#table.hasLater(node, start)) return
    // One for each node: an earlier start of it has ended.
    const other = this.#incoming.findIndex(entry => entry.kind === 'register' && entry.node === node)
    const { start: newest = 0 } = (this.#incoming[other] ?? {}) as Partial<Entry & { kind: 'register' }>
    if (start < newest) return
    if (other === -1 && observer && this.#view.level > 1) {
      return this.#turns.add({ kind: 'register', node, start, observer }, isRelayed)
    }
    this.#incoming.splice(other === -1 ? this.#incoming.length : other, 1, {
      kind: 'register',
      node,
      start,
      ...observer ? { observer } : {}
    })
  }

  /**
   * Takes what a member passes on for an observer. Either session may lose its last messages, and be followed by
   * another. To take a number after a missing one would rule that one out: so it is refused, and comes again.
   */
  onRelay (via: MemberId, { node, start, message }: Message & { type: 'relay' }): void {
    // A member has a session of its own, or is not there.
    if (this.#view.members.includes(node)) return
    if (message.type === 'register') return this.onRegister(node, start, true, true)
    const row = this.#table.get(message.origin)
    if (message.type === 'renew') {
      // The origin repeats it: losing one does no harm.
    } else if (row?.node === node && row.start === start) {
      const number = message.type === 'submit' ? message.first : message.number
      if (number > this.#highest(message.origin) + 1) return this.#refuse(node, via, 'leaves out a number')
    } else if (message.type === 'submit') {
      // From an earlier start, only a question counts.
      return
    }
    if (message.type === 'renew') this.onRenew(node, message, via)
    else if (message.type === 'submit') this.onSubmit(node, message, via)
    else this.onWithdraw(node, message.origin, message.number, via)
  }

  /** `via`: the member that passes it on, or the node itself. */
  onSubmit (node: MemberId, message: Message & { type: 'submit' }, via = node): void {
    const row = this.#table.get(message.origin)
    if (row === undefined || row.node !== node || row.ended === true || this.owners.isEnding(message.origin)) return

    if (this.#isFull(via !== node)) return this.#refuse(node, via, 'submits more than its window')
    if (
      message.first + message.writes.length - 1 > this.#highest(message.origin) + NUMBERS_AHEAD_MAX ||
      message.writes.some(({ body }) => body.length > this.#limits.bodyBytesMax)
    ) {
      return this.#refuse(node, via, 'submits what no origin would')
    }

    let number = message.first - 1
    for (const { body, kind, key = '', reads, sessionMs } of message.writes) {
      number++
      // Before a founder's data are in the log, nothing else enters it; afterwards they are data of the past.
      if (!this.#seeded && (kind === 'write' || node !== this.#view.seeder)) return
      // At most once: a number at or below the highest is in the log already, or never will be.
      if (number <= this.#highest(message.origin)) continue
      this.#taken.set(message.origin, number)
      const origin = message.origin
      this.#incomingBytes += body.length + readBytes(reads)
      if (reads !== undefined) this.#watch()
      if (kind !== 'write' && this.#seeded) {
        this.#incoming.push({ kind: 'skip', origin, number, reason: 'seeded' })
      } else if (kind === 'seeded') {
        this.#seeded = true
        this.#incoming.push({ kind: 'seeded', origin, number })
      } else if (reads === undefined && sessionMs === undefined) {
        this.#incoming.push({ kind: 'write', origin, number, body, key })
      } else {
        // It may have been heard of in the epoch before only.
        if (sessionMs !== undefined) this.owners.onHeard(origin, this.#host.awake)
        const more = { ...reads === undefined ? {} : { reads }, ...sessionMs === undefined ? {} : { sessionMs } }
        this.#incoming.push({ kind: 'write', origin, number, body, key, ...more })
      }
    }
  }

  /**
   * The same for writes that were sent in an earlier epoch. Those before them may have been lost, and come again: these
   * must not overtake them.
   */
  onLateSubmit (node: MemberId, message: Message & { type: 'submit' }): void {
    if (message.first <= this.#highest(message.origin) + 1) this.onSubmit(node, message)
  }

  onWithdraw (node: MemberId, origin: number, number: number, via = node): void {
    const row = this.#table.get(origin)
    if (row === undefined) return
    const isAbsurd = number > this.#highest(origin) + NUMBERS_AHEAD_MAX
    // A caller that asks about another origin's write may have misspelt its id.
    if (row.node !== node && (isAbsurd || !this.#isOver(row))) return
    // Or that of an earlier start of its own node.
    if (isAbsurd && this.#isOver(row)) return
    if (this.#isFull(via !== node) || isAbsurd) return this.#refuse(node, via, 'withdraws what no origin would')

    if (number > this.#highest(origin)) {
      this.#taken.set(origin, number)
      this.#incoming.push({ kind: 'skip', origin, number, reason: 'withdrawn' })
    } else if (number > row.highest) {
      // Do not look for it: all nodes may withdraw all that they have sent at once.
      this.#withdrawn.add(`${origin}:${number}`)
    }
  }

  /**
   * Relayed messages may fill only half of the room: this node cannot end the session of a greedy observer behind a
   * relay.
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

  /** This start of that node is neither live nor a learner, and whatever it submits again goes by the log. */
  #isOver ({ node, start }: OriginRow): boolean {
    const { peers, health } = this.#parts
    if (node === this.#host.self) return start !== this.#host.start
    if (peers.isObserver(node) || health.slowness.isLearner(node)) return !peers.isUp(node, start)
    return !isLive(this.#view, node) || (peers.isUp(node) && !peers.isUp(node, start))
  }

  /** An origin that owns keys is there, or stops. Answers only if this node can tell that the log has no end of it. */
  onRenew (node: MemberId, { origin, sent, ends }: Message & { type: 'renew' }, via = node): void {
    const row = this.#table.get(origin)
    if (row === undefined || row.node !== node || row.ended === true || this.owners.isEnding(origin)) return
    if (ends) return this.#end(origin)
    this.owners.onHeard(origin, this.#host.awake)
    this.reports.whenRetracted(origin, () => {
      const isOver = this.owners.isEnding(origin) || this.#table.get(origin)?.ended === true
      if (!isOver && this.#parts.standing.isCurrent) this.#host.send(via, { type: 'renewed', node, origin, sent })
    })
  }

  #end (origin: number): void {
    if (this.#view.level === 1) return
    this.owners.end(origin)
    this.#incoming.push({ kind: 'end', origin })
  }

  /** The keys are those of an earlier moment: see `#decide`. */
  onDue (position: number, keys: readonly Uint8Array[]): void {
    // They are found again and again as long as they are there, also while nothing gets a position.
    if (this.#incoming.some(({ kind }) => kind === 'due')) return
    this.#watch()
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
   * The entry that this becomes: a skip if the log has its key already, or if what a transaction has read was written
   * since.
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
      return left.length === 0 ? null : { kind: 'write', origin: NOBODY, number: 0, body: deletionOf(left) }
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
    // Since it came in, another start of its node has got an id: whoever asks is told that this never happens.
    if (row?.ended === true) return null
    const first = key === '' ? undefined : this.#keys.get(key)
    // A transaction that runs again may well write something else.
    if (first !== undefined) {
      return {
        kind: 'skip',
        origin,
        number,
        reason: reads !== undefined || first.digest === digestOf(body) ? 'repeated' : 'differs'
      }
    }
    if (reads !== undefined && !this.#holds({ origin, body, reads })) {
      return { kind: 'skip', origin, number, reason: 'conflict' }
    }
    if (row !== undefined && entry.sessionMs !== undefined && !owns(row) && !this.#table.hasRoom(row)) {
      return { kind: 'skip', origin, number, reason: 'crowded' }
    }
    if (reads?.deadlines === undefined) return entry
    // A TTL counts from the age of its group, which only this node knows.
    const now = this.#parts.clock.age
    return { ...entry, body: withTtls(body, new Map(reads.deadlines.map(({ index, age }) => [index, age - now]))) }
  }

  /** The name says whether the reader and this log mean the same by a position. */
  #holds (claimant: Claimant): boolean {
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

  /** `entry` has got its position, in place of `incoming`. */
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

  /** From here on, recent writes are known. */
  #watch (): void {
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
   * Gives positions to what has come in, as long as there is room for it. `append`: each group, before the next is
   * made. `onPlaced`: where the newest entry of a node is.
   */
  form (append: (group: Group) => void, onPlaced: (node: MemberId, position: number) => void): void {
    const { log: { tail }, application: { applied }, peers, clock } = this.#parts
    const { epoch, level } = this.#view
    let used = 0
    const looked = this.#recent?.looked ?? 0
    /** The others have their turn after the next message, or tick. */
    const isEnough = (): boolean => (this.#recent?.looked ?? 0) - looked > LOOKED_BYTES_MAX
    this.#keys.drop(applied)
    // Those that had their turn before have their places first.
    if (!this.#turns.empty && !this.#incoming.some(entry => entry.kind === 'register' && entry.observer === true)) {
      this.#incoming.push(
        ...this.#turns.next(this.#table, this.#host.awake, (node, start) => peers.isUp(node, start))
      )
    }

    while (used < this.#incoming.length && tail.bytes < this.#limits.tailBytesMax && !isEnough()) {
      const first = tail.end.position + 1
      const entries: Entry[] = []
      let bytes = 0

      for (; used < this.#incoming.length && !isEnough(); used++) {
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
        // An id may have left the table since its number was taken.
        if (node === undefined) continue
        onPlaced(node, first + entries.length)
        this.#table.take(first + entries.length, entry, undefined, level)
        if (entry.kind === 'register' && entry.observer === true) {
          this.#turns.onRegistered(first + entries.length, this.#host.awake)
        }
        this.#keys.take(first + entries.length, entry)
        this.#recent?.take(first + entries.length, entry)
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
