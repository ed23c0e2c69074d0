/** Workloads whose cost must not grow faster than their size, and what they cost this process. */
import { setTimeout as delay } from 'node:timers/promises'
import type { DatabaseReplicator } from '../../../index.ts'
import { acquire } from '../../../lib/add-ons/lock/index.ts'
import { placesOf } from '../../support/hidden.ts'
import { numberedKey } from './entries.ts'
import type { Level } from './level.ts'

export interface Cost {
  cpuMs: number
  /** How much more was in use after a garbage collection, when `weigh()` was called. */
  bytes: number
}

export interface ScalingMethods {
  beginCost (): void
  /** Notes the memory in use now. The time that this takes does not count. */
  weigh (): void
  endCost (): Cost
  /** Opens a feed of everything and so many of one key each, and resolves when all have the present state. */
  openFeeds (count: number): Promise<void>
  /** One batch for all of these; resolves when each has got its change. */
  touchFeeds (count: number): Promise<void>
  /** So many callers want one lock at once. They wait until `finish()` is called. */
  queueForLock (count: number): Promise<void>
  /** So many uses in all; of one name one after the other, or of fresh names in 16 loops. */
  useLocks (count: number, names: 'one' | 'fresh'): Promise<void>
  /** Begins so many transactions that count up this key, whose functions take so long. */
  contend (key: string, count: number, durationMs: number): void
  /** Resolves when all that were begun have ended. */
  finish (): Promise<void>
  counted (key: string): Promise<number>
}

function usedBytes (): number {
  globalThis.gc!()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

function cpuMs (): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

export function scalingMethods (db: Level, replicator: DatabaseReplicator<Level>): ScalingMethods {
  const start = { cpuMs: 0, bytes: 0 }
  let bytes = 0
  let underWay: Array<Promise<unknown>> = []
  let letGo = async (): Promise<void> => {}
  let named = 0

  const finish = async (): Promise<void> => {
    await letGo()
    await Promise.all(underWay)
    underWay = []
  }

  return {
    beginCost () {
      start.bytes = usedBytes()
      start.cpuMs = cpuMs()
    },
    weigh () {
      const before = cpuMs()
      bytes = usedBytes() - start.bytes
      start.cpuMs += cpuMs() - before
    },
    endCost: () => ({ cpuMs: cpuMs() - start.cpuMs, bytes }),
    async openFeeds (count) {
      for (const range of [{}, ...Array.from({ length: count }, (_, i) => ({ gte: numberedKey(i), lte: numberedKey(i) }))]) {
        const feed = replicator.changes(range)
        await feed.next()
        underWay.push((async () => { for await (const { changes } of feed) if (changes?.[0] !== undefined) return })())
      }
    },
    async touchFeeds (count) {
      await db.batch(Array.from({ length: count }, (_, i) => ({ type: 'put', key: numberedKey(i), value: 'v' })))
      await finish()
    },
    async queueForLock (count) {
      const name = `line ${++named}`
      const first = await acquire(replicator, name)
      letGo = () => {
        letGo = async () => {}
        return first.release()
      }
      underWay = Array.from({ length: count }, async () => { await (await acquire(replicator, name, { queue: true })).release() })
      const isInLine = (key: string): boolean => key.startsWith(`${encodeURIComponent(name)}/`)
      while ((await placesOf(replicator)).filter(isInLine).length <= count) await delay(100)
    },
    async useLocks (count, names) {
      let left = count
      await Promise.all(Array.from({ length: names === 'one' ? 1 : 16 }, async () => {
        while (left-- > 0) await (await acquire(replicator, names === 'one' ? 'one' : `order ${++named}`)).release()
      }))
    },
    contend (key, count, durationMs) {
      underWay = Array.from({ length: count }, () => replicator.transaction(async (tx) => {
        const number = Number(await tx.get(key) ?? 0)
        if (durationMs > 0) await delay(durationMs)
        tx.put(key, String(number + 1))
      }))
      // `finish()` reports it.
      Promise.all(underWay).catch(() => {})
    },
    finish,
    counted: async key => Number(await db.get(key))
  }
}
