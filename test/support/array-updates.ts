/**
 * Seeded updates of an array, under schemas that are composed of steps. The right result needs no pairing: the model
 * takes each element through the same steps, with an id under a symbol, which JSON keeps from the table.
 */
import { isDeepStrictEqual } from 'node:util'
import * as v from 'valibot'
import { z } from 'zod'
import { Random } from '../../lib/tools/sim/random.ts'

const ID = Symbol('id')
const KNOWN = ['name', 'role', 'day', 'mayPay']
const json = (value: unknown): any => JSON.parse(JSON.stringify(value))

/** An element of the older shape has `login` in place of `name`. */
const upgrade = ({ login, ...element }: any) => ({ name: login, ...element })
const compare = (a: any, b: any) => a < b ? -1 : a > b ? 1 : 0
const arraySteps: Record<string, (all: any[]) => any[]> = {
  filter: all => all.filter(({ day = 9 }) => day >= 3),
  deduplicate: all => all.filter(({ name }, i) => all.findIndex(other => other.name === name) === i),
  'keep the latest': all => [...new Map(all.map(each => [each.name, each])).values()],
  'sort by name': all => [...all].sort((a, b) => compare(a.name, b.name)),
  'sort by day': all => [...all].sort((a, b) => compare(a.day ?? 0, b.day ?? 0)),
  'last 3': all => all.slice(-3),
  'first 3': all => all.slice(0, 3)
}

function schemaOf (library: string, steps: string[]): unknown {
  const has = (step: string) => steps.includes(step)
  const arrange = (all: any[]) => steps.reduce((all, step) => arraySteps[step]?.(all) ?? all, all)
  if (library === 'zod') {
    const trimmed = has('trim') ? z.string().trim() : z.string()
    const element = z.object({
      name: has('lower') ? trimmed.toLowerCase() : trimmed,
      role: has('default') ? z.string().default('member') : z.string().optional(),
      day: has('default') ? z.int().default(9) : z.int().optional(),
      mayPay: z.boolean().optional()
    })
    return z.object({ id: z.int(), list: z.array(has('upgrade') ? z.preprocess(upgrade, element) : element).transform(arrange) })
  }
  const trimmed = has('trim') ? v.pipe(v.string(), v.trim()) : v.string()
  const element = v.object({
    name: has('lower') ? v.pipe(trimmed, v.toLowerCase()) : trimmed,
    role: v.optional(v.string(), has('default') ? 'member' : undefined),
    day: v.optional(v.number(), has('default') ? 9 : undefined),
    mayPay: v.optional(v.boolean())
  })
  const list = v.array(has('upgrade') ? v.pipe(v.any(), v.transform(upgrade), element) : element)
  return v.object({ id: v.number(), list: v.pipe(list, v.transform(arrange)) })
}

/** The same steps without a library. */
function model (steps: string[], list: any[]): any[] {
  const made = list.map(upgrade).map(({ badge, ...element }) => {
    if (steps.includes('trim')) element.name = element.name.trim()
    if (steps.includes('lower')) element.name = element.name.toLowerCase()
    return steps.includes('default') ? { role: 'member', day: 9, ...element } : element
  })
  return steps.reduce((all, step) => arraySteps[step]?.(all) ?? all, made)
}

export interface ArrayUpdate {
  /** Shows the case in a failure. */
  readonly text: string
  /** No field is unknown, and no value has to be kept. */
  readonly isPlain: boolean
  /** Two elements have one name, but for its spelling, or only the schema gives one its name. */
  readonly isAmbiguous: boolean
  /** The update leaves the list alone, and the schema would drop an element. */
  readonly isOutdated: boolean
  /** Resolves with the stored list, or with the message of a refusal. */
  run (table: (options: object) => any): Promise<any[] | string>
  isRight (list: any[]): boolean
}

