/** The rules of an exchange without storage or time: rows, vectors and deltas in memory, in random order. */
import test from 'tape'
import type { Item } from '../../lib/add-ons/exchange/model/delta.ts'
import type { Author, Row } from '../../lib/add-ons/exchange/model/row.ts'
import { afterCollection, afterRemoteRow, afterRenewal, afterShow, afterWrite, isDeletable, isLive, NO_ROW, fingerprintOf, writeOf } from '../../lib/add-ons/exchange/model/row.ts'
import type { Dot, Vector } from '../../lib/add-ons/exchange/model/vector.ts'
import { covers, EMPTY, hasDot, intersection, union } from '../../lib/add-ons/exchange/model/vector.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { seedsOr } from '../support/seeds.ts'
import { scaled } from '../support/tier.ts'

const KEYS = ['a', 'b', 'c']
const nameOf = ({ writer, counter }: Dot) => `${writer}:${counter}`
const bytesOf = (text: string) => new TextEncoder().encode(text)
const textOf = (bytes: Uint8Array) => new TextDecoder().decode(bytes)

interface State { rows: Map<string, Row>, data: Map<string, string>, vector: Vector, horizon: Vector }
interface Delta { since: Vector, vector: Vector, horizon: Vector, items: Array<Omit<Item, 'key'> & { key: string }> }

const copyOf = (state: State): State => ({ ...state, rows: new Map(state.rows), data: new Map(state.data) })

