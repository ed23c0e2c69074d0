/** Two releases of a program and a tool edit the same rows in turn. `SEEDS=1-500` runs more seeds. */
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import { z } from 'zod'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { startTableApi } from '../../../support/table-api.ts'
import { hasDefaultSeeds } from '../../../support/seeds.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { caught, onBoth } from './support.ts'

const timeout = 600_000
const byName = (a: any, b: any) => a.name < b.name ? -1 : a.name > b.name ? 1 : 0
const arrangements: Record<string, (members: any[]) => any[]> = {
  kept: members => members,
  sorted: members => [...members].sort(byName),
  filtered: members => members.filter(({ seats }) => seats > 0),
  both: members => members.filter(({ seats }) => seats > 0).sort(byName)
}
const spellings: Record<string, z.ZodType<string, string>> = {
  plain: z.string(),
  lowered: z.string().trim().toLowerCase(),
  slug: z.string().transform(name => name.replaceAll('_', '-')).pipe(z.string())
}
const times = ['2027-04-06T09:00:00Z', '2027-04-06T11:00:00+02:00', '2027-04-07T09:00:00.500Z']

/** A member's number is in its name, and the newer program stores it again in `badge`, which the older does not know. */
const numberOf = ({ name }: any) => Number(/\d+/.exec(name)![0])

