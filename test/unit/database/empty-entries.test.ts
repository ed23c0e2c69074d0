import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Random } from '../../../lib/tools/sim/random.ts'
import { searchSeeds } from '../../support/tier.ts'
import { cluster, defer } from '../../support/toolkit.ts'

// classic-level 3.0 yields nothing with `keys: false` and `values: false`, so memory-level gives the right answers.

const keys = ['a', 'b', 'c', 'd', 'e']

const reads = {
  all: async (iterator: any) => await iterator.all(),
  next: async (iterator: any) => [await iterator.next(), (await iterator.all()).length, iterator.count],
  seek: async (iterator: any) => {
    iterator.seek('c')
    return await iterator.all()
  }
}

test('an iterator without keys and values yields an empty entry for each key', { timeout: 120_000 }, async (t) => {
  const { nodes } = await cluster(t, { store: 'disk', minConsensus: 1 })
  const plain = new MemoryLevel()
  defer(t, () => plain.close())
  const levelsOf = (db: any) => [db, db.sublevel('sub')]
  const [models, levels] = [levelsOf(plain), nodes.map(({ db }) => levelsOf(db))]

  for (const seed of searchSeeds(5, 2)) {
    const random = new Random(seed)
    const [expected, actual]: unknown[][] = [[], []]
    for (let step = 0; step < 100; step++) {
      const [depth, reader] = [random.pick([0, 1]), random.pick([0, 1, 2])]
      const write = { type: random.pick(['put', 'put', 'del']), key: random.pick(keys), value: 'v' }
      await Promise.all([models[depth], random.pick(levels)[depth]].map(level => level.batch([write])))

      const bounds = random.pick([{}, { gte: 'b' }, { lt: 'e' }])
      const options = { keys: false, values: false, reverse: random.chance(0.5), limit: random.pick([-1, 2]), ...bounds }
      const read = random.pick(Object.values(reads))
      const level = levels[reader]![depth]
      const ways = {
        direct: async () => await read(level.iterator(options)),
        transaction: async () =>
          await nodes[reader]!.replicator.transaction(async tx => await read(tx.iterator({ ...options, sublevel: level }))),
        snapshot: async () => {
          await level.has(write.key)
          const snapshot = level.snapshot()
          return await read(level.iterator({ ...options, snapshot })).finally(() => snapshot.close())
        }
      }
      actual!.push(await random.pick(Object.values(ways))())
      expected!.push(await read(models[depth].iterator(options)))
    }
    t.same(actual, expected, `seed ${seed}`)
  }
})
