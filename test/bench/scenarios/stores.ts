import { Cluster } from '../cluster.ts'
import { installPackage, rocksdbPackage } from '../peer-packages.ts'
import type { ReadKind } from '../processes/reads.ts'
import { median } from '../report/statistics.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

const valueBytes = 100

interface Workload {
  name: string
  /** Makes a fixed number of calls, because V8 optimises a function after a number of them. */
  warmUp (cluster: Cluster): Promise<unknown>
  /** Resolves with the calls per second of one round. */
  measure (cluster: Cluster): Promise<number>
}

function workloadsOf ({ settings: { readEntries: entries, roundMs, warmUpReads, warmUpWrites } }: Bench): Workload[] {
  const reads = (name: string, kind: ReadKind, concurrency: number): Workload => ({
    name: `${name}, c=${concurrency}`,
    warmUp: ({ participant }) => participant.call('timeReads', 'wrapped', { kind, concurrency, entries, ms: 0, callsMin: warmUpReads }),
    measure: async ({ participant }) => 1e6 / await participant.call('timeReads', 'wrapped', { kind, concurrency, entries, ms: roundMs })
  })
  const puts = (concurrency: number): Workload => ({
    name: `put, c=${concurrency}`,
    warmUp: async cluster => { cluster.wrote(await cluster.coordinator.call('runLoad', { concurrency, valueBytes }, warmUpWrites)) },
    async measure (cluster) {
      await cluster.untilAllLive()
      return (await cluster.measureLoad([cluster.coordinator], { concurrency, valueBytes })).perSecond!
    }
  })
  // The reads come first: after the puts, the faster store would hold more entries.
  return [reads('get', 'get', 1), reads('get', 'get', 16), reads('getMany of 10', 'getMany', 1), reads('range of 100', 'range', 1), puts(1), puts(64)]
}

async function compare (bench: Bench, classic: Cluster, rocks: Cluster, located: Cluster): Promise<Row[]> {
  const { readEntries, rounds } = bench.settings
  const clusters = [classic, rocks, located]
  bench.note('filling the stores')
  for (const cluster of clusters) await cluster.fill(cluster.coordinator, { entries: readEntries, valueBytes, numbered: true })

  const rows: Row[] = []
  for (const { name, warmUp, measure } of workloadsOf(bench)) {
    bench.note(name)
    await Promise.all(clusters.map(warmUp))
    const rates: [number[], number[], number[]] = [[], [], []]
    for (let round = 0; round < rounds; round++) {
      for (const i of clusters.map((_, turn) => (round + turn) % clusters.length)) rates[i]!.push(await measure(clusters[i]!))
    }
    const [classicPerSecond, rocksPerSecond, locationPerSecond] = [median(rates[0]), median(rates[1]), median(rates[2])]
    rows.push({ name, values: { classicPerSecond, rocksPerSecond, ratio: rocksPerSecond / classicPerSecond, locationPerSecond, locationRatio: locationPerSecond / classicPerSecond } })
  }
  for (const cluster of clusters) await cluster.verify()
  return rows
}

export const stores: Scenario = {
  name: 'stores',
  title: 'RocksDB beside classic-level',
  about: `Calls per second, on three nodes of each store, in alternating rounds. RocksDB is ${rocksdbPackage} with its defaults, through compatLevel(). ` +
    'Reads are on a participant, and puts of 100 bytes on the coordinator.',
  columns: [
    { key: 'classicPerSecond', title: 'classic-level', digits: 0 },
    { key: 'rocksPerSecond', title: 'RocksDB', digits: 0 },
    { key: 'ratio', title: 'RocksDB / classic-level', digits: 2, range: true },
    { key: 'locationPerSecond', title: 'with location', digits: 0 },
    { key: 'locationRatio', title: 'with location / classic-level', digits: 2, range: true }
  ],
  async measure (bench) {
    const rocksdb = installPackage(rocksdbPackage, bench.note)
    return await Cluster.use(bench, {}, classic => Cluster.use(bench, { rocksdb }, rocks =>
      Cluster.use(bench, { rocksdb, hasLocation: true }, located => compare(bench, classic, rocks, located))
    ))
  }
}
