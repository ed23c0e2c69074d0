/**
 * Old and new programs write to one table, on nodes and clients, while its indexes are built and dropped and machines
 * die. Queries are compared with a model. `SEEDS=1-200` runs other seeds.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Test } from 'tape'
import { z } from 'zod'
import type { Table, Term } from '../../../lib/add-ons/table/index.ts'
import { table } from '../../../lib/add-ons/table/index.ts'
import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import type { Package } from '../../support/packages.ts'
import { ClientSockets } from './client-sockets.ts'
import { seededStore } from './seeded-store.ts'
import { hasDefaultSeeds, seedsOr } from '../../support/seeds.ts'

const CALLS = 30
const TERMS: Term[] = [
  null, false, true, 0, -1, 1, 9, 10, -10, 0.5, -1e-300, 1e300, '', '\0', '\0\0', '\x01', '\x010', 'a', 'a\0', 'a\0b', 'ab',
  'A', 'aB', 'É', '\u{10FFFF}', '10', '!', '/', 'é', '\uD7FF', '\uD800', '\uDFFF', '\uFEFF', '\uFFFD', '\uFFFF', '😀'
]
const IDS = ['', '!', '#a1', 1, -1, 10, '%', 'a/b', '\0', '\uFFFF', '😀']
const OWNERS = ['', 'w', 'w/', '!w%2f']
/** What a call may end with because of a fault. `ABANDONED`: its process has died. */
const FAULTS = new Set(['ABANDONED', 'LEVEL_TIMEOUT', 'LEVEL_CONFLICT', 'LEVEL_IN_DOUBT', 'LEVEL_SNAPSHOT_LOST', 'LEVEL_WITHDRAWN'])

const plain = {
  byOwner: { fields: ['owner', 'a'] },
  byPair: { fields: ['a', 'deep.b'] },
  byCode: { fields: ['code'], unique: true },
  byTag: { fields: ['tags', 'a'], each: 'tags' }
}
/** While one of these is stored, a program of 0.6.0 must not write. The other writers do not declare them. */
const rich = {
  byName: { fields: [{ path: 'name', lower: true }], unique: true, where: { gone: null } },
  byLine: { fields: [{ path: 'lines.sku', lower: true }, 'a', 'lines.n'], each: 'lines' }
}
const indexes: Record<string, { fields: any[], unique?: boolean, each?: string, where?: object }> = { ...plain, ...rich }
const OLD_KINDS = ['insert', 'put', 'put', 'update', 'update', 'del', 'move']
const KINDS = [...OLD_KINDS, 'upsert', 'putMany', 'putMany', 'delMany']
const any = z.any().optional()
const Old = z.object({ owner: z.string(), id: z.any(), a: any, code: any, tags: any, brief: any, name: any, gone: any, lines: any })
const programs = {
  old: { schema: Old, key: ['owner', 'id'], indexes: { byOwner: indexes.byOwner } },
  new: { schema: Old.extend({ deep: any }), key: ['owner', 'id'], indexes: plain },
  rich: { key: ['owner', 'id'], indexes }
}
type Program = keyof typeof programs

/** The order that the manual promises, written without the table's encoding. */
function compare (a: Term, b: Term): number {
  const rank = (term: Term) => term === null ? 0 : ['boolean', 'number', 'string'].indexOf(typeof term) + 1
  if (rank(a) !== rank(b) || typeof a !== 'string') return rank(a) - rank(b) || Math.sign(Number(a) - Number(b))
  const [x = [], y = []] = [a, b as string].map(text => [...text].map(char => char.codePointAt(0) as number))
  const at = x.findIndex((code, i) => code !== y[i])
  return at === -1 ? x.length - y.length : (x[at] as number) - (y[at] ?? -1)
}

