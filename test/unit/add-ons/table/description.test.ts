import { toStandardJsonSchema } from '@valibot/to-json-schema'
import test from 'tape'
import * as v from 'valibot'
import { z } from 'zod'
import { declarationOf } from '../../../../lib/add-ons/table/definitions.ts'
import { DESCRIPTION_DEPTH_MAX, DESCRIPTION_LENGTH_MAX, readDescription } from '../../../../lib/add-ons/table/schema/description.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { describeRows } from '../../../../lib/add-ons/table/schema/describe.ts'
import { descriptionKeyOf } from '../../../../lib/add-ons/table/table-prefixes.ts'
import { secrets } from '../../../support/served.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { served, timeout } from './support.ts'

const time = { type: 'string', format: 'date-time' }
const describe = (options: object): any => JSON.parse(describeRows(declarationOf({ ...options }), 'users') ?? 'null')
const read = (schema: unknown) => readDescription(JSON.stringify(schema))

test('zod describes times, choices and read-only fields, without patterns and defaults', { timeout }, async (t) => {
  const schema = z.object({
    id: z.uuid(),
    start: z.coerce.date().readonly(),
    end: z.iso.datetime().nullable(),
    second: z.iso.datetime({ precision: 0 }).optional(),
    status: z.enum(['booked', 'cancelled']).default('booked'),
    changedAt: z.number().optional().transform(() => Date.now())
  })
  t.deepEqual(describe({ schema }), {
    type: 'object',
    properties: {
      id: { type: 'string', format: 'uuid' },
      start: { ...time, readOnly: true },
      end: { anyOf: [time, { type: 'null' }] },
      second: { type: 'string' },
      status: { type: 'string', enum: ['booked', 'cancelled'] },
      changedAt: {}
    },
    required: ['id', 'start', 'end', 'status']
  })
  t.equal(describe({ schema: schema.transform(row => row) }), null, 'a transform of the row hides all fields')
  t.deepEqual(describe({ schema: schema.transform(row => row).pipe(schema as any) }), describe({ schema }), 'unless it is piped')
})

test('valibot does so with its converter', { timeout }, async (t) => {
  const schema = v.object({
    start: v.pipe(v.union([v.string(), v.date()]), v.toDate(), v.readonly()),
    local: v.pipe(v.string(), v.isoDateTime()),
    name: v.optional(v.pipe(v.string(), v.trim(), v.check(() => true)), '')
  })
  t.deepEqual(describe({ schema: toStandardJsonSchema(schema) }), {
    type: 'object',
    properties: { start: { ...time, readOnly: true }, local: { type: 'string' }, name: { type: 'string' } },
    required: ['start', 'local', 'name']
  })
  t.equal(describe({ schema }), null)
})

test('references are replaced, up to a recursion', { timeout }, async (t) => {
  const name = z.string().meta({ id: 'a/name' })
  const schema = z.object({ first: name, last: name.readonly(), get parent () { return schema.optional() } })
  t.deepEqual(describe({ schema }).properties, { first: { type: 'string' }, last: { type: 'string', readOnly: true }, parent: {} })
  const properties = { loop: { $ref: '#/properties/loop' }, remote: { $ref: 'other.json' } }
  t.deepEqual(describe({ schema, jsonSchema: { properties, required: ['loop'] } }), { properties: { loop: {}, remote: {} }, required: ['loop'] })

  const $defs = Array.from({ length: 16 }, (_, i) => ({ anyOf: Array(10).fill({ $ref: `#/$defs/${i + 1}` }) }))
  t.equal(await errorCode(() => describe({ jsonSchema: { $ref: '#/$defs/0', $defs } })), 'LEVEL_TOO_LARGE')
  t.equal(await errorCode(() => describe({ jsonSchema: { const: 'x'.repeat(DESCRIPTION_LENGTH_MAX) } })), 'LEVEL_TOO_LARGE')
})

test('a schema that its library cannot describe, or only at great length, gives no description', { timeout }, async (t) => {
  const jsonSchema = { output () { throw new Error('unknown type') } }
  t.equal(describe({ schema: { '~standard': { validate () {}, jsonSchema } } }), null)
  const city = z.enum(Array.from({ length: 6000 }, (_, i) => `Region/City_${i}`))
  t.equal(describe({ schema: z.object({ city }) }), null)
})

test('a stored description is read as the input of a client', { timeout }, async (t) => {
  for (const text of [undefined, '', '[]', 'null', '{', `{"title":"${'x'.repeat(DESCRIPTION_LENGTH_MAX)}"}`]) t.equal(readDescription(text), undefined)
  const dropped = {
    pattern: '(a+)+$', patternProperties: { '(a+)+$': {} }, additionalProperties: { type: 'null' }, format: 'regex', $ref: '#', not: {}, uniqueItems: true
  }
  t.deepEqual(read(dropped), {})
  t.deepEqual(read({ type: ['string', 5], enum: [{}], required: 'id', properties: [], anyOf: [], items: 5, minimum: '1', readOnly: 1, additionalProperties: false }), {})
  t.deepEqual(read({ oneOf: [{ const: null }, false] }), { anyOf: [{ enum: [null] }, {}] })
  t.deepEqual(Object.keys(readDescription('{"properties":{"__proto__":{}}}')!.properties!), ['__proto__'])
  const nested = (depth: number) => `${'{"items":'.repeat(depth)}{}${'}'.repeat(depth)}`
  t.equal(JSON.stringify(readDescription(nested(6000))), nested(DESCRIPTION_DEPTH_MAX + 1))
})

test('the last program with a schema to start wins, if it may write', { timeout }, async (t) => {
  const { node, client } = served(t)
  await node.ready()
  const stored = async (prefix = '!users!') => readDescription(await node.db.get(descriptionKeyOf(prefix)) as any)?.required
  const start = (db: any, field: string) => table(db, 'users', { jsonSchema: { required: [field] } }).ready()
  await start(client(), 'old')
  await Promise.all([start(client(), 'new'), start(node, 'new')])
  t.deepEqual(await stored(), ['new'])
  await start(client(secrets.reading), 'old')
  await table(node, 'users').ready()
  t.deepEqual(await stored(), ['new'], 'neither a reader nor a table without a schema changes it')
  await start(node, 'old')
  t.deepEqual(await stored(), ['old'], 'a rollback')

  let writes = 0
  node.db.on('write', () => writes++)
  await start(node, 'old')
  t.equal(writes, 0, 'the same description is not written again')
  await table(node, 'users', { jsonSchema: {} }).ready()
  t.deepEqual([await stored(), writes], [undefined, 1], 'an empty one removes it')

  const limited = client(secrets.sublevel)
  await start(limited, 'own')
  t.deepEqual(await stored('!app!!users!'), ['own'], 'a client that is limited to a sublevel')
  await limited.sublevel('users.table').clear()
  t.equal(await stored('!app!!users!'), undefined, 'it is deleted with the definitions')
})

test('a unique index that cannot be built does not hold back the description', { timeout }, async (t) => {
  const { node } = served(t)
  await table(node, 'users', { key: ['id'] }).putMany([{ id: 1, n: 1 }, { id: 2, n: 1 }])
  const users = table(node, 'users', { jsonSchema: { type: 'object' }, key: ['id'], indexes: { byN: { fields: ['n'], unique: true } } })
  t.equal(await errorCode(users.ready()), 'LEVEL_CONDITION_FAILED')
  t.equal(await node.db.get(descriptionKeyOf('!users!')), '{"type":"object"}')
})
