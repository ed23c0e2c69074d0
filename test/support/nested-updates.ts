/**
 * Seeded updates that remove and replace nested values, mostly in rows that the schema refuses until the update has
 * repaired them. The right result needs no schema: only the fields named `extra` are unknown.
 */
import * as v from 'valibot'
import { z } from 'zod'
import { Random } from '../../lib/tools/sim/random.ts'

type Edit = (row: any) => unknown

const json = (value: unknown): any => JSON.parse(JSON.stringify(value))
const isInOrder = ({ from, to }: any): boolean => from <= to

function schemaOf (library: string, isLoose: boolean, isTagged: boolean): any {
  const { string, number, literal, optional, array, record, union, ...more }: any = library === 'zod' ? z : v
  const object = isLoose ? more.looseObject : more.object
  const variants = [object({ by: literal('card'), card: string() }), object({ by: literal('bank'), iban: string() })]
  const row = object({
    id: number(),
    plan: string(),
    from: number(),
    to: number(),
    note: optional(string()),
    address: object({ country: string(), flat: optional(string()), spot: optional(object({ x: number(), floor: optional(number()) })) }),
    roles: record(string(), object({ level: number(), until: optional(number()) })),
    pay: isTagged ? (more.discriminatedUnion ?? more.variant)('by', variants) : union(variants),
    lines: array(object({ sku: string(), count: number(), gift: optional(string()) }))
  })
  return library === 'zod' ? row.refine(isInOrder) : v.pipe(row, v.check(isInOrder))
}

/** What makes the schema refuse a stored row, and what an update does about it. */
const faults: ReadonlyArray<[spoil: Edit, repair: Edit]> = [
  [row => delete row.plan, row => { row.plan = 'free' }],
  [row => delete row.address.country, row => { row.address.country = 'SE' }],
  [row => delete row.address.spot.x, row => { row.address.spot = { x: 2 } }],
  [row => delete row.roles.ann.level, row => { row.roles.ann.level = 1 }],
  [row => delete row.roles.bo.level, row => delete row.roles.bo],
  [row => delete row.lines[1].count, row => { row.lines[1].count = 1 }],
  [row => { row.address.flat = 4 }, row => delete row.address.flat],
  [row => { row.note = null }, row => delete row.note]
]
const wrongOrder: [Edit, Edit] = [row => { row.from = 5 }, row => { row.to = 9 }]

const edits: readonly Edit[] = [
  row => delete row.note,
  row => delete row.roles.bo,
  row => delete row.roles.ann.until,
  row => delete row.address.spot?.floor,
  row => delete row.address.spot,
  row => delete row.lines[0].gift,
  row => delete row.extra,
  row => row.lines.reverse(),
  row => { row.address.flat = undefined },
  row => { row.address.extra = undefined },
  row => { row.address.extra = 'sent again' },
  row => { row.address = { country: 'DK' } },
  row => { row.roles = { ann: { level: 2 }, cy: { level: 1 } } },
  row => { row.lines = [{ sku: 'cap', count: 1 }] }
]
const replaceVariant: Edit = row => { row.pay = { by: 'bank', iban: 'NO93' } }

/** Outside of arrays, each remaining object has its stored `extra`, unless the function has set that to `undefined`. */
function withStoredExtras (given: any, stored: any): unknown {
  if (typeof given !== 'object' || Array.isArray(given)) return given
  const fields = Object.entries(given).map(([name, value]) => [name, withStoredExtras(value, stored?.[name])])
  return { ...Object.fromEntries(fields), extra: 'extra' in given && given.extra === undefined ? undefined : stored?.extra }
}

export interface NestedUpdate {
  /** Shows the case in a failure. */
  readonly text: string
  /** The schema refuses the stored row. */
  readonly isRepair: boolean
  /** The function changes a stored field that the schema strips, so the update must reject. */
  readonly setsUnknown: boolean
  readonly expected: any
  /** Resolves with the stored row, or with the message of a refusal. */
  readonly run: (table: (options: object) => any) => Promise<any>
}

export function nestedUpdate (seed: number): NestedUpdate {
  const random = new Random(seed)
  const [library, isLoose] = [random.pick(['zod', 'valibot']), random.chance(0.2)]
  const sync = schemaOf(library, isLoose, random.chance(0.5))
  const schema = random.chance(0.25) ? { '~standard': { validate: async (row: unknown) => sync['~standard'].validate(row) } } : sync
  const extraChance = random.pick([0, 0.5])
  const object = (fields: object): object => ({ ...fields, ...random.chance(extraChance) && { extra: random.below(1000) } })
  const stored = object({
    id: 1,
    plan: 'paid',
    from: 1,
    to: 2,
    note: 'Call first',
    address: object({ country: 'NO', flat: '4b', spot: object({ x: 1, floor: 4 }) }),
    roles: { ann: object({ level: 9, until: 5 }), bo: object({ level: 8 }) },
    pay: object({ by: 'card', card: '4242' }),
    lines: [object({ sku: 'pen', count: 2, gift: 'red' }), object({ sku: 'ink', count: 3 })]
  })
  // The reference says what cannot be told beside a rule over several fields: a replaced variant, or a needed removal.
  const isOutOfOrder = random.chance(0.2)
  const isLimited = isOutOfOrder && !isLoose
  const chosen = [...(isLimited ? faults.slice(0, 4) : faults).filter(() => random.chance(0.2)), ...isOutOfOrder ? [wrongOrder] : []]
  for (const [spoil] of chosen) spoil(stored)
  const steps = [...chosen.map(([, repair]) => repair), ...[...edits, ...isLimited ? [] : [replaceVariant]].filter(() => random.chance(0.2))]
  const change = (row: unknown): void => { for (const step of steps) step(row) }
  const given = json(stored)
  change(given)

  return {
    text: `seed ${seed}, ${library}, loose: ${isLoose}: ${JSON.stringify(stored)} becomes ${JSON.stringify(given)}`,
    isRepair: chosen.length > 0,
    setsUnknown: !isLoose && given.address.extra === 'sent again' && 'extra' in (stored as any).address,
    expected: json(isLoose ? given : withStoredExtras(given, stored)),
    async run (table) {
      await table({ key: ['id'] }).put(json(stored))
      const rows = table({ key: ['id'], strict: true, schema })
      try {
        await rows.update(1, change)
      } catch (error: any) {
        if (error.code !== 'LEVEL_INVALID_ROW') throw error
        return error.message
      }
      return await rows.get(1)
    }
  }
}
