/** The calls of classic-level that the survey times, and the entries that they expect. */
import type { ClassicLevel } from 'classic-level'
import { valueOf } from './entries.ts'

type Db = ClassicLevel<string, any>

export interface Workload<Target> {
  readonly name: string
  /** The calls of the warm-up, and the most of a round. */
  readonly count: number
  /** Default: 1. */
  readonly callers?: number
  /** The most rounds, for a call that uses up its entries. It has no warm-up. */
  readonly rounds?: number
  readonly call: (target: Target) => unknown
}

const [ENTRIES, VALUE_BYTES, CLEARED_RANGES] = [100_000, 100, 3]
const STORED = { gte: 'k', lt: 'l' }
const BYTES = { keyEncoding: 'buffer', valueEncoding: 'buffer' }

export const below = (count: number): number => Math.floor(Math.random() * count)
export const keyOf = (number: number, prefix = 'k'): string => prefix + String(number).padStart(10, '0')
export const value = (): string => valueOf(VALUE_BYTES)

export function expect (found: unknown, expected: unknown): void {
  if (found !== expected) throw new Error(`Found ${String(found)}, expected ${String(expected)}`)
}

export async function repeat (count: number, callers: number, call: () => unknown): Promise<void> {
  await Promise.all(Array.from({ length: callers }, async () => { while (count-- > 0) await call() }))
}

let [written, cleared] = [0, 0]
let large: Buffer | undefined
const largeValue = (): Buffer => (large ??= Buffer.from(valueOf(500_000) + valueOf(500_000)))
const anyKey = (): string => keyOf(100 + below(ENTRIES - 300))
const newKey = (): string => keyOf(written++, 'w')
const anyKeys = (length: number): string[] => Array.from({ length }, anyKey)
const puts = (length: number, key = newKey): any[] => Array.from({ length }, () => ({ type: 'put', key: key(), value: value() }))
const got = (found: string | undefined): void => { expect(found?.length, VALUE_BYTES) }

async function walk (iterator: AsyncIterable<unknown>, expected: number): Promise<void> {
  let count = 0
  for await (const entry of iterator) if (entry !== undefined) count++
  expect(count, expected)
}

async function reopen (db: Db): Promise<void> {
  await db.close()
  await db.open()
}

async function putAndGet (db: Db): Promise<void> {
  const key = newKey()
  await db.put(key, value())
  got(await db.get(key))
}

export async function fillLevel (db: Db): Promise<void> {
  for (const prefix of ['k', ...Array.from({ length: CLEARED_RANGES }, (_, i) => `c${i}`)]) {
    for (let i = 0; i < ENTRIES;) await db.batch(puts(10_000, () => keyOf(i++, prefix)))
  }
  for (let i = 0; i < 4; i++) await db.put(`large${i}`, largeValue(), { valueEncoding: 'buffer' })
  await db.compactRange('a', 'z')
}

