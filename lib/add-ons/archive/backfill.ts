import type { Point } from './names.ts'
import type { Logged, Rest } from './replicated.ts'
import type { SpoolHost } from './spool.ts'
import { FILE_BYTES, Spool } from './spool.ts'

/** The longest log that is backfilled: its files are held in memory. */
export const BACKFILL_BYTES = 4 * FILE_BYTES

type Upload = () => Promise<void>

/**
 * Prepares uploads of the log from `base` up to a snapshot; none if the feed does not reach it. The newest file comes
 * first, because after a crash an older one alone would look like a separate history. Checkpoint marks precede their
 * log file.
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
