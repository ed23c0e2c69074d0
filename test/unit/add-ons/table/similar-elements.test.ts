/**
 * Seeded updates of arrays in which one value can be taken for another: boxes whose items have a default, and the cells
 * of a grid. The right result needs no pairing: it is the given list, arranged as the schema does it.
 */
import { isDeepStrictEqual } from 'node:util'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { z } from 'zod'
import { Replicator } from '../../../../index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { defer, errorCode } from '../../../support/toolkit.ts'

const arrangements: Record<string, (boxes: any[]) => any[]> = {
  'as given': boxes => boxes,
  sorted: boxes => [...boxes].sort((a, b) => a.id.localeCompare(b.id)),
  filtered: boxes => boxes.filter(({ isGone }) => isGone !== true),
  'last 3': boxes => boxes.slice(-3)
}
const box = z.object({
  id: z.string(),
  isGone: z.boolean().optional(),
  items: z.array(z.object({ id: z.string(), count: z.int().default(1), note: z.string().trim().default('') })),
  lid: z.object({ color: z.string().default('red') }).optional()
})

const completedItem = ({ note = '', ...item }: any): any => ({ count: 1, note: note.trim(), ...item })
const completed = (boxes: any[]): any[] => boxes.map(({ items, lid, ...rest }) =>
  ({ ...rest, items: items.map(completedItem), ...lid && { lid: { color: 'red', ...lid } } }))

/** The schema does not know the field `label`. */
function drawBox (random: Random, id: string, labelChance: number): any {
  const label = (of: string) => random.chance(labelChance) && { label: `of ${of}` }
  const items = ['ink', 'pad', 'pen'].filter(() => random.chance(0.5))
    .map(item => ({ id: item, ...random.chance(0.5) && { count: random.pick([1, 1, 2]) }, ...label(id + item) }))
  return { id, items, ...random.pick([{}, { lid: {} }, { lid: { color: 'red' } }]), ...label(id) }
}

function opener (t: test.Test): (options?: object) => any {
  const node = Replicator(new MemoryLevel())
  defer(t, () => node.db.close())
  return options => table(node, 'rows', { key: ['id'], ...options })
}

test('elements with ids keep their unknown fields, and get their inner defaults', { timeout: 600_000 }, async t => {
  const open = opener(t)
  const failures: string[] = []
  for (const seed of searchSeeds(1000, 2)) {
    const random = new Random(seed)
    const [order, defaults] = [random.pick(Object.keys(arrangements)), random.chance(0.5)]
    const schema = z.object({ id: z.int(), boxes: z.array(box).transform(arrangements[order]!) })
    const stored = ['b', 'c', 'd'].slice(0, 2 + random.below(2)).map(id => drawBox(random, id, 0.4))
    const [added, at] = [drawBox(random, random.pick(['a', 'e']), 0), random.below(stored.length)]
    const edit = random.pick<(boxes: any[]) => unknown>([
      boxes => boxes.push(structuredClone(added)),
      boxes => boxes.unshift(structuredClone(added)),
      boxes => { boxes[at].isGone = true },
      boxes => boxes[at].items.push({ id: 'cup' }),
      boxes => boxes[at].items.push({ id: 'cup', note: 'to be trimmed ' })
    ])
    const given = structuredClone(stored)
    edit(given)

    await open().put({ id: 1, boxes: stored })
    const read = (await open({ schema, defaults: true }).get(1)).boxes
    const result = await open({ schema, defaults }).update(1, (row: any) => { edit(row.boxes) })
      .then(async () => (await open().get(1)).boxes, (error: Error) => error.message)
    if (isDeepStrictEqual([read, result], [completed(stored), completed(arrangements[order]!(given))])) continue
    failures.push(JSON.stringify({ seed, order, defaults, stored, given, read, result }))
  }
  t.deepEqual(failures.slice(0, 3), [])
})

