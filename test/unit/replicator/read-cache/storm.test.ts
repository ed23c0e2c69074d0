/**
 * Three members on classic-level, the third with `reads: 'local'`, and an observer. All write and read at once through
 * small caches, while one after the other is cut off, reopened or replaced. The seed fixes the choices, but not the
 * timing. The tests in `test/cluster` kill processes, which have the default cache.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { ReplicatorOptions } from '../../../../index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../support/check/random.ts'
import { searchSeeds } from '../../../support/tier.ts'
import type { TestNode } from '../../../support/toolkit.ts'
import { cluster, eventually } from '../../../support/toolkit.ts'
import { times } from './support.ts'

const timeout = 300_000
const logger = { debug () {}, info () {}, warn () {}, error () {} }
const FAULTS = ['cut', 'reopen', 'restart'] as const
/** The checks between two faults. */
const CHECKS = 3000

const OPTIONS: Record<string, ReplicatorOptions> = { c: { reads: 'local' }, d: { role: 'observer', minConsensus: undefined } }

const ACCOUNTS = times(8, i => `account${i}`)
const LOOSE = [...times(40, i => `loose${i}`), '', 'é', 'ключ', '\ud800', '\ufffd', '😀']
const COLD = times(300, i => `cold${i}`)
const COUNTERS = times(4, i => `counter${i}`)
const TWINS = times(4, i => [`twin${i}a`, `twin${i}b`])
const ALL = [...ACCOUNTS, ...LOOSE, ...COLD, ...COUNTERS, ...TWINS.flat()]
const GROUPS = times(6, i => i)

const sum = (values: unknown[]): number => values.reduce<number>((sum, value) => sum + Number(String(value)), 0)

class Storm {
  readonly faults: string[] = []
  /** The last acknowledged value of each node's counter. */
  readonly acknowledged = COUNTERS.map(() => 0)
  checks = 0
  serial = 0

  check (isRight: boolean, ...facts: unknown[]): void {
    this.checks++
    if (!isRight) this.faults.push(JSON.stringify(facts).slice(0, 400))
  }
}

/** The callers of one node. No read that judges another uses the cache. */
class Callers {
  readonly rows
  readonly #storm: Storm
  readonly #random: Random
  readonly #index: number
  readonly #db: any
  readonly #replicator: TestNode['replicator']
  readonly #seen = COUNTERS.map(() => 0)
  readonly #snapshots: any[] = []
  #isRunning = true
  #loops: Promise<unknown> = Promise.resolve()

  constructor (storm: Storm, random: Random, { db, replicator }: TestNode, index: number) {
    this.#storm = storm
    this.#random = random
    this.#index = index
    this.#db = db
    this.#replicator = replicator
    this.rows = table(replicator, 'rows', { key: ['id'], indexes: { byGroup: ['group', 'id'] } })
  }

