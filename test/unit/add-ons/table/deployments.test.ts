/**
 * Deploys, rolls back and redeploys random releases of an application, process by process and beside writers. After
 * each rollout, the last `ready()` gives a true reason to reject, or each index equals a scan of the stored rows.
 */
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import type { Test } from 'tape'
import { z } from 'zod'
import type { Table } from '../../../../lib/add-ons/table/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { isWhole, searchSeeds } from '../../../support/tier.ts'
import { caught, ids, served, timeout } from './support.ts'

const FIELDS = ['a', 'b', 'c']
const VALUES = [1, 2, 3]
const ROLLOUTS = 12

type Values = Record<string, number | undefined>

interface IndexModel {
  readonly fields: string[]
  readonly where?: Values
  readonly missing?: Values
}

interface Release {
  /** The default of each field of the schema; undefined if the field is optional. */
  readonly defaults: Values
  readonly indexes: Record<string, IndexModel>
}

interface Process {
  readonly owner: any
  release: Release
  rows: Table
}

const met = new Set<string>()

/** Gives an indexed field a default, or changes one field and the indexes. */
function nextRelease (random: Random, last: Release, number: number): Release {
  const defaults = { ...last.defaults }
  const indexes = { ...last.indexes }
  const indexed = Object.values(indexes).flatMap(({ fields, where = {} }) => [...fields, ...Object.keys(where)])
  const optional = FIELDS.find(name => indexed.includes(name) && defaults[name] === undefined)
  if (optional !== undefined && random.chance(0.6)) return { defaults: { ...defaults, [optional]: random.pick(VALUES) }, indexes }
  const field = random.pick(FIELDS)
  if (!(field in defaults) || random.chance(0.6)) defaults[field] = random.pick([undefined, undefined, undefined, ...VALUES])
  const oldest = Object.keys(indexes)[0]
  if (oldest !== undefined && random.chance(0.2)) delete indexes[oldest]
  if (random.chance(0.6)) {
    const shape = random.pick([{ fields: [field] }, { fields: [field] }, { fields: ['id'], where: { [field]: random.pick(VALUES) } }])
    indexes[`by${number}`] = { ...shape, ...random.chance(0.4) && { missing: { [field]: defaults[field] ?? random.pick(VALUES) } } }
  }
  return { defaults, indexes }
}

function open (owner: any, { defaults, indexes }: Release): Table {
  const fields = Object.entries(defaults).map(([name, value]) => [name, value === undefined ? z.int().optional() : z.int().default(value)])
  return table(owner, 'rows', { schema: z.object({ id: z.int(), ...Object.fromEntries(fields) }), key: ['id'], indexes } as any) as Table
}

function write (random: Random, { rows, release }: Process): Promise<unknown> {
  const given = Object.keys(release.defaults).filter(() => random.chance(0.3))
  const values = Object.fromEntries(given.map(name => [name, random.pick(VALUES)]))
  const id = random.below(12)
  return random.pick<() => Promise<unknown>>([
    () => rows.put({ id, ...values }),
    () => rows.putMany([{ id, ...values }, { id: id + 1 }]),
    () => rows.update(id, row => ({ ...row, ...values })),
    () => rows.updateMany('primary', { gte: id, limit: 2 }, row => ({ ...row, ...values })),
    () => rows.del(id)
  ])()
}

/** The ids in the order of the index, if the rows were stored with these defaults. */
function scan (stored: Values[], { fields: [field = ''], where = {}, missing }: IndexModel, defaults: Values): unknown[] {
  const valueOf = (row: Values, name: string): number | undefined => row[name] ?? defaults[name] ?? missing?.[name]
  return stored
    .filter(row => valueOf(row, field) !== undefined && Object.keys(where).every(name => valueOf(row, name) === where[name]))
    .toSorted((x, y) => Number(valueOf(x, field)) - Number(valueOf(y, field)))
    .map(({ id }) => id)
}

/** The last start of a rollout. Resolves with whether the release runs. */
async function verify (t: Test, owner: any, release: Release): Promise<boolean> {
  const rows = open(owner, release)
  const stored = (): Promise<Values[]> => rows.rows.values().all()
  const { code, index, key } = await caught(rows.ready())
  met.add(code ?? 'resolved')
  if (code === 'LEVEL_TABLE_MISMATCH') {
    const [field = '', value] = Object.entries(release.indexes[index]?.missing ?? {})[0] ?? []
    if ([undefined, value].includes(release.defaults[field])) t.fail(`${index} agrees with its default`)
    return false
  }
  if (code !== undefined) {
    const model = release.indexes[index] as IndexModel
    const named = [await rows.rows.get(key)]
    if (isDeepStrictEqual(scan(named, model, {}), scan(named, model, release.defaults))) t.fail(`${code}: ${index} has ${key}`)
    await rows.updateMany('primary', {}, row => row)
    await rows.ready()
  }
  for (const [name, model] of Object.entries(release.indexes)) {
    const found = ids(await rows.find(name))
    const wanted = scan(await stored(), model, release.defaults)
    if (!isDeepStrictEqual(found, wanted)) t.deepEqual(found, wanted, `${name} of ${JSON.stringify(release)}`)
  }
  return true
}

for (const seed of searchSeeds(40, 4)) {
  test(`random deployments keep each index whole, seed ${seed}`, { timeout }, async t => {
    const random = new Random(seed).fork()
    const { node, client } = served(t)
    const releases: Release[] = [{ defaults: {}, indexes: {} }]
    const first = releases[0] as Release
    const processes: Process[] = [node, client(), client()].map(owner => ({ owner, release: first, rows: open(owner, first) }))
    const writes = (count: number): Promise<unknown> => Promise.all(Array.from({ length: count }, () => write(random, random.pick(processes))))
    await open(node, first).put({ id: 99 })
    for (let rollout = 0; rollout < ROLLOUTS; rollout++) {
      const isNew = random.chance(0.5)
      const release = isNew ? nextRelease(random, releases.at(-1) as Release, rollout) : random.pick(releases.slice(-3))
      for (const process of processes) {
        const rows = open(process.owner, release)
        const [{ code }] = await Promise.all([caught(rows.ready()), writes(random.below(3))])
        if (code === 'LEVEL_INVALID_ROW' && random.chance(0.7)) await rows.updateMany('primary', {}, row => row)
        if (![undefined, 'LEVEL_INVALID_ROW', 'LEVEL_TABLE_MISMATCH'].includes(code)) t.fail(code)
        // If a start fails, the process keeps its release.
        if (code === undefined || (await caught(rows.ready())).code === undefined) Object.assign(process, { release, rows })
        await writes(random.below(4))
      }
      if (await verify(t, node, release) && isNew) releases.push(release)
    }
    const { missing, stale } = await open(node, first).check({ repair: false })
    t.deepEqual([missing, stale], [0, 0])
  })
}

if (isWhole) {
  test('the deployments have met each outcome', { timeout }, async t => {
    t.deepEqual([...met].sort(), ['LEVEL_INVALID_ROW', 'LEVEL_TABLE_MISMATCH', 'resolved'])
  })
}