export function arrayUpdate (seed: number): ArrayUpdate {
  const random = new Random(seed)
  const library = random.pick(['zod', 'valibot'])
  const steps = [
    ['default', ''], ['trim', ''], ['lower', ''], ['upgrade', '', '', '', ''], ['filter', ''],
    ['deduplicate', 'keep the latest', '', '', ''], ['sort by name', 'sort by day', '', ''], ['last 3', 'last 3', 'first 3', '', '']
  ].map(choices => random.pick(choices)).filter(step => step !== '')
  const [hasBadges, isEdited, hasTwins] = [random.chance(0.5), random.chance(0.3), random.chance(0.3)]
  const names = ['ann', 'bob', 'cy', 'di', 'ed', 'flo', 'gus', 'hal']
  const spell = (name: string) => random.pick([name, name.toUpperCase(), `${name} `])
  const nextName = () => hasTwins ? random.pick(names.slice(0, 4)) : names.splice(random.below(names.length), 1)[0]!
  let ids = 0
  const element = (name: string, chance: number): any => ({
    [ID]: ++ids,
    name,
    ...random.chance(chance) && { role: random.pick(['member', 'admin']) },
    ...random.chance(chance) && { day: random.pick([1, 5, 9]) },
    ...random.chance(0.3) && { mayPay: true }
  })
  const stored: any[] = Array.from({ length: 1 + random.below(4) }, () => {
    const { name, ...rest } = element(isEdited ? spell(nextName()) : nextName(), 0.85)
    const field = steps.includes('upgrade') && random.chance(0.6) ? 'login' : 'name'
    return { [field]: name, ...rest, ...hasBadges && random.chance(0.8) && { badge: ids } }
  })
  const edits = Array.from({ length: 1 + random.below(2) }, () => {
    const [added, at] = [element(spell(nextName()), 0.3), random.below(12)]
    const set = (values: object) => (list: any[]) => Object.assign(list[at % list.length] ?? {}, values)
    return random.pick<(list: any[], copy: (element: any) => any) => unknown>([
      (list, copy) => list.push(copy(added)), (list, copy) => list.push(copy(added)), (list, copy) => list.unshift(copy(added)),
      list => list.splice(at % list.length, 1), list => list.reverse(), set({ name: added.name }), set({ day: 7 }), set({ role: 'owner' })
    ])
  })
  const given = stored.map(each => ({ ...each }))
  for (const edit of edits) edit(given, each => ({ ...each }))

  const made = model(steps, given)
  const find = (list: any[], element: any) => list.find(each => each[ID] === element[ID])
  const normal = (element: any) => model(steps.filter(step => !(step in arraySteps)), [element])[0]
  const isRespelled = (element: any) => 'name' in element && normal(element).name !== element.name
  const isLeftAlone = isDeepStrictEqual(json(given), json(stored))
  const hasTwin = (list: any[], element: any) =>
    list.filter(other => upgrade(other).name.trim().toLowerCase() === upgrade(element).name.trim().toLowerCase()).length > 1
  const isAmbiguous = [stored, given].some(list => list.some(each => hasTwin(list, each) || !('name' in each)))

  function isMadeOf (found: any, output: any): boolean {
    const input = find(given, output)
    // A table may keep a spelling that the row had, and keeps the fields that the schema does not know.
    const mayKeep = stored.some(old => old.name === input.name &&
      (old[ID] === input[ID] || find(given, old)?.name !== old.name || isDeepStrictEqual(json(normal(old)), json(normal(input)))))
    if (!isAmbiguous && find(stored, output)?.name === input.name && found.name !== input.name) return false
    // Nothing shows that a field is unknown if the schema may have dropped it with a twin.
    const mayLose = made.length < given.length && (hasTwin(given, input) || given.some(each => !('name' in each)))
    return KNOWN.every(field => found[field] === output[field] || (field === 'name' && mayKeep && found.name === input.name)) &&
      ['badge', 'login'].every(field => found[field] === input[field] || (mayLose && found[field] === undefined))
  }

  /** The order of equal outputs does not count. */
  function isOutput (list: any[]): boolean {
    const matches = (left: any[], i: number): boolean => i === list.length || left.some(output =>
      isDeepStrictEqual(json(output), json(made[i])) && isMadeOf(list[i], output) && matches(left.filter(other => other !== output), i + 1))
    return list.length === made.length && matches(made, 0)
  }

  const isKeptWhole = (list: any[]) => list.length === stored.length && stored.every((old, i) =>
    [...KNOWN, 'badge', 'login'].every(field => list[i][field] === old[field] || (!(field in old) && list[i][field] === normal(old)[field])))

  return {
    text: `seed ${seed}, ${library}, ${steps.join(', ')}: ${JSON.stringify(stored)} becomes ${JSON.stringify(given)}`,
    isPlain: !isLeftAlone && !stored.some(each => 'badge' in each || 'login' in each || isRespelled(each)),
    isAmbiguous,
    isOutdated: isLeftAlone && made.length < stored.length,
    isRight: list => isOutput(list) || (isLeftAlone && isKeptWhole(list)),
    async run (table) {
      await table({ key: ['id'] }).put({ id: 1, list: json(stored) })
      const rows = table({ key: ['id'], strict: true, schema: schemaOf(library, steps) })
      try {
        await rows.update(1, (row: any) => { for (const edit of edits) edit(row.list, json) })
      } catch (error: any) {
        if (error.code !== 'LEVEL_INVALID_ROW') throw error
        return error.message
      }
      return (await rows.get(1)).list
    }
  }
}
