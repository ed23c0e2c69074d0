/** Random queries beside random writes, on a roomy and a tiny cache. A plain LevelDB has the right answers. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import { Random } from '../../../support/check/random.ts'
import { searchSeeds } from '../../../support/tier.ts'
import type { Item, ListQuery } from './lists.ts'
import { listNode, PlainLists } from './lists.ts'
import { times } from './support.ts'

const timeout = 300_000
const ROUNDS = 60
const IDS = 500
/** JavaScript sorts the last two differently than their bytes. */
const LETTERS = ['a', 'b', 'c', 'z', 'ä', '€', '\uffee', '😀']

interface Query {
  readonly index: 'primary' | 'byList'
  readonly range: ListQuery
  readonly limit: number
  readonly filter: ((item: Item) => boolean) | undefined
}

class Trial {
  readonly faults: string[] = []
  readonly #random: Random
  readonly #lists: any
  readonly #plain: PlainLists
  #serial = 0

  constructor (random: Random, lists: unknown, plain: PlainLists) {
    this.#random = random
    this.#lists = lists
    this.#plain = plain
  }

  async write (id: number): Promise<void> {
    const random = this.#random
    const text = random.next() < 0.01 ? random.pick(['x'.repeat(17_000), '\ufffd']) : `${this.#serial++}`
    const item = random.next() < 0.25 ? undefined : { id, list: random.integer(0, 1), at: this.#word(), text }
    await (item === undefined ? this.#lists.del(id) : this.#lists.put(item))
    await this.#plain.set(id, item)
  }

  /** Runs queries while some items are written, and the same ones again when those writes have ended. */
  async round (): Promise<void> {
    const random = this.#random
    const queries = times(4, () => this.#query())
    const written = new Set(times(random.integer(0, 11), () => random.integer(0, IDS - 1)))
    const before = await Promise.all(queries.map(({ range }) => this.#plain.items(range)))
    await Promise.all([
      ...queries.map((query, i) => this.#race(query, before[i]!, written)),
      ...written.values().map(id => this.write(id))
    ])
    for (const query of queries) await this.#check(query)
  }

  #word (): string {
    return times(this.#random.integer(1, 2), () => this.#random.pick(LETTERS)).join('')
  }

  #query (): Query {
    const random = this.#random
    const index = random.pick(['primary', 'byList'] as const)
    const range: ListQuery = index === 'byList' ? { eq: [random.integer(0, 1)] } : {}
    for (const bounds of [['gt', 'gte'], ['lt', 'lte']] as const) {
      if (random.next() < 0.5) range[random.pick(bounds)] = index === 'byList' ? this.#word() : random.integer(0, IDS)
    }
    range.reverse = random.next() < 0.5
    const filter = random.next() < 0.3 ? ({ id }: Item) => id % 3 === 0 : undefined
    return { index, range, limit: random.pick([1, 5, 20, 300]), filter }
  }

  /** During writes, the items that none of them touches must still be right, and a count may differ by the others. */
  async #race (query: Query, before: readonly Item[], written: ReadonlySet<number>): Promise<void> {
    const { index, range, range: { reverse, ...bounds }, limit } = query
    const untouched = (items: readonly Item[]) => items.filter(({ id }) => !written.has(id))
    const stable = untouched(before)
    for (let i = this.#random.integer(0, 3); i > 0; i--) {
      if (this.#random.next() < 0.3) {
        const surplus = await this.#lists.count(index, bounds) - stable.length
        this.#expect('a count during writes', query, surplus >= 0 && surplus <= written.size, true)
      } else {
        const { rows } = await this.#lists.find(index, { ...range, limit })
        const expected = rows.length < limit ? stable : stable.slice(0, untouched(rows).length)
        this.#expect('a page during writes', query, untouched(rows), expected)
      }
      if (this.#random.next() < 0.5) await nextTurn()
    }
  }

  async #check (query: Query): Promise<void> {
    const lists = this.#lists
    const { index, range, range: { reverse, ...bounds }, limit, filter } = query
    const all = (await this.#plain.items(range)).filter(filter ?? (() => true))
    const first = await lists.find(index, { ...range, limit, filter })
    this.#expect('a page', query, first.rows, all.slice(0, limit))
    const second = first.cursor && await lists.find(index, { ...range, limit, filter, after: first.cursor })
    this.#expect('the next page', query, second?.rows ?? [], all.slice(limit, 2 * limit))
    this.#expect('a count', query, await lists.count(index, { ...bounds, filter }), all.length)
    this.#expect('a limited count', query, await lists.count(index, { ...bounds, filter, limit }), Math.min(limit, all.length))
    if (this.#random.next() < 0.25) {
      this.#expect('iterate()', query, await Array.fromAsync(lists.iterate(index, { ...range, filter })), all)
    }
  }

  #expect (what: string, query: Query, actual: unknown, expected: unknown): void {
    if (!isDeepStrictEqual(actual, expected)) this.faults.push(JSON.stringify([what, query, actual, expected]).slice(0, 500))
  }
}

for (const seed of searchSeeds(4, 4)) {
  for (const cacheBytes of [8 * 2 ** 20, 96 * 1024]) {
    test(`read cache: random queries equal those of a plain LevelDB, ${cacheBytes} bytes, seed ${seed}`, { timeout }, async t => {
      const { replicator, lists } = await listNode(t, [], { cacheBytes })
      const trial = new Trial(new Random(seed), lists, await PlainLists.open(t))
      await Promise.all(times(IDS, id => trial.write(id)))
      for (let round = 0; round < ROUNDS; round++) await trial.round()
      t.deepEqual(trial.faults.slice(0, 3), [])
      t.ok(replicator.stats().cache!.hits > 1000, 'the cache has answered')
    })
  }
}
