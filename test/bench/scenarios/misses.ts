import type { CacheSizes } from '../checkout/data.ts'
import { readersOf, reviewData } from '../checkout/data.ts'
import { measureRates, webColumns } from '../checkout/rates.ts'
import { missRows } from '../checkout/rows.ts'
import type { System } from '../checkout/systems.ts'
import { isOurs, withWebServers } from '../checkout/systems.ts'
import { pgPackage } from '../peer-packages.ts'
import type { Row, Scenario } from '../scenario.ts'

const MIB = 2 ** 20
/** The least size of a system's data, divided by that of its caches. */
const excessMin = 4
/** How much more PostgreSQL's data may exceed its buffers than ours exceed our caches. */
const tolerance = 1.05

/** Ours are divided four to one, like the defaults in a container of 1 GiB. `sizeRows()` checks all three against the data. */
const caches: CacheSizes = { readCache: 12 * MIB, blockCache: 3 * MIB, sharedBuffers: 10 * MIB }

export const misses: Scenario = {
  name: 'misses',
  title: 'Pages of data that exceed the caches',
  about: 'The page of the scenario embedded, with 160,000 reviews of 8,000 products, whose popularity is uniform or Zipfian. ' +
    `Each system's caches hold at most a quarter of its data: our read cache and LevelDB's block cache, and the buffers of PostgreSQL (${pgPackage}, ` +
    'pipelined prepared statements, the faster of two pool sizes). Our data are the keys and values, and its data the tables and indexes. ' +
    'The operating system caches the files of both. With writes, one page in 20 first inserts a review. ' +
    'Each page is verified, and so are the reviews on each member.',
  parts: missRows.map(({ part }) => part),
  columns: [
    ...webColumns.filter(({ key }) => !key.startsWith('postgres')),
    { key: 'dataMebibytes', title: 'data MiB', digits: 1 },
    { key: 'excess', title: 'data / caches', digits: 2 }
  ],
  measure: bench => withWebServers(bench, { ...reviewData(['many_reviews']), caches }, async systems => {
    const sizes = await sizeRows(systems)
    // A memtable would be one more cache.
    for (const member of systems.filter(isOurs).flatMap(readersOf)) await member.call('flushMemtable')
    const rows = await measureRates(bench, missRows.filter(({ part }) => bench.parts.includes(part)), systems)
    bench.note('verifying')
    return [...rows, ...sizes]
  })
}

/** Throws if a change of either system's format has made the sizes of the caches unfair. This tree is the first system. */
async function sizeRows (systems: readonly System[]): Promise<Row[]> {
  const rows: Row[] = []
  for (const system of systems.filter(({ commit }) => commit === undefined)) {
    const bytes = await system.clients[0]!.call('dataBytes')
    const excess = bytes / (isOurs(system) ? caches.readCache + caches.blockCache : caches.sharedBuffers)
    rows.push({ name: `the data of ${isOurs(system) ? 'a member' : 'PostgreSQL'}`, values: { dataMebibytes: bytes / MIB, excess } })
  }
  const [ours, theirs = ours] = rows.map(({ values }) => values.excess) as [number, number?]
  if (ours < excessMin || theirs > tolerance * ours) throw new Error(`the caches do not fit the data: ${JSON.stringify(rows)}`)
  return rows
}
