import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import type { DatabaseReplicator } from '../../../../index.ts'
import { rejection } from '../trio.ts'

const timeout = 60_000

async function filled (t: Test): Promise<{ db: MemoryLevel, replicator: DatabaseReplicator<MemoryLevel> }> {
  const db = new MemoryLevel()
  const replicator = Replicator(db)
  t.teardown(async () => {
    await replicator.close()
    await db.close()
  })
  await db.batch(['a', 'b', 'c'].map(key => ({ type: 'put', key, value: 'old' })))
  return { db, replicator }
}

test('clear() in a transaction takes what was there when it was called', { timeout }, async (t) => {
  const { db, replicator } = await filled(t)
  await replicator.transaction(async tx => {
    void tx.put('d', 'before')
    void tx.clear()
    void tx.put('b', 'new')
    t.deepEqual([await tx.get('a'), await tx.get('b'), await tx.has('d')], [undefined, 'new', false])
    void tx.clear({ gte: 'b' })
    void tx.put('e', 'new')
    t.deepEqual(await tx.keys().all(), ['e'], 'an iterator waits for it, too')
  })
  t.deepEqual(await db.iterator().all(), [['e', 'new']])
})

test('writes take effect in the order of the calls, also where a sublevel is still opening', { timeout }, async (t) => {
  const { db, replicator } = await filled(t)
  const users = db.sublevel('users')
  await users.open()
  await replicator.transaction(async tx => {
    void tx.put('k', 'first', { db: db.sublevel('users') })
    void tx.put('k', 'second', { db: users })
    void tx.put('gone', 'x', { db: db.sublevel('users') })
    void tx.del('gone', { db: users })
    t.deepEqual(await tx.iterator({ db: users }).all(), [['k', 'second']])
    void tx.put('late', 'x', { db: db.sublevel('users') })
    void tx.clear()
    void tx.put('a', 'new')
  })
  t.deepEqual(await db.iterator().all(), [['a', 'new']])
})

test('a wrong write that nobody awaits rejects its transaction', { timeout }, async (t) => {
  const { db, replicator } = await filled(t)
  const wrong: Array<(tx: any) => unknown> = [
    tx => tx.put('x', 1, { db: new MemoryLevel() }),
    tx => tx.put('x', undefined),
    tx => tx.put('x', 1, null),
    tx => tx.put('x', 1, { idempotencyKey: 'one' }),
    tx => tx.del('a', { snapshot: db.snapshot() })
  ]
  for (const write of wrong) {
    const error = await rejection(replicator.transaction(async tx => {
      void tx.del('a')
      void write(tx)
    }))
    t.ok(error, String(error?.message))
  }
  t.equal(await db.get('a'), 'old', 'nothing of them was written')
})

test('an iterator of a transaction counts what it gave before all()', { timeout }, async (t) => {
  const { replicator } = await filled(t)
  await replicator.transaction(async tx => {
    const keys = tx.keys({ limit: 2 })
    t.equal(await keys.next(), 'a')
    t.deepEqual(await keys.all(), ['b'])
  })
})

test('options that mean nothing are refused', { timeout }, async (t) => {
  const { db, replicator } = await filled(t)
  const calls: Array<() => Promise<unknown>> = [
    () => replicator.put('a', 'new', { ifAbsent: 1 } as any),
    () => replicator.del('a', { ttlMs: 1 } as any),
    () => replicator.timeLeft('a', { keyEncodin: 'utf8' } as any),
    () => replicator.transaction(() => {}, { signal: {} } as any)
  ]
  for (const call of calls) t.ok(await rejection(call()) instanceof TypeError, String(call))
  t.equal(await db.get('a'), 'old')
})

test('a value has the one of a condition also where it was stored in an older form', { timeout }, async (t) => {
  const { db, replicator } = await filled(t)
  const valueEncoding = {
    name: 'second form',
    format: 'utf8',
    encode: (text: string) => `2${text}`,
    decode: (stored: string) => stored.slice(1)
  } as const
  await db.put('x', '1red')
  const found = await db.get('x', { valueEncoding })
  await replicator.put('x', 'blue', { ifValue: found, valueEncoding })
  t.equal(await db.get('x'), '2blue')
  t.equal((await rejection(replicator.put('x', 'green', { ifValue: 'red', valueEncoding })))?.code, 'LEVEL_CONDITION_FAILED')
  const unreadable = replicator.put('x', {}, { ifValue: {}, valueEncoding: 'json' })
  t.equal((await rejection(unreadable))?.code, 'LEVEL_CONDITION_FAILED', 'also where that cannot be decoded')
})

test('a value that is too large names the option that helps', { timeout }, async (t) => {
  const large = 'x'.repeat(2000)
  for (const [options, advice] of [[{ writeBytesMax: 1000 }, 'writeBytesMax'], [{ valueBytesMax: 1000 }, 'valueBytesMax']] as const) {
    const db = new MemoryLevel()
    const replicator = Replicator(db, options)
    t.teardown(() => replicator.close())
    t.match(String((await rejection(db.put('x', large)))?.message), new RegExp(`raise ${advice}`))
  }
})

test('what a transaction has written and does not keep is no event', { timeout }, async (t) => {
  const { db, replicator } = await filled(t)
  const keys: string[] = []
  db.on('write', operations => { for (const { key } of operations) keys.push(String(key)) })
  for (const reason of [undefined, new Error('no')]) {
    await replicator.transaction(async tx => {
      void tx.put('never', '1')
      throw reason
    }).then(() => { t.fail('it rejects') }, () => {})
  }
  const put = async (key: string): Promise<void> => {
    await replicator.transaction(async tx => { void tx.put(key, '1') }, { idempotencyKey: 'once' })
  }
  await put('first')
  await put('again')
  t.deepEqual(keys, ['first'])
})
