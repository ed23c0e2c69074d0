import { LINES_MAX } from './constants.ts'
import type { Group, Stamp } from './entry.ts'

export const noStamp: Stamp = { time: 0, age: 0 }

/**
 * A random history id, valid from position `first`. Equal positions mean the same entry only under equal history ids.
 */
export type Line = readonly [first: number, name: string]

/** The log's latest timestamp and history ids at some position. Identical on every node. */
export interface Lineage {
  readonly stamp: Stamp
  /** In the order of their positions. */
  readonly lines: readonly Line[]
}

export const noLineage: Lineage = { stamp: noStamp, lines: [] }

/** Returns the lineage after these groups, which may overlap those already covered. */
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

/** The history id at this position; null if unknown. */
export function lineAt ({ lines }: Lineage, position: number): string | null {
  let name: string | null = null
  for (const [first, line] of lines) if (first <= position) name = line
  return name
}

/** Derives a unique history id from the epoch and this process's random hex `seed`. */
export function lineName (seed: string, epoch: number): string {
  const high = parseInt(seed.slice(0, 8), 16) ^ Math.floor(epoch / 2 ** 32)
  const low = parseInt(seed.slice(8, 16), 16) ^ (epoch % 2 ** 32)
  return [high, low].map(half => (half >>> 0).toString(16).padStart(8, '0')).join('')
}