function schemaOf (random: Random) {
  const [arrangement, spelling] = [arrangements, spellings].map(all => random.pick(Object.keys(all))) as [string, string]
  const at = random.pick<z.ZodType>([z.coerce.date(), z.iso.datetime({ offset: true }), z.iso.datetime({ precision: 3 })])
  const make = (more: object) => z.object({
    id: z.int(),
    logins: z.int(),
    email: z.string().trim().toLowerCase().min(1),
    note: z.string().transform(note => note.replace(/^#/, '')),
    tags: z.array(z.string().toLowerCase()).transform(tags => [...new Set(tags)].sort()),
    at,
    members: z.array(z.object({ name: spellings[spelling]!, seats: z.int(), cost: z.int().optional(), ...more })).transform(arrangements[arrangement]!)
  }).overwrite(row => ({ ...row, members: row.members.map(member => ({ ...member, cost: member.seats * row.logins })) }))
  return { older: make({}), newer: make({ badge: z.int().optional() }), name: `${arrangement}, ${spelling}` }
}

test('no edit of a spelling locks a row, and no update moves a field to another element', { timeout }, async (t) => {
  const { replicator, write } = await startTableApi(t)
  const faults: string[] = []
  const seen = new Set<string>()
  for (const seed of searchSeeds(80, 2)) {
    const random = new Random(seed)
    const schemas = schemaOf(random)
    const open = (schema: z.ZodType): any => table(replicator, `t${seed}`, { schema, key: ['id'], stamps: ['members.cost'] } as any)
    const [older, newer] = [open(schemas.older), open(schemas.newer)]
    await newer.ready()
    let members = 0
    const spell = (n: number) => `${random.pick(['m', 'M', ' a', 'z_', 'B_'])}${n}`
    const member = () => ({ name: spell(++members), seats: 1 + random.below(2), badge: members })
    await newer.insert({ id: 1, logins: 0, email: 'a@x', note: '', tags: [], at: times[2], members: [member(), member(), member()] })
    const any = (row: any) => row.members[random.below(row.members.length)] ?? {}
    const edits: Array<(row: any) => unknown> = [
      row => { row.email = random.pick(['Ann@x', ' bob@x ', 'cy@x', ' ']) },
      row => { row.note = random.pick(['plain', '#one', '##two']) },
      row => { row.tags.splice(random.below(2), 0, random.pick(['b', 'A', 'a', 'c'])) },
      row => { row.at = random.pick(times) },
      row => { row.members.splice(random.below(3), 0, member()) },
      row => { row.members.reverse() },
      row => { any(row).seats = random.below(3) },
      row => { for (const each of row.members) if (random.chance(0.6)) each.name = spell(numberOf(each)) }
    ]

    for (let step = 0; step < 12; step++) {
      const fault = (what: string) => faults.push(`seed ${seed} (${schemas.name}), step ${step}: ${what}`)
      const [edit, editor] = [random.pick(edits), step % 2 === 0 ? 'tool' : random.pick(['older', 'older', 'newer'])]
      const old = await newer.get(1)
      const edited = structuredClone(old)
      if (editor === 'tool') edit(edited)
      const { code, message } = editor === 'tool'
        ? await write({ type: 'put', table: `t${seed}`, row: edited })
        : await caught(({ older, newer } as any)[editor].update(1, edit))
      const row = await newer.get(1)
      seen.add(`${editor === 'tool' ? editor : 'program'} ${code ?? 'accepted'}`)
      if (code !== undefined && (code !== 'LEVEL_INVALID_ROW' || !isDeepStrictEqual(row, old))) fault(`${editor}: ${message}`)
      for (const each of row.members) {
        // A member that an older program adds has no badge.
        const { badge } = old.members.find((other: any) => numberOf(other) === numberOf(each)) ?? each
        if (each.badge !== badge || (badge ?? numberOf(each)) !== numberOf(each)) fault(`${editor} has made ${JSON.stringify([old.members, row.members])}`)
      }

      const parsed = schemas.newer.safeParse(row)
      if (!parsed.success) {
        seen.add('the schema refuses the row')
        await newer.put({ ...row, email: 'a@x', note: '', at: times[2] })
        continue
      }
      if (parsed.data.email !== row.email) seen.add('a value that the schema would change')
      // The schema would drop an element, which is more than a change of spelling.
      const isOutdated = parsed.data.members.length < row.members.length || parsed.data.tags.length < row.tags.length
      const next = await random.pick([older, newer]).update(1, (row: any) => { row.logins++ }).catch((error: Error) => {
        if (!isOutdated) fault(`${error.message}: ${JSON.stringify(row)}`)
      })
      if (isOutdated && next) fault(`an update has kept an element that the schema drops: ${JSON.stringify(row)}`)
      if (isOutdated) await newer.put({ ...parsed.data, note: '' })
      const withoutCosts = (row: any) => ({ ...row, members: row.members.map(({ cost, ...member }: any) => member) })
      if (next && !isDeepStrictEqual(withoutCosts(next), withoutCosts({ ...row, logins: row.logins + 1 }))) fault(JSON.stringify([row, next]))
      const isStale = next?.members.some(({ seats, cost }: any) => seats > 0 && cost !== seats * next.logins)
      if (isStale && !schemas.name.endsWith('slug')) fault(`a stamp is stale in ${JSON.stringify(next)}`)
    }
  }
  t.deepEqual(faults.slice(0, 5), [])
  if (hasDefaultSeeds) for (const outcome of ['tool accepted', 'program accepted', 'program LEVEL_INVALID_ROW', 'a value that the schema would change']) t.ok(seen.has(outcome), outcome)
})

onBoth('unknown fields follow their elements, or the update is refused', async (t, { users }) => {
  const members = z.array(z.object({ name: spellings.slug! }))
  const rename = (row: any) => { for (const [i, each] of row.members.entries()) each.name = ['z_', 'y_'][i] }
  const update = async (members: z.ZodType) => {
    await users().put({ id: 1, members: [{ name: 'a', role: 'admin' }, { name: 'b' }] })
    return await users({ schema: z.object({ id: z.int(), members }) }).update(1, rename)
  }
  t.deepEqual((await update(members)).members, [{ name: 'z-', role: 'admin' }, { name: 'y-' }], 'a schema that keeps the order')
  const { code, message } = await caught(update(members.transform(arrangements.sorted!)))
  t.deepEqual([code, /members: .*wrong element/.test(message)], ['LEVEL_INVALID_ROW', true], 'one that sorts what it has changed')
})

onBoth('a value that changes only because of the update is refused, also beside an untouched one', async (t, { users }) => {
  const line = z.object({ sku: z.string().toLowerCase(), total: z.int() })
  const schema = z.object({ id: z.string().toLowerCase(), rate: z.int(), seen: z.int(), lines: z.array(line) })
    .transform(row => ({ ...row, lines: row.lines.map(line => ({ ...line, total: row.rate })) }))
  const stored = { id: 'Ann', rate: 1, seen: 0, lines: [{ sku: 'PEN', total: 1 }] }
  await users().put(stored)
  const tab = users({ schema })
  t.equal((await caught(tab.update('Ann', row => { row.rate++ }))).code, 'LEVEL_INVALID_ROW')
  t.deepEqual(await tab.update('Ann', row => { row.seen++ }), { ...stored, seen: 1 })
  const { lines } = await tab.update('Ann', row => { row.lines.unshift({ sku: 'MUG', total: 1 }) })
  t.deepEqual(lines.map(({ sku }: any) => sku), ['mug', 'PEN'], 'only what the function has set is normalized')
})

onBoth('the refusal of a default that zod does not validate points to it', async (t, { users }) => {
  const schema = z.object({ id: z.int(), settings: z.object({ theme: z.string().default('light') }).default({} as any) })
  t.match((await caught(users({ schema }).insert({ id: 1 }))).message, /^(?!.*stamps).*settings\.theme: .*\.prefault\(\{\}\)/)
})

onBoth('a schema that changes elements and moves none keeps their unknown fields', async (t, { users }) => {
  const rounded = z.object({ name: z.string().optional(), seats: z.number().transform(Math.round) })
  const named = [{ name: 'a', seats: 1 }, { name: 'b', seats: 2 }, { name: 'c', seats: 3 }]
  const unnamed = named.map(({ seats }) => ({ seats }))
  const isDescending = (members: any[]) => members.every(({ seats }, i) => i === 0 || members[i - 1].seats > seats)
  const cases: Record<string, [z.ZodType, object[]]> = {
    sorted: [z.array(rounded).transform(arrangements.sorted!), named],
    tuple: [z.tuple([rounded.extend({ name: z.literal('a') }), rounded, rounded]), named],
    'required order': [z.array(rounded).refine(isDescending), [{ seats: 5 }, { seats: 4 }, { seats: 3 }]],
    capped: [z.array(z.object({ seats: z.number().transform(seats => Math.min(seats, 5)) })), unnamed],
    default: [z.array(z.object({ isAway: z.boolean().default(false) })), [{}, { isAway: false }, {}]],
    union: [z.array(z.union([z.object({ kind: z.literal(1), badge: z.int() }), z.object({ kind: z.int() })])), [{ kind: 2 }, { kind: 1 }, { kind: 2 }]]
  }
  for (const [name, [members, stored]] of Object.entries(cases)) {
    await users().put({ id: 1, members: stored.map((member, badge) => ({ ...member, badge })) })
    const row = await users({ schema: z.object({ id: z.int(), members }) }).update(1, (row: any) => {
      for (const [i, seats] of [8.2, 7.2].entries()) if ('seats' in row.members[i]) row.members[i].seats = seats
    })
    t.deepEqual(row.members.map(({ badge }: any) => badge), [0, 1, 2], `${name}`)
  }
})

onBoth('untouched values do not block an update of an array', async (t, { users }) => {
  const members = z.array(z.object({ name: z.string(), seats: z.coerce.number() })).transform(arrangements.sorted!)
  const stored = [{ name: 'b', seats: '1', roles: [] }, { name: 'c', seats: '2', roles: [] }, { name: 'd', seats: 3, roles: [] }]
  await users().put({ id: 1, members: stored })
  const row = await users({ schema: z.object({ id: z.int(), members }) })
    .update(1, (row: any) => { row.members.push({ name: 'a', seats: 4 }) })
  t.deepEqual(row.members, [{ name: 'a', seats: 4 }, ...stored])
})

onBoth('a schema that numbers elements is not taken for one that sorts them', async (t, { users }) => {
  const lines = z.array(z.object({ sku: z.string(), at: z.int() })).transform(lines => lines.map((line, at) => ({ ...line, at })))
  await users().put({ id: 1, lines: ['cup', 'mug', 'pen', 'pen'].map((sku, at) => ({ sku, at, badge: at })) })
  const row = await users({ schema: z.object({ id: z.int(), lines }), stamps: ['lines.at'] }).update(1, (row: any) => { row.lines.shift() })
  t.deepEqual(row.lines.map(({ badge }: any) => badge), [1, 2, 3])
})

onBoth('elements that differ only in a number that the schema sets swap no fields', async (t, { users }) => {
  const lines = z.array(z.object({ at: z.int() })).transform(lines => lines.map((_, at) => ({ at })))
  const stored = { id: 1, lines: [0, 1, 2].map(at => ({ at, badge: at })) }
  const schema = z.object({ id: z.int(), lines })
  await users().put(stored)
  for (const move of ['reverse', 'shift']) {
    const { code } = await caught(users({ schema }).update(1, (row: any) => { row.lines[move]() }))
    t.deepEqual([code, await users().get(1)], ['LEVEL_INVALID_ROW', stored], move)
  }
  t.deepEqual((await users({ schema }).update(1, (row: any) => { row.lines.pop() })).lines, stored.lines.slice(0, 2))
  await users().put(stored)
  const row = await users({ schema, stamps: ['lines.at'] }).update(1, (row: any) => { row.lines.reverse() })
  t.deepEqual(row.lines.map(({ badge }: any) => badge), [2, 1, 0], 'as a stamp, the number does not count')
})

onBoth('an untouched value does not block the update of a table with a hook', async (t, { users }) => {
  await users().put({ id: 1, email: 'Ann', name: 'ann', writes: 0 })
  const lower = z.string().toLowerCase()
  const tab = users({ schema: z.object({ id: z.int(), email: lower, name: lower, writes: z.int() }) })
  tab.rows.hooks.prewrite.add(({ value }: any) => {
    if (++value.writes === 2) value.name = 'Ann'
  })
  t.deepEqual(await tab.update(1, (row: any) => { row.name = 'bo' }), { id: 1, email: 'Ann', name: 'bo', writes: 1 })
  t.match((await caught(tab.update(1, (row: any) => { row.name = 'cy' }))).message, /name: The schema does not leave/)
})
