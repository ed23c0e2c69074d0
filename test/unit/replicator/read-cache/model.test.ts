/** The read cache in front of a model store, whose reads and writes take their steps in a seeded order. */
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import type { PointApi } from '../../../../lib/database/point-reads.ts'
import type { RangeQuery } from '../../../../lib/database/store-cache.ts'
import { hashOfId } from '../../../../lib/replicator/read-cache/keys.ts'
import { CachePool } from '../../../../lib/replicator/read-cache/pool.ts'
import { NodeReadCache } from '../../../../lib/replicator/read-cache/read-cache.ts'
import { Random } from '../../../support/check/random.ts'
import { hasDefaultSeeds } from '../../../support/seeds.ts'
import { searchSeeds } from '../../../support/tier.ts'

const timeout = 120_000
const STEPS = 1500

/** Two keys with one hash. */
const TWINS = (() => {
  const random = new Random(1)
  const seen = new Map<number, string>()
  for (;;) {
    const key = `b${random.next()}`
    const other = seen.getOrInsert(hashOfId(key), key)
    if (other !== key) return [other, key]
  }
})()
/** JavaScript sorts the last two differently than their bytes. */
const KEYS = ['a1', 'a2', 'a3', 'a4', ...TWINS, 'c', 'cé', 'c\uff00', 'c😀']
const BOUNDS = [['a', 'b'], ['a2', 'a4'], ['b', 'c'], ['c', 'd']] as const

type State = ReadonlyMap<string, Buffer>
type Options = { valueEncoding: 'utf8' | 'buffer', snapshot?: { state: State } }

const compare = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b))

function valueIn (state: State, key: string | Buffer, { valueEncoding }: Options) {
  const value = state.get(String(key))
  return value && (valueEncoding === 'utf8' ? value.toString() : Buffer.from(value))
}

function rangeIn (state: State, { gte, lt, reverse, limit }: RangeQuery) {
  const keys = [...state.keys()].filter(key => compare(key, gte) >= 0 && compare(key, lt) < 0).sort(compare)
  return (reverse ? keys.reverse() : keys).slice(0, limit).map(key => [key, String(state.get(key))])
}

class Model {
  readonly faults: string[] = []
  readonly cache: NodeReadCache
  readonly #random: Random
  readonly #points: PointApi
  /** Every state that the store has had. */
  readonly #states: State[] = [new Map()]
  /** The calls in flight. */
  readonly #calls: Array<Generator<void>> = []
  readonly #snapshots: Array<{ state: State }> = []
  readonly #queries: RangeQuery[]
  /** The first result that had each memo. */
  readonly #memos = new Map<object, unknown>()
  #serial = 0

  constructor (random: Random, pool: CachePool) {
    this.#random = random
    this.#queries = BOUNDS.map(([gte, lt]) => ({ gte, lt, reverse: random.next() < 0.5, limit: random.integer(1, 5) }))
    const getMany = (keys: string[], options: Options): unknown => this.#points._getMany(keys, options)
    this.cache = new NodeReadCache({ status: 'open', getMany } as never, pool, { now: () => 0, nextTurn () {} })
    const iterate = ({ gte, lt }: { gte: Uint8Array, lt: Uint8Array }, options: RangeQuery) => {
      const entries = rangeIn(this.#state, { ...options, gte: String(Buffer.from(gte)), lt: String(Buffer.from(lt)) })
      return { all: () => this.#later(() => entries) }
    }
    // As in LevelDB, only a read of one key may see a later state than that of its call.
    this.#points = this.cache.attach({ gate: { passes: true }, store: { iterate }, hasPlainReads: () => true } as never, {
      _get: (key: string, options: Options) => this.#later(() => valueIn(options.snapshot?.state ?? this.#state, key, options)),
      _getMany: (keys: string[], options: Options) => {
        const values = keys.map(key => valueIn(options.snapshot?.state ?? this.#state, key, options))
        return this.#later(() => values)
      }
    } as never)
    this.cache.reset(true)
  }

  get #state (): State { return this.#states.at(-1)! }

  step (writeShare: number): void {
    const random = this.#random
    if (this.#calls.length > 0 && random.next() < 0.65) {
      const at = random.integer(0, this.#calls.length - 1)
      if (this.#calls[at]!.next().done) this.#calls.splice(at, 1)
    } else if (random.next() < writeShare) this.#calls.push(this.#write())
    else if (random.next() < 0.05) this.#takeSnapshot()
    else if (random.next() < 0.003) this.cache.reset(true)
    else this.#read()
  }

  #later<Result> (read: () => Result): Promise<Result> {
    const { promise, resolve, reject } = Promise.withResolvers<Result>()
    const fails = this.#random.next() < 0.03
    this.#calls.push((function * () {
      const result = read()
      yield
      if (fails) reject(new Error('planned'))
      else resolve(result)
    })())
    return promise
  }