  start (): void {
    this.#loops = Promise.all([
      this.#loop(() => this.#count(), 40),
      this.#loop(() => this.#write(), 30),
      ...times(3, () => this.#loop(() => this.#read(), 2))
    ])
  }

  async stop (): Promise<void> {
    this.#isRunning = false
    await this.#loops
    await Promise.all(this.#snapshots.map(snapshot => snapshot.close()))
  }

  async page (group: number, options = {}): Promise<any[]> {
    return (await this.rows.find('byGroup', { eq: [group], limit: 4, ...options })).rows
  }

  async #loop (step: () => Promise<unknown>, pauseMs: number): Promise<void> {
    while (this.#isRunning) {
      await step().catch(async error => {
        if (!/^LEVEL_/.test(error.code)) this.#storm.faults.push(error.stack)
        await delay(20)
      })
      if (pauseMs > 2 || this.#random.next() < 0.25) await delay(this.#random.integer(0, pauseMs))
    }
  }

  /** Each node alone writes its counter: a key, and a row that is replaced by one with the next number. */
  async #count (): Promise<void> {
    const me = this.#index
    const count = await this.#replicator.transaction(async tx => {
      const count = Number(await tx.get(COUNTERS[me]!) ?? 0) + 1
      await tx.put(COUNTERS[me]!, `${count}`)
      await this.rows.del(`c${me}-${count - 1}`, { tx })
      await this.rows.put({ id: `c${me}-${count}`, group: 100 + me, count }, { tx })
      return count
    })
    this.#storm.acknowledged[me] = count
    await this.#checkCounter(me, true)
  }

  async #write (): Promise<unknown> {
    const [db, random] = [this.#db, this.#random]
    const unique = (): string => `${this.#storm.serial++}`
    const put = (key: string) => {
      const end = random.pick(['', ' '.repeat(600), '’é', '\ufeff', [0xff, 0xc3], random.next() < 0.1 ? ' '.repeat(17_000) : ''])
      return { type: 'put', key, value: Buffer.concat([Buffer.from(unique()), Buffer.from(end as string)]), valueEncoding: 'buffer' }
    }
    const row = () => ({ id: `r${random.integer(0, 29)}`, group: random.pick(GROUPS), text: unique() })
    const value = unique()
    return await random.pick([
      () => db.batch([put(random.pick(LOOSE))]),
      () => db.del(random.pick(LOOSE)),
      () => db.put(random.pick(LOOSE), value, { ttlMs: random.integer(20, 300) }),
      () => db.batch(times(random.integer(1, 40), () => put(random.pick(random.pick([LOOSE, COLD]))))),
      () => db.batch(random.pick(TWINS).map(key => ({ type: 'put', key, value }))),
      () => random.next() < 0.03 &&
        db.batch([put(random.pick(LOOSE)), ...times(6000, i => ({ type: 'del', key: `none${i}` })), put(random.pick(LOOSE))]),
      () => random.next() < 0.1 && db.clear({ gte: 'loose2', lt: 'loose3' }),
      () => this.#replicator.transaction(async tx => {
        const [from, to] = random.sample(ACCOUNTS, 2) as [string, string]
        await tx.put(from, `${Number(await tx.get(from)) - 7}`)
        await tx.put(to, `${Number(await tx.get(to)) + 7}`)
      }),
      () => this.rows.put(row()),
      () => this.rows.put(row(), { ttlMs: random.integer(100, 600) }),
      () => this.rows.del(row().id)
    ])()
  }

  async #read (): Promise<void> {
    const [db, random, storm] = [this.#db, this.#random, this.#storm]
    await random.pick([
      () => this.#checkKeys([random.pick(LOOSE)]),
      () => this.#checkKeys(times(random.integer(1, 9), () => random.pick(random.pick([LOOSE, LOOSE, COLD])))),
      () => this.#checkCounter(random.integer(0, 3), false),
      () => this.#checkCounter(random.integer(0, 3), true),
      () => this.#checkSnapshot(),
      () => this.#checkPage(random.pick(GROUPS)),
      async () => {
        const values = await db.getMany(ACCOUNTS, { valueEncoding: random.pick(['utf8', 'buffer']) })
        storm.check(sum(values) === 800, 'the accounts have their sum', values.map(String))
      },
      async () => {
        const [one, other] = await db.getMany(random.pick(TWINS))
        storm.check(one === other, 'twins are equal', one, other)
      },
      async () => {
        const values = await this.#replicator.transaction(tx => Promise.all(ACCOUNTS.map(key => tx.get(key))))
        storm.check(sum(values) === 800, 'the accounts have their sum in a transaction', values)
      }
    ])()
  }

  /** Values are unique, so one that `getSync()` finds before and after a read was there throughout. */
  async #checkKeys (keys: string[]): Promise<void> {
    const db = this.#db
    const options = { valueEncoding: this.#random.pick(['utf8', 'buffer']) }
    const peek = () => keys.map(key => db.getSync(key, options))
    const before = peek()
    const values = keys.length === 1 ? [await db.get(keys[0], options)] : await db.getMany(keys, options)
    const after = peek()
    keys.forEach((key, i) => {
      if (before[i] === undefined || !isDeepStrictEqual(before[i], after[i])) return
      this.#storm.check(isDeepStrictEqual(values[i], after[i]), 'a read equals getSync()', key, `${values[i]}`.trim(), `${after[i]}`.trim())
    })
  }

  async #checkCounter (owner: number, isByPage: boolean): Promise<void> {
    const isConsistent = this.#index < 2
    const least = Math.max(this.#seen[owner]!, isConsistent ? this.#storm.acknowledged[owner]! : 0)
    const count = Number((isByPage ? (await this.page(100 + owner))[0]?.count : await this.#db.get(COUNTERS[owner])) ?? 0)
    this.#storm.check(count >= least, 'a counter is not stale', { node: this.#index, owner, isByPage, count, least })
    this.#seen[owner] = Math.max(this.#seen[owner]!, count)
  }

  async #checkSnapshot (): Promise<void> {
    const [db, random, snapshots] = [this.#db, this.#random, this.#snapshots]
    if (snapshots.length === 0 || random.next() < 0.1) snapshots.push(db.snapshot())
    if (snapshots.length > 4) await snapshots.shift().close()
    const [snapshot, key] = [random.pick(snapshots), random.pick([...LOOSE, ...COUNTERS])]
    const [stored] = await db.values({ gte: key, lte: key, snapshot }).all()
    const [value] = random.next() < 0.5 ? [await db.get(key, { snapshot })] : await db.getMany([key, random.pick(COLD)], { snapshot })
    this.#storm.check(value === stored, 'a read of a snapshot equals its iterator', key, value?.trim(), stored?.trim())
  }

  /** A row may come and go meanwhile, but one that has stayed must be in a page that is not full. */
  async #checkPage (group: number): Promise<void> {
    const stored = () => this.#replicator.transaction(tx => this.page(group, { tx }))
    const [before, rows, after] = [await stored(), await this.page(group), await stored()]
    if (!isDeepStrictEqual(before, after) || rows.length === 4) return
    const isWhole = before.every(row => rows.some(other => isDeepStrictEqual(row, other)))
    this.#storm.check(isWhole, 'a page equals that of a transaction', this.#index, rows, before)
  }
}

