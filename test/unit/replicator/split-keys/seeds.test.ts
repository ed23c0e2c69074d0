/**
 * Overwrites and deletions on real classic-level with small tables, under long iterators, snapshots, transactions, a
 * join and an archive. Every read is compared with a model. The store begins with a displaced counter, which is used
 * during the first check. Each seed also runs on a subclass that encrypts. `SEEDS=1-50` runs more.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { archive, restore } from '../../../../lib/add-ons/archive/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { defer, eventually, tempDirectory } from '../../../support/toolkit.ts'
import type { Level } from './support.ts'
import { labelOf, pauseChecks, smallTables, splitsIn, valueOf, writeFaultyStore } from './support.ts'
import { Encrypted } from './transforming-stores.ts'
import { chosenSeeds } from '../../../support/seeds.ts'

const timeout = 600_000
const ROUNDS = { iterators: 12, all: 40 }
const KEYS = Array.from({ length: 400 }, (_, i) => `key ${String(i).padStart(3, '0')}`)
const options = { failureTimeoutMs: 60_000, writeTimeoutMs: 120_000, readTimeoutMs: 120_000, logBytesMax: 2 ** 23 }

/** The label of each key's value. */
type Model = Map<string, string>
type Reader = Pick<Level, 'get' | 'getMany' | 'hasMany' | 'iterator'>

function differences (what: string, model: Model, labels: ReadonlyArray<string | undefined>, keys = KEYS): string[] {
  return keys.flatMap((key, i) => labels[i] === model.get(key) ? [] : `${what} of ${key}: ${labels[i]}, not ${model.get(key)}`)
}

function entryDifferences (what: string, model: Model, entries: Array<[string, string]>): string[] {
  const found = new Map(entries)
  return differences(what, model, KEYS.map(key => labelOf(found.get(key))))
}

async function compare (what: string, reader: Reader, model: Model, read = {}): Promise<string[]> {
  const [gets, many, exists, entries] = await Promise.all([
    Promise.all(KEYS.map(key => reader.get(key, read))),
    reader.getMany(KEYS, read),
    reader.hasMany(KEYS, read),
    reader.iterator(read).all()
  ])
  return [
    ...differences(`${what}: get()`, model, gets.map(labelOf)),
    ...differences(`${what}: getMany()`, model, many.map(labelOf)),
    ...differences(`${what}: hasMany()`, model, KEYS.map((key, i) => exists[i] ? model.get(key) ?? 'true' : undefined)),
    ...entryDifferences(`${what}: iterator()`, model, entries)
  ]
}

const seeds = chosenSeeds ?? [1]

