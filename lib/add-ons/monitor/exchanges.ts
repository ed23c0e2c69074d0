import type { ExchangeStats, LinkStats } from '../../replicator/exchange-stats.ts'
import { duration } from './format.ts'
import { conformTo } from './conform.ts'

/** Limits the reported links, because an exchange may have thousands. */
const LINKS_MAX = 5

/** An exchange's link to a folder or another site. */
export interface OwnLink {
  /** The site, its address, or both; or the folder. */
  to: string
  connected: boolean
  /** The time since the last contact, by the reporting node's clock; -1 if there was none since it started. */
  silentMs: number
  lagMs: number
  error: string
}

/** An exchange, as a node reports it. */
export interface OwnExchange {
  name: string
  site: string
  direction: string
  status: string
  keys: number
  conflicts: number
  lagMs: number
  /** The lowest `silentMs` of all links. */
  silentMs: number
  /** The number of errors since the exchange started. */
  errors: number
  /** The current error, or empty. */
  error: string
  linkCount: number
  connectedCount: number
  /** At most five links: failing ones first, then disconnected ones, then by lag. */
  links: OwnLink[]
  /** Whether the exchange imports from a folder, but knows no other site. */
  isAlone: boolean
  siteCount: number
  /** At most five other sites: those that have been silent longest. `silentMs` is as for a link. */
  sites: OwnSite[]
}

export interface OwnSite {
  site: string
  silentMs: number
}

const noLink: OwnLink = { to: '', connected: false, silentMs: -1, lagMs: 0, error: '' }

const noSite: OwnSite = { site: '', silentMs: -1 }

const noExchange: OwnExchange = {
  name: '',
  site: '',
  direction: '',
  status: '',
  keys: 0,
  conflicts: 0,
  lagMs: 0,
  silentMs: -1,
  errors: 0,
  error: '',
  linkCount: 0,
  connectedCount: 0,
  links: [],
  isAlone: false,
  siteCount: 0,
  sites: []
}

export function describeExchange (stats: ExchangeStats, now: number): OwnExchange {
  const { name, site, direction, status, keys, conflicts, lagMs, errors, error, links, sites = [] } = stats
  const since = (at: number | null): number => at === null ? -1 : Math.max(0, now - at)
  const trouble = ({ error, connected }: LinkStats): number => error !== null ? 2 : connected ? 0 : 1
  const worst = [...links].sort((a, b) => trouble(b) - trouble(a) || b.lagMs - a.lagMs).slice(0, LINKS_MAX)
  return {
    name,
    site,
    direction,
    status,
    keys,
    conflicts,
    lagMs,
    silentMs: since(lastContactOf(stats)),
    errors,
    error: describeError(error),
    linkCount: links.length,
    connectedCount: links.filter(({ connected }) => connected).length,
    links: worst.map(({ site, to, connected, lastContact, lagMs, error }) => ({
      to: site !== null && to !== '' ? `${site} (${to})` : site ?? (to || 'an unknown site'),
      connected,
      silentMs: since(lastContact),
      lagMs,
      error: describeError(error)
    })),
    isAlone: direction !== 'push' && sites.length === 0 && links.some(({ kind }) => kind === 'folder'),
    siteCount: sites.length,
    sites: [...sites]
      .sort((a, b) => (a.lastHeard ?? 0) - (b.lastHeard ?? 0))
      .slice(0, LINKS_MAX)
      .map(({ site, lastHeard }) => ({ site, silentMs: since(lastHeard) }))
  }
}

export function lastContactOf ({ links }: ExchangeStats): number | null {
  return links.reduce<number | null>((last, { lastContact: at }) => at === null ? last : Math.max(last ?? at, at), null)
}

function describeError (error: ExchangeStats['error']): string {
  if (error === null) return ''
  return `${error.message || 'an error'}${error.code === '' ? '' : ` (${error.code})`}`
}

/** Parses another monitor's exchanges. Earlier versions send none. */
export function readExchanges (json: unknown): OwnExchange[] {
  const listOf = (given: unknown): Array<Record<string, unknown> | null> => Array.isArray(given) ? given : []
  return listOf(json).map(given => ({
    ...conformTo(noExchange, given),
    links: listOf(given?.links).slice(0, LINKS_MAX).map(link => conformTo(noLink, link)),
    sites: listOf(given?.sites).slice(0, LINKS_MAX).map(site => conformTo(noSite, site))
  }))
}

export function formatLastContact ({ silentMs }: { silentMs: number }): string {
  return silentMs < 0 ? 'none' : `${duration(silentMs)} ago`
}