export const levelCalls: ReadonlyArray<Workload<Db>> = [
  { name: 'get', count: 4000, call: async db => got(await db.get(anyKey())) },
  { name: 'get, 32 callers', count: 8000, callers: 32, call: async db => got(await db.get(anyKey())) },
  { name: 'get, the same 100 keys', count: 3000, call: async db => got(await db.get(keyOf(below(100)))) },
  { name: 'getSync', count: 3000, call: db => got(db.getSync(anyKey())) },
  { name: 'has', count: 3000, call: async db => expect(await db.has(anyKey()), true) },
  { name: 'getMany of 10', count: 1500, call: db => db.getMany(anyKeys(10)) },
  { name: 'getMany of 1,000', count: 15, call: db => db.getMany(anyKeys(1000)) },
  { name: 'range, limit 1, all()', count: 3000, call: async db => expect((await db.iterator({ gte: anyKey(), limit: 1 }).all()).length, 1) },
  { name: 'range of 1, for await', count: 1000, call: (db, key = anyKey()) => walk(db.iterator({ gte: key, lte: key }), 1) },
  { name: 'range of 10, for await', count: 1000, call: db => walk(db.iterator({ gte: anyKey(), limit: 10 }), 10) },
  { name: 'range of 100, for await', count: 400, call: db => walk(db.iterator({ gte: anyKey(), limit: 100 }), 100) },
  { name: 'range of 10, reverse', count: 600, call: db => walk(db.iterator({ lte: anyKey(), reverse: true, limit: 10 }), 10) },
  { name: 'range of 10, 32 callers', count: 1000, callers: 32, call: db => walk(db.iterator({ gte: anyKey(), limit: 10 }), 10) },
  {
    name: 'first of an open range',
    count: 1000,
    async call (db) {
      const iterator = db.iterator({ gte: anyKey() })
      got((await iterator.next())?.[1])
      await iterator.close()
    }
  },
  {
    name: '100 seeks, each with next()',
    count: 12,
    async call (db) {
      const iterator = db.iterator()
      for (const key of anyKeys(100)) {
        iterator.seek(key)
        got((await iterator.next())?.[1])
      }
      await iterator.close()
    }
  },
  { name: 'scan of 100,000', count: 1, call: db => walk(db.iterator(STORED), ENTRIES) },
  { name: 'scan of 100,000, reverse', count: 1, call: db => walk(db.iterator({ ...STORED, reverse: true }), ENTRIES) },
  { name: 'scan of 100,000 keys', count: 1, call: db => walk(db.keys(STORED), ENTRIES) },
  { name: 'scan of 100,000, as buffers', count: 1, call: db => walk(db.iterator({ ...STORED, ...BYTES }), ENTRIES) },
  {
    name: 'snapshot, 2 gets, close',
    count: 800,
    async call (db) {
      const snapshot = db.snapshot()
      for (const key of anyKeys(2)) got(await db.get(key, { snapshot }))
      await snapshot.close()
    }
  },
  { name: 'get of 1 MB', count: 30, call: async db => expect((await db.get<string, Buffer>(`large${below(4)}`, BYTES))?.length, 1e6) },
  { name: 'close and open', count: 30, call: reopen },
  { name: 'open, and all() of 100,000', count: 1, call: db => reopen(db).then(async () => expect((await db.iterator(STORED).all()).length, ENTRIES)) },
  { name: 'put', count: 1000, call: db => db.put(newKey(), value()) },
  { name: 'put, 32 callers', count: 4000, callers: 32, call: db => db.put(newKey(), value()) },
  { name: '1,000 puts, not awaited', count: 4, call: db => Promise.all(Array.from({ length: 1000 }, () => db.put(newKey(), value()))) },
  { name: 'put, then get', count: 200, call: putAndGet },
  { name: 'put, then get, 32 callers', count: 1500, callers: 32, call: putAndGet },
  { name: 'put, then range, 32 callers', count: 500, callers: 32, call: db => db.put(newKey(), value()).then(() => db.iterator({ gte: 'w', limit: 1 }).all()) },
  { name: 'get and put of 10 hot keys, 32 callers', count: 600, callers: 32, call: (db, key = `hot${below(10)}`) => db.get(key).then(() => db.put(key, value())) },
  { name: 'batch of 100', count: 50, call: db => db.batch(puts(100)) },
  { name: 'chained batch of 100', count: 50, call: db => puts(100).reduce((batch, { key, value }) => batch.put(key, value), db.batch()).write() },
  { name: 'batch of 10,000', count: 1, call: db => db.batch(puts(10_000)) },
  { name: 'put of 1 MB', count: 5, call: db => db.put(`v${below(4)}`, largeValue(), BYTES) },
  { name: 'clear of 100,000', count: 1, rounds: CLEARED_RANGES, call: db => db.clear({ gte: `c${cleared}`, lt: `c${++cleared}` }) }
]
