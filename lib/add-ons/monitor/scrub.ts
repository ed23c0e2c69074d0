import type { ScrubStats } from '../../node/scrub/report.ts'
import { counted, duration } from './format.ts'
import type { Remark } from './health.ts'
import { advisory } from './health.ts'

/** From this protocol level on, a scrub compares the members' data. */
export const COMPARING_LEVEL = 4

/** A repair's warning lasts at least this long, because the scrub after each restart would otherwise clear it. */
const RECENT_MS = 86_400_000

/** The scrubs of one node, as monitors exchange them. */
export interface OwnScrub {
  /** How long ago the last complete scrub ended; -1 if there was none since the start. */
  agoMs: number
  /**
   * How long ago the last complete scrub began, even before a restart; -1 if there was none, or the node's release does
   * not report it.
   */
  checkedAgoMs: number
  /** The damaged keys that the last scrub since startup found, on any member. */
  damagedKeys: number
  /** Whether scrubs check only files, because the protocol level is too low to compare members. */
  onlyFiles: boolean
  /** As in `stats().scrub`. */
  overdue: boolean
  overdueFromEarlierRun: boolean
  repairedKeys: number
  disputedKeys: number
  /** The unacknowledged repaired keys, including those from before a restart; -1 if the node does not store them. */
  unacknowledgedKeys: number
  /** Whether the last repair predates the restart, but happened within a day or after the last scrub. */
  isRepairRecent: boolean
}

interface ScrubbedNode {
  readonly name: string
  readonly self: { readonly scrub?: OwnScrub } | null
}

/** `repairs` is missing in the stats of earlier releases. */
export const noScrub: Omit<ScrubStats, 'repairs'> & Partial<ScrubStats> = {
  last: null,
  checkedAt: null,
  running: false,
  repairing: false,
  overdue: false,
  repairedKeys: 0,
  disputedKeys: 0,
  damage: []
}

export function describeScrub (stats: typeof noScrub, onlyFiles = false): OwnScrub {
  const { last, checkedAt, overdue, overdueFromEarlierRun = false, repairedKeys, repairs, disputedKeys } = stats
  const ago = (time: number | null | undefined): number => time == null ? -1 : Math.max(0, Date.now() - time)
  return {
    agoMs: ago(last?.endedAt),
    checkedAgoMs: ago(checkedAt),
    damagedKeys: last?.damagedKeys ?? 0,
    onlyFiles,
    overdue,
    overdueFromEarlierRun,
    repairedKeys,
    disputedKeys,
    unacknowledgedKeys: repairs === undefined ? -1 : repairs?.keys ?? 0,
    isRepairRecent:
      repairs != null && repairedKeys === 0 && (ago(repairs.at) < RECENT_MS || (checkedAt ?? 0) <= repairs.at)
  }
}

/** Reports only findings that need an operator. */
export function remarksOnScrubs (nodes: readonly ScrubbedNode[]): Remark[] {
  const scrubs = scrubsOf(nodes)
  const remarks: Remark[] = []
  const disputedKeys = Math.max(0, ...scrubs.map(({ disputedKeys }) => disputedKeys))
  if (disputedKeys > 0) {
    const text = `The members differ on ${counted(disputedKeys, 'key')}, without a majority: run quorum-level scrub`
    remarks.push({ health: 'bad', text })
  }
  for (const scrub of scrubs) {
    remarks.push(...remarksOnRepairs(scrub))
    const text = `A scrub of ${scrub.name} is overdue: ${lastOf(scrub)}`
    if (scrub.overdue) remarks.push(scrub.overdueFromEarlierRun ? advisory(text) : { health: 'fair', text })
  }
  return remarks
}

function remarksOnRepairs (scrub: OwnScrub & { name: string }): Remark[] {
  const { name, repairedKeys, unacknowledgedKeys, isRepairRecent, damagedKeys, agoMs } = scrub
  const isStored = unacknowledgedKeys >= 0
  const keys = isStored ? unacknowledgedKeys : repairedKeys
  if (keys === 0) return []
  const when = repairedKeys >= keys ? ' since its start' : ''
  const then = isStored ? ', then run quorum-level scrub --acknowledge on it' : ''
  const text = `${name} had ${counted(keys, 'damaged key')}${when}, now repaired: check its disk${then}`
  if (isRepairRecent) return [advisory(text)]
  // After a scrub that finds nothing, the remark stays, but no longer counts against the health.
  const isWarning = repairedKeys > 0 && (damagedKeys > 0 || agoMs < 0)
  return [{ health: isWarning ? 'fair' : 'good', text }]
}

function lastOf ({ agoMs, checkedAgoMs }: OwnScrub): string {
  if (agoMs >= 0) return `the last one ended ${duration(agoMs)} ago`
  return checkedAgoMs < 0 ? 'none has finished since startup' : `the last one began ${duration(checkedAgoMs)} ago`
}

/** Describes a node's last complete scrub. Monitors of earlier versions report none. */
export function describeLastScrub (scrub: OwnScrub | undefined): string {
  if (scrub === undefined) return 'none yet'
  if (scrub.agoMs < 0) {
    return scrub.checkedAgoMs < 0 ? 'none yet' : `${duration(scrub.checkedAgoMs)} ago, before startup`
  }
  const found = scrub.damagedKeys + scrub.disputedKeys
  const clean = scrub.onlyFiles ? 'files clean, not compared' : 'clean'
  return `${duration(scrub.agoMs)} ago, ${found === 0 ? clean : counted(found, 'bad key')}`
}

function scrubsOf (nodes: readonly ScrubbedNode[]): Array<OwnScrub & { name: string }> {
  return nodes.flatMap(({ name, self }) => self?.scrub === undefined ? [] : { ...self.scrub, name })
}
