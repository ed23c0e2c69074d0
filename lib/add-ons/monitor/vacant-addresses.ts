/** A node dials each address in `peers` for ever, also one whose member has left. Such failures are listed once. */
import { codes } from '../../base/errors.ts'
import { hostAndPort } from '../../base/host-and-port.ts'
import type { TraceEvent } from '../../node/trace.ts'
import type { ReplicatorStats } from '../../replicator/stats.ts'
import { missingMembers } from './absence.ts'
import { knowsAllMembers } from './others.ts'
import type { Told } from './event-log.ts'

/**
 * Collapses failed dials of addresses without a known peer into one event, at the time of the first. While a member is
 * missing, any address may be its own, so nothing is collapsed. Refusals, as by another cluster, are always kept.
 */
export function foldVacant (
  events: readonly TraceEvent[], stats: ReplicatorStats
): { told: Told[], rest: readonly TraceEvent[] } {
  if (!knowsAllMembers(stats) || missingMembers(stats).length > 0) return { told: [], rest: events }
  const occupied = new Set(stats.peers.map(({ address }) => address && hostAndPort(address)))
  const vacant = new Set<string>()
  let at = Infinity
  const rest = events.filter(event => {
    if (event.event !== 'error' || (event.code !== codes.connectionLost && event.code !== codes.timeout)) return true
    if (event.target === undefined || occupied.has(event.target)) return true
    vacant.add(event.target)
    at = Math.min(at, event.at)
    return false
  })
  const text = `Attempts to reach ${[...vacant].sort().join(', ')} have failed, but no member is missing now`
  return { told: vacant.size === 0 ? [] : [{ at, text }], rest }
}
