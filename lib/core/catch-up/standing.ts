import type { Application } from '../log/application.ts'
import type { CatchUp } from './catch-up.ts'
import type { CoreConfig } from '../model/config.ts'
import type { Copying } from './copying.ts'
import type { Durability } from '../members/durability.ts'
import type { Heartbeats } from '../members/heartbeats.ts'
import type { Host } from '../model/host.ts'
import type { Log } from '../log/log.ts'
import type { PromiseMessage } from '../model/messages.ts'
import type { OwnViews } from '../members/own-views.ts'
import type { Pace } from '../members/pace.ts'
import { isLive } from '../model/view.ts'

type StandingParts = Readonly<{
  ownViews: OwnViews
  log: Log
  application: Application
  copying: Copying
  catchUp: CatchUp
  heartbeats: Heartbeats
  durability: Durability
  pace: Pace
}>

/**
 * Judges the state of this node at this moment: whether it can take part, whether its data may be
 * read, and what others may count on.
 */
export class Standing {
  stopped = false
  readonly #host: Host
  readonly #config: Pick<CoreConfig, 'witness' | 'observer'>
  readonly #parts: StandingParts

  constructor (host: Host, parts: StandingParts, config: Pick<CoreConfig, 'witness' | 'observer'>) {
    this.#host = host
    this.#parts = parts
    this.#config = config
  }

  /** False while this node can take no part: it stops, or its store does not get on. */
  get fit (): boolean {
    const { ownViews, pace, durability } = this.#parts
    return !this.stopped && !ownViews.removed && !pace.hangs(durability.since)
  }

  /** The data hold nothing that did not come by the log, or was there from the beginning on all members. */
  get settledData (): boolean {
    const { knownView } = this.#parts.ownViews
    return knownView === null || knownView.seeder === null || this.#parts.application.seeded
  }

  /** The data are the cluster's: neither half of a copy, nor what was there before. */
  get hasCopy (): boolean {
    const { ownViews: { knownView, mustCopy }, copying: { complete } } = this.#parts
    return knownView !== null && complete && !mustCopy && this.settledData
  }

  /** What it tells with a promise. */
  get testimony (): Omit<PromiseMessage, 'type' | 'epoch'> {
    const { ownViews, log, copying: { complete }, catchUp, heartbeats } = this.#parts
    return {
      ...ownViews.testimony,
      intact: log.intact,
      complete: complete && !ownViews.mustCopy && !this.#config.witness,
      caughtUp: catchUp.caughtUp,
      end: log.tail.nameAt(log.durableEnd),
      base: log.base.position,
      committed: log.committed,
      leases: heartbeats.leases.left(this.#host.now)
    }
  }

  get isCurrent (): boolean { return this.readable(this.#host.now, this.#host.wall) }

  /** This node's data are the cluster's at this moment: a prefix of the one order, without gaps. */
  readable (now: number, wall: number): boolean {
    if (this.stopped) return false
    if (this.#config.observer) return this.hasCopy
    const { self } = this.#host
    const { ownViews: { installedView: view, vow }, log, application, copying, heartbeats } = this.#parts
    if (view === null || vow.epoch !== view.epoch || !isLive(view, self)) return false
    const lease = heartbeats.lease(now, wall)
    return (
      log.intact &&
      copying.complete &&
      (view.seeder === null || application.seeded) &&
      (lease === 'free' || lease === 'valid')
    )
  }
}
