import { ClassicLevel } from 'classic-level'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import tape from 'tape'
import type { Test } from 'tape'
import { intercept } from '../../../lib/database/intercept.ts'
import type { Store } from '../../../lib/store/store.ts'
import type { Operation } from '../../../lib/wire/operations.ts'
import { DelayingGate } from './delaying-gate.ts'

const timeout = 30_000

const puts = (count: number, value: string): Operation[] =>
  Array.from({ length: count }, (_, i) => ({ type: 'put', key: Buffer.from(`k${i}`), value: Buffer.from(value) }))

async function openStore (t: Test, Level: new (location: string) => any): Promise<[Store, ClassicLevel]> {
  const directory = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  const db = new Level(directory)
  const gate = new DelayingGate()
  gate.store = intercept(db, gate).store
  await db.open()
  t.teardown(async () => {
    await db.close()
    await rm(directory, { recursive: true, force: true })
  })
  return [gate.store, db]
}

tape('a chained batch that is reused does not write its earlier operations again', { timeout }, async (t) => {
  const [store, db] = await openStore(t, ClassicLevel)
  await store.batch(puts(100, 'first'), { sync: false })
  await store.batch([{ type: 'del', key: Buffer.from('k99') }], { sync: false })
  await Promise.all([store.batch(puts(50, 'second'), { sync: false }), store.batch(puts(60, 'third').slice(20), { sync: true })])
  t.deepEqual(await db.getMany(['k0', 'k59', 'k60', 'k99']), ['second', 'third', 'first', undefined])
  await db.close()
  await db.open()
  await store.batch(puts(40, 'reopened'), { sync: false })
  t.deepEqual(await db.getMany(['k39', 'k59']), ['reopened', 'third'])
})

tape('a subclass that overrides only _batch sees the writes', { timeout }, async (t) => {
  const sizes: number[] = []
  const { _batch } = ClassicLevel.prototype as any
  const [store] = await openStore(t, class extends ClassicLevel {
    _batch (operations: unknown[], options: object): Promise<void> {
      sizes.push(operations.length)
      return _batch.call(this, operations, options)
    }
  })
  await store.batch(puts(100, 'value'), { sync: false })
  t.deepEqual(sizes, [100])
})
