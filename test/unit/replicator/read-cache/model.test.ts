/** The read cache in front of a model store, whose reads and writes take their steps in a seeded order. */
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import type { PointApi } from '../../../../lib/database/point-reads.ts'
import type { ByteLimit, EntryTest, RangeQuery } from '../../../../lib/database/store-cache.ts'
import { hashOfId } from '../../../../lib/replicator/read-cache/keys.ts'
import { CachePool } from '../../../../lib/replicator/read-cache/pool.ts'
import { NodeReadCache } from '../../../../lib/replicator/read-cache/read-cache.ts'
import { Random } from '../../../support/check/random.ts'
import { hasDefaultSeeds } from '../../../support/seeds.ts'
import { searchSeeds } from '../../../support/tier.ts'
import type { ModelEntry } from './model-iterator.ts'
import { ModelIterator } from './model-iterator.ts'

const timeout = 120_000
const STEPS = 2500
/** More than the cache remembers. */
const FILLERS = Array.from({ length: 2100 }, (_, i) => Buffer.from(`~${i}`))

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
const KEYS = ['a1', 'a2', 'a2\0', 'a3', 'a4', ...TWINS, 'c', 'ca1', 'ca3', 'cé', 'c\uff00', 'c😀']
/** A span cannot hold these: one is too long, and the other reads like bytes that are not UTF-8. */
const ODD_KEYS = ['a3'.padEnd(1100, '.'), 'c\ufffd']
const BOUNDS = ['', 'a', 'a15', 'a5', 'b', 'cb', 'd', 'e', 'f', ...KEYS]
const WHOLE = { gte: '', lt: 'd' }

type State = ReadonlyMap<string, Buffer>
type Options = { valueEncoding: 'utf8' | 'buffer', snapshot?: { state: State } }
type Bounds = { gte: string | Uint8Array, lt: string | Uint8Array }

const compare = (a: string | Uint8Array, b: string | Uint8Array): number => Buffer.compare(Buffer.from(a), Buffer.from(b))

function valueIn (state: State, key: string | Buffer, { valueEncoding }: Options) {
  const value = state.get(String(key))
  return value && (valueEncoding === 'utf8' ? value.toString() : Buffer.from(value))
}

function rangeIn (state: State, { gte, lt }: Bounds, reverse = false): Array<[string, string]> {
  const keys = [...state.keys()].filter(key => compare(key, gte) >= 0 && compare(key, lt) < 0).sort(compare)
  return (reverse ? keys.reverse() : keys).map(key => [key, String(state.get(key))])
}

const inputsOf = (...texts: Array<string | undefined>): string => JSON.stringify(texts.map(text => text?.slice(0, 20)))

/** Keeps only the first two entries, whether or not it has read more. */
const TWO_ENTRIES: ByteLimit = {
  bytesMax: 100,
  async read (iterator) {
    const entries = await iterator.nextv(4)
    if (entries.length > 2) return { entries: entries.slice(0, 2), isCut: true }
    return { entries, isCut: entries.length > 0 && (await iterator.nextv(1)).length > 0 }
  }
}

