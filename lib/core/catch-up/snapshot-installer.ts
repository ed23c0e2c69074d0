import type { ApplyScheduler } from '../log/apply-scheduler.ts'
import type { CoreConfig, Recovered } from '../model/config.ts'
import type { ViewState } from '../members/view-state.ts'
import type { CopyState, Effect, Persist } from '../model/effects.ts'
import type { MemberId } from '../model/entry.ts'
import { emptyLog } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import { noLineage } from '../model/lineage.ts'
import type { Log } from '../log/log.ts'
import type { StallDetector } from '../members/stall-detector.ts'
import type { Submissions } from '../origin/submissions.ts'
import type { Unconfirmed } from '../model/unconfirmed.ts'
import type { View } from '../model/view.ts'

type Snapshot = NonNullable<Persist['reset']>

/** Of a node that holds nothing. */
const emptySnapshot: Snapshot = { base: emptyLog, seeded: false, rows: [], keys: [], lineage: noLineage }

type Restore = Omit<Effect & { type: 'restore' }, 'type'>

type InstallerParts = Readonly<{
  viewState: ViewState
  log: Log
  applyScheduler: ApplyScheduler
  submissions: Submissions
  stallDetector: StallDetector
}>

/**
 * The copy of the data that is under way here, if any: what it does to the log, the tables, and the writes called here.
 */
export class SnapshotInstaller {
  readonly #host: Host
  readonly #viewState: ViewState
  readonly #log: Log
  readonly #applyScheduler: ApplyScheduler
  readonly #submissions: Submissions
  readonly #stallDetector: StallDetector
  readonly #isWitness: boolean
  #state: CopyState | null
  #unconfirmed: Unconfirmed | null
  #restoring = false

  constructor (
    host: Host,
    { viewState, log, applyScheduler, submissions, stallDetector }: InstallerParts,
    { witness }: Pick<CoreConfig, 'witness'>,
    { copy, unconfirmed }: Pick<Recovered, 'copy' | 'unconfirmed'>
  ) {
    this.#host = host
    this.#viewState = viewState
    this.#log = log
    this.#applyScheduler = applyScheduler
    this.#submissions = submissions
    this.#stallDetector = stallDetector
    this.#isWitness = witness
    this.#state = witness ? null : copy
    this.#unconfirmed = unconfirmed ?? null
  }

  /** As it is on disk; null if none is under way. */
  get state (): CopyState | null { return this.#state }
  /** The data are a state of the database, not half of a copy. */
  get complete (): boolean { return this.#state === null }
  /** The mark of the complete copy that the data are; null if they are confirmed, or no such copy. */
  get unconfirmed (): Unconfirmed | null { return this.complete ? this.#unconfirmed : null }
  /** Neither an apply nor a chunk is being written. */
  get atRest (): boolean { return this.#applyScheduler.atRest && !this.#restoring }

  /**
   * For a node that is no member: follows the survivors of its cluster to their new one, which may lack data that it
   * has. `then` runs once that is durable, here and below.
   */
  followSuccessor (view: View, then: () => void): void {
    this.#submissions.abandonUnassured()
    this.begin(emptySnapshot, then, this.#viewState.follow(view))
  }

  /** The log, the tables and all positions begin anew. `step`: what becomes durable with that. */
  begin (snapshot: Snapshot, then: () => void, step: Partial<Persist> = {}): void {
    const { base, ...tables } = snapshot
    this.#viewState.mustCopy = false
    this.#log.reset(base, tables.lineage.stamp)
    this.#applyScheduler.reset({ position: base.position, ...tables })
    if (!this.#isWitness) this.#state = { after: new Uint8Array(0), high: base.position }
    const { self, start } = this.#host
    const { table } = this.#applyScheduler
    const id = table.find(self, start) ?? this.#submissions.id
    const { highest = null, ended = false } = table.get(id) ?? {}
    this.#submissions.onCopied(id, highest, ended)
    this.#host.persist(this.#isWitness ? step : { ...step, reset: snapshot }, then)
  }

  /** A chunk is written: see `onRestored`. */
  restore (effect: Restore): void {
    this.#restoring = true
    this.#stallDetector.onBusy(true)
    this.#state = effect.copy
    this.#host.emit({ type: 'restore', ...effect })
  }

  /** An image is fetched. That may take hours, so the store does not count as busy. */
  takeImage (from: MemberId): void {
    this.#restoring = true
    this.#host.emit({ type: 'image', from, applied: this.#applyScheduler.applied })
  }

  /** `high`: the position of the image; null if none was installed. */
  onImaged (high: number | null): void {
    this.#restoring = false
    if (high !== null) this.#state = { after: null, high }
  }

  onRestored (): void {
    this.#restoring = false
    this.#stallDetector.onBusy(false)
  }

  /** The copy is complete: the data are a state of the database again. Its mark becomes durable in the same step. */
  finish (then: () => void, unconfirmed: Unconfirmed | null): void {
    const state = this.#state
    const isChange = unconfirmed !== null || this.#unconfirmed !== null
    this.#unconfirmed = unconfirmed
    this.#host.persist(isChange ? { copied: true, unconfirmed } : { copied: true }, () => {
      // Another one may have begun before this was on disk.
      if (this.#state !== state) return
      this.#state = null
      this.#log.intact = true
      then()
    })
  }

  /** Ends the mark, unless another copy has begun since it was read. */
  confirm (mark: Unconfirmed): void {
    if (mark !== this.unconfirmed) return
    this.#unconfirmed = null
    this.#host.persist({ unconfirmed: null })
  }
}
