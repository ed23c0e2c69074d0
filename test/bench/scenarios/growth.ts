import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Child } from '../child.ts'
import { Cluster } from '../cluster.ts'
import type { BareMethods } from '../processes/bare.ts'
import type { FootprintMethods } from '../processes/footprint.ts'
import type { LoadMethods } from '../processes/load.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

type Loader = Pick<Child<LoadMethods & FootprintMethods>, 'call'>

const valueBytes = 100_000
/** The heap is measured after each of so many equal parts of the writes. */
const parts = 6

/** The highest anonymous memory of the process, in MB. */
async function peakOf (child: Loader, megabytes: number): Promise<number> {
  const before = await child.call('footprint')
  await child.call('watchMemory')
  await child.call('runLoad', { concurrency: 16, valueBytes }, megabytes * 1e6 / valueBytes)
  return (before.anonymousBytes + (await child.call('memoryGrowth')).anonymousBytes) / 1e6
}

async function loadRow (bench: Bench, megabytes: number): Promise<Row> {
  bench.note(`loading ${megabytes} MB`)
  const location = join(bench.folder, `bare-${megabytes}`)
  await mkdir(location)
  const child = await Child.start<BareMethods>('bare', { kind: 'unsynced', location })
  const bareMegabytes = await peakOf(child, megabytes).finally(() => child.kill())
  await rm(location, { recursive: true })
  const peak = await Cluster.use(bench, { count: 1, replicator: { minConsensus: 0 } }, ({ coordinator }) =>
    peakOf(coordinator.child, megabytes))
  return { name: `load of ${megabytes} MB`, values: { megabytes: peak, bareMegabytes, ratio: peak / bareMegabytes } }
}

async function ttlRows (bench: Bench): Promise<Row[]> {
  const count = Math.ceil(bench.settings.ttlWrites / parts)
  return await Cluster.use(bench, {}, async ({ coordinator }) => {
    const rows: Row[] = []
    for (let part = 1; part <= parts; part++) {
      bench.note(`puts with a TTL, part ${part}`)
      await coordinator.call('putExpiring', count, 2000)
      const { heapBytes } = await coordinator.call('footprint')
      rows.push({ name: `heap after ${part * count} puts with a TTL`, values: { megabytes: heapBytes / 1e6 } })
    }
    return rows
  })
}

export const growth: Scenario = {
  name: 'growth',
  title: 'Memory while much is written',
  about: 'Load: the peak of anonymous memory while 16 writers put values of 100 KB into a single node, and into a bare ' +
    'store. TTL: heap and external memory of the writing node of three, after a garbage collection; keys expire after 2 s.',
  columns: [
    { key: 'megabytes', title: 'MB', digits: 1, range: true },
    { key: 'bareMegabytes', title: 'bare MB', digits: 1 },
    { key: 'ratio', title: 'ratio', digits: 2 }
  ],
  async measure (bench) {
    const { loadMegabytes } = bench.settings
    return [await loadRow(bench, loadMegabytes), await loadRow(bench, 10 * loadMegabytes), ...await ttlRows(bench)]
  }
}
