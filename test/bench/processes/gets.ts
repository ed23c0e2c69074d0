/** A node without peers, whose calls the scenario `gets` times. */
import { randomInt } from 'node:crypto'
import { ClassicLevel } from 'classic-level'
import { valueOf } from './entries.ts'
import { serve } from './serve.ts'
import { runCount } from './shop-load.ts'

export interface GetsConfig {
  location: string
  keys: number
  /** The URL of another build's index.js. */
  library: string | undefined
}

const HOT_KEYS = 10_000
const KEYS_PER_FILL = 10_000
/** A prime, which spreads the popular keys over the whole store. */
const STRIDE = 7919

const { location, keys, library } = JSON.parse(process.argv[2] as string) as GetsConfig
const { Replicator } = await (library === undefined ? import('../../../index.ts') : import(library))
const db = new ClassicLevel(location)
// A scrub of the new data would count as the calls' CPU time.
await Replicator(db, { scrubIntervalMs: Infinity }).ready()

const keyAt = (i: number): string => `user:${String(i).padStart(8, '0')}`
const keyOf = (rank: number): string => keyAt(rank * STRIDE % keys)

const calls = {
  'hot gets': () => db.get(keyOf(randomInt(HOT_KEYS))),
  'skewed gets': () => db.get(keyOf(Math.floor(keys ** Math.random()))),
  'uniform gets': () => db.get(keyOf(randomInt(keys))),
  'uniform overwrites': () => db.put(keyOf(randomInt(keys)), valueOf(100))
}

export type GetsCall = keyof typeof calls

const methods = {
  async fill (): Promise<void> {
    for (let at = 0; at < keys; at += KEYS_PER_FILL) {
      await db.batch(Array.from({ length: KEYS_PER_FILL }, (_, i) => ({ type: 'put', key: keyAt(at + i), value: valueOf(100) })))
    }
    await db.compactRange('!', '~')
  },

  /** Resolves with the CPU time of one call, in microseconds. */
  async cpuUs (call: GetsCall, callers: number, count: number): Promise<number> {
    const before = process.cpuUsage()
    await runCount(calls[call], callers, count)
    const { user, system } = process.cpuUsage(before)
    return (user + system) / count
  }
}

export type GetsMethods = typeof methods

serve(methods)
