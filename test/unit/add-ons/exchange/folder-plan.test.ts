/** The decisions about a folder, on deltas that are only vectors and sizes. */
import test from 'tape'
import type { Delta } from '../../../../lib/add-ons/exchange/folder/plan.ts'
import { allowanceFor, DELTAS_MAX, importsFor, nextCompaction, reachOf, replaces } from '../../../../lib/add-ons/exchange/folder/plan.ts'
import type { Vector } from '../../../../lib/add-ons/exchange/model/vector.ts'
import { countBeyond, covers, EMPTY, intersection, union } from '../../../../lib/add-ons/exchange/model/vector.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { hasDefaultSeeds, seedsOr } from '../../../support/seeds.ts'
import { scaled } from '../../../support/tier.ts'

const timeout = 60_000

/** A site whose rounds can be interleaved with those of others, file by file. */
class Site {
  vector: Vector = EMPTY
  written = 0
  compactions = 0
  readonly #name: string
  readonly #folder: Set<Delta>
  readonly #bytesOf: (dots: number) => number
  readonly #imports: boolean
  readonly #random: Random

  constructor (name: string, folder: Set<Delta>, bytesOf: (dots: number) => number, imports = true) {
    this.#name = name
    this.#folder = folder
    this.#bytesOf = bytesOf
    this.#imports = imports
    this.#random = new Random(name.charCodeAt(0))
  }

