/** A schema whose parts are moved behind references describes the same rows as the schema itself. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { declarationOf } from '../../../../lib/add-ons/table/definitions.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { describeRows } from '../../../../lib/add-ons/table/schema/describe.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { defer } from '../../../support/toolkit.ts'

const timeout = 60_000

function describe (jsonSchema: object) {
  const warnings: string[] = []
  const text = describeRows(declarationOf({ jsonSchema }), 'rows', text => { warnings.push(text) })
  return { description: JSON.parse(text ?? '{}'), warnings }
}

function schemaOf (random: Random, depth: number): any {
  if (depth === 0) return random.pick([{ type: 'string' }, { type: 'integer', readOnly: true }])
  const inner = () => schemaOf(random, random.below(depth))
  return random.below(3) === 0
    ? { type: 'array', items: inner() }
    : { type: 'object', properties: { default: inner(), $id: inner() }, required: ['default', '$id'] }
}

function withReferences (random: Random, schema: object): object {
  const $id = 'https://example.org/schemas/row'
  const $defs: Record<string, object> = {}
  function move (given: any): object {
    const part = { ...given }
    if (part.items) part.items = move(part.items)
    if (part.properties) part.properties = { default: move(part.properties.default), $id: move(part.properties.$id) }
    const name = `part${Object.keys($defs).length}`
    const define = (key: string, definition: object, $ref: string) => {
      $defs[key] = definition
      return { $ref }
    }
    return random.pick([
      () => part,
      () => define(name, part, `${$id}#/$defs/${name}`),
      () => define(`<${name}/>`, part, `row#/$defs/%3C${name}~1%3E`),
      () => define(name, { $defs: { nested: { $anchor: name, ...part } } }, `row#${name}`),
      () => define(name, { $id: name, ...part }, `/schemas/${name}`),
      () => define(name, { $id: name, $ref: '#/$defs/own', $defs: { own: part } }, name),
      () => define(name, { $id: name, $ref: '#own', $defs: { own: { $anchor: 'own', ...part } } }, name),
      () => part.properties === undefined
        ? part
        : {
            ...define(name, { ...part, properties: { default: part.properties.default }, required: ['default'] }, `row#/$defs/${name}`),
            properties: { $id: part.properties.$id },
            required: ['$id']
          }
    ])()
  }
  return { $id, ...move(schema), $defs }
}

test('each form of a reference is followed', { timeout }, async t => {
  const random = new Random(1)
  for (let i = 0; i < 100; i++) {
    const schema = schemaOf(random, 4)
    t.deepEqual(describe(withReferences(random, schema)), { description: schema, warnings: [] })
  }
})

test('a field that a reference and its target both describe keeps both rules', { timeout }, async t => {
  const $defs = { base: { properties: { age: { type: 'integer' } } } }
  const { description } = describe({ $ref: '#/$defs/base', properties: { age: { minimum: 0 } }, $defs })
  t.deepEqual(description, { properties: { age: { allOf: [{ type: 'integer' }, { minimum: 0 }] } } })
})

test('anchors that multiply the description are refused, as pointers are', { timeout }, async t => {
  const $defs = Array.from({ length: 16 }, (_, i) => ({ $anchor: `a${i}`, anyOf: Array(10).fill({ $ref: `#a${i + 1}` }) }))
  t.throws(() => describe({ $ref: '#a0', $defs }), /exceeds 65536 characters/)
})

test('ready() names the references that it cannot follow, once', { timeout }, async t => {
  const node = Replicator(new MemoryLevel())
  defer(t, () => node.close())
  const printed = t.capture(console as any, 'warn')
  const properties = { a: { $ref: 'other.json' }, b: { $ref: '#/$defs/typo' }, c: { $ref: '#' }, d: { $dynamicRef: '#node' } }
  const rows = table(node, 'rows', { key: ['id'], jsonSchema: { properties } })
  await rows.ready()
  await rows.ready()
  t.deepEqual(printed().map(({ args }) => /\[.*\]/.exec(String(args[0]))?.[0]), ['["other.json","#/$defs/typo","#","#node"]'])
})