for (const seed of searchSeeds(3, 3)) {
  test(`read cache: a storm of reads, writes and faults, seed ${seed}`, { timeout }, async t => {
    const random = new Random(seed)
    const cacheBytes = random.pick([2 ** 13, 2 ** 15, 2 ** 18])
    const { a, b, c, board, start } = await cluster(t, {
      store: 'disk', minConsensus: 1, failureTimeoutMs: 1000, writeTimeoutMs: 2000, readTimeoutMs: 2000, logBytesMax: 2 ** 16, cacheBytes, logger
    })
    await c.db.close()
    const nodes = [a, b, start('c', OPTIONS['c']), start('d', OPTIONS['d'])]
    const retry = (call: () => Promise<unknown>) => eventually(() => call().then(() => true, () => false))
    const storm = new Storm()
    const callers = nodes.map((node, i) => new Callers(storm, new Random(1000 * seed + i), node, i))
    await retry(() => a.db.batch(ACCOUNTS.map(key => ({ type: 'put', key, value: '100' }))))
    for (const { rows } of callers) await retry(() => rows.ready())
    for (const { replicator } of nodes) await retry(() => replicator.sync())

    /** The others lose the node without a word. Its successor has an empty cache, and is read while it catches up. */
    const restart = async (i: number) => {
      const { db, name, port } = nodes[i]!
      board.unplug(port)
      await Promise.all([callers[i]!.stop(), db.close(), delay(1500)])
      nodes[i] = start(name, OPTIONS[name])
      board.plug(port)
      callers[i] = new Callers(storm, new Random(random.integer(1, 1e9)), nodes[i], i)
      callers[i].start()
      await retry(() => nodes[i]!.replicator.sync())
    }
    for (const each of callers) each.start()
    const pass = async () => {
      const checks = storm.checks + CHECKS
      await eventually(() => storm.checks > checks || storm.faults.length > 0)
    }
    try {
      for (const fault of random.sample(FAULTS, FAULTS.length)) {
        await pass()
        const i = random.integer(0, nodes.length - 1)
        if (fault === 'restart') {
          await restart(i)
          continue
        }
        const { db, port } = nodes[i]!
        const isCut = fault === 'cut'
        if (isCut) board.unplug(port)
        else await db.close()
        await delay(isCut ? 1500 : 200)
        if (isCut) board.plug(port)
        else await db.open()
      }
      await pass()
    } finally {
      await Promise.all(callers.map(each => each.stop()))
    }
    t.deepEqual(storm.faults.slice(0, 3), [], `${storm.checks} checks`)
    t.ok(nodes.every(({ replicator }) => replicator.stats().cache!.hits > 0), 'each node had hits')

    // The last TTLs end.
    await delay(1000)
    for (const [i, { db, replicator, directory }] of nodes.entries()) {
      await retry(() => replicator.sync())
      for (const group of GROUPS) {
        const stored = await replicator.transaction(tx => callers[i]!.page(group, { tx }))
        t.deepEqual(await callers[i]!.page(group), stored, 'at rest, a page equals that of a transaction')
      }
      const values = await db.getMany(ALL)
      await db.close()
      const plain = new ClassicLevel(directory!)
      t.deepEqual(values, await plain.getMany(ALL), 'at rest, each value equals that of a plain LevelDB')
      await plain.close()
      await db.open()
      await retry(() => db.put('rejoined', ''))
    }
  })
}
