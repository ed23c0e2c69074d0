/**
 * Recognises false forks. A closing node archives entries without writes, whose history ids a 0.4.0 writer skips. Until
 * a writer links such a file, its name suggests a separate history, but its content shows otherwise.
 */
import type { Catalog } from './catalog.ts'
import { put } from './catalog.ts'
import type { ArchiveFile } from './names.ts'
import { nameFile, ZERO_POINT } from './names.ts'
import type { Timeline } from './timelines.ts'
import { sharedUntil, timelinesOf } from './timelines.ts'

/** The positions of the writes in a log; null if it cannot be read. */
export type ReadPositions = (log: ArchiveFile) => Promise<readonly number[] | null>

/** Links each history whose writes are a prefix of another's to that longer history. */
export async function withImpliedLinks (catalog: Catalog, read: ReadPositions): Promise<Catalog> {
  const known = new Map<ArchiveFile, ReturnType<ReadPositions>>()
  const readOnce: ReadPositions = async log => {
    if (!known.has(log)) known.set(log, read(log))
    return await known.get(log) ?? null
  }
  // One at a time: two histories that end at the same position must not be linked to each other.
  for (;;) {
    const link = await findLink(timelinesOf(catalog), readOnce)
    if (link === null) return catalog
    catalog = catalog.withLink(link)
  }
}

async function findLink (timelines: readonly Timeline[], read: ReadPositions): Promise<ArchiveFile | null> {
  const byLine = new Map<string, Timeline[]>()
  for (const timeline of timelines) for (const line of timeline.history.keys()) put(byLine, line, timeline)
  for (const short of timelines) {
    const { branch, newest, history } = short
    for (const long of new Set([...history.keys()].flatMap(line => byLine.get(line) ?? []))) {
      // A link affects every history that contains its target id, so all must reach `newest`.
      const reaches = (one: Timeline): boolean => Math.min(one.newest, one.history.get(long.branch) ?? 0) >= newest
      if (long.history.has(branch) || byLine.get(long.branch)?.every(reaches) !== true) continue
      const shared = sharedUntil(short, long)
      if (!await hasNoWrites(short, shared, newest, read) || !await hasNoWrites(long, shared, newest, read)) continue
      const [after, end] = [{ line: branch, number: newest }, { line: long.branch, number: long.newest }]
      return nameFile({ kind: 'link', time: long.lastTime, after, end, id: ZERO_POINT.line })
    }
  }
  return null
}

/** Whether readable logs cover all positions after `from` up to `to`, and have no write there. */
async function hasNoWrites ({ files }: Timeline, from: number, to: number, read: ReadPositions): Promise<boolean> {
  for (const log of files.filter(({ kind }) => kind === 'log').reverse()) {
    if (to <= from || log.end.number < to) break
    const positions = log.after.number < to ? await read(log) : null
    if (positions === null) continue
    if (positions.some(number => number > from && number <= to)) return false
    to = log.after.number
  }
  return to <= from
}
