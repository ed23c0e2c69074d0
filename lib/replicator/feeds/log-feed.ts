import type { Entry, Group } from '../../core/model/entry.ts'
import { lastPosition } from '../../core/model/entry.ts'
import type { FeedSource } from './follow.ts'
import { GapError } from './log-reader.ts'
import type { FeedCursor } from './feed-cursor.ts'

/** A write as the log has it. */
export interface LoggedWrite {
  readonly number: number
  /** Its `idempotencyKey`; empty if it has none. */
  readonly key: string
  /** What it does: see `spec/wire.md`, "Operations". */
  readonly body: Uint8Array
}

/** The writes of one group. */
export interface Logged {
  readonly place: FeedCursor
  readonly number: number
  readonly time: number
  readonly writes: readonly LoggedWrite[]
}

/** The end of the log, so far. A reader that goes on later gets larger pieces. */
export interface CaughtUp {
  /** Resolves when the log is about to leave this feed behind. */
  readonly late: Promise<void>
}

/**
 * The whole log from a place on, as it is on the disk: for readers that copy it, and need not have it at once. While it
 * rests, a write costs nothing more. Ends when the log does not reach back any more. `isLocal`: it asks the cluster
 * only if this node has not applied the log up to that place.
 */
export async function * followLog (
  { hub, sync, lineAt }: Pick<FeedSource, 'hub' | 'sync' | 'lineAt'>,
  place: FeedCursor,
  isLocal = false
): AsyncGenerator<Logged | CaughtUp, void, void> {
  const watch = hub.watch(null)
  if (isLocal) watch.touched = null
  const isKnown = ({ line, first, skip }: FeedCursor): boolean =>
    first > hub.base && first + skip - 1 <= hub.applied && lineAt(first + skip - 1) === line

  /** Where the log had a gap the last time. */
  let gap: FeedCursor | null = null
  try {
    for (;;) {
      // This feed forces no apply while it rests. A snapshot transfer meanwhile also touches the watch.
      await hub.reach(hub.visible).catch((error: unknown) => { if (!(error instanceof GapError)) throw error })
      if (watch.touched !== null || !isKnown(place)) {
        // The data may be another copy.
        watch.touched = null
        await sync()
        if (!isKnown(place)) return
      }
      try {
        for (const { applied } = hub; place.first <= applied;) {
          const { first, skip }: FeedCursor = place
          const group = await hub.group(first)
          // The reader has been at work while the data were replaced.
          if (watch.touched !== null) throw new GapError()
          const number = lastPosition(group)
          place = { line: lineAt(number) ?? place.line, first: number + 1, skip: 0, next: null }
          yield { place, number, time: group.stamp?.time ?? 0, writes: writesIn(group, skip) }
        }
      } catch (error) {
        if (!(error instanceof GapError)) throw error
        if (place === gap) return
        gap = place
        watch.touched = 0
        continue
      }
      hub.onReported(watch)
      yield { late: hub.wait(watch).catch(() => {}) }
    }
  } finally {
    hub.unwatch(watch)
  }
}

function writesIn ({ first, entries }: Group, skip: number): LoggedWrite[] {
  const writes: LoggedWrite[] = []
  for (let i = skip; i < entries.length; i++) {
    const entry = entries[i] as Entry
    if (entry.kind === 'write') writes.push({ number: first + i, key: entry.key ?? '', body: entry.body })
  }
  return writes
}
