/**
 * Concurrent writes of a client share one position of the log, so the log alone understates the write rate. Each member
 * counts the writes that it has merged into another's position, and monitors add up these counts.
 */

/** Samples of a running total, oldest first. They carry ages, because the members' clocks may differ. */
export type MergedWrites = Array<[ageMs: number, total: number]>

/** Parses another monitor's answer. */
export function readMergedWrites (json: unknown): MergedWrites {
  const { mergedWrites } = json as { mergedWrites?: unknown }
  if (!Array.isArray(mergedWrites)) return []
  return mergedWrites.filter(point => Array.isArray(point) && point.length === 2 && point.every(Number.isFinite))
}

/** Counts the writes merged between two ages, interpolating linearly between samples. */
export function mergedBetween (points: MergedWrites, olderMs: number, newerMs: number): number {
  let sum = 0
  for (const [i, [ageMs, total]] of points.entries()) {
    const [beforeMs, before] = points[i - 1] ?? [ageMs, total]
    const overlapMs = Math.min(beforeMs, olderMs) - Math.max(ageMs, newerMs)
    // The count begins again with each `serve()`.
    if (overlapMs > 0 && total > before) sum += (total - before) * overlapMs / (beforeMs - ageMs)
  }
  return sum
}
