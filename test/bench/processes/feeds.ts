/** Those who follow the changes on a node. */
import type { DatabaseReplicator } from '../../../index.ts'
import { setTimeout as delay } from 'node:timers/promises'
import { freshKey, numberedKey } from './entries.ts'
import type { Level } from './level.ts'

export interface FeedMethods {
  /** One that follows everything, or many that follow a key each. Resolves when all have the present state. */
  follow (consumers: number): Promise<void>
  /** Resolves with how many changes came. */
  unfollow (): Promise<number>
  /** The first release has none. */
  hasFeeds (): boolean
  /** One whose range nobody writes. */
  followQuietRange (): Promise<void>
  /** One that follows what `putStamps` writes. */
  followStamps (): Promise<void>
  /** One put after the other, each with the time of its call. Before each, it rests for `restMs` on average. */
  putStamps (count: number, restMs: number): Promise<void>
  /** Waits for so many stamps. Resolves with the milliseconds from each call of `put()` to its delivery here. */
  takeStamps (count: number): Promise<Float64Array>
}

const stampPrefix = 'stamp'
/** The same clock in all processes of a machine. */
const now = (): number => Number(process.hrtime.bigint()) / 1e6

export function feedMethods (db: Level, replicator: DatabaseReplicator<Level>): FeedMethods {
  const delaysMs: number[] = []
  let following: Array<{ stop: AbortController, end: Promise<void> }> = []
  let changed = 0
  let onStamp = (): void => {}

  const begin = async (range: { gte?: string, lte?: string }): Promise<void> => {
    const stop = new AbortController()
    const feed = replicator.changes({ ...range, signal: stop.signal })
    for (;;) {
      const { value, done } = await feed.next()
      if (done === true || value.range === undefined || (value.range.lt ?? value.range.lte) === range.lte) break
    }
    const go = async (): Promise<void> => {
      for await (const item of feed) {
        if (item.changes === undefined) continue
        changed += item.changes.length
        for (const change of item.changes) {
          if (change.type === 'put' && change.key.startsWith(stampPrefix)) delaysMs.push(now() - Number(change.value))
        }
        onStamp()
      }
    }
    following.push({ stop, end: go().catch((error: Error) => { if (!stop.signal.aborted) throw error }) })
  }

  return {
    async follow (consumers) {
      const ranges = consumers === 1 ? [{}] : Array.from({ length: consumers }, (_, i) => ({ gte: numberedKey(i), lte: numberedKey(i) }))
      for (const range of ranges) await begin(range)
    },
    async unfollow () {
      for (const { stop } of following) stop.abort()
      await Promise.all(following.map(({ end }) => end))
      following = []
      return changed
    },
    hasFeeds: () => 'changes' in replicator,
    followQuietRange: () => begin({ gte: '~quiet', lte: '~quiet~' }),
    followStamps: () => begin({ gte: stampPrefix, lte: `${stampPrefix}~` }),
    async putStamps (count, restMs) {
      for (let i = 0; i < count; i++) {
        // Not in step with any timer of the nodes.
        if (restMs > 0) await delay(restMs * (0.5 + Math.random()))
        await db.put(stampPrefix + freshKey(), String(now()))
      }
    },
    async takeStamps (count) {
      while (delaysMs.length < count) await new Promise<void>((resolve) => { onStamp = resolve })
      return Float64Array.from(delaysMs.splice(0))
    }
  }
}
