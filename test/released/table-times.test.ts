/** Programs of earlier releases and of this version share a table with times. */
import test from 'tape'
import * as v from 'valibot'
import { z } from 'zod'
import { startCluster } from '../support/mixed-cluster.ts'
import { currentPackage, releasedPackage } from '../support/packages.ts'
import { errorCode } from '../support/toolkit.ts'

const time = z.iso.datetime({ offset: true })
const options = {
  schema: z.object({ id: z.int(), start: time, seen: time }),
  key: ['id'],
  indexes: { byStart: { fields: ['start'], unique: true }, bySeen: ['seen'] }
}
const [stored, offset] = ['2027-04-06T09:00:00.000Z', '2027-04-06T11:00:00+02:00']

test('both versions write one form of a time, and keep the mark of the search', { timeout: 120_000 }, async (t) => {
  const released = await releasedPackage('2.0.0')
  const { a, b } = await startCluster(t, [released, currentPackage, currentPackage])
  const old: any = released.table(a, 'visits', options as any)
  const next: any = currentPackage.table(b, 'visits', options as any)
  const raw = currentPackage.table(b, 'visits', { key: ['id'] })
  await old.ready()
  await raw.put({ id: 0, start: stored, seen: offset })
  t.equal(await errorCode(next.ready()), 'LEVEL_INVALID_ROW', '2.0.0 has not searched the plain index')
  await next.update(0, (row: object) => row)
  await next.ready()
  t.equal(await old.count('bySeen', { eq: [new Date(offset)] }), 1)

  await next.insert({ id: 1, start: '2027-04-06T12:00:00+02:00', seen: offset })
  t.equal(await errorCode(old.insert({ id: 2, start: '2027-04-06T10:00:00.000Z', seen: stored })), 'LEVEL_CONDITION_FAILED')
  await old.insert({ id: 2, start: '2027-04-06T11:00:00.000Z', seen: stored })
  t.equal((await next.getBy('byStart', '2027-04-06T11:00:00Z')).id, 2)
  for (const rows of [old, next]) t.deepEqual(await rows.check(), { rows: 3, missing: 0, stale: 0, duplicates: [], invalid: [] })

  const { cursor } = await next.find('byStart', { filter: () => false, scanLimit: 1 })
  t.equal(await errorCode(old.find('byStart', { after: cursor })), 'LEVEL_INVALID_CURSOR', 'a sealed cursor')

  // A search of the unique index would find this row.
  await raw.put({ id: 3, start: offset })
  t.deepEqual([await errorCode(old.ready()), await errorCode(next.ready())], ['resolved', 'resolved'])
})

test('a program with plain valibot upgrades from 3.0.0 with an empty jsonSchema', { timeout: 120_000 }, async (t) => {
  const released = await releasedPackage('3.0.0')
  const { a, b } = await startCluster(t, [released, currentPackage, currentPackage])
  const schema = v.object({ id: v.number(), start: v.pipe(v.string(), v.isoTimestamp()) })
  const plain = { schema, key: ['id'], indexes: { byStart: options.indexes.byStart } }
  const old: any = released.table(a, 'visits', plain as any)
  const bridge: any = currentPackage.table(b, 'visits', { ...plain, jsonSchema: {} } as any)
  const next: any = currentPackage.table(b, 'visits', plain as any)
  await old.ready()
  await old.insert({ id: 1, start: offset })
  await bridge.ready()
  t.equal(await errorCode(bridge.insert({ id: 2, start: offset })), 'LEVEL_CONDITION_FAILED', 'both store the text as given')

  t.equal(await errorCode(next.ready()), 'LEVEL_INVALID_ROW')
  await next.updateMany('primary', {}, (row: object) => row)
  await next.ready()
  t.deepEqual(await next.getBy('byStart', offset), { id: 1, start: stored })
  t.deepEqual(await old.check(), { rows: 1, missing: 0, stale: 0, duplicates: [], invalid: [] })

  await old.ready()
  await old.insert({ id: 2, start: '2027-04-07T09:00:00Z' })
  t.equal(await errorCode(next.ready()), 'LEVEL_INVALID_ROW', 'after a rollback, the next start searches again')
})