function expected (tab: Table, rows: any[], name: string, query: any): any[] {
  const { fields, each, where } = indexes[name] as typeof indexes[string]
  const fold = (term: any, at: number) => fields[at]?.lower && typeof term === 'string' ? term.toLowerCase() : term
  const eq = (query.eq ?? []).map(fold)
  const [gt, gte, lt, lte, prefix] = ['gt', 'gte', 'lt', 'lte', 'prefix'].map(bound => fold(query[bound], eq.length))
  const termsOf = (row: any) => fields.map(field => (field.path ?? field).split('.').reduce((value: any, step: string) => value?.[step], row)).map(fold)
  const matches = rows.filter(row => (where === undefined || row.gone == null) && (query.filter?.(row) ?? true)).flatMap(row => {
    const all: any[][] = each === undefined ? [termsOf(row)] : (row[each] ?? []).map((element: unknown) => termsOf({ ...row, [each]: element }))
    return all.filter((terms, i) => all.findIndex(other => isDeepStrictEqual(other, terms)) === i).map(terms => ({ row, terms }))
  }).filter(({ terms }) => {
    const next = terms[eq.length]
    return !terms.includes(undefined) && eq.every((term: Term, i: number) => term === terms[i]) &&
      (prefix === undefined || (typeof next === 'string' && next.startsWith(prefix))) &&
      [gt, gte, lt, lte].every(bound => bound == null || typeof bound === typeof next) &&
      (gt === undefined || compare(next, gt) > 0) && (gte === undefined || compare(next, gte) >= 0) &&
      (lt === undefined || compare(next, lt) < 0) && (lte === undefined || compare(next, lte) <= 0)
  })
  const tuple = ({ row, terms }: typeof matches[number]) => [...terms, tab.keyOf([row.owner, row.id])]
  matches.sort((a, b) => tuple(a).map((term, i) => compare(term, tuple(b)[i])).find(order => order !== 0) ?? 0)
  return (query.reverse ? matches.reverse() : matches).map(({ row }) => row)
}

async function allPages (tab: Table, name: string, query: object, limit: number): Promise<any[]> {
  const rows = []
  let after: string | undefined
  do {
    const page = await tab.find(name, { ...query, limit, after, scanLimit: limit + 2 })
    rows.push(...page.rows)
    after = page.cursor
  } while (after !== undefined)
  return rows
}