  write (dots: number): void {
    this.vector = union(this.vector, new Map([[this.#name, (this.vector.get(this.#name) ?? 0) + dots]]))
  }

  * round (listed: readonly Delta[] = [...this.#folder]): Generator<void> {
    while (this.#imports) {
      const [next] = importsFor(this.vector, listed)
      if (next === undefined) break
      this.vector = union(this.vector, next.vector)
    }
    const { vector } = this
    const reach = reachOf(listed)
    if (covers(reach, vector)) return
    yield
    const news = this.#add(reach)
    listed = [...listed, news]
    const situation = { vector: news.vector, bytes: this.#bytesOf(countBeyond(vector, EMPTY)), deltas: listed }
    const since = nextCompaction(situation, allowanceFor(news.bytes, 1 - this.#random.next()))
    if (since === null) return
    yield
    const delta = this.#add(since)
    const replaced = listed.filter(old => replaces(delta, old))
    if (replaced.length > 1) this.compactions++
    for (const old of replaced) {
      yield
      this.#folder.delete(old)
    }
  }

  wholeRound (): void { Array.from(this.round()) }

  #add (since: Vector): Delta {
    const { vector } = this
    const delta = { since: intersection(since, vector), vector, bytes: this.#bytesOf(countBeyond(vector, since)) }
    this.#folder.add(delta)
    this.written += delta.bytes
    return delta
  }
}

function vectorOf (counters: Record<string, number>): Vector {
  return new Map(Object.entries(counters))
}

/** By the definition: an empty site applies whatever it can, until nothing changes. */
function slowReach (deltas: Iterable<Delta>): Vector {
  for (let [reach, before] = [EMPTY, null as Vector | null]; ;) {
    if (reach === before) return reach
    before = reach
    for (const { since, vector } of deltas) if (covers(reach, since)) reach = union(reach, vector)
  }
}

test('the vector of a folder is what an empty site reaches', { timeout }, async (t) => {
  const random = new Random(15)
  const some = (): Vector => new Map(['a', 'b', 'c'].filter(() => random.chance(0.4)).map(writer => [writer, 1 + random.below(4)]))
  let [wrong, gaps] = [0, 0]
  for (let i = 0; i < scaled(3000); i++) {
    const deltas = Array.from({ length: random.below(9) }, some).map(since => ({ since, vector: union(since, some()), bytes: 1 }))
    const [reach, expected] = [reachOf(deltas), slowReach(deltas)]
    if (!covers(reach, expected) || !covers(expected, reach)) wrong++
    if (deltas.some(({ vector }) => !covers(reach, vector))) gaps++
  }
  t.equal(wrong, 0)
  t.ok(gaps > scaled(500), `${gaps} folders with a gap`)
})

test('sites that compact at once, crash, and see old listings lose nothing', { timeout }, async (t) => {
  let [compactions, overlaps] = [0, 0]
  for (const seed of seedsOr(1, scaled(8))) {
    const random = new Random(seed)
    const folder = new Set<Delta>()
    // With few large keys, the deltas soon outweigh the state.
    const bytesOf = seed % 2 === 0 ? (dots: number) => 100 * dots : (dots: number) => 100_000 * Math.min(dots, 8)
    const sites = ['a', 'b', 'c', 'd'].map(name => new Site(name, folder, bytesOf, name !== 'd'))
    const rounds = new Map<Site, Generator<void>>()
    let [reach, old] = [EMPTY, [] as Delta[]]
    for (let step = 0; step < 900; step++) {
      const site = random.pick(sites)
      site.write(random.chance(0.02) ? 1000 : 1)
      if (random.chance(0.1)) old = [...folder]
      // A listing may have files that are deleted, and lack new ones.
      const listed = random.chance(0.2) ? [...new Set([...old, ...[...folder].filter(() => random.chance(0.99))])] : [...folder]
      const round = rounds.get(site) ?? site.round(listed)
      rounds.set(site, round)
      const size = folder.size
      for (let turns = random.pick([1, 2, 3, 100]); turns > 0 && rounds.has(site); turns--) {
        if (round.next().done === true || random.chance(0.003)) rounds.delete(site)
      }
      if (folder.size >= size) continue
      if (rounds.size > 1) overlaps++
      const now = slowReach(folder)
      if (!covers(now, reach)) return t.fail(`seed ${seed}, step ${step}: the folder has lost writes`)
      reach = now
    }
    // Files are lost, too: then the sites send again.
    for (const delta of folder) if (random.chance(0.1)) folder.delete(delta)
    for (let i = 0; i < 3; i++) for (const site of sites) site.wholeRound()
    const all = sites.reduce((vector, site) => union(vector, site.vector), EMPTY)
    const written = sites.map(site => site.written)
    for (const site of sites) site.wholeRound()
    t.ok(covers(slowReach(folder), all) && sites.slice(0, 3).every(site => covers(site.vector, all)), `seed ${seed}: all have all`)
    t.deepEqual(sites.map(site => site.written), written, 'and write no more')
    t.ok(folder.size <= 3 * DELTAS_MAX, `${folder.size} files`)
    compactions += sites.reduce((sum, site) => sum + site.compactions, 0)
  }
  if (hasDefaultSeeds) t.ok(compactions > scaled(10) && overlaps > scaled(10), `${compactions} compactions, ${overlaps} deletions beside another round`)
})

test('a delta replaces no file that it depends on, nor one that has more', { timeout }, async (t) => {
  const [a, b] = [{ since: EMPTY, vector: vectorOf({ a: 1 }) }, { since: EMPTY, vector: vectorOf({ b: 1 }) }]
  const both = vectorOf({ a: 1, b: 1 })
  // If two sites each kept one and deleted the other, an empty site could apply nothing.
  t.notOk(replaces({ since: a.vector, vector: both }, b))
  t.notOk(replaces(a, b))
  t.ok([a, b].every(old => replaces({ since: EMPTY, vector: both }, old)))
})

test('compaction writes each byte a few times, and leaves a large delta alone', { timeout }, async (t) => {
  const folder = new Set<Delta>()
  const site = new Site('a', folder, dots => 100 * dots)
  const count = scaled(5000)
  let most = 0
  for (let i = 0; i < count; i++) {
    site.write(i === 30 ? 1e9 : 1)
    site.wholeRound()
    most = Math.max(most, folder.size)
  }
  const times = (site.written - 100 * 1e9) / (100 * count)
  t.ok(times > 1.2 && times < 4, `${times.toFixed(1)} times`)
  t.ok(most >= DELTAS_MAX && most < 4 * DELTAS_MAX, `at most ${most} files`)
})

test('compactions cost a few times the new data, even if no site ever sees those of another', { timeout }, async (t) => {
  const random = new Random(1)
  const deltas = Array.from({ length: DELTAS_MAX }, (_, i) => ({ since: vectorOf({ a: i }), vector: vectorOf({ a: i + 1 }), bytes: 100 }))
  const situation = { vector: vectorOf({ a: DELTAS_MAX }), bytes: 100 * DELTAS_MAX, deltas }
  let cost = 0
  for (let site = 0; site < 1000; site++) {
    const since = nextCompaction(situation, allowanceFor(100, 1 - random.next()))
    if (since !== null) cost += 100 * countBeyond(situation.vector, since)
  }
  t.ok(cost > 2 * 100 * 1000 && cost < 7 * 100 * 1000, `${cost / (100 * 1000)} times`)
})

test('deltas that outweigh the state are replaced by one', { timeout }, async (t) => {
  const folder = new Set<Delta>()
  const site = new Site('a', folder, () => 2 ** 20)
  const sizes = Array.from({ length: 14 }, () => {
    site.write(1)
    site.wholeRound()
    return folder.size
  })
  t.deepEqual(sizes, [1, 2, 3, 4, 5, 1, 2, 3, 4, 5, 1, 2, 3, 4])
})

test('with 10,000 writers, fewer headers are kept', { timeout }, async (t) => {
  const vector = new Map(Array.from({ length: 10_000 }, (_, i) => [String(i), 1]))
  const since = (count: number): Vector | null => {
    const deltas = Array.from({ length: count }, () => ({ since: EMPTY, vector, bytes: 1 }))
    return nextCompaction({ vector, bytes: 1e9, deltas }, Infinity)
  }
  t.deepEqual([since(49), since(50)?.size], [null, 0])
})

test('a site that lacks one write reads the small delta, not the large one', { timeout }, async (t) => {
  const large = { since: EMPTY, vector: vectorOf({ a: 1001 }), bytes: 100_000 }
  const small = { since: vectorOf({ a: 1000 }), vector: large.vector, bytes: 200 }
  t.deepEqual(importsFor(small.since, [large, small]), [small, large])
  t.deepEqual(importsFor(EMPTY, [small, large]), [large])
  t.deepEqual(importsFor(large.vector, [small, large]), [])
})