/** Stops after one step, when LevelDB may not have checked the entries yet. */
const ONE_STEP: ByteLimit = { bytesMax: 100, read: async iterator => ({ entries: await iterator.nextv(2), isCut: true }) }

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
  /** Whether most values are so large that a write splits a span. */
  readonly #hasLargeValues: boolean
  /** The inputs of each test that has passed. */
  readonly #passed = new Set<string>()
  /** Whether the next iterator skips a table. */
  #skips = false
  #serial = 0

  constructor (random: Random, pool: CachePool) {
    this.#random = random
    this.#hasLargeValues = pool.bytesMax > 200_000
    const getMany = (keys: string[], options: Options): unknown => this.#points._getMany(keys, options)
    this.cache = new NodeReadCache({ status: 'open', getMany } as never, pool, { now: () => 0, nextTurn () {} })
    const iterate = this.#iterate.bind(this)
    const host = { gate: { passes: true }, store: { iterate }, unapplied: { overlayOf: () => null }, hasPlainReads: () => true }
    // As in LevelDB, only a read of one key may see a later state than that of its call.
    this.#points = this.cache.attach(host as never, {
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
    if (this.#calls.length > 0 && random.next() < 0.75) {
      const at = random.integer(0, this.#calls.length - 1)
      if (this.#calls[at]!.next().done) this.#calls.splice(at, 1)
    } else if (random.next() < writeShare) this.#calls.push(this.#write())
    else if (random.next() < 0.05) this.#takeSnapshot()
    else if (random.next() < 0.01) this.#replaceFiles()
    else this.#read()
  }

  #iterate (bounds: Bounds, options: RangeQuery & Pick<Options, 'snapshot'> & { keyEncoding?: string }, hasValues: boolean): ModelIterator {
    const random = this.#random
    const entries = rangeIn(options.snapshot?.state ?? this.#state, bounds, options.reverse).map(([key, value]): ModelEntry =>
      [options.keyEncoding === 'utf8' ? key : Buffer.from(key), hasValues ? value : undefined])
    const hasSkipped = this.#skips || (options.keyEncoding === undefined && random.next() < 0.1)
    if (hasSkipped) entries.shift()
    return new ModelIterator({ entries, limit: options.limit, hasSkipped, random, later: step => this.#later(step) })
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
    const operation = () => random.next() < 0.03
      ? [random.pick(ODD_KEYS), random.next() < 0.3 ? Buffer.from('odd') : null] as const
      : [random.pick(KEYS), this.#value()] as const
    const operations = Array.from({ length: random.integer(1, this.#hasLargeValues ? 8 : 3) }, operation)
    for (const [key, value] of operations) {
      write.add(Buffer.from(key), value)
      yield
    }
    if (random.next() < 0.05) for (const key of FILLERS) write.add(key, null)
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
    if (this.#hasLargeValues && this.#random.next() < 0.9) return Buffer.from(`${this.#serial++}é`.padEnd(16_000))
    if (this.#random.next() < 0.25) return null
    // Like an index entry, this value points to another key.
    if (this.#random.next() < 0.4) return Buffer.from(this.#random.pick(KEYS))
    const usual = this.#random.pick(['', '’é'])
    const end = this.#random.next() < 0.9 ? usual : this.#random.pick([[0xff, 0xc3], '\ufffd', ' '.repeat(17_000)])
    return Buffer.concat([Buffer.from(`\ufeff${this.#serial++}`), Buffer.from(end as string)])
  }

  /** The store changes without a write, as when a snapshot transfer replaces its files. */
  #replaceFiles (): void {
    this.#states.push(new Map([...this.#state].filter(() => this.#random.next() < 0.7)))
    this.cache.reset(true)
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
    const kind = random.pick(['get', 'getMany', 'range', 'rows', 'rows', 'count'] as const)
    if (kind === 'get') {
      const states = () => options.snapshot ? [state] : this.#states.slice(first)
      const allowed = () => states().map(each => valueIn(each, keys[0]!, options))
      this.#check(`get of ${keys[0]}`, this.#points._get(given[0]!, options), allowed)
    } else if (kind === 'getMany') {
      this.#check(`getMany of ${keys}`, this.#points._getMany(given, options), () => [keys.map(key => valueIn(state, key, options))])
    } else {
      this.#skips = random.next() < 0.05
      if (kind === 'count') this.#count(this.#query())
      else this.#readRange(this.#query(), kind === 'rows', kind === 'range' ? options.snapshot : undefined)
      this.#skips = false
    }
  }

  #query (): RangeQuery {
    const random = this.#random
    const [gte, lt] = random.sample(BOUNDS, 2).sort(compare) as [string, string]
    return { ...random.next() < 0.1 ? WHOLE : { gte, lt }, reverse: random.next() < 0.5, limit: random.pick([1, 2, 3, 5, 100]) }
  }

  #count (query: RangeQuery): void {
    const except = this.#random.pick(['a2', 'ca', 'cé', '!'])
    const keys = rangeIn(this.#state, query).map(([key]) => key)
    const count = Math.min(query.limit, keys.filter(key => !key.startsWith(except)).length)
    const mayDecline = keys.slice(0, query.limit).some(key => key.startsWith(except))
    const allowed = () => mayDecline ? [count, undefined] : [count]
    this.#check(`the count of ${JSON.stringify(query)}`, this.cache.ranges.count({ ...query, except }), allowed)
  }

  #readRange (range: RangeQuery, hasRows: boolean, snapshot: Options['snapshot']): void {
    const random = this.#random
    const [state, start] = [snapshot?.state ?? this.#state, this.#states.length - 1]
    const first = random.pick(['c', 'c', 'c', 'cé'])
    const prefix = random.pick(['', '', '', 'c', 'a'])
    const name = hasRows ? first : 'no rows'
    const firstValue = hasRows ? valueIn(state, first, { valueEncoding: 'utf8' }) as string : undefined
    const passes: EntryTest['passes'] = (...texts) => {
      const inputs = inputsOf(name, firstValue, ...texts)
      // About one entry in eight fails.
      if (hashOfId(inputs) % 8 !== 0) this.#passed.add(inputs)
      return this.#passed.has(inputs)
    }
    const byteLimit = random.next() < 0.3 ? random.pick([TWO_ENTRIES, ONE_STEP]) : undefined
    const query = { ...range, first, prefix, byteLimit, test: random.next() < 0.8 ? { name, passes } : undefined }
    const all = rangeIn(state, range, range.reverse).slice(0, range.limit)
    const read = hasRows ? this.cache.ranges.readRows(query) : this.cache.ranges.read({ ...query, snapshot })
    this.#check(`the range ${JSON.stringify(query)}`, read.then(result => {
      if (result === undefined) return snapshot === undefined ? 'nothing' : 'right'
      const { entries, isCut, hasPassed, values } = result as Awaited<ReturnType<NodeReadCache['ranges']['readRows']>> & {}
      if (!isDeepStrictEqual(entries, isCut ? all.slice(0, entries.length) : all)) return entries
      const areTested = entries.every(([key, value], i) => this.#passed.has(inputsOf(name, values?.[0], key, value, values?.[i + 1])))
      if (hasPassed && !areTested) return 'a pass of entries that have not passed'
      if (values === undefined) return hasRows && byteLimit === undefined ? 'no rows' : 'right'
      const rowKeys = [first, ...entries.map(([, key]) => prefix + key)]
      const rowsIn = (each: State) => rowKeys.map(key => valueIn(each, key, { valueEncoding: 'utf8' }))
      return this.#states.slice(start).some(each => isDeepStrictEqual(rowsIn(each), values)) ? 'right' : values
    }), () => ['right'])
  }

  /** A read that has skipped a table may be wrong, as that of a plain iterator would be. Later reads must be right. */
  #check (what: string, read: Promise<unknown>, allowed: () => unknown[]): void {
    const hasSkipped = this.#skips
    read.then(result => {
      if (hasSkipped || allowed().some(each => isDeepStrictEqual(each, result))) return
      this.faults.push(`${what} gives ${String(result).slice(0, 80)}`)
    }, (error: Error) => { if (error.message !== 'planned') this.faults.push(error.stack!) })
  }
}

test('read cache: whatever the order of reads and writes, it shows what the store does', { timeout }, async t => {
  let hits = 0
  for (const seed of searchSeeds(90, 3)) {
    const random = new Random(seed)
    const pool = new CachePool(random.pick([1500, 5000, 12_000, 100_000, 100_000, 300_000, 4_000_000]))
    const models = Array.from({ length: random.pick([1, 1, 2]) }, () => new Model(random, pool))
    const writeShare = random.pick([0.03, 0.1, 0.3])
    const bytes = (): number => models.reduce((sum, { cache }) => sum + cache.stats!.bytes, 0)
    let most = 0
    for (let step = 0; step < STEPS; step++) {
      random.pick(models).step(writeShare)
      for (let i = 0; i < 12; i++) await null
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