for (const { seed, Store } of seeds.flatMap(seed => [ClassicLevel, Encrypted].map(Store => ({ seed, Store })))) {
  test(`no read is wrong while LevelDB splits keys, on ${Store.name}, seed ${seed}`, { timeout }, async t => {
    const random = new Random(seed)
    const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)] as Item
    const top = await tempDirectory(t)
    const warnings: string[] = []
    const logger = { debug () {}, info () {}, warn: (text: string) => warnings.push(text), error: t.fail }
    const start = async (name: string, peers: Array<{ host: string, port: number }>) => {
      const db: Level = new Store(join(top, name), smallTables)
      defer(t, () => db.close())
      const replicator = Replicator(db, { ...options, name, peers, logger }).on('error', t.error)
      const { address } = await replicator.listen({ host: '127.0.0.1', port: 0 })
      return { db, replicator, address }
    }
    const old: Level = new Store(join(top, 'a'), smallTables)
    const counts: Record<string, string> = { old: '500', new: '20' }
    await writeFaultyStore(old, 'put', {
      batch: operations => old.batch(operations.map(op => op.type === 'put' ? { ...op, value: counts[labelOf(op.value) ?? ''] ?? op.value } : op)),
      compactRange: (from, to) => old.compactRange(from, to)
    })
    await old.open()
    t.equal(await old.get('m'), '500', 'LevelDB is wrong')
    await old.close()
    const resumeCheck = pauseChecks(t)
    const a = await start('a', [])
    defer(t, resumeCheck)
    await a.replicator.ready()
    const nodes = [a]
    const model: Model = new Map()
    const wrong: string[] = []
    /** Each compares what it sees with the model of its start, and closes if asked to. */
    const readers = new Set<(ends: boolean) => Promise<void>>()
    let version = 0

    async function write (): Promise<void> {
      const from = random.below(KEYS.length - 40)
      const keys = KEYS.slice(from, from + 40).filter(() => random.chance(0.3))
      for (let left = 2 + random.below(3); left > 0; left--) {
        const deletes = left === 1 && random.chance(0.5)
        const label = `v${++version}`
        const value = valueOf(label, 20_000 + random.below(40_000))
        await a.db.batch(keys.map(key => deletes ? { type: 'del', key } : { type: 'put', key, value }))
        for (const key of keys) if (deletes) model.delete(key); else model.set(key, label)
      }
    }

    function openIterator (): void {
      const [iterator, then] = [a.db.iterator({ reverse: random.chance(0.5) }), new Map(model)]
      readers.add(async ends => { if (ends) wrong.push(...entryDifferences('a long iterator', then, await iterator.all())) })
    }

    async function openSnapshot (): Promise<void> {
      const { db, replicator } = pick(nodes)
      const [snapshot, then] = [await replicator.consistentSnapshot(), new Map(model)]
      readers.add(async ends => {
        wrong.push(...await compare('a snapshot', db, then, { snapshot }))
        if (ends) await snapshot.close()
      })
    }

    async function openTransaction (): Promise<void> {
      const then = new Map(model)
      let end = (): void => {}
      const ended = new Promise<void>(resolve => { end = resolve })
      let transaction: Promise<unknown> | undefined
      const tx = await new Promise<Reader>((resolve, reject) => {
        transaction = a.replicator.transaction(async tx => {
          await tx.get(pick(KEYS))
          resolve(tx as unknown as Reader)
          await ended
        }, { timeoutMs: timeout }).catch(reject)
      })
      readers.add(async ends => {
        wrong.push(...await compare('a transaction', tx, then))
        if (!ends) return
        end()
        await transaction
      })
    }

    async function round (open: () => unknown): Promise<void> {
      if (readers.size === 0 || random.chance(0.3)) await open()
      await write()
      await write()
      for (const reader of readers) {
        if (!random.chance(0.15)) continue
        readers.delete(reader)
        await reader(true)
      }
      // LevelDB's own choice of a table is a matter of time. This takes the first half of a split now.
      for (const { db } of nodes) {
        const splits = splitsIn(db.location).slice(-4)
        const key = splits.length === 0 ? pick(KEYS) : Buffer.from(pick(splits).newer.smallest).toString()
        if (random.chance(0.5)) await db.compactRange(key, key)
        wrong.push(...await compare('the database', db, model))
      }
      if (readers.size > 0) await pick([...readers])(false)
      wrong.push(...differences('getSync()', model, (await Promise.all(KEYS.map(getSync))).map(labelOf)))
    }

    /** A subclass may refuse to read a displaced key synchronously. */
    async function getSync (key: string): Promise<string | undefined> {
      try {
        return a.db.getSync(key)
      } catch (error: any) {
        if (Store === ClassicLevel || error.code !== 'LEVEL_INCOMPLETE') throw error
        return await a.db.get(key)
      }
    }

    t.deepEqual([await getSync('m'), await a.replicator.transaction(tx => tx.get('m'))], ['20', '20'])
    await Promise.all(Array.from({ length: 20 }, () => random.chance(0.5)
      ? a.replicator.increment('m')
      : a.replicator.transaction(async tx => { await tx.put('m', String(Number(await tx.get('m')) + 1)) })))
    t.equal(await a.db.get('m'), '40', 'no update is lost during the first check')
    const marker = join(top, 'a', 'quorum-level', 'checked')
    t.notOk(existsSync(marker), 'the check is still under way')
    resumeCheck()
    await eventually(() => existsSync(marker) && !readFileSync(marker, 'latin1').includes(' '))
    warnings.length = 0

    await a.db.batch(KEYS.map(key => ({ type: 'put', key, value: valueOf('v0', 30_000) })))
    for (const key of KEYS) model.set(key, 'v0')
    for (let i = 0; i < ROUNDS.iterators; i++) await round(openIterator)
    t.equal(splitsIn(a.db.location).length, 0, 'iterators split no key')

    const backup = archive(a.replicator, join(top, 'archive'))
    defer(t, () => backup.close())
    let joining: Promise<unknown> | undefined
    for (let i = 0; i < ROUNDS.all; i++) {
      if (i === ROUNDS.all / 2) {
        const b = await start('b', [a.address])
        joining = b.replicator.ready().then(() => nodes.push(b))
      }
      if (i === ROUNDS.all - 8) await joining
      await round(pick([openIterator, openSnapshot, openSnapshot, openTransaction]))
    }
    for (const reader of readers) await reader(true)
    t.ok(splitsIn(a.db.location).length > 0, 'snapshots split keys')

    await backup.flush()
    const restored: Level = new ClassicLevel(join(top, 'restored'))
    defer(t, () => restored.close())
    await restore({ folder: join(top, 'archive'), into: restored })
    wrong.push(...await compare('the restored archive', restored, model))
    for (const { db } of nodes) {
      for (const key of KEYS.filter((_, i) => i % 40 === 0)) await db.compactRange(key, key)
      wrong.push(...await compare('at the end', db, model))
    }
    t.equal(await a.db.get('m'), '40')
    t.deepEqual(warnings.filter(text => text.includes('Split keys')), [])
    t.deepEqual(wrong.slice(0, 10), [])
  })
}
