import type { Observation } from '../members/failure-detector.ts'
import { liveNeeded } from './demotion.ts'
import type { MemberId } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import type { Log } from '../log/log.ts'
import type { ViewState } from '../members/view-state.ts'
import type { Peers } from '../members/peers.ts'
import type { Quorum } from '../members/slowness.ts'
import type { Role } from './role.ts'
import type { View } from '../model/view.ts'
import { isLive } from '../model/view.ts'

type ObservedParts = Readonly<{ viewState: ViewState, peers: Peers, role: Role, log: Log }>

/** What the failure detector needs to know of the newest view: whether it can commit, and whom it waits for. */
export function observe (host: Host, parts: ObservedParts, knownView: View): Observation {
  const { peers, role, log } = parts
  const members = knownView.members.filter(id => id !== host.self)
  const isPending = log.end > log.committed
  const seen = { members, view: stateOf(host, parts, knownView), committed: log.committed, isPending }
  if (role.coordinator !== null) return { ...seen, debt: 'ack', debtors: role.coordinator.awaited }
  const { coordinator, leaseFree } = knownView
  const owes = leaseFree ? isStranded(host.self, peers, knownView) : role.participant !== null && isPending
  return { ...seen, debt: leaseFree ? 'sessions' : 'commit', debtors: owes ? [coordinator] : [] }
}

export function quorumOf ({ self }: Host, parts: ObservedParts, { live }: View): Quorum {
  return { live: live.map(({ id }) => id), needed: liveNeeded(self, parts), leads: parts.role.leads }
}

/** Whether the coordinator lacks a session with a live member, while this node reaches every member. */
export function isStranded (self: MemberId, peers: Peers, { coordinator, live, members }: View): boolean {
  return members.every(id => id === self || peers.status(id)?.fit === true) &&
    live.some(({ id }) => id !== coordinator && !peers.haveSession(coordinator, id, self))
}

function stateOf ({ self }: Host, { viewState, peers, role }: ObservedParts, knownView: View): Observation['view'] {
  const { epoch, members, coordinator, coordinatorStart } = knownView
  if (viewState.vow.epoch > epoch || members.some(id => (peers.status(id)?.promised ?? 0) > epoch)) return 'changing'
  if (role.coordinator !== null) return role.coordinator.allFollow && role.coordinator.waited ? 'open' : 'blocked'
  const isOpen = isLive(knownView, self)
    ? role.participant?.installed === true
    : peers.isUp(coordinator, coordinatorStart)
  return isOpen ? 'open' : 'blocked'
}
