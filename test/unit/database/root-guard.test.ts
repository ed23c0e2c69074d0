import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { defer, errorCode, tempDirectory } from '../../support/toolkit.ts'

/** Each way to write to the key `k` of the sublevel of this name, other than through its first instance. */
const ways: Array<(root: any, name: string, first: any) => unknown> = [
  (root, name) => root.sublevel(name).put('k', 'new'),
  (root, name) => root.sublevel(name).del('k'),
  (root, name) => root.sublevel(name).batch([{ type: 'del', key: 'k' }]),
  (root, name) => root.sublevel(name).clear(),
  (root, name) => root.put(Buffer.from(`!${name}!k`), 'new', { keyEncoding: 'buffer' }),
  (root, _, sublevel) => root.batch([{ type: 'put', key: 'k', value: 'new', sublevel }]),
  (root, _, sublevel) => root.batch().put('k', 'new', { sublevel }).write(),
  (root, name) => root.batch().del(`!${name}!k`).write(),
  (root, name) => root.clear({ gte: `!${name}!k`, lte: `!${name}!k` }),
  (root, _, sublevel) => {
    const hook = (_: unknown, batch: any): void => { batch.add({ type: 'del', key: 'k', sublevel }) }
    root.hooks.prewrite.add(hook)
    return root.put('local', '1').finally(() => root.hooks.prewrite.delete(hook))
  }
]

for (const store of ['memory', 'disk']) {
  test(`${store}: the root refuses the writes to wrapped sublevels, and no others`, { timeout: 60_000 }, async t => {
    const root: any = store === 'disk' ? new ClassicLevel(await tempDirectory(t)) : new MemoryLevel()
    defer(t, () => root.close())
    const sublevels = new Map(['a', 'b', 'b1', 'c', 'd'].map(name => [name, root.sublevel(name)]))
    const replicators = new Map(['b', 'd'].map(name => [name, Replicator(sublevels.get(name))]))
    for (const released of [null, 'b', 'd']) {
      if (released !== null) await replicators.get(released)?.release()
      replicators.delete(released ?? '')
      for (const [name, db] of sublevels) {
        const outcomes = new Set<string>()
        for (const write of ways) {
          await db.put('k', 'old')
          outcomes.add(`${await errorCode(() => write(root, name, db))} ${await db.get('k') === 'old' ? 'unchanged' : 'changed'}`)
        }
        t.deepEqual([...outcomes], [replicators.has(name) ? 'LEVEL_NOT_SUPPORTED unchanged' : 'resolved changed'], name)
      }
      // So many operations take a chained batch of LevelDB.
      await sublevels.get('d').batch(Array.from({ length: 100 }, (_, i) => ({ type: 'put', key: `${i}`, value: '' })))
      t.equal((await sublevels.get('d').keys({ lt: 'a' }).all()).length, 100)
      for (const range of [{ lt: '!b!' }, { gte: '!d"' }]) await root.clear(range)
      t.equal(await errorCode(root.clear()), replicators.size > 0 ? 'LEVEL_NOT_SUPPORTED' : 'resolved')
    }
  })
}
