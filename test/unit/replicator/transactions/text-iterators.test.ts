/** The iterators of a transaction on LevelDB, which gives text by itself. */
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import type { AnyLevel } from '../../../../lib/base/any-level.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 120_000
const bytes = { keyEncoding: 'buffer', valueEncoding: 'buffer' }
const hex = (digits: string): Buffer => Buffer.from(digits, 'hex')

for (const wrapped of ['root', 'sublevel']) {
  test(`an iterator of text gives what one outside does, and has read up to its last key: ${wrapped}`, { timeout }, async (t) => {
    const root = new ClassicLevel(await tempDirectory(t))
    const db: AnyLevel = wrapped === 'root' ? root : root.sublevel('wrapped')
    const replicator = Replicator(db, { durability: 'memory', writeTimeoutMs: timeout })
    defer(t, () => root.close())
    const rows = db.sublevel('rows')
    await replicator.ready()
    // 'a', 'é', a byte order mark, and two keys that are not UTF-8.
    const stored = ['61', '61f8', 'c3a9', 'e080', 'efbbbf'].map(hex)
    await rows.batch(stored.map(key => ({ type: 'put', key, value: key })), bytes)

    for (const options of [{}, { reverse: true }, { limit: 2 }, { gt: 'a', limit: 3 }, { keyEncoding: 'buffer' }, bytes]) {
      for (const kind of ['iterator', 'keys', 'values'] as const) {
        const read = (tx: any): Promise<unknown[]> => tx[kind]({ ...options, db: rows }).all()
        const expected = await (rows as any)[kind](options).all()
        t.same(await replicator.transaction(read), expected, `${kind} ${JSON.stringify(options)}`)
        t.same(await replicator.transaction(tx => {
          void tx.put<any, any>(hex('c3a9'), hex('c3a9'), { ...bytes, db: rows })
          return read(tx)
        }), expected, 'over a write of its own')
      }
    }

    const attempts = async (options: object, added: string): Promise<number> => {
      const count = await replicator.transaction(async tx => {
        await tx.keys({ ...options, db: rows }).all()
        if (tx.attempt === 1) await rows.put(hex(added), hex(added), bytes)
        void tx.put('result', '')
        return tx.attempt
      })
      await rows.del(hex(added), bytes)
      return count
    }
    t.equal(await attempts({ limit: 3 }, 'c3a8'), 2, 'a key before the last')
    t.equal(await attempts({ limit: 3 }, 'c3aa'), 1, 'a key behind the last')
    t.equal(await attempts({ limit: 3, reverse: true }, 'c3aa'), 2, 'a key before the last, in reverse')
    t.equal(await attempts({ limit: 3, reverse: true }, 'c3a8'), 1, 'a key behind the last, in reverse')
    t.equal(await attempts({ limit: 2 }, '61f0'), 2, 'a key before the last, and behind the text of that')
    t.equal(await attempts({ limit: 2, reverse: true }, 'e081'), 2, 'the same in reverse')
  })
}