async function runSeed (seed: number, seen: Set<string>, released: Package | undefined): Promise<string[]> {
  const random = new Random(seed)
  const timeouts = { writeTimeoutMs: 1500, readTimeoutMs: 1500, failureTimeoutMs: 500 }
  const cluster = new SimCluster({ seed, disk: seededStore(seed), replicator: { minConsensus: 1, ...timeouts } })
  const sockets = new ClientSockets(cluster)
  await cluster.start().run(() => cluster.ready)
  const clients = ['x', 'y'].map(name => sockets.connect(name, { timeoutMs: 1500, failureTimeoutMs: 400 }).db)
  const releasedDb = released && sockets.connect('r', { timeoutMs: 1500, failureTimeoutMs: 400 }, released.connect).db
  const releasedTable = releasedDb && released?.table(releasedDb, 't', programs.old as any) as Table
  const problems: string[] = []
  const same = (actual: unknown, wanted: unknown, what: string) => {
    if (!isDeepStrictEqual(actual, wanted)) problems.push(`${what}: ${JSON.stringify(actual)}, not ${JSON.stringify(wanted)}`.slice(0, 900))
  }
  const pause = (ms: number) => new Promise<void>(resolve => { cluster.world.schedule(ms, 'pause', resolve) })
  const open = (owner: any, version: Program): Table => table(owner, 't', programs[version] as any) as Table

  // A program stays until its machine restarts, so that what it has cached gets old.
  const running = new WeakMap<object, Record<Program, Table>>()
  /** The calls of a machine that dies never settle. */
  const abandon: Array<[SimMachine, (ending: object) => void]> = []
  let onCall: (machine: SimMachine | undefined, version: string) => void = () => {}
  /** Resolves with `'ok'`, or with the error. */
  async function attempt (version: Program | 'released', call: (tab: Table, owner: any) => Promise<unknown>): Promise<any> {
    if (version === 'released') return await call(releasedTable as Table, releasedDb).then(() => 'ok', error => error)
    const owner = random.pick([...clients, ...cluster.machines.filter(({ up }) => up).map(({ replicator }) => replicator)])
    const tables = running.get(owner) ?? { old: open(owner, 'old'), new: open(owner, 'new'), rich: open(owner, 'rich') }
    running.set(owner, tables)
    const machine = cluster.machines.find(machine => machine.up && machine.replicator === owner)
    const ending = call(tables[version], owner).then(() => 'ok', error => error)
    onCall(machine, version)
    if (machine === undefined) return await ending
    return await Promise.race([ending, new Promise(resolve => { abandon.push([machine, resolve]) })])
  }
  const isFault = (ending: any) => FAULTS.has(ending.code)
  const isTaken = (ending: any) => ending.code === 'LEVEL_CONDITION_FAILED' && indexes[ending.index]?.unique === true
  function allow (ending: any, what: string, isAllowed = false) {
    seen.add(`${what} ${ending.code ?? ending}`)
    if (ending !== 'ok' && !isFault(ending) && !isAllowed) problems.push(`${what}: ${ending.stack}`)
  }

  const maybe = (name: string, value: unknown, chance = 0.85) => random.chance(chance) ? { [name]: value } : {}
  const randomFields = () => ({
    ...maybe('a', random.pick(TERMS)),
    ...maybe('code', random.pick(TERMS), 0.3),
    ...maybe('name', random.pick(TERMS), 0.3),
    ...maybe('gone', random.pick([null, 1]), 0.4),
    ...maybe('lines', Array.from({ length: random.below(4) }, () => ({ sku: random.pick(TERMS), ...maybe('n', random.below(2)) }))),
    ...maybe('tags', Array.from({ length: random.below(4) }, () => random.pick(TERMS)))
  })
  const randomRow = (owner: string, id: Term) => ({ owner, id, ...randomFields(), ...maybe('deep', { b: random.pick(TERMS) }) })
  const randomBounds = () => ({
    ...maybe(random.pick(['gt', 'gte']), random.pick(TERMS), 0.4),
    ...maybe(random.pick(['lt', 'lte']), random.pick(TERMS), 0.4),
    ...maybe('prefix', random.pick(TERMS.filter(term => typeof term === 'string')), 0.25),
    ...maybe('filter', (row: any) => row.tags?.length > 1, 0.3)
  })

  const first = open(clients[0], 'old')
  const resting = Array.from({ length: 60 }, (_, id) => ({ ...randomRow('v', id), code: `code ${id}`, name: `Name ${id}` }))
  await cluster.until(first.rows.batch(resting.map(row => ({ type: 'put', key: first.keyOf(['v', row.id]), value: row }))))
  await cluster.until(first.ready())
  sockets.faults = { stall: 0.002, stallsMs: [300], reset: 0.002 }

  /** Within one transaction, any query equals the same query on the table's rows. */
  async function compareQuery (tab: Table, tx: any, name: string): Promise<() => void> {
    const eq = !indexes[name]?.unique && random.chance(0.4) ? [name === 'byOwner' ? random.pick(OWNERS) : random.pick(TERMS)] : []
    const query = { eq, ...randomBounds() }
    const reverse = random.chance(0.5)
    const found = await allPages(tab, name, { ...query, reverse, tx }, random.pick([15, 60]))
    const [count, rows] = [await tab.count(name, { ...query, tx }), await tx.values({ db: tab.rows }).all()]
    const lasting = (rows: any[]) => rows.filter(({ brief }) => brief === undefined)
    const value = random.pick(TERMS.slice(1))
    const owners = indexes[name]?.unique && [await tab.getBy(name, value, { tx })].filter(row => row !== undefined)
    return () => {
      if (owners) same(lasting(owners), expected(tab, lasting(rows), name, { eq: [value] }), `getBy() of ${name}`)
      same(lasting(found), expected(tab, lasting(rows), name, { ...query, reverse }), `${name} ${JSON.stringify(query)}`)
      same(count, found.length, `the count of ${name}`)
      const codes = name === 'byCode' ? lasting(rows).map(({ code }) => code).filter(code => code != null) : []
      same(new Set(codes).size, codes.length, 'the number of distinct codes')
    }
  }

  /** Each writer has rows of its own, so it knows their state. All share the values of the indexes. */
  async function write (owner: string): Promise<Map<unknown, any>> {
    const model = new Map<unknown, any>()
    for (let i = 0; i < CALLS; i++) {
      await pause(random.below(60))
      const id = random.pick(IDS)
      const kind = random.pick(KINDS)
      const isReleased = released !== undefined && OLD_KINDS.includes(kind) && random.chance(0.5)
      const version = isReleased || i < 8 || random.chance(0.5) ? 'old' : 'new'
      const other = random.pick(IDS.filter(other => other !== id))
      const [row, fields, old] = [randomRow(owner, id), randomFields(), model.get(id)]
      const known = (row: any) => programs[version].schema.parse(row)
      const options = maybe('ttlMs', 3_600_000, 0.3)
      const many = Array.from({ length: 4 }, () => randomRow(owner, random.pick([id, other])))
      const selected = { eq: [owner], ...randomBounds() }
      const doomed = kind === 'delMany' ? expected(first, [...model.values()], 'byOwner', selected).map(({ id }) => id) : []
      const isAtomic = random.chance(0.4)
      const ending = await attempt(isReleased ? 'released' : version, (tab, db) => {
        const bulk = (call: (tx?: any) => Promise<number>, count: number) =>
          (isAtomic ? db.transaction(call) : call()).then((done: number) => { same(done, count, `the result of ${kind}`) })
        if (kind === 'putMany') return bulk(tx => tab.putMany(many, { ...options, tx }), many.length)
        if (kind === 'delMany') return bulk(tx => tab.delMany('byOwner', { ...selected, tx }), doomed.length)
        if (kind === 'upsert') return tab.upsert([owner, id], old => ({ owner, id, ...old, ...fields }))
        if (kind === 'insert' || kind === 'put') return tab[kind](row, options)
        if (kind === 'update') return tab.update([owner, id], old => ({ ...old, ...fields }))
        if (kind === 'del') return tab.del([owner, id])
        return db.transaction((tx: any) => Promise.all([tab.del([owner, other], { tx }), tab.put(row, { tx })]))
      })
      const exists = kind === 'insert' && old !== undefined
      const isRefused = exists && ending.code === 'LEVEL_CONDITION_FAILED'
      allow(ending, isReleased ? 'released' : kind, isTaken(ending) || isRefused)
      const done = ending === 'ok' ? Infinity : ending.done ?? 0
      for (const row of kind === 'putMany' ? many.slice(0, done) : []) model.set(row.id, known(row))
      for (const id of doomed.slice(0, done)) model.delete(id)
      if (ending === 'ok') {
        if (exists) problems.push('an insert has replaced a row')
        if (kind === 'del' || kind === 'move') model.delete(kind === 'del' ? id : other)
        if (kind === 'upsert' || (kind === 'update' && old !== undefined)) model.set(id, { owner, id, ...old, ...fields })
        if (['insert', 'put', 'move'].includes(kind)) model.set(id, known(row))
      } else if (isFault(ending) && ending.outcome !== 'aborted') {
        // The write may still be on its way. It has read its row, so it cannot commit after these.
        for (const each of [id, other, ...doomed]) {
          while (await attempt('old', tab => tab.put({ owner, id: each })) !== 'ok' && problems.length === 0) await pause(50)
          model.set(each, { owner, id: each })
        }
      }

      if (random.chance(0.1)) {
        const ending = await attempt('old', tab => tab.put({ ...randomRow('z', i), brief: true }, { ttlMs: 200 }))
        allow(ending, 'brief', isTaken(ending))
      } else if (random.chance(0.3)) {
        const query = { eq: [owner], ...randomBounds(), reverse: random.chance(0.5) }
        allow(await attempt('old', async tab => {
          same(await allPages(tab, 'byOwner', query, 3), expected(tab, [...model.values()], 'byOwner', query), 'own rows')
        }), 'own query')
      } else if (i >= 8 && random.chance(0.3)) {
        const name = random.pick(Object.keys(indexes))
        const ending = await attempt('rich', async (tab, db) => (await db.transaction((tx: any) => compareQuery(tab, tx, name)))())
        allow(ending, 'query', ending.code === 'LEVEL_INDEX_NOT_READY')
      }
    }
    return model
  }

  const state = { isWriting: true }
  async function deploy (): Promise<void> {
    await pause(300)
    while (state.isWriting) {
      const isDrop = random.chance(0.3)
      const dropped = random.pick([[random.pick(['byPair', 'byCode', 'byTag'])], Object.keys(rich)])
      const ending = await attempt(random.pick(['new', 'rich'] as const), tab => isDrop ? Promise.all(dropped.map(name => tab.drop(name))) : tab.ready())
      allow(ending, isDrop ? 'drop' : 'ready', ending.duplicates?.length > 0 || ending.code === 'LEVEL_INDEX_NOT_READY')
      await pause(random.below(500))
    }
  }
  async function disturb (): Promise<void> {
    while (state.isWriting) {
      await pause(random.below(400))
      // A fault follows the start of a new program's call, which is often a build.
      const busy = await Promise.race([writing, new Promise<SimMachine | undefined>(resolve => {
        onCall = (machine, version) => { if (version !== 'old') resolve(machine) }
      })])
      if (Array.isArray(busy)) return
      await pause(random.skewed(1, 60))
      const machine = busy ?? random.pick(cluster.machines)
      const fault = random.pick(['kill', 'cutPower', 'cut'] as const)
      if (fault === 'cut') for (const { name } of cluster.machines.filter(other => other !== machine)) cluster.cut(machine.name, name)
      else machine[fault]()
      for (const [owner, resolve] of abandon) if (!owner.up) resolve({ code: 'ABANDONED' })
      await pause(random.below(700))
      cluster.heal()
      cluster.start()
      while (!cluster.ready) await pause(50)
    }
  }
  const writing = Promise.all(OWNERS.map(write)).finally(() => { state.isWriting = false })
  const [models] = await cluster.until(Promise.all([writing, deploy(), deploy(), disturb()]), 600_000)
  sockets.heal()
  await cluster.run(() => false, 3000)

  await cluster.until((async () => {
    const { replicator, db } = cluster.machine('a')
    const tab = open(replicator, 'rich')
    const rows = new Map([...resting, ...models.flatMap(model => [...model.values()])].map(row => [tab.keyOf([row.owner, row.id]), row]))
    same(new Map(await tab.rows.iterator().all()), rows, 'the rows')
    const build = (): Promise<void> => tab.ready().catch(async error => {
      for (const { keys: [, key] } of error.duplicates) {
        await tab.del([rows.get(key).owner, rows.get(key).id])
        rows.delete(key)
      }
      await build()
    })
    await build()
    let entries = 0
    for (const name of Object.keys(indexes)) {
      const wanted = expected(tab, [...rows.values()], name, {})
      same(await allPages(tab, name, {}, 50), wanted, `all of ${name}`)
      entries += wanted.length
    }
    const keys: string[] = await db.sublevel('t.table').keys().all()
    same(keys.filter(key => key !== 'description' && key !== 'cursor-key' && !key.startsWith('lacks/')).length, entries + 1, 'the number of keys beside the rows')
    same(await tab.check({ repair: false }), { rows: rows.size, missing: 0, stale: 0, duplicates: [], invalid: [] }, 'check()')
    await Promise.all([...clients, releasedDb].map(client => client?.close()))
  })())
  return problems
}

