import type { Core } from '../core/core.ts'
import type { MemberId } from '../core/model/entry.ts'
import type { BootstrapStatus } from '../core/views/founders.ts'
import type { Founding } from '../core/model/messages.ts'
import type { View } from '../core/model/view.ts'
import { holders, isQuorum, majority } from '../core/model/view.ts'
import { snapshotRemedy } from '../store/store-error.ts'

export const BUSY_STORE = 'the database of this node is busy with a write, or hangs'
export const REPAIRING = 'its data differ from those of the majority, and are being repaired'

export interface PeerStatusSource {
  /** Addresses without a connected peer, and unresolved host names, each with its last error. */
  readonly missing: readonly string[]
  /** Connected peers that have been silent for a while. */
  readonly silent: readonly MemberId[]
  labelOf (id: MemberId): string
}

/**
 * Explains why a node is not ready; empty if nothing blocks it. `minConsensus` is null if the option is unset.
 * `scanned`: see `Disk`.
 */
export function describeWaiting (
  core: Core | null, minConsensus: number | null, others: PeerStatusSource, scanned = ''
): string {
  const reason = describeBlocker(core, minConsensus, others)
  const progress = describeProgress(core, others, scanned)
  return reason === '' || progress === '' ? reason : `${reason} (${progress})`
}

/** Describes the progress of work that takes as long as the data are large; empty if there is none. */
export function describeProgress (core: Core | null, others: PeerStatusSource, scanned = ''): string {
  const progress = core?.progress
  const source = progress == null ? 'the other founders' : others.labelOf(progress.source)
  const amount = scanned && `: ${scanned}`
  if (core === null ? scanned !== '' : progress?.phase === 'verify') return `comparing its data with ${source}${amount}`
  if (progress?.phase !== 'copy' || progress.done + progress.total === 0) return ''
  const [done, total] = [progress.done, progress.total].map(bytes => (bytes / 1e6).toFixed(1))
  return `copied ${done}${progress.total === 0 ? '' : ` of ${total}`} MB from ${source}${amount}`
}

function describeBlocker (core: Core | null, minConsensus: number | null, others: PeerStatusSource): string {
  const { missing } = others
  if (core?.ready === false && core.memberAhead !== null) {
    const member = core.memberAhead === core.self ? 'this node' : others.labelOf(core.memberAhead)
    return `${member} has committed writes that the coordinator lacks. ${snapshotRemedy}`
  }
  const blocker = core?.ready === false ? core.autopilot?.waitingFor ?? '' : ''
  if (blocker !== '') return blocker
  const bootstrap = describeBootstrap(core?.agreement.founders.beginning ?? null, missing.join(', '))
  if (bootstrap !== '') return bootstrap
  const seeder = core?.seeder ?? null
  const isSeeding = seeder !== null && (seeder === core?.self || core?.connected.includes(seeder) === true)
  if (isSeeding && core?.agreement.waitingFor === '') {
    return `the data of ${others.labelOf(seeder)}, with which the cluster begins, are being written into the log`
  }
  const reason = core === null ? 'it is still opening' : whyNotReady(core, minConsensus, others)
  if (reason !== '') {
    return missing.length === 0
      ? reason
      : `${reason}: ${missing.join(', ')}${adviceToFounders(core?.founding ?? null, minConsensus)}`
  }
  // Members send no heartbeats to an observer, so its idle links are silent between their pings.
  if (core?.observes === true) return ''
  const silent = others.silent.filter(id => core?.knownView?.members.includes(id) !== false)
  if (silent.length > 0) return `no answer from ${silent.map(id => others.labelOf(id)).join(', ')}`
  if (core?.ready === true) return ''
  const trips = core?.longRoundTrips.map(([id, ms]) => `${Math.round(ms)} ms to ${others.labelOf(id)}`) ?? []
  const reasons = missing.length === 0 ? [] : [`not connected: ${missing.join(', ')}`]
  if (trips.length > 0) reasons.push(`the round trip is too long for a lease: ${trips.join(', ')}`)
  return reasons.join('; ') || 'the members are agreeing on who takes part'
}

/** Describes what a delayed write is waiting for. */
export function describeDelay (core: Core | null, waitingFor: string, others: PeerStatusSource): string {
  const view = (core?.isLearner === true ? core.knownView : core?.installedView) ?? null
  if (waitingFor !== '' || core === null || view === null) return waitingFor
  const silent = view.live.filter(({ id }) => core.slowness.causeOf(id) === 'silent').map(({ id }) => id)
  if (!core.leads && silent.length > 0 && !silent.includes(view.coordinator)) {
    return `no answer from ${silent.map(id => others.labelOf(id)).join(', ')}`
  }
  if (!core.leads) return `no decision from the coordinator, ${others.labelOf(view.coordinator)}`
  const late = view.live
    .filter(({ id }) => id !== core.self && core.heldBy(id) < core.end)
    .map(({ id }) => others.labelOf(id))
  return late.length === 0 ? '' : `no acknowledgement from ${late.join(', ')}`
}

