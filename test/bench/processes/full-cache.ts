/** A member of the scenario `full-cache`. It reads lists and changes rows, and watches its lease meanwhile. */
import { randomInt } from 'node:crypto'
import { monitorEventLoopDelay, PerformanceObserver } from 'node:perf_hooks'
import { setTimeout as delay } from 'node:timers/promises'
import { table } from '../../../lib/add-ons/table/index.ts'
import type { MemberConfig } from './level-shop.ts'
import { startMember } from './level-shop.ts'
import { serve } from './serve.ts'

export interface Watched {
  lists: number
  writes: number
  /** The number of times that the lease was found expired, or a member missing. */
  lapses: number
  pauseMs: number
  /** The longest pause for the garbage collector. A longer `pauseMs` has another cause, such as the machine. */
  collectionMs: number
  cacheMegabytes: number
}

const rowsPerList = 200
const requestsPerWrite = 20
const callers = 4
const watchMs = 5

const member = await startMember(JSON.parse(process.argv[2] as string) as MemberConfig)
const items = table(member, 'items', { key: ['id'], indexes: { byList: ['list', 'at'] } })
const itemOf = (id: number) => ({ id, list: Math.floor(id / rowsPerList), at: randomInt(1000) })

async function readList (list: number): Promise<void> {
  const kind = randomInt(3)
  if (kind === 0) return await countList(list)
  const { rows } = kind === 1
    ? await items.find('byList', { eq: [list], lte: 500 + randomInt(500), reverse: true, limit: 20 })
    : await items.find('primary', { gte: list * rowsPerList + randomInt(rowsPerList - 20), limit: 20 })
  if (rows.length !== 20 || rows.some(row => row.list !== list)) throw new Error(`a page of list ${list} is wrong`)
}

async function countList (list: number): Promise<void> {
  const count = await items.count('byList', { eq: [list] })
  if (count !== rowsPerList) throw new Error(`list ${list} has ${count} rows`)
}

const methods = {
  async fill (lists: number): Promise<void> {
    await items.ready()
    for (let from = 0; from < lists * rowsPerList; from += 10 * rowsPerList) {
      await items.putMany(Array.from({ length: Math.min(10, lists - from / rowsPerList) * rowsPerList }, (_, i) => itemOf(from + i)))
    }
  },

  /** Keys without values are the smallest entries, so a cache has the most objects if it is full of those. */
  async fillCache (lists: number): Promise<void> {
    for (let list = 0; list < lists; list++) {
      // A long result enters at its second miss.
      await countList(list)
      await countList(list)
    }
  },

  async watch (lists: number, ms: number): Promise<Watched> {
    const watched = { lists: 0, writes: 0, lapses: 0, collectionMs: 0 }
    const pauses = monitorEventLoopDelay({ resolution: watchMs })
    const end = performance.now() + ms
    let wasWell = true
    pauses.enable()
    const collections = new PerformanceObserver(list => {
      for (const { duration } of list.getEntries()) watched.collectionMs = Math.max(watched.collectionMs, duration)
    })
    collections.observe({ entryTypes: ['gc'] })
    // After a pause, timers run before sockets, so this sees the lease before any message renews it.
    const timer = setInterval(() => {
      const { lease, live } = member.stats()
      const isWell = lease !== 'expired' && lease !== 'none' && live.length === 3
      if (wasWell && !isWell) watched.lapses++
      wasWell = isWell
    }, watchMs)
    await Promise.all(Array.from({ length: callers }, async () => {
      for (; performance.now() < end; watched.lists++) {
        if (randomInt(requestsPerWrite) === 0) {
          await items.put(itemOf(randomInt(lists * rowsPerList)))
          watched.writes++
        }
        await readList(randomInt(lists))
        // The three members must leave the machine's cores some time, or they would starve each other.
        await delay(1)
      }
    })).finally(() => { clearInterval(timer) })
    pauses.disable()
    collections.disconnect()
    return { ...watched, pauseMs: pauses.max / 1e6, cacheMegabytes: member.stats().cache!.bytes / 1e6 }
  }
}

export type FullCacheMethods = typeof methods

serve(methods)
