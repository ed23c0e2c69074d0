import type { ApplyScheduler } from '../log/apply-scheduler.ts'
import type { CatchUp } from './catch-up.ts'
import type { CoreConfig } from '../model/config.ts'
import type { SnapshotInstaller } from './snapshot-installer.ts'
import type { Durability } from '../members/durability.ts'
import type { Heartbeats } from '../members/heartbeats.ts'
import type { Host } from '../model/host.ts'
import type { Log } from '../log/log.ts'
import type { PromiseMessage } from '../model/messages.ts'
import type { ViewState } from '../members/view-state.ts'
import type { StallDetector } from '../members/stall-detector.ts'
import { isLive } from '../model/view.ts'

type EligibilityParts = Readonly<{
  viewState: ViewState
  log: Log
  applyScheduler: ApplyScheduler
  installer: SnapshotInstaller
  catchUp: CatchUp
  heartbeats: Heartbeats
  durability: Durability
  stallDetector: StallDetector
}>

/** Decides whether this node may currently vote and serve reads. */
export class Eligibility {
  stopped = false
  readonly #host: Host
  readonly #config: Pick<CoreConfig, 'witness' | 'observer'>
  readonly #parts: EligibilityParts

  constructor (host: Host, parts: EligibilityParts, config: Pick<CoreConfig, 'witness' | 'observer'>) {
    this.#host = host
    this.#parts = parts
    this.#config = config
  }

  /** Whether this node can participate: not stopped, removed, or stalled on its store. */
  get fit (): boolean {
    const { viewState, stallDetector, durability } = this.#parts
    return !this.stopped && !viewState.removed && !stallDetector.isStoreStalled(durability.since)
  }

  /** Whether the founders' initial data are replicated, or needed no seeding. */
  get settledData (): boolean {
    const { knownView } = this.#parts.viewState
    return knownView === null || knownView.seeder === null || this.#parts.applyScheduler.seeded
  }

  /** Whether the store holds a complete replica of the cluster's data. */
  get hasCopy (): boolean {
    const { viewState: { knownView, mustCopy }, installer: { complete } } = this.#parts
    return knownView !== null && complete && !mustCopy && this.settledData
  }

  get promiseFields (): Omit<PromiseMessage, 'type' | 'epoch'> {
    const { viewState, log, installer: { complete }, catchUp, heartbeats } = this.#parts
    return {
      ...viewState.promiseFields,
      intact: log.intact,
      complete: complete && !viewState.mustCopy && !this.#config.witness,
      caughtUp: catchUp.caughtUp,
      end: log.tail.nameAt(log.durableEnd),
      base: log.base.position,
      committed: log.committed,
      leases: heartbeats.leases.outstanding(this.#host.now)
    }
  }

  /** `readable()`, at the time of the current step. */
  get isCurrent (): boolean { return this.readable(this.#host.now, this.#host.wall) }

  /** Whether reads may be served: the data are a current, gapless prefix of the log. Observers may lag. */
  readable (now: number, wall: number): boolean {
    if (this.stopped) return false
    if (this.#config.observer) return this.hasCopy
    const { self } = this.#host
    const { viewState: { installedView: view, vow }, log, applyScheduler, installer, heartbeats } = this.#parts
    if (view === null || vow.epoch !== view.epoch || !isLive(view, self)) return false
    const lease = heartbeats.lease(now, wall)
    return (
      log.intact &&
      installer.complete &&
      (view.seeder === null || applyScheduler.seeded) &&
      (lease === 'free' || lease === 'valid')
    )
  }
}