function run (seed: number): string | null {
  const random = new Random(seed)
  const [merges, renews] = [random.chance(0.5), seed % 2 === 0]
  /** Every version that was ever made, and what it replaced. */
  const history = new Map<string, { dot: Dot, key: string, isPut: boolean, replaced: string[], overwrote: string[], isWrite: boolean }>()
  /** For each renewal of an ephemeral version, the write that it goes back to. */
  const origins = new Map<string, string>()
  const originOf = (name: string) => origins.get(name) ?? name
  let writers = 0
  const sites = Array.from({ length: 4 }, (_, i) => ({
    state: { rows: new Map(), data: new Map(), vector: EMPTY, horizon: EMPTY } as State,
    writer: `w${writers++}`,
    skew: random.below(3) * 1000,
    name: `s${i}`
  }))
  type Site = typeof sites[number]
  let clock = 1

  /** Makes a change of one row, and notes the versions that it makes. */
  const change = (site: Site, key: string, fn: (row: Row, author: Author) => Row, isWrite = false) => {
    const { state } = site
    const before = state.rows.get(key) ?? NO_ROW
    const made: Dot[] = []
    const newDot = () => {
      const dot = { writer: site.writer, counter: (state.vector.get(site.writer) ?? 0) + 1 }
      state.vector = new Map(state.vector).set(dot.writer, dot.counter)
      return made[made.push(dot) - 1]!
    }
    const row = fn(before, { site: site.name, now: ++clock, keepMs: 0, leaseMs: 1e9, newDot })
    const replaced = before.versions.map(nameOf).filter(name => !row.versions.map(nameOf).includes(name))
    const overwrote = isWrite ? before.versions.filter(v => !v.isOwn && replaced.includes(nameOf(v))).map(v => originOf(nameOf(v))) : []
    for (const dot of made) {
      history.set(nameOf(dot), { dot, key, isPut: row.versions.some(v => nameOf(v) === nameOf(dot) && isLive(v)), replaced, overwrote, isWrite })
    }
    state.rows.set(key, row)
  }
  const write = (site: Site, key: string, isPut: boolean, isAdopted = false) => change(site, key, (row, author) => {
    if (!isPut && !isDeletable(row)) return row
    const put = { value: bytesOf('?'), lasts: renews && random.chance(0.5) ? 'owned' as const : 0 }
    const next = afterWrite(row, isPut ? put : null, isAdopted ? 0 : clock + site.skew, author)
    const value = nameOf(next.versions.at(-1)!)
    if (isPut) site.state.data.set(key, value)
    else site.state.data.delete(key)
    return { ...next, shown: next.shown && { ...next.shown, print: fingerprintOf(bytesOf(value)) } }
  }, true)
  const renew = (site: Site, key: string) => change(site, key, (before, author) => {
    // A restored site has lost its owners.
    const version = before.versions.find(({ kind, writer }) => kind === 'ephemeral' && writer === site.writer)
    if (version === undefined) return before
    const { row, renewed } = afterRenewal(before, version, author)
    origins.set(nameOf(renewed), originOf(nameOf(version)))
    return row
  })
  const show = (site: Site, key: string) => change(site, key, (before, author) => {
    const { row, write } = afterShow(before, {
      of: version => bytesOf(originOf(nameOf(version))),
      merge: values => merges ? bytesOf(values.map(textOf).join('|')) : null
    }, author)
    if (write?.value != null) site.state.data.set(key, textOf(write.value))
    else if (write !== null) site.state.data.delete(key)
    return row
  })
  const collect = (site: Site, key: string) => change(site, key, (before, author) => {
    const { row, collected } = afterCollection(before, author)
    for (const { writer, counter } of collected) site.state.horizon = union(site.state.horizon, new Map([[writer, counter]]))
    return row
  })
  const deltaOf = ({ rows, vector, horizon }: State, known: Vector): Delta => {
    const since = intersection(vector, known)
    const items = [...rows].flatMap(([key, row]): Delta['items'] => {
      const news = row.versions.flatMap((version, index) => hasDot(since, version)
        ? []
        : [{ key, dots: row.versions, write: writeOf(row, index, bytesOf(originOf(nameOf(version))), 0, 1e9) }])
      return news.length > 0 || covers(since, horizon) ? news : [{ key, dots: row.versions, write: null }]
    })
    return { since, vector, horizon, items }
  }
  const apply = (site: Site, { since, vector, horizon, items }: Delta) => {
    const { state } = site
    if (!covers(state.vector, since) || covers(state.vector, vector)) return
    const unlisted = covers(since, horizon) ? [] : KEYS.filter(key => !items.some(item => item.key === key))
    for (const { key, dots, write: added } of [...items, ...unlisted.map(key => ({ key, dots: [], write: null }))]) {
      change(site, key, row => afterRemoteRow(row, dots, added, vector, state.vector, clock))
      // A large delta takes several steps, with local writes between.
      if (random.chance(0.8)) show(site, key)
      if (random.chance(0.05)) write(site, random.pick(KEYS), random.chance(0.6))
    }
    state.vector = union(state.vector, vector)
    state.horizon = union(state.horizon, horizon)
  }
  /** A site holds exactly the puts that its vector covers, and that no covered version has replaced. */
  const violationOf = ({ name, state }: Site): string | null => {
    const covered = [...history.values()].filter(({ dot }) => hasDot(state.vector, dot))
    const replaced = new Set(covered.flatMap(({ replaced }) => replaced))
    const expected = covered.filter(({ dot, isPut }) => isPut && !replaced.has(nameOf(dot))).map(({ dot }) => nameOf(dot))
    const held = [...state.rows.values()].flatMap(({ versions }) => versions.filter(isLive).map(nameOf))
    // Tombstones are kept for longer than a renewal travels, so a run has either collection or renewals.
    const overwritten = new Set(renews ? covered.flatMap(({ overwrote }) => overwrote) : [])
    const shown = [...state.rows.values()].flatMap(({ versions, isPending }) => isPending ? [] : versions)
    const revived = shown.find(version => isLive(version) && version.time > 0 && overwritten.has(originOf(nameOf(version))))
    if (revived !== undefined) return `${name} shows ${nameOf(revived)}, which renews an overwritten write`
    const revoked = covered.filter(({ isWrite, isPut }) => !isWrite && !isPut).flatMap(({ replaced }) => replaced)
    const lost = revoked.find(dot => history.get(dot)!.isPut && !adopted.has(originOf(dot)) && renews && !overwritten.has(originOf(dot)))
    if (lost !== undefined) return `${name} has revoked ${lost}, which nobody has overwritten`
    return expected.sort().join() === held.sort().join() ? null : `${name} holds ${held}, not ${expected}`
  }

  for (const site of sites) for (const key of KEYS) if (random.chance(0.3)) write(site, key, true, true)
  const adopted = new Set(history.keys())
  const [mail, backups]: [Delta[], State[]] = [[], []]
  for (let step = 0; step < 120; step++) {
    const [site, other, key, dice] = [random.pick(sites), random.pick(sites), random.pick(KEYS), random.next()]
    if (dice < 0.3) write(site, key, random.chance(0.6))
    else if (dice < 0.45) apply(site, deltaOf(other.state, site.state.vector))
    else if (dice < 0.55) mail.push(deltaOf(site.state, other.state.vector))
    else if (dice < 0.7 && mail.length > 0) apply(site, random.pick(mail))
    else if (dice < 0.85) (renews ? renew : collect)(site, key)
    else if (dice < 0.93) show(site, key)
    else if (dice < 0.97) backups.push(copyOf(site.state))
    else if (backups.length > 0) Object.assign(site, { state: copyOf(random.pick(backups)), name: `s${writers}`, writer: `w${writers++}` })
    const violation = violationOf(site)
    if (violation !== null) return `step ${step}: ${violation}`
  }

  for (let round = 0; round === 0 || !sites.every(a => sites.every(b => covers(a.state.vector, b.state.vector))); round++) {
    if (round === 100) return 'the sites never agree'
    for (const site of sites) for (const other of sites) apply(site, deltaOf(other.state, site.state.vector))
    for (const site of sites) for (const key of KEYS) show(site, key)
  }
  const data = new Set(sites.map(({ state }) => JSON.stringify([...state.data].sort())))
  return data.size > 1 ? `the sites differ: ${[...data]}` : sites.map(violationOf).find(Boolean) ?? null
}

test('a site holds exactly the puts that it has seen and that nothing it has seen replaced', { timeout: 300_000 }, async t => {
  const seeds = seedsOr(1, scaled(600))
  for (const seed of seeds) {
    const violation = run(seed)
    if (violation !== null) return t.fail(`seed ${seed}, ${violation}`)
  }
  t.pass(`${seeds.length} seeds`)
})
