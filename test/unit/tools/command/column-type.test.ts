import test from 'tape'
import { subsetOf } from '../../../../lib/add-ons/table/schema/description.ts'
import { merged } from '../../../../lib/add-ons/table/schema/references.ts'
import { ColumnType } from '../../../../lib/tools/command/sql/column-type.ts'

test('a column of numbers gets a type that holds them all', { timeout: 30_000 }, async (t) => {
  for (const [value, type] of [[Number.MAX_SAFE_INTEGER, 'BIGINT'], [0.5, 'DOUBLE'], [2 ** 63, 'DOUBLE'], [-1e300, 'DOUBLE']]) {
    const column = new ColumnType({ fields: 1 })
    column.add(1, 'a')
    column.add(value, 'b')
    t.equal(String(column), type, String(value))
  }
})

test('a field that is narrowed beside a $ref has the narrowest type', { timeout: 30_000 }, async (t) => {
  const [text, time] = [{ type: 'string' }, { type: 'string', format: 'date-time' }]
  const nullable = (schema: object) => ({ anyOf: [schema, { type: 'null' }] })
  const object = (field: object) => ({ type: 'object', properties: { field } })
  const array = (items: object) => ({ type: 'array', items })
  const typeOf = (schema: object): string => {
    const column = new ColumnType({ fields: 10 })
    column.declare([subsetOf(schema)])
    return String(column)
  }
  const cases = [
    [text, time, time],
    [text, { format: 'date-time' }, time],
    [nullable(text), nullable(time), time],
    [{ type: ['string', 'number'] }, time, time],
    [text, { type: 'string', format: 'date' }, { type: 'string', format: 'date' }],
    [{ type: 'number' }, { type: 'integer' }, { type: 'integer' }],
    [{ type: ['string', 'boolean'] }, { type: ['boolean', 'number'] }, { type: 'boolean' }],
    [{ type: 'number' }, { minimum: 0 }, { type: 'number' }]
  ] as const
  t.match(typeOf(object(time)), /TIMESTAMPTZ/)
  for (const [wide, narrow, plain] of cases) {
    const nestings = [(schema: object) => schema, object, array]
    const actual = nestings.flatMap(nest => [[wide, narrow], [narrow, wide]].map(([base, own]) =>
      typeOf(merged(object(nest(base!)), object(nest(own!))))))
    t.deepEqual(actual, nestings.flatMap(nest => Array(2).fill(typeOf(object(nest(plain))))), JSON.stringify([wide, narrow]))
  }
  const variants = { ...object({ type: 'number' }), anyOf: [object({ type: 'integer' }), {}] }
  t.match(typeOf(variants), /DOUBLE/, 'one of several variants does not narrow a field')
})
