/** A table on one node, a plain LevelDB that judges its queries, and a count of the store's iterators. */
import { createRequire } from 'node:module'
import { ClassicLevel } from 'classic-level'
import type { Test } from 'tape'
import type { ReplicatorOptions } from '../../../../index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'
import { oneNode, times } from './support.ts'

export interface Item {
  id: number
  list: number
  at: number | string
  text?: string
}

export interface ListQuery {
  eq?: [number]
  gt?: number | string
  gte?: number | string
  lt?: number | string
  lte?: number | string
  reverse?: boolean
}

export const DECLARATION = { key: ['id'], indexes: { byList: ['list', 'at'] } } as const

export const itemsOf = (count: number, lists: number, text = ''): Item[] =>
  times(count, id => ({ id, list: id % lists, at: id, text }))

export async function listNode (t: Test, items: readonly Item[], options: ReplicatorOptions = {}) {
  // A pool of its own, since a shared one remembers the misses of other tests.
  const { db, replicator } = await oneNode(t, { cacheBytes: 2 ** 26, ...options })
  const lists: any = table(replicator, 'lists', DECLARATION)
  await lists.ready()
  await lists.putMany(items)
  await replicator.sync()
  return { db, replicator, lists }
}

/** Sorts as the table promises to: numbers by value, and text by its bytes. It shares no code with the table. */
const termOf = (value: number | string): string =>
  typeof value === 'number' ? (1000 * value).toFixed().padStart(12, '0') : value

/** Holds each item under its id, and under its place in its list. */
export class PlainLists {
  readonly #db: ClassicLevel<string, Item>

  static async open (t: Test): Promise<PlainLists> {
    const db = new ClassicLevel<string, Item>(await tempDirectory(t), { valueEncoding: 'json' })
    defer(t, () => db.close())
    return new PlainLists(db)
  }

  private constructor (db: ClassicLevel<string, Item>) {
    this.#db = db
  }

  /** Replaces the item with this id. Calls for one id must not overlap. */
  async set (id: number, item: Item | undefined): Promise<void> {
    const keysOf = (each: Item | undefined): string[] =>
      each === undefined ? [] : [`id/${termOf(id)}\0`, `${each.list}/${termOf(each.at)}\0${termOf(id)}`]
    const old = await this.#db.get(`id/${termOf(id)}\0`)
    await this.#db.batch([
      ...keysOf(old).map(key => ({ type: 'del' as const, key })),
      ...keysOf(item).map(key => ({ type: 'put' as const, key, value: item as Item }))
    ])
  }

  /** A query without `eq` is one of the primary key. */
  async items ({ eq, gt, gte, lt, lte, reverse }: ListQuery): Promise<Item[]> {
    const list = eq?.[0] ?? 'id'
    const at = (value: number | string, end: string): string => `${list}/${termOf(value)}${end}`
    const lower = gt !== undefined ? at(gt, '\x01') : gte !== undefined ? at(gte, '\0') : `${list}/`
    const upper = lt !== undefined ? at(lt, '\0') : lte !== undefined ? at(lte, '\x01') : `${list}0`
    return await this.#db.values({ gte: lower, lt: upper, reverse }).all()
  }
}

export interface StoreReads {
  iterators: number
  entries: number
}

/** Watches the iterators of classic-level until the test ends, but not those that a node's timers open on its own keys. */
export function watchIterators (t: Test) {
  const { prototype } = createRequire(import.meta.url)('classic-level/iterator.js').Iterator
  const { _nextv, _close } = prototype
  const level: any = ClassicLevel.prototype
  const { _iterator } = level
  const ofNodes = new WeakSet<object>()
  level._iterator = function (options: any) {
    const iterator = _iterator.call(this, options)
    if ((options.gte ?? options.gt)?.[0] === 0xff) ofNodes.add(iterator)
    return iterator
  }
  defer(t, () => { level._iterator = _iterator })
  let reads: StoreReads = { iterators: 0, entries: 0 }
  let overtaking: (() => Promise<unknown>) | undefined
  prototype._close = function () {
    if (!ofNodes.has(this)) reads.iterators++
    return _close.call(this)
  }
  prototype._nextv = async function (...args: unknown[]) {
    if (ofNodes.has(this)) return await _nextv.apply(this, args)
    const overtake = overtaking
    overtaking = undefined
    const entries = await _nextv.apply(this, args)
    await overtake?.()
    reads.entries += entries.length
    return entries
  }
  defer(t, () => { Object.assign(prototype, { _nextv, _close }) })

  /** The reads of the store during these calls of `read`. */
  async function during (read: (i: number) => Promise<unknown>, count = 1, from = 0): Promise<StoreReads> {
    reads = { iterators: 0, entries: 0 }
    for (let i = from; i < from + count; i++) await read(i)
    return reads
  }

  return {
    during,
    /** Runs `write` after the next iterator has read its entries, and before it returns them. */
    overtakeNext (write: () => Promise<unknown>): void { overtaking = write },
    /** Asserts that after four calls, twenty more need no iterator. */
    async assertHits (what: string, read: (i: number) => Promise<unknown>): Promise<void> {
      await during(read, 4)
      t.equal((await during(read, 20, 4)).iterators, 0, `${what} hits`)
    }
  }
}