  * #write (): Generator<void> {
    const random = this.#random
    const write = this.cache.beginWrite()
    const operations = Array.from({ length: random.integer(1, 3) }, () => [random.pick(KEYS), this.#value()] as const)
    for (const [key, value] of operations) {
      write.add(Buffer.from(key), value)
      yield
    }
    // A failed write may have reached the store.
    const fails = random.next() < 0.1
    if (!fails || random.next() < 0.5) {
      const state = new Map(this.#state)
      for (const [key, value] of operations) {
        if (value === null) state.delete(key)
        else state.set(key, value)
      }
      this.#states.push(state)
    }
    yield
    write.end(!fails)
  }

  #value (): Buffer | null {
    if (this.#random.next() < 0.25) return null
    // Like an index entry, this value points to another key.
    if (this.#random.next() < 0.4) return Buffer.from(this.#random.pick(KEYS))
    const usual = this.#random.pick(['', '’é'])
    const end = this.#random.next() < 0.9 ? usual : this.#random.pick([[0xff, 0xc3], '\ufffd', ' '.repeat(17_000)])
    return Buffer.concat([Buffer.from(`\ufeff${this.#serial++}`), Buffer.from(end as string)])
  }

  #takeSnapshot (): void {
    const snapshot = { state: this.#state }
    this.cache.onSnapshot(snapshot)
    if (this.#snapshots.push(snapshot) > 3) this.#snapshots.shift()
  }

  #read (): void {
    const random = this.#random
    const options: Options = { valueEncoding: random.pick(['utf8', 'buffer']) }
    if (this.#snapshots.length > 0 && random.next() < 0.3) options.snapshot = random.pick(this.#snapshots)
    const keys = Array.from({ length: random.integer(1, 3) }, () => random.pick(KEYS))
    const given = keys.map(key => random.next() < 0.3 ? Buffer.from(key) : key)
    const [state, first] = [options.snapshot?.state ?? this.#state, this.#states.length - 1]
    const check = (what: string, read: Promise<unknown>, allowed: () => unknown[]): void => {
      read.then(result => {
        if (allowed().some(each => isDeepStrictEqual(each, result))) return
        this.faults.push(`${what} gives ${String(result).slice(0, 80)}`)
      }, (error: Error) => { if (error.message !== 'planned') this.faults.push(error.stack!) })
    }
    const kind = random.pick(['get', 'getMany', 'range', 'rows'])
    if (kind === 'get') {
      const states = () => options.snapshot ? [state] : this.#states.slice(first)
      check(`get of ${keys[0]}`, this.#points._get(given[0]!, options), () => states().map(each => valueIn(each, keys[0]!, options)))
    } else if (kind === 'getMany') {
      check(`getMany of ${keys}`, this.#points._getMany(given, options), () => [keys.map(key => valueIn(state, key, options))])
    } else if (kind === 'rows') {
      const query = { ...random.pick(this.#queries), first: random.pick(['c', 'c', 'cé']), prefix: random.pick(['', '', 'c']) }
      const entries = rangeIn(this.#states[first]!, query)
      const rowKeys = [query.first, ...entries.map(([, key]) => query.prefix + key)]
      const read = this.cache.readRows(query).then(result => {
        const { memo, ...rows } = result!
        if (!isDeepStrictEqual(this.#memos.getOrInsert(memo, rows), rows)) this.faults.push('different rows share a memo')
        return rows
      })
      check(`the rows from ${query.gte}`, read, () => this.#states.slice(first).map(each => (
        { entries, values: rowKeys.map(key => valueIn(each, key, { valueEncoding: 'utf8' })) }
      )))
    } else {
      const usual = random.pick(this.#queries)
      const query = random.next() < 0.9 ? usual : { ...usual, ...random.pick([{ limit: 2 }, { reverse: true }, { lt: 'd' }]) }
      check(`the range from ${query.gte}`, this.cache.readRange(query), () => [rangeIn(this.#states[first]!, query)])
    }
  }
}

test('read cache: whatever the order of reads and writes, it shows what the store does', { timeout }, async t => {
  let hits = 0
  for (const seed of searchSeeds(90, 3)) {
    const random = new Random(seed)
    const pool = new CachePool(random.pick([1500, 5000, 100_000, 100_000]))
    const models = Array.from({ length: random.pick([1, 1, 2]) }, () => new Model(random, pool))
    const writeShare = random.pick([0.03, 0.1, 0.3])
    const bytes = (): number => models.reduce((sum, { cache }) => sum + cache.stats!.bytes, 0)
    let most = 0
    for (let step = 0; step < STEPS; step++) {
      random.pick(models).step(writeShare)
      for (let i = 0; i < 4; i++) await null
      most = Math.max(most, bytes())
    }
    t.deepEqual(models.flatMap(({ faults }) => faults).slice(0, 3), [], `seed ${seed}: each read is right`)
    for (const { cache } of models) {
      hits += cache.stats!.hits
      cache.reset(true)
    }
    t.ok(most <= pool.bytesMax && bytes() === 0, `seed ${seed}: the caches stay within their pool, and free all of it`)
  }
  if (hasDefaultSeeds) t.ok(hits > 1000, `${hits} reads were hits`)
})
