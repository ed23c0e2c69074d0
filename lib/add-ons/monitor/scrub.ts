/** What the monitor says about scrubs. */
import type { ScrubStats } from '../../../index.ts'
import { counted, duration } from './format.ts'
import type { Remark } from './health.ts'

/** From this protocol level on, a scrub compares the members. */
export const COMPARING_LEVEL = 4

/** The scrubs of one node, as monitors exchange them. */
export interface OwnScrub {
  /** How long ago the last complete scrub ended; -1 if there was none since the start. */
  agoMs: number
  /** What that scrub has found, on any member. */
  damagedKeys: number
  /** The cluster's level is too low for members to compare their data, so a scrub checks only files. */
  onlyFiles: boolean
  /** As in `stats().scrub`. */
  overdue: boolean
  repairedKeys: number
  disputedKeys: number
}

interface ScrubbedNode {
  readonly name: string
  readonly self: { readonly scrub?: OwnScrub } | null
}

export const noScrub: ScrubStats = {
  last: null,
  checkedAt: null,
  running: false,
  repairing: false,
  overdue: false,
  repairedKeys: 0,
  disputedKeys: 0,
  damage: []
}

export function describeScrub (
  { last, overdue, repairedKeys, disputedKeys }: ScrubStats, onlyFiles = false
): OwnScrub {
  const agoMs = last === null ? -1 : Math.max(0, Date.now() - last.endedAt)
  return { agoMs, damagedKeys: last?.damagedKeys ?? 0, onlyFiles, overdue, repairedKeys, disputedKeys }
}

/** Only what needs a person. */
export function remarksOnScrubs (nodes: readonly ScrubbedNode[]): Remark[] {
  const scrubs = scrubsOf(nodes)
  const remarks: Remark[] = []
  const disputedKeys = Math.max(0, ...scrubs.map(({ disputedKeys }) => disputedKeys))
  if (disputedKeys > 0) {
    const text = `The members differ on ${counted(disputedKeys, 'key')}, without a majority: run quorum-level scrub`
    remarks.push({ health: 'bad', text })
  }
  for (const { name, repairedKeys, overdue, agoMs, damagedKeys } of scrubs) {
    if (repairedKeys > 0) {
      // A scrub that finds nothing ends the warning.
      const text = `${name} had ${counted(repairedKeys, 'damaged key')} since its start, now repaired: check its disk`
      remarks.push({ health: damagedKeys > 0 || agoMs < 0 ? 'fair' : 'good', text })
    }
    const last = agoMs < 0 ? 'none has ended since its start' : `the last one ended ${duration(agoMs)} ago`
    if (overdue) remarks.push({ health: 'fair', text: `A scrub of ${name} is overdue: ${last}` })
  }
  return remarks
}

/** When the last complete scrub of a node was, and what it found. Monitors of earlier versions tell of none. */
export function describeLastScrub (scrub: OwnScrub | undefined): string {
  if (scrub === undefined || scrub.agoMs < 0) return 'none yet'
  const found = scrub.damagedKeys + scrub.disputedKeys
  const clean = scrub.onlyFiles ? 'files clean, not compared' : 'clean'
  return `${duration(scrub.agoMs)} ago, ${found === 0 ? clean : counted(found, 'bad key')}`
}

function scrubsOf (nodes: readonly ScrubbedNode[]): Array<OwnScrub & { name: string }> {
  return nodes.flatMap(({ name, self }) => self?.scrub === undefined ? [] : { ...self.scrub, name })
}
