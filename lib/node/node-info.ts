import type { Core } from '../core/core.ts'
import type { LeaseState } from '../core/members/heartbeats.ts'
import type { KeyRange } from '../core/model/read-set.ts'
import type { View } from '../core/model/view.ts'
import { nameOf } from '../core/model/view.ts'
import type { Environment } from '../base/env.ts'
import type { LinkOwner } from '../net/links/owner.ts'
import type { Settings } from '../config/options.ts'
import type { Lifetime } from '../wire/operations.ts'
import type { Disk } from './disk.ts'

/**
 * Who a node is, and what it may do now: by its settings, its disk and its core. Before it has read its disk, it has no
 * id yet, and may do nothing.
 */
export class NodeInfo implements LinkOwner {
  disk: Disk | null = null
  core: Core | null = null
  /** A state that was read at or before this position may have had entries that a scrub has repaired since. */
  repairedAt = -1
  readonly #settings: Settings
  readonly #env: Environment

  constructor (settings: Settings, env: Environment) {
    this.#settings = settings
    this.#env = env
  }

  /** Empty until it is known. */
  get id (): string { return this.disk?.identity.id ?? '' }

  get start (): number { return this.disk?.identity.start ?? 0 }

  get history (): readonly string[] { return this.disk?.identity.history ?? [] }

  /** A member keeps the name with which it joined: that is the one by which it is called. */
  get name (): string {
    return this.knownView?.members.includes(this.id) === true ? nameOf(this.knownView, this.id) : this.#settings.name
  }

  get label (): string { return this.name === '' ? this.id.slice(0, 8) : this.name }

  get isWitness (): boolean { return this.#settings.role === 'witness' }

  get isObserver (): boolean { return this.#settings.role === 'observer' }

  get knownView (): View | null { return this.core?.knownView ?? null }

  get cluster (): string { return this.core?.cluster ?? '' }

  get floor (): number { return this.core?.floor ?? 1 }

  /** Where the log is; null until that is known. */
  get logLocation (): 'files' | 'store' | null { return this.disk?.logLocation ?? null }

  /** Any read may be served at once. */
  get canReadDirectly (): boolean { return this.core !== null && this.core.pending.empty && this.readable }

  get readable (): boolean { return this.core?.readable(this.#env.now(), this.#env.wall()) === true }

  /** This node answers consistent reads: by itself, or as a learner. */
  get answersReads (): boolean {
    const { core } = this
    return this.readable || (core?.isLearner === true && core.ready && !core.isDamaged)
  }

  get lease (): LeaseState { return this.core?.lease(this.#env.now(), this.#env.wall()) ?? 'none' }

  /** False while the data are half of a copy. */
  get complete (): boolean { return this.core === null || (this.core.complete && !this.core.mustCopy) }

  /** With autopilot, an empty node that has known a cluster holds no state of the database until it has a copy. */
  get lacksCopy (): boolean {
    return this.core?.knownView === null && this.core.autopilot !== null && this.#settings.cluster !== ''
  }

  /** For how long, in milliseconds, this node surely owns its keys; 0: maybe no more. */
  get ownedMs (): number { return this.core?.ownership.remainingMs(this.#env.now(), this.#env.wall()) ?? 0 }

  /** After how many milliseconds this key goes; null if it stays. */
  async timeLeft (key: Uint8Array): Promise<number | null> {
    const at = (await this.disk?.expiresAt(key)) ?? null
    return at === null ? null : Math.max(0, at - (this.core?.clock.age ?? 0))
  }

  /** How long the keys of a range last that go by themselves, as of what is applied; by their hex digits. */
  async lifetimesIn (range: KeyRange): Promise<ReadonlyMap<string, Lifetime>> {
    return await (this.disk as Disk).lifetimesIn(range, this.core?.lineageApplied.stamp.age ?? 0)
  }
}
