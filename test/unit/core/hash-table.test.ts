import tape from 'tape'
import { HashTable } from '../../../lib/core/model/hash-table.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { seedsOr } from '../../support/seeds.ts'

tape('a hash table agrees with a Map, while it fills and empties', { timeout: 60_000 }, async (t) => {
  for (const seed of seedsOr(1, 12)) {
    const random = new Random(seed)
    const hashes = [0, -1, ...Array.from({ length: [45, 380, 6000][seed % 3] as number }, () => random.below(2 ** 32) | 0)]
    const [table, model] = [new HashTable(), new Map<number, number>()]
    for (const share of [1, 0.9, 0.5, 0, 0.9, 0.2, 0.9, 0]) {
      for (const hash of hashes) {
        const value = random.chance(share) ? (2 ** 50 + random.below(1000)) * (random.chance(0.5) ? 1 : -1) : 0
        for (const map of [table, model]) {
          if (value === 0) map.delete(hash)
          else map.set(hash, value)
        }
      }
      if (table.size !== model.size || hashes.some(hash => table.get(hash) !== (model.get(hash) ?? 0))) return t.fail(`seed ${seed}`)
    }
  }
  t.pass('no seed fails')
})
