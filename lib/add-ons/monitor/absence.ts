/** Since when a member has been missing. */
import type { TraceEvent } from '../../node/trace.ts'
import type { ReplicatorStats } from '../../replicator/stats.ts'
import { sinceOf } from './format.ts'

export interface Absence {
  /** The wall-clock time, in milliseconds. */
  since: number
  /** False if the member may have been missing longer, as when this node started later. */
  isExact: boolean
}

/** Lists members that are disconnected, or hold data but are not live. Empty unless this node is running. */
export function missingMembers ({ id, status, role, members, witnesses, live, peers }: ReplicatorStats): string[] {
  if (status !== 'ready' && status !== 'notready') return []
  return members.filter(member => {
    // An observer need not be connected with all members.
    const isAway = member !== id && role !== 'observer' && !peers.some(peer => peer.id === member && peer.connected)
    return isAway || !(live.includes(member) || witnesses.includes(member))
  })
}

/** `seenAt` is when the monitor first saw the member missing: the fallback if the trace has dropped the event. */
export function absenceOf (
  id: string,
  { role, live, connected }: { role: 'member' | 'witness', live: boolean, connected: boolean },
  events: readonly TraceEvent[],
  seenAt: number
): Absence {
  let [lostAt, excludedAt] = [Infinity, Infinity]
  // A starting node learns of earlier view changes late, so their times are ignored.
  let isStarting = false
  for (const event of events) {
    if (event.event === 'start') [lostAt, excludedAt, isStarting] = [Infinity, Infinity, true]
    else if (event.event === 'ready') isStarting = false
    else if (event.event === 'up' && event.peer === id) lostAt = Infinity
    else if (event.event === 'down' && event.peer === id) lostAt = event.at
    if (event.event !== 'view') continue
    if (event.live.includes(id)) excludedAt = Infinity
    else if (!isStarting && [...event.excluded, ...event.joined].includes(id)) excludedAt = event.at
  }
  const isExcluded = role === 'member' && !live
  const since = Math.min(connected ? Infinity : lostAt, isExcluded ? excludedAt : Infinity)
  const isExact = (isExcluded ? excludedAt : since) !== Infinity
  return { since: isExact ? since : Math.min(since, seenAt), isExact }
}

/** For example: `missing since 02:00:01 UTC (3 min)`. */
export function describeAbsence ({ since, isExact }: Absence, connected: boolean, now: number): string {
  return `${connected ? 'not live' : 'missing'} since ${sinceOf(since, now, isExact)}`
}
