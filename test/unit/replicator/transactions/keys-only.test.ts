/** A read of a transaction that gives only keys fetches no values. */
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Transaction } from '../../../../index.ts'
import { Replicator } from '../../../../index.ts'
import { servedCluster } from '../../../support/served.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 120_000
const value = 'x'.repeat(20_000)
const puts = ['a', 'b', 'c'].map(key => ({ type: 'put' as const, key, value }))

/** Each read has its result, and whether it needs values. The last one deletes the rows. */
const reads: Array<[name: string, read: (tx: Transaction, db: any) => Promise<unknown>, result: unknown, hasValues: boolean]> = [
  ['keys()', (tx, db) => tx.keys({ db }).all(), ['a', 'b', 'c'], false],
  ['a short range', (tx, db) => tx.keys({ db, reverse: true, limit: 2 }).all(), ['c', 'b'], false],
  ['entries without values', (tx, db) => tx.iterator({ db, values: false, keyEncoding: 'buffer', valueEncoding: 'buffer', limit: 1 }).all(), [[Buffer.from('a'), undefined]], false],
  ['entries after keys', async (tx, db) => [await tx.keys({ db, limit: 1 }).all(), await tx.iterator({ db, limit: 1 }).all()], [['a'], [['a', value]]], true],
  ['values()', (tx, db) => tx.values({ db, limit: 1, values: false } as object).all(), [value], true],
  ['keys() over writes', (tx, db) => {
    void tx.batch([{ type: 'del', key: 'b' }, { type: 'put', key: 'd', value: '' }], { db })
    return tx.keys({ db }).all()
  }, ['a', 'c', 'd'], false],
  ['clear()', (tx, db) => tx.clear({ db }).then(() => tx.keys({ db }).all()), [], false]
]

for (const store of ['memory-level', 'classic-level']) {
  test(`a node asks ${store} for values only if the read gives them`, { timeout }, async (t) => {
    const db: any = store === 'memory-level' ? new MemoryLevel() : new ClassicLevel(await tempDirectory(t))
    const original = db._iterator
    const asked: boolean[] = []
    db._iterator = (options: any) => {
      if (Buffer.from(options.gte ?? '').toString().startsWith('!rows!')) asked.push(options.values)
      return original.call(db, options)
    }
    const replicator = Replicator(db, { durability: 'memory', writeTimeoutMs: timeout })
    defer(t, () => db.close())
    const rows = db.sublevel('rows')
    await rows.batch(puts)
    for (const [name, read, result, hasValues] of reads) {
      asked.length = 0
      t.deepEqual([await replicator.transaction(tx => read(tx, rows)), asked.at(-1), asked.includes(true)], [result, hasValues, hasValues], name)
    }
  })
}

test('a client downloads values only if the read gives them', { timeout }, async (t) => {
  const { client, wires } = await servedCluster(t)
  const db = client()
  const rows = db.sublevel('rows')
  await rows.batch(puts)
  let bytes = 0
  for (const wire of wires) wire.client.on('data', chunk => { bytes += chunk.length })
  for (const [name, read, result, hasValues] of reads) {
    bytes = 0
    t.deepEqual([await db.transaction(tx => read(tx, rows)), bytes > value.length], [result, hasValues], name)
  }
})
