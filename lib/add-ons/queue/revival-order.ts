/** Orders dead jobs for reviving them all. This file has no imports, because the data page bundles it. */

export interface LatestDeath {
  readonly id: string
  readonly cursor: string
  readonly group?: string | undefined
  readonly diedAt?: number | undefined
}

/** The characters of dead letters that a scan keeps for sorting. It trims to this size once it holds twice as many. */
const PASS_CHARS = 16 * 2 ** 20
/** The estimated memory cost of a dead letter beyond its strings, in characters. */
const OVERHEAD_CHARS = 64

/**
 * Yields dead jobs in the order in which to revive them: ungrouped ones as scanned, then grouped ones by time of death,
 * to preserve each group's order. Calls `scan` again if the grouped jobs do not fit into the memory budget `passChars`.
 * Batches may be empty or large.
 */
export async function * inRevivalOrder<Death extends LatestDeath> (
  scan: () => AsyncIterable<Death[]>, passChars = PASS_CHARS
): AsyncGenerator<Death[], void> {
  /** The last grouped job yielded so far. The next scan considers only jobs that died later. */
  let after: Death | undefined
  /**
   * The grouped job that died last, as of the first scan. Later scans ignore jobs that died after it, so that a job
   * that dies again is not revived twice.
   */
  let last: Death | undefined
  for (;;) {
    const kept: Death[] = []
    let chars = 0
    /** The cutoff once the memory budget is full: this dead job and all newer ones are left for the next scan. */
    let limit: Death | undefined
    for await (const page of scan()) {
      for (const death of page) {
        if (death.group === undefined) continue
        if (after === undefined && (last === undefined || compare(death, last) > 0)) last = death
        if (compare(death, last as Death) > 0) continue
        if ((after && compare(death, after) <= 0) || (limit && compare(death, limit) >= 0)) continue
        kept.push(death)
        chars += charsOf(death)
      }
      if (chars > 2 * passChars) {
        kept.sort(compare)
        while (chars > passChars && kept.length > 1) chars -= charsOf(limit = kept.pop() as Death)
      }
      yield after === undefined ? page.filter(({ group }) => group === undefined) : []
    }
    after = kept.sort(compare).at(-1)
    yield kept
    if (limit === undefined) return
  }
}

function charsOf ({ id, cursor, group = '' }: LatestDeath): number {
  return OVERHEAD_CHARS + id.length + cursor.length + group.length
}

/** Orders by time of death, then by cursor suffix. */
function compare (a: LatestDeath, b: LatestDeath): number {
  const byText = (a: string, b: string): number => a < b ? -1 : a > b ? 1 : 0
  return (a.diedAt ?? 0) - (b.diedAt ?? 0) ||
    byText(a.cursor.slice(a.id.length), b.cursor.slice(b.id.length)) || byText(a.id, b.id)
}