/** Explains why writes are paused. Never returns an empty string. */
export function describePause (core: Core | null, waitingFor: string, others: PeerStatusSource): string {
  if (waitingFor === BUSY_STORE) return waitingFor
  if (core?.observes === true && core.ready) return 'no decision from the coordinator'
  const absent = (core?.knownView?.live ?? [])
    .filter(({ id }) => core?.observes === false && id !== core.self && !core.connected.includes(id))
    .map(({ id }) => others.labelOf(id))
  if (absent.length > 0) return `no connection with ${absent.join(', ')}`
  return describeDelay(core, waitingFor, others) || 'the log is being written'
}

function adviceToFounders (founding: Founding | null, minConsensus: number | null): string {
  if (founding === null || founding.vowed.length > 0 || founding.required.length + founding.unresolved === 0) return ''
  const option = founding.founders === 0 ? 'founders' : minConsensus === null ? 'minConsensus' : ''
  return option === '' ? '' : `; a first cluster can begin without some: see the option '${option}'`
}

/** Describes a founder's wait for missing nodes; empty if there is no such wait. */
function describeBootstrap (bootstrap: BootstrapStatus | null, missing: string): string {
  if (bootstrap === null) return ''
  const { there, listed, needed, hasData, leftMs } = bootstrap
  if (hasData) return `waiting for all listed nodes: founders hold data (not there: ${missing})`
  const count = `${there} of ${listed} listed nodes ${there === 1 ? 'is' : 'are'} there`
  if (there < needed) return `${count}, and ${needed} can begin without the others: ${missing}`
  return leftMs === 0 ? '' : `${count}; beginning without ${missing} in ${Math.ceil(leftMs / 1000)} s`
}

function whyNotReady (core: Core, minConsensus: number | null, others: PeerStatusSource): string {
  const { installedView: view, knownView } = core
  if (core.observes) {
    return core.ready
      ? ''
      : knownView === null
        ? 'it reaches no member'
        : core.hasCopy
          ? 'it reaches no coordinator'
          : 'it gets a copy'
  }
  if (knownView?.members.includes(core.self) === false && core.joining === null) {
    return 'it was removed, and stays until enough of the others go on without it'
  }
  if (knownView !== null && core.joining !== null) return describeJoining(core, knownView, others)
  if (view !== null && holders(view).length <= (minConsensus ?? 0)) {
    return (
      `minConsensus asks for ${minConsensus} peers, and the cluster has ${holders(view).length} members ` +
      'with the data'
    )
  }
  const { waitingFor } = core.agreement
  if (waitingFor === '') return whyTooFew(core, minConsensus, others)
  return `${waitingFor}${whyNoMajority(core, others) || whyAllAreNeeded(core, minConsensus, others)}`
}

/** Explains why a majority is not enough: a view without leases cannot exclude any member. */
function whyAllAreNeeded (
  { self, connected, knownView }: Core, minConsensus: number | null, others: PeerStatusSource
): string {
  const away = knownView?.members.filter(id => id !== self && !connected.includes(id)) ?? []
  if (knownView?.leaseFree !== true || away.length === 0) return ''
  const cause = minConsensus === null ? 'without minConsensus,' : `minConsensus is ${minConsensus}, so`
  const labels = away.map(id => others.labelOf(id)).join(', ')
  return ` (${cause} all ${knownView.members.length} members are needed; away: ${labels})`
}

/**
 * Lists the members missing for a majority. All running nodes may be connected, since one restarted with a new disk has
 * a new id.
 */
function whyNoMajority ({ self, connected, knownView }: Core, others: PeerStatusSource): string {
  if (knownView === null || isQuorum([self, ...connected], knownView, true)) return ''
  const { members } = knownView
  const away = members.filter(id => id !== self && !connected.includes(id))
  return (
    ` (${members.length - away.length} of ${members.length} are there, and ${majority(members)} are needed; ` +
    `away: ${away.map(id => others.labelOf(id)).join(', ')})`
  )
}

/** Explains that fewer members are live than this node's `minConsensus` requires. */
function whyTooFew (core: Core, minConsensus: number | null, others: PeerStatusSource): string {
  const { installedView: view, self } = core
  if (core.ready || view === null || !view.live.some(({ id }) => id === self)) return ''
  const away = view.members.filter(id => !view.live.some(live => live.id === id) && !view.witnesses.includes(id))
  if (view.live.length - 1 >= core.minConsensus || away.length === 0) return ''
  const asked = minConsensus === null
    ? 'without minConsensus, this node needs all other members'
    : `minConsensus asks for ${minConsensus} other members`
  return `${asked}, and these are away: ${away.map(id => others.labelOf(id)).join(', ')}`
}

/** Explains a delayed join, which needs connections to all live members and a majority's consent. */
function describeJoining ({ agreement, connected }: Core, knownView: View, others: PeerStatusSource): string {
  const isReached = (id: MemberId): boolean =>
    connected.some(other => agreement.statusOf(other)?.connected.includes(id) === true)
  const apart = knownView.members.filter(id => !connected.includes(id) && isReached(id))
  if (apart.length > 0) {
    return (
      `joining the cluster, without a way to ${apart.map(id => others.labelOf(id)).join(', ')}, ` +
      'which others reach: ' +
      "the option 'host' of each node has to be a name or an address at which all others can dial it"
    )
  }
  if (isQuorum(connected, knownView, true)) return agreement.waitingFor
  return (
    'joining the cluster, of which no majority is connected; if the others are gone for good, ' +
    'recover() has to be called on those that are left; if none is, all nodes that wait have to begin again, ' +
    'at the same time and with empty databases'
  )
}