test('a value that the schema trims costs no element its defaults', { timeout: 60_000 }, async t => {
  const open = opener(t)
  const boxes = [
    { id: 'a', items: [{ id: 'pen', label: 'old' }] },
    { id: 'b', items: [{ id: 'ink', count: 1, note: 'red ' }, { id: 'pad' }] }
  ]
  await open().put({ id: 1, boxes })
  const read = await open({ schema: z.object({ id: z.int(), boxes: z.array(box) }), defaults: true }).get(1)
  t.deepEqual(read.boxes.flatMap(({ items }: any) => items.map(({ count }: any) => count)), [1, 1, 1])
})

test('a number that the schema sets is no id if the inner arrays contradict it', { timeout: 60_000 }, async t => {
  const open = opener(t)
  const renumbered = (boxes: any[]) => boxes.sort((a, b) => a.items.length - b.items.length).map((each, i) => ({ ...each, id: `${i}` }))
  const schema = z.object({ id: z.int(), boxes: z.array(box).transform(renumbered) })
  const boxes = [{ id: '0', items: [], label: 'first' }, { id: '1', items: [{ id: 'ink' }], label: 'second' }]
  await open().put({ id: 1, boxes })
  const update = open({ schema }).update(1, (row: any) => { row.boxes[0].items.push({ id: 'pad' }, { id: 'pen' }) })
  t.equal(await errorCode(update), 'LEVEL_INVALID_ROW')
})

test('nor is it if an inner field with a default contradicts it', { timeout: 60_000 }, async t => {
  const open = opener(t)
  const renumbered = (boxes: any[]) => boxes.sort((a, b) => a.lid.color.localeCompare(b.lid.color)).map((each, i) => ({ ...each, id: `${i}` }))
  const schema = z.object({ id: z.int(), boxes: z.array(box).transform(renumbered) })
  await open().put({ id: 1, boxes: ['white', 'yellow'].map((color, i) => ({ id: `${i}`, items: [], lid: { color }, label: color })) })
  const update = open({ schema }).update(1, (row: any) => { row.boxes.push({ id: '2', items: [], lid: {} }) })
  t.equal(await errorCode(update), 'LEVEL_INVALID_ROW')
})

test('the cells of a grid keep their unknown fields, in whatever order the schema puts them', { timeout: 600_000 }, async t => {
  const open = opener(t)
  const cell = z.object({ day: z.int(), slot: z.string(), isFirst: z.boolean().optional() })
  const arrangements = [
    (cells: any[]) => [...cells].sort((a, b) => a.day - b.day),
    (cells: any[]) => [...cells].sort((a, b) => b.slot.localeCompare(a.slot)),
    (cells: any[]) => cells.map((each, i) => ({ ...each, isFirst: i === 0 }))
  ]
  const grid = [1, 2, 3].flatMap(day => ['am', 'pm'].map(slot => ({ day, slot, who: `${day} ${slot}` })))
  const failures: string[] = []
  for (const seed of searchSeeds(500, 2)) {
    const random = new Random(seed)
    const [arrange, isUnique] = [random.pick(arrangements), random.chance(0.5)]
    const cells = z.array(cell).refine(all => !isUnique || new Set(all.map(({ day, slot }) => day + slot)).size === all.length)
    const schema = z.object({ id: z.int(), cells: cells.transform(arrange) })
    const left = [...grid]
    const given = Array.from({ length: 3 + random.below(4) }, () => left.splice(random.below(left.length), 1)[0]!)
    await open().put({ id: 1, cells: given.slice(1) })
    const result = await open({ schema }).update(1, (row: any) => { row.cells.unshift(given[0]) })
      .then(async () => (await open().get(1)).cells, (error: Error) => error.message)
    if (!isDeepStrictEqual(result, arrange(given))) failures.push(JSON.stringify({ seed, isUnique, given, result }))
  }
  t.deepEqual(failures.slice(0, 3), [])
})
