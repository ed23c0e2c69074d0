import { randomUUID } from 'node:crypto'
import test from 'tape'
import { z } from 'zod'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { caught, onBoth, served, timeout } from './support.ts'

const id = z.number()
const refusalOf = async (call: Promise<unknown>) => {
  const { code, issues } = await caught(call)
  return [code, issues?.[0].path?.join('.')]
}
const refusedAt = (field: string) => ['LEVEL_INVALID_ROW', field]

onBoth('a refusal names the field and the remedy, but no value', async (t, { users }) => {
  const put = (field: z.ZodType, value: unknown) => caught(users({ schema: z.object({ id, field }) }).put({ id: 1, field: value }))
  t.match((await put(z.string().transform(text => `hash of ${text}`), 'secret')).message, /^(?!.*secret).*field: .* before the table gets it, or add 'field' to 'stamps'/)
  t.match((await put(z.date(), new Date(0))).message, /field: .*z\.union.*pipe\(z\.coerce\.date\(\)\)/)
  t.match((await put(z.preprocess((text: any) => text.split(','), z.array(z.string())), 'a')).message, /refuses its own output.*split/)
  t.equal(await users().get(1), undefined)
})

onBoth('values that JSON would lose are refused, also without a schema', async (t, { users }) => {
  const tab = users()
  await tab.put({ id: 1 })
  class Private { #n = 1; get n () { return this.#n } }
  const lost = [NaN, -Infinity, new Set([1]), new Map(), /x/, new Uint8Array(1), new Date(NaN), new Date(8e15), new Date(-8e15), () => {}, Symbol(''), new Private()]
  for (const value of lost) {
    t.deepEqual(await refusalOf(tab.put({ id: 1, list: [{ value }] })), refusedAt('list.0.value'))
    t.deepEqual(await refusalOf(tab.update(1, row => ({ ...row, value }))), refusedAt('value'))
  }
  t.deepEqual(await refusalOf(tab.insert({ id: 2, list: [undefined] })), refusedAt('list.0'))
  t.deepEqual(await tab.put({ id: 1, absent: undefined, at: new Date(0), url: new URL('http://a/') }), { id: 1, at: '1970-01-01T00:00:00.000Z', url: 'http://a/' })
})

onBoth('a function gets the defaults at its only run, also with tx', async (t, { users, owner }) => {
  await users().put({ id: 1, unknown: 'kept' })
  const tab = users({ schema: z.object({ id, notes: z.string().default('') }) })
  let runs = 0
  await owner.transaction((tx: any) => tab.update(1, row => { row.notes += `run ${++runs}` }, { tx }))
  t.deepEqual(await tab.get(1), { id: 1, notes: 'run 1', unknown: 'kept' })
})

onBoth('an element of an array gets its defaults beside a stamp', async (t, { users }) => {
  await users().put({ id: 1, order: { lines: [{ version: 1 }] } })
  const line = z.object({ discount: z.number().default(0), version: z.number().transform(version => version + 1) })
  const tab = users({ schema: z.object({ id, order: z.object({ lines: z.array(line) }) }), stamps: ['order.lines.version'] })
  t.deepEqual((await tab.get(1, { defaults: true })).order.lines, [{ version: 1, discount: 0 }])
  t.deepEqual((await tab.update(1, row => { row.order.lines[0].discount += 5 })).order.lines, [{ version: 2, discount: 5 }])
})

onBoth('a row must pass with the unknown fields that an update keeps', async (t, { users }) => {
  await users().putMany([{ id: 1, name: 'old' }, { id: 2, by: 'cash', card: 42 }])
  const text = z.string().optional()
  const renamed = users({ schema: z.object({ id, name: text, title: text }).transform(({ name, ...row }) => ({ ...row, title: name ?? row.title })) })
  t.match((await caught(renamed.update(1, () => ({ id: 1, title: 'new' })))).message, /title: .*Set 'name' to undefined/)
  t.deepEqual(await renamed.update(1, row => ({ ...row, title: 'new', name: undefined })), { id: 1, title: 'new' })

  const payments = users({ schema: z.discriminatedUnion('by', [z.object({ id, by: z.literal('cash') }), z.object({ id, by: z.literal('card'), card: text })]) })
  t.deepEqual(await refusalOf(payments.update(2, () => ({ id: 2, by: 'card' }))), refusedAt('card'))
})

onBoth('an update corrects an old row for which the schema throws', async (t, { users }) => {
  await users().put({ id: 1, unknown: 'kept' })
  const tab = users({ schema: z.object({ id, name: z.preprocess((name: any) => name.trim(), z.string()) }) })
  t.deepEqual(await tab.update(1, row => ({ ...row, name: 'a' })), { id: 1, name: 'a', unknown: 'kept' })
})

onBoth('check() lists a row from which the schema would remove a value', async (t, { users }) => {
  await users().putMany([{ id: 1, note: '' }, { id: 2, note: 'a', unknown: '' }])
  const tab = users({ schema: z.object({ id, note: z.string().transform(note => note || undefined).optional() }) })
  t.deepEqual([(await tab.check()).invalid, await tab.update(1, row => row)], [[tab.keyOf(1)], { id: 1, note: '' }])
})

onBoth('a signal ends check() while it waits for the schema', async (t, { users }) => {
  await users().put({ id: 1 })
  const controller = new AbortController()
  const validate = () => new Promise(() => { controller.abort() })
  t.equal((await caught(users({ schema: { '~standard': { validate } } }).check({ signal: controller.signal }))).code, 'LEVEL_ABORTED')
})

onBoth('a read gives no default that would not be stored', async (t, { users }) => {
  await users().put({ id: 1, lines: [{}] })
  const token = z.string().default(() => randomUUID())
  const schema = z.object({ id, token, at: z.any().optional().transform(() => 1), lines: z.array(z.object({ token, count: z.number().default(1) })) })
  const tab = users({ schema, stamps: ['at'], defaults: true })
  t.deepEqual(await tab.get(1), { id: 1, lines: [{ count: 1 }] })
  let seen
  const updated = await tab.update(1, row => { seen = row.token })
  t.deepEqual([updated.token, await tab.get(1)], [seen, updated], 'a function gets the one that is stored')
})

onBoth('an old row keeps its values until it is rewritten, and check() lists it', async (t, { users }) => {
  await users().putMany([{ id: 1, email: 'Ann@x', n: 0 }, { id: 2, email: 'b@x' }, { id: 3, email: 5 }, { id: 4, email: 'd@x', n: 0, unknown: 1 }])
  const tab = users({ schema: z.object({ id, email: z.string().toLowerCase(), n: z.number().default(0) }) })
  t.deepEqual((await tab.check()).invalid, [1, 2, 3].map(id => tab.keyOf(id)))
  t.deepEqual(await tab.update(1, row => { row.n++ }), { id: 1, email: 'Ann@x', n: 1 })
  await tab.put(await tab.get(1))
  await tab.update(2, row => row)
  await tab.update(3, row => ({ ...row, email: 'C@x' }))
  t.deepEqual([(await tab.check()).invalid, (await tab.find('primary')).rows.map(({ email }) => email)], [[], ['ann@x', 'b@x', 'c@x', 'd@x']])
})

onBoth('an element that a function has only moved is left alone', async (t, { users }) => {
  await users().put({ id: 1, lines: [{ sku: 'PEN' }], tags: [] })
  const line = z.object({ sku: z.string().toLowerCase() })
  const tab = users({ schema: z.object({ id, lines: z.array(line), tags: z.array(z.string()).transform(tags => tags.sort()) }) })
  t.deepEqual((await tab.update(1, row => { row.lines.unshift({ sku: 'INK' }) })).lines, [{ sku: 'ink' }, { sku: 'PEN' }])
  await tab.put({ id: 1, lines: [], tags: ['a', 'c'] })
  t.deepEqual((await tab.update(1, row => { row.tags.push('b') })).tags, ['a', 'b', 'c'], 'a schema may sort what the function has changed')
})

onBoth('a derived field follows only as a stamp, and no field vanishes', async (t, { users }) => {
  const schema = z.object({ id, n: z.number() }).transform(row => ({ ...row, twice: 2 * row.n }))
  await users({ schema }).put({ id: 1, n: 1 })
  t.deepEqual(await refusalOf(users({ schema }).update(1, row => { row.n = 2 })), refusedAt('twice'))
  t.equal((await users({ schema, stamps: ['twice'] }).update(1, row => { row.n = 2 })).twice, 4)

  const payments = users({ schema: z.union([z.object({ id, by: z.literal('cash') }), z.object({ id, by: z.literal('card'), card: z.string() })]) })
  await payments.put({ id: 1, by: 'card', card: '42' })
  t.deepEqual(await refusalOf(payments.update(1, row => ({ ...row, by: 'cash' }))), refusedAt('card'))
  t.deepEqual(await payments.update(1, row => ({ ...row, by: 'cash', card: undefined })), { id: 1, by: 'cash' })
})

onBoth('a schema that changes its input in place is checked, too', async (t, { users }) => {
  const validate = (row: any) => ({ value: Object.assign(row, { price: row.price * 100 }) })
  const tab = users({ schema: { '~standard': { validate } } })
  await tab.put({ id: 1, price: 0 })
  t.deepEqual(await refusalOf(tab.put({ id: 1, price: 5 })), refusedAt('price'))
  t.deepEqual(await refusalOf(tab.update(1, row => { row.price = 5 })), refusedAt('price'))
})

onBoth('an asynchronous schema reads its own table, and its errors stay its own', async (t, { users, owner }) => {
  await users().put({ id: 1, name: 'a', unknown: 1 })
  await owner.transaction(async (tx: any) => {
    const schema = z.object({ id, name: z.string().toLowerCase() }).refine(async row => await users().get(row.id, { tx }))
    t.deepEqual(await users({ schema }).update(1, row => { row.name = 'B' }, { tx }), { id: 1, name: 'b', unknown: 1 })
  })
  const validate = async (row: any) => row.n === 1 ? Promise.reject(Object.assign(new Error(''), { code: 'LEVEL_TIMEOUT' })) : { value: { ...row, n: 1 } }
  t.equal((await caught(users({ schema: { '~standard': { validate } } }).put({ id: 2 }))).code, 'LEVEL_TIMEOUT')
})

onBoth('the row of a prewrite hook must pass, too', async (t, { users }) => {
  const tab = users({ schema: z.object({ id, name: z.string().toLowerCase() }) })
  tab.rows.hooks.prewrite.add((operation: any) => {
    if (operation.type === 'put') operation.value = { ...operation.value, name: operation.value.id === 1 ? 'hooked' : 'HOOKED' }
  })
  t.equal((await tab.put({ id: 1, name: '' })).name, 'hooked')
  t.deepEqual([await refusalOf(tab.put({ id: 2, name: '' })), await refusalOf(tab.putMany([{ id: 2, name: '' }]))], [refusedAt('name'), refusedAt('name')])
  t.deepEqual([await tab.del(1), await tab.get(2)], [true, undefined])
})

test('wrong options are refused', { timeout }, async (t) => {
  const { node } = served(t)
  const wrong: Array<[object, RegExp]> = [
    [{ strict: false }, /every table is strict/], [{ stamps: 'at' }, /stamps/],
    [{ jsonSchema: z.object({}) }, /jsonSchema/], [{ stamps: ['a'], key: ['a.id'] }, /part of the key/]
  ]
  t.doesNotThrow(() => table(node, 'users', { strict: true }))
  for (const [options, message] of wrong) t.throws(() => table(node, 'users', options), message)
})
