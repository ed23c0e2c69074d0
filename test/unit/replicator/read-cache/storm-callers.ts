/** The reads and writes that each node of a storm makes, and the checks of their results. */
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { Table } from '../../../../lib/add-ons/table/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import type { Random } from '../../../support/check/random.ts'
import type { TestNode } from '../../../support/toolkit.ts'

const times = <Item>(length: number, make: (i: number) => Item): Item[] => Array.from({ length }, (_, i) => make(i))

export const ACCOUNTS = times(8, i => `account${i}`)
const LOOSE = [...times(40, i => `loose${i}`), '', 'é', 'ключ', '\ud800', '\ufffd', '😀']
const COLD = times(300, i => `cold${i}`)
const COUNTERS = times(4, i => `counter${i}`)
const TWINS = times(4, i => [`twin${i}a`, `twin${i}b`])
export const ALL = [...ACCOUNTS, ...LOOSE, ...COLD, ...COUNTERS, ...TWINS.flat()]
export const GROUPS = times(6, i => i)

const sum = (values: unknown[]): number => values.reduce<number>((sum, value) => sum + Number(String(value)), 0)

interface Row {
  readonly id: string
  readonly group: number
  /** No two writes of a row have the same one. */
  readonly text: string
}

interface List {
  readonly index: 'primary' | 'byGroup'
  readonly range: { eq?: [number], gte: string, lte: string, filter: ((row: Row) => boolean) | undefined }
  readonly reverse: boolean
}

const isIn = (rows: readonly Row[]) => ({ text }: Row): boolean => rows.some(other => other.text === text)

/** The rows of a list, from all rows in the order of their ids. */
function select (rows: readonly Row[], { range: { eq, gte, lte, filter }, reverse }: List): Row[] {
  const selected = rows.filter(row => (eq ?? GROUPS).includes(row.group) && gte <= row.id && row.id <= lte && filter?.(row) !== false)
  return reverse ? selected.reverse() : selected
}

export class Storm {
  readonly faults: string[] = []
  /** The last acknowledged value of each node's counter. */
  readonly acknowledged = COUNTERS.map(() => 0)
  checks = 0
  serial = 0

  acknowledge (owner: number, count: number): void {
    this.acknowledged[owner] = Math.max(this.acknowledged[owner]!, count)
  }

  check (isRight: boolean, ...facts: unknown[]): void {
    this.checks++
    if (!isRight) this.faults.push(JSON.stringify(facts).slice(0, 400))
  }
}

/** The callers of one node. No read that judges another uses the cache. */
export class Callers {
  readonly rows: Table
  readonly #storm: Storm
  readonly #random: Random
  readonly #index: number
  readonly #db: any
  readonly #replicator: TestNode['replicator']
  readonly #seen = COUNTERS.map(() => 0)
  readonly #snapshots: any[] = []
  /** The rows that a transaction has last found. */
  #lastRows: readonly Row[] = []
  #isRunning = true
  #loops: Promise<unknown> = Promise.resolve()

  constructor (storm: Storm, random: Random, { db, replicator }: Pick<TestNode, 'db' | 'replicator'>, index: number) {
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

  /** Compares lists with a transaction's rows. Nothing may be written meanwhile. */
  async checkAtRest (): Promise<void> {
    const stored = await this.#storedRows()
    for (const list of times(40, () => this.#list())) {
      const expected = select(stored, list)
      const [rows, count] = [await this.#pages(list), await this.rows.count(list.index, list.range as never)]
      this.#storm.check(isDeepStrictEqual([rows, count], [expected, expected.length]), 'at rest, a list is right', list, rows, count)
    }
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
    this.#storm.acknowledge(me, count)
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
      () => this.#checkLists(),
      () => this.#checkCount(random.integer(0, 3)),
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

  /** One transaction replaces a counter's row by the next, so there is always one. */
  async #checkCount (owner: number): Promise<void> {
    const least = this.#seen[owner]! > 0 ? 1 : 0
    const count = await this.rows.count('byGroup', { eq: [100 + owner] })
    this.#storm.check(count >= least && count <= 1, 'a counter has one row', { node: this.#index, owner, count })
  }

  #storedRows (): Promise<Row[]> {
    return this.#replicator.transaction(async tx => (await this.rows.find('primary', { gte: 'r', tx })).rows)
  }

  #list (): List {
    const random = this.#random
    const index = random.pick(['primary', 'byGroup'] as const)
    const [gte, lte] = times(2, () => `r${random.integer(0, 40)}`).sort() as [string, string]
    const filter = random.next() < 0.3 ? ({ text }: Row) => Number(text) % 2 === 0 : undefined
    const range: List['range'] = { gte: random.pick([gte, 'r']), lte: random.pick([lte, 's']), filter }
    if (index === 'byGroup') range.eq = [random.pick(GROUPS)]
    return { index, range, reverse: random.next() < 0.5 }
  }

  /** All rows of a list, by cursors or by `iterate()`. */
  async #pages ({ index, range, reverse }: List): Promise<Row[]> {
    if (this.#random.next() < 0.3) return await Array.fromAsync(this.rows.iterate(index, { ...range, reverse } as never))
    const rows: Row[] = []
    const limit = this.#random.pick([2, 7, 100])
    let after: string | undefined
    do {
      const page = await this.rows.find(index, { ...range, reverse, limit, after } as never)
      rows.push(...page.rows)
      after = page.cursor
    } while (after !== undefined)
    return rows
  }

  /** A list has each row that was there before and after it, in order, and none that was gone before it. */
  async #checkLists (): Promise<void> {
    const earlier = this.#lastRows
    const before = await this.#storedRows()
    const results = []
    for (const list of times(3, () => this.#list())) {
      results.push({ list, rows: await this.#pages(list), count: await this.rows.count(list.index, list.range as never) })
    }
    const stayed = before.filter(isIn(this.#lastRows = await this.#storedRows()))
    const gone = earlier.filter(row => !isIn(before)(row))
    for (const { list, rows, count } of results) {
      const expected = select(stayed, list)
      this.#storm.check(isDeepStrictEqual(rows.filter(isIn(stayed)), expected), 'a list is whole', this.#index, list, rows, expected)
      this.#storm.check(!rows.some(isIn(gone)), 'a list is not stale', this.#index, list, rows.filter(isIn(gone)))
      this.#storm.check(count >= expected.length, 'a count is whole', this.#index, list, count, expected.length)
    }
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
