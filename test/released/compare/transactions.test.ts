/**
 * Seeded transactions return, emit and store the same on the last release and in the working tree. The node of `last-release.test.ts`
 * always has a listener, and its table a schema. Here both are mostly absent, so writes take their shortest path.
 */
import { inspect } from 'node:util'
import test from 'tape'
import { Random } from '../../../lib/tools/sim/random.ts'
import { releases } from '../../support/releases.ts'
import { chosenSeeds, seedRange } from '../../support/seeds.ts'
import type { Version } from './versions.ts'
import { loadVersion, TREE } from './versions.ts'

type Step = (tx: any) => Promise<unknown>

const HOUR_MS = 3_600_000
const indexSets = [
  {},
  { byRank: ['rank', 'name'] },
  { byName: { fields: ['name'], unique: true }, byRank: ['rank'] },
  { byTag: { fields: ['tags'], each: 'tags' } },
  { open: { fields: ['rank'], where: { isOpen: true } } }
]

const show = (value: unknown): string => inspect(value, { depth: null, breakLength: Infinity, compact: true, maxArrayLength: null })
const textOf = (data: unknown): unknown => data instanceof Uint8Array ? `bytes ${Buffer.from(data)}` : data
const outcomeOf = (call: Promise<unknown>): Promise<object> =>
  call.then(value => ({ value }), error => ({ error: `${error.code ?? error.name}: ${error.message}` }))

function stepOf (random: Random, levels: any[], rows: any, hasTtls: boolean): Step {
  const mostly = (usual: unknown[], odd: unknown[]): any => random.pick(random.chance(0.97) ? usual : odd)
  const ttl = (): object => hasTtls && random.chance(0.3) ? { ttlMs: mostly([HOUR_MS, 2 * HOUR_MS, undefined], [-1, null]) } : {}
  const newKey = (): unknown => mostly(['a', 'b', 'é', '', 7], [null, undefined])
  const newValue = (): unknown => mostly(['1', '"ü"', 2], [null, undefined, 1n, Symbol.iterator])
  const [id, key, value, lasts] = [random.below(4), newKey(), newValue(), ttl()]
  const options = {
    db: random.pick(levels),
    ...random.chance(0.3) && { keyEncoding: mostly(['json', 'buffer', 'view', undefined], ['none']) },
    ...random.chance(0.3) && { valueEncoding: mostly(['json', 'buffer', 'utf8', undefined], ['none']) }
  }
  const operations = Array.from({ length: random.below(4) }, () => random.chance(0.3)
    ? { type: mostly(['del'], ['get']), key: newKey() }
    : { type: 'put', key: newKey(), value: newValue(), ...ttl(), ...random.chance(0.1) && { valueEncoding: 'json' } })
  const fields = {
    name: mostly(['ann', 'bob', 'cy', 'di', null], ['x'.repeat(20_000)]),
    rank: random.pick([0, -0, 1, '1', undefined, {}]),
    tags: random.pick([[], ['x'], ['x', 'y']]),
    isOpen: random.chance(0.5)
  }
  const patch = Object.fromEntries([random.pick(Object.entries(fields))])
  const change = mostly(
    [(row: object) => ({ id, ...row, ...patch }), (row: object = {}) => { Object.assign(row, patch) }, async (row: object) => ({ id, ...row, ...patch })],
    [() => null, () => ({ id: 9 }), () => { throw new EvalError('no') }]
  )
  return random.pick<Step>([
    tx => tx.put(key, value, { ...options, ...lasts }),
    tx => tx.put(key, value, { ...options, keepTtl: true }),
    tx => tx.del(key, options),
    tx => tx.batch(operations, { ...options, ...lasts }),
    tx => tx.getMany([key, 'a', key], options),
    tx => tx.has(key, options),
    tx => rows.put({ id, ...fields }, { tx, ...lasts }),
    tx => rows.insert({ id, ...fields }, { tx }),
    tx => rows.update(id, change, { tx }),
    tx => rows.upsert(id, change, { tx, ...lasts }),
    tx => rows.del(id, { tx }),
    tx => rows.get(id, { tx })
  ])
}

/** Resolves with what each transaction has returned, emitted and stored. */
async function play ({ exports }: Version, seed: number): Promise<Array<Record<string, any>>> {
  const random = new Random(seed)
  const cluster = new exports.SimCluster({ seed, names: ['a'] })
  cluster.start()
  await cluster.run(() => cluster.ready, 60_000)
  const { db, replicator }: any = cluster.machine('a')
  const outer = db.sublevel('outer', { valueEncoding: 'json' })
  const levels = [db, outer, outer.sublevel('inner', { keyEncoding: 'buffer' })]
  const where = random.chance(0.5) ? 'rows' : outer.sublevel('rows', { valueEncoding: 'json' })
  const rows = exports.table(replicator, where, { key: ['id'], indexes: random.pick<any>(indexSets) })
  await cluster.until(rows.ready())

  const events: unknown[][] = []
  const note = ({ type, key, value }: any): void => { events.push([type, textOf(key), textOf(value)]) }
  if (seed % 4 === 0) random.pick([...levels, rows.rows]).on('write', (operations: unknown[]) => { operations.forEach(note) })
  if (seed % 4 === 1) random.pick([...levels, rows.rows]).hooks.prewrite.add(note)
  const stored = async (): Promise<unknown> => await Promise.all((await db.iterator().all()).map(async ([key, value]: string[]) =>
    [key, value, Math.round(await replicator.timeLeft(key) / HOUR_MS)]))

  const seen = []
  for (let i = 0; i < 30; i++) {
    const steps = Array.from({ length: 1 + random.below(6) }, () => stepOf(random, levels, rows, i >= 15))
    const [isConcurrent, aborts] = [random.chance(0.5), random.chance(0.1)]
    let results: unknown[] = []
    const ending = await cluster.until(outcomeOf(replicator.transaction(async (tx: unknown) => {
      const calls = []
      for (const step of steps) calls.push(isConcurrent ? outcomeOf(step(tx)) : await outcomeOf(step(tx)))
      results = await Promise.all(calls)
      if (aborts) throw new EvalError('undo')
    })))
    // Concurrent calls write when their reads end, so only the events of one key have an order.
    if (isConcurrent) events.sort(([, a], [, b]) => show(a).localeCompare(show(b)))
    // 1.0.0 emits the event of a write that reads after those of later writes.
    if (steps.some(step => String(step).includes('keepTtl'))) events.sort((a, b) => show(a).localeCompare(show(b)))
    seen.push({ steps: steps.map(String), isConcurrent, ending, results, events: events.splice(0), stored: await cluster.until(stored()) })
  }
  return seen
}

test('transactions return, emit and store the same as on the last release', { timeout: 600_000 }, async t => {
  const [older, newer] = [await loadVersion(releases.at(-1)!.name), await loadVersion(TREE)]
  for (const seed of chosenSeeds ?? seedRange(1, 60)) {
    const [wanted, found] = [await play(older, seed), await play(newer, seed)]
    t.ok(wanted.filter(({ ending }) => 'value' in ending).length > 10, `seed ${seed} commits`)
    const at = wanted.findIndex((seen, i) => show(seen) !== show(found[i]))
    t.equal(show(found[at]), show(wanted[at]), `seed ${seed}`)
  }
})
