/** An index on a field that old rows have only as a default. */
import { toStandardJsonSchema } from '@valibot/to-json-schema'
import * as v from 'valibot'
import { z } from 'zod'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { caught, clean, fill, onBoth } from './support.ts'

const Booking = z.looseObject({ id: z.int(), slot: z.string() })
const status = z.enum(['booked', 'cancelled']).default('booked')
const bySlot = { fields: ['slot'], unique: true, where: { status: 'booked' } }

onBoth('a build rejects exactly if a default would give a row other entries', async (t, { owner }) => {
  const lines = z.array(z.object({ unit: z.string().default('kg') }))
  const cases: Array<[added: object, index: object, entries: number | undefined]> = [
    [{ status }, ['status'], 1],
    [{ status }, bySlot, 1],
    [{ status }, { fields: ['slot'], where: { status: null } }, 0],
    [{ token: z.string().default(() => crypto.randomUUID()) }, { fields: ['token'], unique: true }, 1],
    [{ tags: z.array(z.string()).default(['new']) }, { fields: ['tags'], each: 'tags' }, 1],
    [{ lines }, { fields: ['lines.unit'], each: 'lines' }, 1],
    [{ status: status.refine(async () => true) }, ['slot', 'status'], 1],
    [{ status }, ['slot'], undefined],
    [{ status }, { fields: ['slot'], where: { status: 'cancelled' } }, undefined],
    [{ note: z.string().optional() }, ['note'], undefined],
    [{ tags: z.array(z.string()).default([]) }, { fields: ['tags'], each: 'tags' }, undefined]
  ]
  for (const [i, [added, by, entries]] of cases.entries()) {
    const old = { id: 1, slot: 'Mon', lines: [{}] }
    await table(owner, `t${i}`, { key: ['id'] }).insert(old)
    const rows: any = table(owner, `t${i}`, { schema: Booking.extend(added as any), key: ['id'], indexes: { by } } as any)
    const { code, message } = await caught(rows.ready())
    t.deepEqual([code, await rows.get(1)], [entries === undefined ? undefined : 'LEVEL_INVALID_ROW', old], JSON.stringify(by))
    if (entries === undefined) continue
    t.match(message, /'by'.*row 1 .*#change-the-shape-of-a-row/)
    await rows.update(1, (row: object) => row)
    await rows.ready()
    t.deepEqual([await rows.count('by'), await rows.check()], [entries, { rows: 1, ...clean }])
  }
})

onBoth('ready() rejects a default that is newer than its index, until the rewrite', async (t, { owner }) => {
  const Line = z.object({ unit: z.string().optional() })
  const Old = Booking.extend({ status: z.string().optional(), lines: z.array(Line) })
  const valibot = (status?: string) =>
    toStandardJsonSchema(v.looseObject({ id: v.number(), slot: v.string(), status: v.optional(v.string(), status) }))
  const cases: Array<[before: unknown, after: unknown, index: object]> = [
    [Old, Old.extend({ status }), ['status']],
    [Old, Old.extend({ status }), bySlot],
    [undefined, Old.extend({ status }), bySlot],
    [Old, Old.extend({ home: z.object({ city: z.string().optional() }).default({ city: 'Oslo' }) }), ['home.city']],
    [Old, Old.extend({ lines: z.array(z.object({ unit: z.string().default('kg') })) }), { fields: ['lines.unit'], each: 'lines' }],
    [valibot(), valibot('booked'), bySlot]
  ]
  for (const [i, [before, after, by]] of cases.entries()) {
    const open = (schema: unknown): any => table(owner, `t${i}`, { schema, key: ['id'], indexes: { by } } as any)
    await open(before).ready()
    await open(before).insert({ id: 1, slot: 'Mon', lines: [{}] })
    const rows = open(after)
    for (const start of ['first', 'second']) t.equal(await errorCode(rows.ready()), 'LEVEL_INVALID_ROW', `${i}: the ${start} start`)
    await rows.update(1, (row: object) => row)
    await rows.ready()
    t.equal(await rows.count('by'), 1)
    await rows.rows.put(rows.keyOf(2), { id: 2, slot: 'Tue', lines: [{}] })
    t.equal(await errorCode(rows.ready()), 'resolved', 'it searches only once')
  }
})

onBoth('an old row keeps its unique value until it is rewritten', async (t, { users }) => {
  await users().putMany([{ id: 1, slot: 'Mon' }, { id: 2, slot: 'Tue' }])
  const bookings = users({ schema: Booking.extend({ status }), indexes: { bySlot } })
  t.equal(await errorCode(bookings.ready()), 'LEVEL_INVALID_ROW')
  t.equal(await errorCode(bookings.insert({ id: 3, slot: 'Mon' })), 'LEVEL_CONDITION_FAILED')
  t.equal(await errorCode(bookings.update(2, row => ({ ...row, slot: 'Mon' }))), 'LEVEL_CONDITION_FAILED')
  await bookings.update(1, row => ({ ...row, status: 'cancelled' }))
  t.equal(await errorCode(bookings.insert({ id: 3, slot: 'Mon' })), 'resolved')
})

onBoth('the rewrite works with more rows than a write can search', async (t, { users }) => {
  await fill(users(), 10_001, id => ({ slot: `slot ${id}` }))
  const bookings = users({ schema: Booking.extend({ status }), indexes: { bySlot } })
  t.equal(await errorCode(bookings.ready()), 'LEVEL_INVALID_ROW')
  t.equal((await bookings.update(5, row => row))?.status, 'booked')
  t.equal(await errorCode(bookings.insert({ id: -1, slot: 'slot 6' })), 'LEVEL_INDEX_NOT_READY')
})
