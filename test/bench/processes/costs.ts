/** The calls of the scenario `costs`, which are the same on a node and in a client. */
import type { Replicator } from '../../../index.ts'
import type { AnyLevel } from '../../../lib/base/any-level.ts'
import { freshKey, numberedKey, valueOf } from './entries.ts'
import type { Rate } from './remote.ts'
import { measureRate } from './remote.ts'

export type CostedCall =
  | 'iterator' | 'iterator in a transaction' | 'getMany' | 'getMany in a transaction' | 'batch' | 'gets and puts' | 'count'

export interface CostMethods {
  /** Writes the rows that are read. */
  fillRows (): Promise<void>
  callRate (call: CostedCall, callers: number, ms: number): Promise<Rate>
  /** The result of all calls of `count`. */
  transactionCount (): Promise<number>
}

const rowCount = 8000
const pageSize = 20
const row = (): object => ({ status: 'open', createdAt: Date.now(), text: valueOf(150) })
const someKey = (): string => numberedKey(Math.floor(Math.random() * (rowCount - pageSize)))
const someKeys = (): string[] => Array.from({ length: pageSize }, someKey)
const freshKeys = (): string[] => [freshKey(), freshKey(), freshKey()]

function assertPage (items: unknown[]): void {
  if (items.length !== pageSize || items.includes(undefined)) throw new Error(`a read of ${pageSize} rows has missed some`)
}

export function costMethods (db: AnyLevel, owner: Pick<Replicator<any>, 'transaction'>): CostMethods {
  // Made at the first call, so that they count in no other scenario.
  let sublevels: Record<'rows' | 'added', AnyLevel> | undefined
  const sublevel = (name: string): AnyLevel => db.sublevel(name, { valueEncoding: 'json' })
  const open = (): NonNullable<typeof sublevels> => (sublevels ??= { rows: sublevel('rows'), added: sublevel('added') })
  return {
    async fillRows () {
      await open().rows.batch(Array.from({ length: rowCount }, (_, i) => ({ type: 'put', key: numberedKey(i), value: row() })))
    },
    callRate (call, callers, ms) {
      const { rows, added } = open()
      const calls: Record<CostedCall, () => Promise<unknown>> = {
        iterator: () => rows.iterator({ gte: someKey(), limit: pageSize }).all().then(assertPage),
        'iterator in a transaction': () =>
          owner.transaction(tx => tx.iterator({ db: rows, gte: someKey(), limit: pageSize }).all()).then(assertPage),
        getMany: () => rows.getMany(someKeys()).then(assertPage),
        'getMany in a transaction': () => owner.transaction(tx => tx.getMany(someKeys(), { db: rows })).then(assertPage),
        batch: () => added.batch(freshKeys().map(key => ({ type: 'put', key, value: row() }))),
        'gets and puts': () => owner.transaction(async tx => {
          const keys = freshKeys()
          for (const key of keys) await tx.get(key, { db: added })
          for (const key of keys) void tx.put(key, row(), { db: added })
        }),
        count: () => owner.transaction(async tx => { void tx.put('count', String(Number(await tx.get('count') ?? 0) + 1)) })
      }
      return measureRate(calls[call], callers, ms)
    },
    transactionCount: async () => Number(await db.get('count'))
  }
}
