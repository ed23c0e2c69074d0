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
  /** The encoded operations: see `spec/wire.md`, "Operations". */
  readonly body: Uint8Array
}

/** The writes of one group. */
export interface Logged {
  /** The cursor after this group. */
  readonly place: FeedCursor
  readonly number: number
  readonly time: number
  readonly writes: readonly LoggedWrite[]
}

/** Marks the current end of the log. A reader that pauses here gets larger batches. */
export interface CaughtUp {
  /** Resolves when the reader should continue, before the log is truncated past it. */
  readonly late: Promise<void>
}

/**
 * Yields the raw log from a cursor, for readers that copy it in bulk. While paused, it adds no cost to writes. Ends if
 * the log no longer contains the cursor. With `isLocal`, it contacts the cluster only if the cursor is not applied
 * here.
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

  /** The cursor at the last GapError. A second gap there ends the feed. */
  let gap: FeedCursor | null = null
  try {
    for (;;) {
      // Apply what was deferred during the pause. A GapError can be ignored, since a snapshot transfer also touches the
      // watch.
      await hub.reach(hub.visible).catch((error: unknown) => { if (!(error instanceof GapError)) throw error })
      if (watch.touched !== null || !isKnown(place)) {
        // A snapshot transfer may have replaced the data.
        watch.touched = null
        await sync()
        if (!isKnown(place)) return
      }
      try {
        for (const { applied } = hub; place.first <= applied;) {
          const { first, skip }: FeedCursor = place
          const group = await hub.group(first)
          // The data were replaced while the consumer was busy.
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
