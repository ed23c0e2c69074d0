import { Agreement } from './views/agreement.ts'
import { Application } from './log/application.ts'
import { CatchUp } from './catch-up/catch-up.ts'
import type { CoreConfig, Recovered } from './model/config.ts'
import { Copying } from './catch-up/copying.ts'
import { Deferral } from './log/deferral.ts'
import { Durability } from './members/durability.ts'
import { Health } from './members/health.ts'
import { Heartbeats } from './members/heartbeats.ts'
import type { Host } from './model/host.ts'
import { extend } from './model/lineage.ts'
import { Learner } from './catch-up/learner.ts'
import { LogClock } from './members/log-clock.ts'
import { Log } from './log/log.ts'
import { Observer } from './catch-up/observer.ts'
import { Ownership } from './origin/ownership.ts'
import { OwnViews } from './members/own-views.ts'
import { Pace } from './members/pace.ts'
import { PaceReports } from './members/pace-reports.ts'
import { Peers } from './members/peers.ts'
import { Preference } from './members/preference.ts'
import { ReadIndexes } from './catch-up/read-index.ts'
import { Relay } from './origin/relay.ts'
import { Role } from './views/role.ts'
import { Source } from './catch-up/source.ts'
import { Standing } from './catch-up/standing.ts'
import { Submissions } from './origin/submissions.ts'

/** The parts of a core, by the names under which they know one another. */
export interface Parts {
  readonly pace: Pace
  readonly durability: Durability
  readonly peers: Peers
  readonly health: Health
  readonly preference: Preference
  readonly ownViews: OwnViews
  readonly paceReports: PaceReports
  readonly ownership: Ownership
  readonly submissions: Submissions
  readonly clock: LogClock
  readonly log: Log
  readonly application: Application
  readonly deferral: Deferral
  readonly copying: Copying
  readonly heartbeats: Heartbeats
  readonly catchUp: CatchUp
  readonly standing: Standing
  readonly source: Source
  readonly readIndexes: ReadIndexes
  readonly relay: Relay
  readonly learner: Learner
  readonly role: Role
  readonly agreement: Agreement
  /** Null unless this node is an observer. */
  readonly observer: Observer | null
}

/** Makes each part after those that it depends on. Where two depend on each other, the first gets a function. */
export function assemble (host: Host, config: CoreConfig, recovered: Recovered, unresolved: number): Parts {
  const { failureTimeoutMs } = config
  const pace = new Pace(failureTimeoutMs)
  const durability = new Durability(effect => { host.emit(effect) })
  const peers = new Peers()
  const health = new Health(pace, failureTimeoutMs, host.self)
  const preference = new Preference(config.handsOver)
  const isEmpty = (): boolean => copying.complete && application.applied === 0 && log.base.position === 0
  const ownViews = new OwnViews(host, config, recovered, unresolved, isEmpty)
  const paceReports = new PaceReports(host, { ownViews, peers, health, pace }, config.isDemotable)
  const ownership = new Ownership(host)
  const submissions = new Submissions(host, { ownership, ownViews }, config)
  const clock = new LogClock(host, ownViews, extend(recovered.lineage, recovered.groups).stamp, config.observer)
  // An observer is only given what is committed; a former member, which has accepted views, had more.
  const isDecided = config.observer && recovered.accepted === null
  const log = new Log(host, { clock, submissions, pace }, recovered, config.logBytesMax, isDecided)
  const application = new Application(config, { ...recovered, position: recovered.applied })
  const basis = {
    pace, durability, peers, health, preference, ownViews, paceReports, ownership, submissions, clock, log, application
  }

  const copying = new Copying(host, basis, config, recovered)
  const heartbeats = new Heartbeats(host, basis, failureTimeoutMs)
  const announce = (): void => { agreement.announce() }
  const catchUp = new CatchUp(host, { ...basis, copying }, 2 * pace.stallMs, config, announce)
  const standing = new Standing(host, { ...basis, copying, heartbeats, catchUp }, config)
  const data = { ...basis, copying, heartbeats, catchUp, standing }

  const onLearned: Agreement['onLearned'] = (before, view) => { agreement.onLearned(before, view) }
  const role = new Role(host, data, config, { announce, onLearned })
  const agreement = new Agreement(host, { ...data, role }, config)
  return {
    ...data,
    deferral: new Deferral(data, config.deferredBytesMax),
    source: new Source(host, data),
    readIndexes: new ReadIndexes(host, data),
    relay: new Relay(host, data),
    learner: new Learner(host, data),
    role,
    agreement,
    observer: config.observer ? new Observer(host, data) : null
  }
}
