import { MemoryLevel } from 'memory-level'
import tape from 'tape'
import type { AnyLevel } from '../../index.ts'
import { goodDisk } from '../../lib/tools/sim/disk-calls.ts'
import { SimDisk, SimLevel, World } from '../../lib/tools/sim/index.ts'
import { SimProcess } from '../../lib/tools/sim/process.ts'

const timeout = 60_000

tape('the simulated store reads each combination of bounds as memory-level does', { timeout }, async (t) => {
  const ranges = ['gt', 'gte', 'lt', 'lte'].reduce<object[]>(
    (ranges, bound) => ranges.flatMap(range => [range, { ...range, [bound]: 'b' }, { ...range, [bound]: 'd' }]), [{}])
  const readAll = async (db: AnyLevel) => {
    for (const key of 'abcde') await db.put(key, '')
    return await Promise.all(ranges.map(range => db.keys(range).all()))
  }

  const world = new World(1)
  let isDone = false
  const reading = readAll(new SimLevel(new SimDisk(), new SimProcess(world, 'a', 1), world.random.fork(), goodDisk))
    .finally(() => { isDone = true })
  await world.run(() => isDone, world.now + 60_000)
  t.deepEqual(await reading, await readAll(new MemoryLevel()))
})
