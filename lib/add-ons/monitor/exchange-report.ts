/** Judges the exchanges that the members of a site report. */
import type { OwnExchange } from './exchanges.ts'
import { decimal, duration } from './format.ts'
import type { Health, Remark } from './health.ts'
import type { Self } from './self.ts'

const LAG_MAX_MS = 300_000

interface Member {
  readonly name: string
  readonly role: 'member' | 'witness'
  readonly connected: boolean
  readonly self: Self | null
}

/** One exchange on one member. */
export interface ExchangeReport extends OwnExchange {
  /** The name of the member. */
  node: string
  health: Health
  /** A human-readable status. */
  state: string
}

export function reportExchanges (nodes: readonly Member[]): ExchangeReport[] {
  const all = nodes.flatMap(({ name, self }) => (self?.exchanges ?? []).map(own => ({ ...own, node: name })))
  const isUnasked = nodes.some(({ role, connected, self }) => role === 'member' && connected && self === null)
  const linked = new Set(all.filter(({ connectedCount }) => connectedCount > 0).map(({ name }) => name))
  return all
    .map(own => ({ ...own, ...stateOf(own, linked.has(own.name), isUnasked) }))
    .sort((a, b) => a.name.localeCompare(b.name))
}

/**
 * `isLinked` is true if any member has a connected link, since other sites need to reach only one. `isUnasked` is true
 * if a connected member's report is missing.
 */
function stateOf (own: OwnExchange, isLinked: boolean, isUnasked: boolean): Pick<ExchangeReport, 'health' | 'state'> {
  const { status, error, lagMs, links, linkCount, connectedCount, direction } = own
  if (status === 'held') {
    return { health: 'bad', state: 'held: most keys were deleted, so it waits for accept() or reset()' }
  }
  if (status === 'stopped') return { health: 'bad', state: `stopped${error === '' ? '' : `: ${error}`}` }
  if (error !== '') return { health: 'fair', state: `failing: ${error}` }
  if (status !== 'running') return { health: 'fair', state: status || 'in an unknown state' }
  if (connectedCount < linkCount) {
    const more = linkCount - connectedCount - 1
    const to = links.find(({ connected }) => !connected)?.to ?? 'a site'
    return { health: 'fair', state: `not connected with ${to}${more > 0 ? ` and ${decimal(more)} more` : ''}` }
  }
  if (lagMs > LAG_MAX_MS) return { health: 'fair', state: `${duration(lagMs)} behind` }
  if (own.isAlone) {
    // Sites that only read leave no file, so a site that publishes cannot tell whether it has readers.
    return { health: direction === 'pull' ? 'fair' : 'good', state: 'alone: its folder has no file of another site' }
  }
  if (linkCount > 0) return { health: 'good', state: direction === 'both' ? 'running' : `running, ${direction} only` }
  if (isLinked) return { health: 'good', state: 'connected through another member' }
  return isUnasked
    ? { health: 'good', state: 'no site is connected here; other members were not asked' }
    : { health: 'fair', state: 'not connected with any site' }
}

/** Returns one remark per unhealthy exchange, from the member where it is worst. */
export function remarksOnExchanges (exchanges: readonly ExchangeReport[]): Remark[] {
  const troubled = (['fair', 'bad'] as const).flatMap(wanted => exchanges.filter(({ health }) => health === wanted))
  return [...new Map(troubled.map(exchange => [exchange.name, exchange])).values()]
    .map(({ name, node, health, state }) => ({ health, text: `The exchange ${name} on ${node} is ${state}` }))
}
