import { LINES_MAX } from './constants.ts'
import type { Group, Stamp } from './entry.ts'

export const noStamp: Stamp = { time: 0, age: 0 }

/**
 * The log has this random name from `first` on: equal positions mean the same entry only if their names are equal, too.
 */
export type Line = readonly [first: number, name: string]

/** What the log says of itself up to some position: a function of the log, the same on every node. */
export interface Lineage {
  readonly stamp: Stamp
  /** In the order of their positions. */
  readonly lines: readonly Line[]
}

export const noLineage: Lineage = { stamp: noStamp, lines: [] }

/** The lineage after these groups as well. Groups that it covers already may come again. */
export function extendLineage ({ stamp, lines }: Lineage, groups: Iterable<Group>): Lineage {
  for (const group of groups) {
    stamp = group.stamp ?? stamp
    const [entry] = group.entries
    if (entry?.kind === 'line' && group.first > (lines[lines.length - 1]?.[0] ?? 0)) {
      lines = [...lines, [group.first, entry.name] as const].slice(-LINES_MAX)
    }
  }
  return { stamp, lines }
}

/** The name that the log has at this position; null if that is not known. */
export function lineAt ({ lines }: Lineage, position: number): string | null {
  let name: string | null = null
  for (const [first, line] of lines) if (first <= position) name = line
  return name
}

/** Random, and another one for each view that any process opens. `seed`: random hex digits of this process. */
export function lineName (seed: string, epoch: number): string {
  const high = parseInt(seed.slice(0, 8), 16) ^ Math.floor(epoch / 2 ** 32)
  const low = parseInt(seed.slice(8, 16), 16) ^ (epoch % 2 ** 32)
  return [high, low].map(half => (half >>> 0).toString(16).padStart(8, '0')).join('')
}
