import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { buildCommit, resolveCommit, scratch } from '../build.ts'
import { Child } from '../child.ts'
import { orderOf } from '../compare/rounds.ts'
import type { Meter, MeterConfig, MeteredLoad } from '../processes/lockstep/meter.ts'
import { requestNames } from '../processes/lockstep/requests.ts'
import { productCount } from '../processes/shop.ts'
import { median, medianRatio } from '../report/statistics.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

interface Build {
  suffix: string
  meter: Child<Meter>
}

/** V8's last tier and its background threads would make the time and the allocations depend on when they run. */
const steadyFlags = ['--no-turbofan', '--single-threaded', '--min-semi-space-size=16', '--max-semi-space-size=16']
const warmUpRounds = 3

const loads: readonly MeteredLoad[] = (['embedded', 'client'] as const).flatMap(place =>
  [{ request: 'checkout' as const, place, callers: 33 }, ...requestNames.map(request => ({ request, place, callers: 1 }))])

const partOf = ({ request, place, callers }: MeteredLoad): string => `counts-${place}-${request}-${callers}`

export const counts: Scenario = {
  name: 'counts',
  title: 'Exact counts for each request',
  about: 'Three nodes and a client in one process, on a virtual clock, without TCP and fsyncs of the log. All figures are for all four together. ' +
    'CPU time and allocations are medians of alternating rounds, without the last tier of V8. The other counts are exact.',
  parts: loads.map(partOf),
  columns: [
    { key: 'promises', title: 'promises', digits: 1 },
    { key: 'kilobytes', title: 'allocated kB', digits: 0 },
    { key: 'reads', title: 'reads', digits: 1 },
    { key: 'hops', title: 'hops', digits: 1 },
    { key: 'frames', title: 'frames', digits: 1 },
    { key: 'storedBytes', title: 'stored bytes', digits: 0 },
    { key: 'logBytes', title: 'log bytes', digits: 0 },
    { key: 'cpuUs', title: 'CPU µs', digits: 0 },
    { key: 'cpuRatio', title: 'CPU: tree / this', digits: 2, range: true }
  ],
  async measure (bench) {
    // Each place gets its own nodes: a client's receipts expire, which makes embedded updates read their TTLs.
    return [...await measurePlace(bench, 'embedded'), ...await measurePlace(bench, 'client')]
  }
}

async function measurePlace (bench: Bench, place: MeteredLoad['place']): Promise<Row[]> {
  const chosen = loads.filter(load => load.place === place && bench.parts.includes(partOf(load)))
  if (chosen.length === 0) return []
  const builds: Build[] = []
  try {
    for (const commit of [null, ...bench.lineup.against]) {
      const library = commit === null ? pathToFileURL(join(scratch, 'build/index.js')).href : await buildCommit(resolveCommit(commit))
      const config: MeterConfig = { library, folder: join(bench.folder, `${place}-${builds.length}`), products: productCount }
      builds.push({ suffix: commit === null ? '' : ` at ${commit}`, meter: await Child.start('lockstep/main', config, steadyFlags) })
    }
    return await measureAll(bench, builds, chosen)
  } finally {
    await Promise.all(builds.map(({ meter }) => meter.kill()))
  }
}

async function measureAll ({ settings, note }: Bench, builds: readonly Build[], chosen: readonly MeteredLoad[]): Promise<Row[]> {
  const measured: Array<Row & Build & { load: MeteredLoad }> = []
  for (const load of chosen) {
    const name = `${load.request}, ${load.place}, c=${load.callers}`
    note(name)
    const series = builds.map(build => ({ ...build, times: [] as number[], bytes: [] as number[] }))
    for (let round = 0; round < warmUpRounds + settings.rounds; round++) {
      for (const { meter, times, bytes } of orderOf(series, round)) {
        const { cpuUs, allocatedBytes } = await meter.call('cost', load, settings.countedRequests)
        if (round < warmUpRounds) continue
        times.push(cpuUs)
        bytes.push(allocatedBytes)
      }
    }
    for (const [i, { times, bytes, ...build }] of series.entries()) {
      const values = { cpuUs: median(times), kilobytes: median(bytes) / 1000, ...i > 0 && { cpuRatio: medianRatio(series[0]!.times, times) } }
      measured.push({ ...build, load, name: name + build.suffix, values })
    }
  }
  for (const { meter, load, values } of measured) Object.assign(values, await meter.call('count', load, settings.countedRequests))
  return measured.map(({ name, values }) => ({ name, values }))
}
