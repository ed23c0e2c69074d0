/** Random schemas in zod and valibot: a table refuses a write, or its row survives any update of another field. */
import { createHash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import * as v from 'valibot'
import { z } from 'zod'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { hasDefaultSeeds, seedsOr } from '../../../support/seeds.ts'
import { isQuick, scaled } from '../../../support/tier.ts'
import { caught, served, timeout } from './support.ts'

interface Kind {
  zod: z.ZodType
  valibot: v.GenericSchema
  inputs: unknown[]
  /** The schema leaves its own output as it is, so no write may be refused. */
  isSound?: boolean
  isStamp?: boolean
}

function kindsOf (random: Random): Record<string, Kind> {
  let now = 1e12
  const clock = () => ++now
  const token = () => random.next().toString(36).slice(2)
  const digest = (text: string) => createHash('sha1').update(text).digest('hex')
  const text = (change: (text: string) => unknown) =>
    ({ zod: z.string().transform(change), valibot: v.pipe(v.string(), v.transform(change)) })
  const number = (change: (number: number) => unknown) =>
    ({ zod: z.number().transform(change), valibot: v.pipe(v.number(), v.transform(change)) })
  const any = (change: (value: any) => unknown) =>
    ({ zod: z.any().optional().transform(change), valibot: v.pipe(v.optional(v.any(), null), v.transform(change)) })
  const fallback = (make: () => string) =>
    ({ zod: z.string().default(make), valibot: v.optional(v.string(), make), inputs: [undefined, 'set'], isSound: true })
  return {
    plain: { zod: z.string(), valibot: v.string(), inputs: ['a', 'undefined', ''], isSound: true },
    constantDefault: fallback(() => 'open'),
    randomDefault: fallback(token),
    lowerCase: { ...text(s => s.toLowerCase()), inputs: ['Ann', 'bob'], isSound: true },
    sorted: { ...any(list => [...list].sort()), inputs: [['b', 'a'], ['a', 'c'], []], isSound: true },
    coercedDate: { ...any(time => new Date(time)), inputs: [new Date(5), 0, '2030-01-01T01:00+01:00'], isSound: true },
    time: { ...any(clock), inputs: [undefined, 1], isSound: true, isStamp: true },
    etag: { ...text(() => `"${token()}"`), inputs: [''], isSound: true, isStamp: true },
    version: { ...number(n => n + 1), inputs: [0], isSound: true, isStamp: true },
    undeclaredTime: { ...any(clock), inputs: [undefined] },
    cents: { ...number(n => n * 100), inputs: [0, 0, 5] },
    expiry: { ...number(ms => clock() + ms), inputs: [3_600_000] },
    checkbox: { ...any(box => box === 'on'), inputs: [undefined, 'on'] },
    shortened: { ...text(s => s.trim().slice(0, 4)), inputs: ['abcdef', 'abc ef'] },
    hash: { ...text(digest), inputs: ['secret'] },
    saltedHash: { ...text(s => digest(s + token()).slice(0, 21)), inputs: ['secret'] },
    split: { ...text(s => s.split(',')), inputs: ['a,b'] },
    date: { zod: z.date(), valibot: v.date(), inputs: [new Date(5)] },
    set: { ...any(list => new Set(list)), inputs: [['a']] }
  }
}

/** A field at the top, in an object, or in the elements of an array. */
const places = [
  { zod: (type: any) => type, valibot: (type: any) => type, wrap: (value: unknown) => value, stamp: '' },
  { zod: (x: any) => z.object({ x }), valibot: (x: any) => v.object({ x }), wrap: (x: unknown) => ({ x }), stamp: '.x' },
  { zod: (x: any) => z.array(z.object({ x })), valibot: (x: any) => v.array(v.object({ x })), wrap: (x: unknown) => [{ x }], stamp: '.x' }
]

/** Whether `after` has each value of `before`. It may have gained defaults. */
function keeps (before: any, after: any): boolean {
  if (typeof before !== 'object' || before === null) return before === undefined || before === after
  return Object.keys(before).every(name => keeps(before[name], after?.[name]))
}

test('a write is refused, or survives any update of another field', { timeout }, async (t) => {
  const { node } = served(t)
  await node.ready()
  const faults: string[] = []
  const seen = new Set<string>()
  for (const seed of seedsOr(1, scaled(400))) {
    const random = new Random(seed)
    const library = seed % 2 === 0 ? 'zod' : 'valibot'
    const all = Object.entries(kindsOf(random))
    const fields = Array.from({ length: 1 + random.below(3) }, (_, i) => {
      const [kindName, kind] = random.pick(all)
      return { name: `${kindName}${i}`, kind, place: random.pick(places) }
    })
    const shape = Object.fromEntries(fields.map(({ name, kind, place }) => [name, place[library](kind[library])]))
    const sync: any = library === 'zod' ? z.object({ id: z.number(), note: z.string(), ...shape }) : v.object({ id: v.number(), note: v.string(), ...shape })
    const schema = random.chance(0.25) ? { '~standard': { validate: async (row: unknown) => sync['~standard'].validate(row) } } : sync
    const stamps = fields.filter(({ kind }) => kind.isStamp).map(({ name, place }) => name + place.stamp)
    // Each call has a table of its own, as after a restart.
    const open = (): any => table(node, `t${seed}`, { schema, stamps, key: ['id'] })
    const inputOf = ({ kind, place }: typeof fields[number]) => place.wrap(random.pick(kind.inputs))
    const fault = (what: string) => faults.push(`seed ${seed}, ${library}, ${fields.map(({ name }) => name)}: ${what}`)

    for (const id of [1, 2, 3]) {
      const input = { id, note: '', ...Object.fromEntries(fields.map(field => [field.name, inputOf(field)])) }
      const isOld = id === 3
      const write = random.pick([
        () => open().insert(input), () => open().put(input), () => open().putMany([input]), () => open().upsert(id, () => input)
      ])
      const refusal = await caught(isOld ? table(node, `t${seed}`, { key: ['id'] }).put(input) : write())
      if (refusal.code !== undefined || refusal instanceof Error) {
        seen.add(`${library} refuses a write`)
        if (refusal.code !== 'LEVEL_INVALID_ROW' || await open().get(id) !== undefined) fault(`a write gave ${refusal}`)
        if (fields.every(({ kind }) => kind.isSound)) fault(`a sound row gave ${refusal}`)
        if (!fields.some(({ name }) => refusal.message.includes(name))) fault(`no field is named in ${refusal}`)
        continue
      }
      for (const changed of [undefined, ...fields]) {
        const before = await open().get(id)
        const change = (row: any) => changed === undefined ? { ...row, note: 'seen' } : { ...row, [changed.name]: inputOf(changed) }
        const error = await caught(random.chance(0.5) ? open().update(id, change) : node.transaction(tx => open().update(id, change, { tx })))
        const after = await open().get(id)
        if (error instanceof Error) {
          seen.add(`${library} refuses an update of ${isOld ? 'an old' : 'a new'} row`)
          if ((error as any).code !== 'LEVEL_INVALID_ROW' || !isDeepStrictEqual(before, after)) fault(`an update gave ${error}`)
          if (!isOld && (changed === undefined || changed.kind.isSound)) fault(`an accepted row cannot be updated: ${error}`)
          continue
        }
        seen.add(`${library} updates ${isOld ? 'an old' : 'a new'} row`)
        for (const { name, kind } of fields.filter(field => field !== changed)) {
          const isKept = (isOld ? keeps : isDeepStrictEqual)(before[name], after[name])
          if (isKept === (kind.isStamp === true) && !(isOld && kind.isStamp)) fault(`${name}: ${JSON.stringify([before[name], after[name]])}`)
        }
        if (!isOld && (await open().check()).invalid.includes(open().keyOf(id))) fault('check() lists a row that was just written')
      }
    }
  }
  t.deepEqual(faults.slice(0, 5), [])
  if (hasDefaultSeeds) t.ok(seen.size >= (isQuick ? 8 : 10), `each library reaches each outcome: ${[...seen]}`)
})
