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

const emptySnapshot: Snapshot = { base: emptyLog, seeded: false, rows: [], keys: [], lineage: noLineage }

type Restore = Omit<Effect & { type: 'restore' }, 'type'>

type InstallerParts = Readonly<{
  viewState: ViewState
  log: Log
  applyScheduler: ApplyScheduler
  submissions: Submissions
  stallDetector: StallDetector
}>

/** Installs an incoming snapshot: resets the log and the applied state, and writes the chunks. */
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

  /** The progress of the running transfer; null if none. */
  get state (): CopyState | null { return this.#state }
  /** Whether the store holds a whole database, not a partial snapshot. */
  get complete (): boolean { return this.#state === null }
  /** Set while an installed snapshot awaits confirmation by an independent member. */
  get unconfirmed (): Unconfirmed | null { return this.complete ? this.#unconfirmed : null }
  /** Whether no apply or chunk is being written. */
  get atRest (): boolean { return this.#applyScheduler.atRest && !this.#restoring }

  /**
   * Moves a non-member to the cluster formed by `recover()`, which may lack this node's data. Calls `then` once
   * durable.
   */
  followSuccessor (view: View, then: () => void): void {
    this.#submissions.abandonUnassured()
    this.begin(emptySnapshot, then, this.#viewState.follow(view))
  }

  /** Resets the log and the applied state to the snapshot's base, atomically with `step`. */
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

  /** Starts writing a chunk. `onRestored()` follows. */
  restore (effect: Restore): void {
    this.#restoring = true
    this.#stallDetector.onBusy(true)
    this.#state = effect.copy
    this.#host.emit({ type: 'restore', ...effect })
  }

  /** Starts fetching an image. That may take hours, so it is exempt from stall detection. */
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

  /** Persists the transfer's completion, atomically with its unconfirmed mark. */
  finish (then: () => void, unconfirmed: Unconfirmed | null): void {
    const state = this.#state
    const isChange = unconfirmed !== null || this.#unconfirmed !== null
    this.#unconfirmed = unconfirmed
    this.#host.persist(isChange ? { copied: true, unconfirmed } : { copied: true }, () => {
      // Another transfer may have begun during the write.
      if (this.#state !== state) return
      this.#state = null
      this.#log.intact = true
      then()
    })
  }

  /** Clears the unconfirmed mark, unless a newer transfer has replaced it. */
  confirm (mark: Unconfirmed): void {
    if (mark !== this.unconfirmed) return
    this.#unconfirmed = null
    this.#host.persist({ unconfirmed: null })
  }
}
