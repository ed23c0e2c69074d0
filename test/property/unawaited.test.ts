import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../index.ts'
import { Random } from '../support/check/random.ts'
import { oneSeed } from '../support/seeds.ts'
import { scaled } from '../support/tier.ts'

const timeout = 60_000
const keys = ['a', 'b', 'c']

/** Calls of a transaction that nobody awaits do what they would do one after the other, wherever they have to wait. */
test('calls of a transaction take effect in their order', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const replicator = Replicator(db)
  t.teardown(() => replicator.close())
  const seed = oneSeed()
  t.comment(`SEEDS=${seed}`)
  const random = new Random(seed)
  const rounds = scaled(200)
  for (let round = 0; round < rounds; round++) {
    await db.clear()
    const model = new Map<string, string>()
    const calls: string[] = []
    const expected: unknown[] = []
    const found = await replicator.transaction(async tx => {
      // It is still opening at first.
      const sublevel = db.sublevel(`s${round}`)
      const reads: Array<Promise<unknown>> = []
      for (let i = 0; i < 10; i++) {
        const isInside = random.integer(1, 3) === 1
        // Another one is still opening, too.
        const options = isInside ? { db: random.integer(1, 3) === 1 ? db.sublevel(`s${round}`) : sublevel } : {}
        const prefix = isInside ? `!s${round}!` : ''
        const key = random.pick(keys)
        const within = [...model.keys()].filter(name => name.startsWith(prefix)).sort()
        const call = random.pick(['put', 'put', 'del', 'clear', 'get', 'keys'])
        calls.push(`${call} ${prefix}${key}`)
        if (call === 'put') {
          void tx.put(key, String(i), options as { db: typeof sublevel })
          model.set(prefix + key, String(i))
        } else if (call === 'del') {
          void tx.del(key, options)
          model.delete(prefix + key)
        } else if (call === 'clear') {
          const limit = random.pick([-1, 1, 2])
          const reverse = random.integer(0, 1) === 1
          calls.push(`of ${limit}, ${reverse}`)
          void tx.clear({ ...options, limit, reverse })
          if (reverse) within.reverse()
          for (const name of limit < 0 ? within : within.slice(0, limit)) model.delete(name)
        } else if (call === 'get') {
          reads.push(tx.get(key, options))
          expected.push(model.get(prefix + key))
        } else {
          reads.push(tx.keys(options).all())
          expected.push(within.map(name => name.slice(prefix.length)))
        }
        if (random.integer(1, 6) === 1) await null
      }
      return await Promise.all(reads)
    })
    const left = Object.fromEntries(await db.iterator().all())
    const isRight = JSON.stringify([found, left]) === JSON.stringify([expected, Object.fromEntries([...model].sort())])
    if (!isRight) return t.deepEqual([found, left], [expected, Object.fromEntries(model)], calls.join(', '))
  }
  t.pass(`${rounds} transactions`)
})