/** Resolves with the endings that no seed has reached. A client and a table of `released` are among the writers. */
export async function compareWithModel (t: Test, seeds: number, released?: Package): Promise<string[]> {
  const seen = new Set<string>()
  const wanted = ['ready ok', 'drop ok', 'query ok', 'query LEVEL_INDEX_NOT_READY', 'putMany LEVEL_CONDITION_FAILED', 'putMany ok', 'delMany ok', 'upsert ok']
  wanted.push(...released === undefined ? ['put LEVEL_CONDITION_FAILED'] : ['released ok'])
  const isKillSeen = (): boolean => [...seen].some(ending => ending.endsWith('ABANDONED'))
  const needsMore = (): boolean => seeds > 1 && !(isKillSeen() && wanted.every(ending => seen.has(ending)))
  // Any change in the protocol's timing changes what a seed reaches, so a few more may follow.
  for (const seed of seedsOr(1, seeds + 6)) {
    if (hasDefaultSeeds && seed > seeds && !needsMore()) break
    const problems = await runSeed(seed, seen, released)
    t.equal(problems.length, 0, `seed ${seed} ${problems[0] ?? ''}`)
  }
  if (!hasDefaultSeeds || seeds === 1) return []
  t.ok(isKillSeen(), 'a kill strikes a call')
  return wanted.filter(ending => !seen.has(ending))
}
