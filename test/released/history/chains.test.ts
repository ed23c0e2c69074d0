/** Chains, prefetches and shared table writes between clients and nodes of different versions. Needs the git history. */
import test from 'tape'
import { startCluster } from '../../support/mixed-cluster.ts'
import { versionPairs } from '../../support/packages.ts'

const numbers = (length: number): number[] => Array.from({ length }, (_, i) => i)

for (const [ofClient, ofNodes] of versionPairs()) {
  test(`contending calls of a client of ${ofClient.name} share commits on nodes of ${ofNodes.name}`, { timeout: 120_000 }, async t => {
    const [lib, other] = [await ofClient.load(), await ofNodes.load()]
    const { a, client } = await startCluster(t, [other, other, other])
    const db = client(lib)
    await db.batch(numbers(60).map(i => ({ type: 'put', key: `job${100 + i}`, value: String(i) })))
    let chained = 0
    const taken = await Promise.all([db, client(lib), client(other)].flatMap(one => {
      const uncommitted = new Set<number>()
      return numbers(20).map(async i => await one.transaction(async tx => {
        const count = Number(await tx.get('count') ?? 0)
        const [[key, value]] = await tx.iterator({ gte: 'job', lt: 'k', limit: 1 }).all() as [[string, string]]
        if (one === db && uncommitted.has(count) && Number(await a.db.get('count') ?? 0) < count) chained++
        void tx.del(key)
        void tx.put('count', String(count + 1))
        if (i === 10) throw new Error('thrown')
        uncommitted.add(count + 1)
        return [Number(value)]
      }).catch(error => {
        t.equal(error.message, 'thrown')
        return []
      }))
    }))
    t.deepEqual([taken.flat().sort((x, y) => x - y), await a.db.get('count')], [numbers(57), '57'], 'each job is taken once')
    t.ok(chained > 0, `${chained} runs have built on uncommitted writes of their client`)

    const rows = lib.table(db, 'rows', { key: ['id'] })
    const inserts = await Promise.allSettled(numbers(40).map(i => rows.insert({ id: i >> 1 })))
    t.deepEqual([inserts.filter(({ status }) => status === 'fulfilled').length, await rows.count('primary')], [20, 20])
  })
}
