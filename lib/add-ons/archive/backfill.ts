import type { Point } from './names.ts'
import type { Logged, Rest } from './replicated.ts'
import type { SpoolHost } from './spool.ts'
import { FILE_BYTES, Spool } from './spool.ts'

/** The longest log that is backfilled: its files are held in memory. */
export const BACKFILL_BYTES = 4 * FILE_BYTES

type Upload = () => Promise<void>

/**
 * The uploads of the log from `base` up to a snapshot; none if the feed does not lead there. The newest log comes
 * first: if the process dies, an earlier one alone would look like a history of its own. A mark precedes its log.
 */
export async function backfill (
  feed: AsyncIterable<Logged | Rest>, base: Point & { since: string }, state: Point, host: SpoolHost
): Promise<Upload[]> {
  const uploads: Upload[] = []
  const pending: Upload[] = []
  const store: SpoolHost['store'] = async (file, content, head) => {
    pending.push(() => host.store(file, content, head))
    if (file.kind === 'log') uploads.unshift(...pending.splice(0))
  }
  const spool = new Spool({ ...host, store }, { since: base.since, last: { end: base, time: 0 } })
  for await (const item of feed) {
    if ('late' in item || item.number > state.number) break
    await spool.add(item)
    if (item.number < state.number) continue
    await spool.flush(true)
    return uploads
  }
  return []
}
