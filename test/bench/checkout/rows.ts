/** The rows of the scenarios `checkout`, `embedded`, `lists` and `misses`, and their targets. */
import type { ListKind } from '../processes/shop-lists.ts'
import type { ShopLoad } from '../processes/shop-load.ts'
import type { Style } from '../processes/shop.ts'

export const styles: readonly Style[] = ['sequential', 'concurrent']

interface Load {
  title: string
  callers: number
  isHot: boolean
}

export interface RateRow extends Load {
  /** Its name for `--parts`. */
  part: string
  request: ShopLoad['request']
  /** The request that warms up the row's code, if it is not the row's own. */
  warmUp?: ShopLoad['request']
  /** Whether all calls of a request are concurrent, and PostgreSQL's statements pipelined. Otherwise both styles are measured. */
  isPipelinedOnly?: boolean
  /** Whether PostgreSQL's catalog is vacuumed before each round, so that a count reads only the index. */
  isVacuumed?: boolean
  /** The application processes among which the callers are divided. */
  processes: number
  isHttp: boolean
  /** PostgreSQL runs with each of these numbers of connections, and the faster counts. */
  poolSizes: readonly number[]
  /** Each system first answers this many requests of the row, so that its caches fill or its data grow. */
  requestsBefore?: number
  /** The least share of the rate of pipelined PostgreSQL, with concurrent calls. */
  pipelinedAtLeast?: number
  /** The least share of the rate that PostgreSQL has with one statement after the other. */
  atLeast?: Record<Style, number>
}

export function stylesOf ({ isPipelinedOnly = false }: RateRow): readonly Style[] {
  return isPipelinedOnly ? ['concurrent'] : styles
}

/** The lone caller comes last: by then V8 has optimised what it runs. */
const loads = [
  { name: '32', title: '32 callers', callers: 32, isHot: false, poolSizes: [8, 32], atLeast: { sequential: 1, concurrent: 1.1 } },
  { name: 'hot', title: '32 callers, one product', callers: 32, isHot: true, poolSizes: [4, 32], atLeast: { sequential: 2, concurrent: 2 } },
  { name: '1', title: 'one caller', callers: 1, isHot: false, poolSizes: [1], atLeast: { sequential: 0.6, concurrent: 0.75 } }
]

export const rateRows: readonly RateRow[] = loads.flatMap(({ name, title, atLeast, ...load }) => [
  { ...load, part: `direct-${name}`, title, processes: 1, isHttp: false, atLeast },
  { ...load, part: `http-${name}`, title: `${title}, HTTP`, processes: 1, isHttp: true },
  { ...load, part: `four-${name}`, title: `${title}, four processes`, processes: 4, isHttp: false }
]).filter(({ callers, processes }) => callers >= processes).map(row => ({ ...row, request: 'checkout' }))

/** In the scenario `embedded`, each system has this many HTTP servers. */
export const webServers = 3

const embeddedRequests = [['page', 'page'], ['keyed', 'page by key'], ['checkout', 'checkout']] as const

const manyCallers = { name: '33', title: '33 callers', callers: 33, poolSizes: [12, 33] }
const oneCaller = { name: '1', title: 'one caller', callers: 1, poolSizes: [webServers] }

function embeddedRow (part: string, request: RateRow['request'], { name, title, ...load } = manyCallers): RateRow {
  return { ...load, request, part: `${part}-${name}`, title: `${request}, ${title}`, processes: webServers, isHot: false, isHttp: true }
}

export const manyProductsRow: RateRow = { ...embeddedRow('many', 'page of many products'), requestsBefore: 60_000, pipelinedAtLeast: 1 }

/** The row that grows the data comes last. */
export const embeddedRows: readonly RateRow[] = [
  { ...embeddedRow('page', 'page'), pipelinedAtLeast: 1.3 },
  { ...embeddedRow('read', 'page without writes'), pipelinedAtLeast: 2 },
  embeddedRow('keyed', 'page by key'),
  manyProductsRow,
  embeddedRow('checkout', 'checkout'),
  ...embeddedRequests.map(([part, request]) => embeddedRow(part, request, oneCaller)),
  { ...embeddedRow('grown', 'checkout'), title: 'checkout after 70,000, 33 callers', requestsBefore: 70_000, pipelinedAtLeast: 1 }
]

const listTargets: ReadonlyArray<[part: string, kind: ListKind, pipelinedAtLeast: number]> = [
  ['first', 'a first page', 2],
  ['cursor', 'one of six pages', 2],
  ['bound', 'from a random price', 2],
  ['order', 'cheapest or dearest first', 2],
  ['filter', 'with a filter', 2.5],
  ['count', 'a count', 2.5]
]

function pipelinedRow (part: string, request: RateRow['request'], warmUp: RateRow['request']): RateRow {
  return { ...embeddedRow(part, request), part, title: request, warmUp, isPipelinedOnly: true }
}

/** The last row changes prices while the cache is full of lists. */
export const listRows: readonly RateRow[] = [
  ...listTargets.map(([part, kind, pipelinedAtLeast]) => ({ ...pipelinedRow(`list-${part}`, kind, 'any list'), pipelinedAtLeast })),
  ...listTargets.map(([part, kind]) => ({ ...pipelinedRow(`written-${part}`, `${kind}, with writes`, 'any list'), pipelinedAtLeast: 1.3 })),
  pipelinedRow('price', 'a change of a price', 'any list')
].map(row => ({ ...row, isVacuumed: true }))

/** Each row first fills the caches with its own reads. */
export const missRows: readonly RateRow[] = (['uniform', 'Zipfian'] as const).flatMap(popularity => [
  pipelinedRow(`${popularity.toLowerCase()}-read`, `${popularity} pages`, 'uniform pages, with writes'),
  pipelinedRow(`${popularity.toLowerCase()}-written`, `${popularity} pages, with writes`, 'uniform pages, with writes')
]).map(row => ({ ...row, requestsBefore: 6000 }))

/** `atMost` bounds the rate on plain tables without a schema, divided by that on strict ones. */
export const strictRow = { title: '32 callers, strict tables', callers: 32, isHot: false, atMost: 1.1 }

export const tripRows: ReadonlyArray<Load & { atMost: Partial<Record<Style, number>> }> = [
  { title: 'round trips of one checkout', callers: 1, isHot: false, atMost: { concurrent: 3 } },
  { title: 'round trips of 16 on one product', callers: 16, isHot: true, atMost: { sequential: 30, concurrent: 20 } }
]

/** `commit` is left out for this tree. */
export function checkoutRowName (title: string, style: Style, commit?: string): string {
  return `${title}, ${style === 'sequential' ? 'sequential' : 'Promise.all()'}${commit === undefined ? '' : ` at ${commit}`}`
}
