import { RecentWrites } from '../core/commit/recent-writes.ts'
import type { Core } from '../core/core.ts'
import type { LeaseState } from '../core/members/heartbeats.ts'
import type { KeyRange, ReadSet } from '../core/model/read-set.ts'
import { readHash } from '../core/model/read-set.ts'
import type { View } from '../core/model/view.ts'
import { nameOf } from '../core/model/view.ts'
import type { Environment } from '../base/env.ts'
import type { LinkOwner } from '../net/links/owner.ts'
import type { Settings } from '../config/options.ts'
import type { Lifetime } from '../wire/operations.ts'
import { encodeOperations, operationsOf } from '../wire/operations.ts'
import type { Disk } from './disk.ts'

/** A key is overdue, and hidden from reads, this long after its deadline. Usually its deletion commits long before. */
const OVERDUE_MS = 1000
const [HIDDEN_BYTES_MAX, HIDDEN_KEYS_MAX] = [2 ** 20, 2 ** 14]

/** A node's identity and current abilities, derived from its settings, disk and core. */
export class NodeInfo implements LinkOwner {
  disk: Disk | null = null
  core: Core | null = null
  /** Reads at or before this position may have seen entries that a scrub has since repaired. */
  repairedAt = -1
  /** Called after each step of the core, before any of its effects. */
  declare onStep?: (() => void) | undefined
  /**
   * The keys that reads have hidden lately, each as if it were deleted after the position that was then visible. Those
   * in `expired` have expired by the log itself, and those in `estimated` perhaps only by this node's estimate.
   */
  readonly #hidden: { expired?: RecentWrites, estimated?: RecentWrites } = {}
  readonly #settings: Settings
  readonly #env: Environment

  constructor (settings: Settings, env: Environment) {
    this.#settings = settings
    this.#env = env
  }

  /** Empty until the node has recovered from disk. */
  get id (): string { return this.disk?.identity.id ?? '' }

  /** The incarnation number. `history` has the nonces of recent incarnations. */
  get start (): number { return this.disk?.identity.start ?? 0 }

  get history (): readonly string[] { return this.disk?.identity.history ?? [] }

  /** A member keeps the name with which it joined, even if the option changes. */
  get name (): string {
    return this.knownView?.members.includes(this.id) === true ? nameOf(this.knownView, this.id) : this.#settings.name
  }

  get label (): string { return this.name === '' ? this.id.slice(0, 8) : this.name }

  get isWitness (): boolean { return this.#settings.role === 'witness' }

  get isObserver (): boolean { return this.#settings.role === 'observer' }

  get knownView (): View | null { return this.core?.knownView ?? null }

  get cluster (): string { return this.core?.cluster ?? '' }

  /** The lowest protocol level that a peer must support. */
  get floor (): number { return this.core?.floor ?? 1 }

  get logLocation (): 'files' | 'store' | null { return this.disk?.logLocation ?? null }

  /** Whether the node is readable and no write is pending. */
  get canReadDirectly (): boolean { return this.core !== null && this.core.pending.empty && this.readable }

  get readable (): boolean { return this.core?.readable(this.#env.now(), this.#env.wall()) === true }

  /** Whether this node answers consistent reads, by itself or as a learner. */
  get answersReads (): boolean {
    const { core } = this
    return this.readable || (core?.isLearner === true && core.ready && !core.isDamaged)
  }

  get lease (): LeaseState { return this.core?.lease(this.#env.now(), this.#env.wall()) ?? 'none' }

  /** False while a snapshot transfer is needed or unfinished. */
  get complete (): boolean { return this.core === null || (this.core.complete && !this.core.mustCopy) }

  /** Whether this node is empty and waits to rejoin its cluster by autopilot, so its data must not be served. */
  get lacksCopy (): boolean {
    return this.core?.knownView === null && this.core.autopilot !== null && this.#settings.cluster !== ''
  }

  /** How many more milliseconds this node certainly owns its ephemeral keys; 0 if they may have expired. */
  get ownedMs (): number { return this.core?.ownership.remainingMs(this.#env.now(), this.#env.wall()) ?? 0 }

  /** Returns the milliseconds until this key expires; null if it has no TTL, or is overdue. */
  async timeLeft (key: Uint8Array): Promise<number | null> {
    const at = (await this.disk?.expiresAt(key)) ?? null
    return at === null || at <= (this.expiryCutoff ?? -1) ? null : Math.max(0, at - (this.core?.clock.age ?? 0))
  }

  /** See `ExpiryClock`. */
  get expiryCutoff (): number | null {
    const { core, disk } = this
    if (core === null || disk?.hasExpiringKeys !== true) return null
    const cutoff = core.clock.estimateAge(this.#env.now(), this.#env.wall()) - OVERDUE_MS
    return cutoff >= disk.earliestDeadline ? cutoff : null
  }

  onHidden (keys: readonly Uint8Array[], cutoff: number): void {
    if (keys.length === 0 || this.core === null) return
    const body = encodeOperations(keys.map(key => ({ type: 'del', key })))
    const kind = cutoff <= this.core.lineageApplied.stamp.age ? 'expired' : 'estimated'
    const hidden = this.#hidden[kind] ??= new RecentWrites(0, [], HIDDEN_BYTES_MAX, HIDDEN_KEYS_MAX)
    hidden.add(this.core.visible + 1, { kind: 'write', origin: 0, number: 0, key: '', body })
  }

  /**
   * Whether a transaction has to await the deletion of a key that it has missed. Its own write of an expired key serves
   * as that deletion, since any transaction that has still seen the key then conflicts.
   */
  awaitsDeletion (reads: ReadSet, body: Uint8Array): boolean {
    const { expired, estimated } = this.#hidden
    if (estimated?.hasChanged(reads) === true) return true
    if (expired?.hasChanged(reads) !== true) return false
    const written = new Set(Array.from(operationsOf(body), ({ key }) => readHash(key)))
    return expired.hasChanged({ ...reads, keys: reads.keys.filter(key => !written.has(key)) })
  }

  /** Returns the lifetimes of a range's TTL and ephemeral keys at the applied position, by hex-encoded key. */
  async lifetimesIn (range: KeyRange): Promise<ReadonlyMap<string, Lifetime>> {
    return await (this.disk as Disk).lifetimesIn(range, this.core?.lineageApplied.stamp.age ?? 0)
  }
}
