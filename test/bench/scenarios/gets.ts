import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildCommit, resolveCommit } from '../build.ts'
import { Child } from '../child.ts'
import type { GetsCall, GetsConfig, GetsMethods } from '../processes/gets.ts'
import { median, medianRatio } from '../report/statistics.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

type Load = readonly [call: GetsCall, callers: number, count: number]

const KEYS = 1_000_000
const WARM_UP_ROUNDS = 3

const loads: readonly Load[] = [
  ['hot gets', 16, 60_000],
  ['hot gets', 1, 20_000],
  ['skewed gets', 16, 60_000],
  ['uniform gets', 16, 60_000],
  ['uniform overwrites', 64, 20_000]
]

interface Contender {
  readonly suffix: string
  readonly node: Child<GetsMethods>
}

export const gets: Scenario = {
  name: 'gets',
  title: 'What the read cache gains and costs',
  about: 'The CPU time of a call on one node with a million values of 100 bytes. Hot gets read 10,000 keys. ' +
    'In skewed gets, the nth most popular key has a weight of 1/n. On Linux, the node runs on one CPU. ' +
    'Figures are medians of alternating rounds.',
  columns: [
    { key: 'cpuUs', title: 'CPU µs', digits: 1 },
    { key: 'cpuRatio', title: 'CPU: tree / this', digits: 2, range: true }
  ],
  async measure (bench) {
    const contenders: Contender[] = []
    try {
      for (const commit of [undefined, ...bench.lineup.against]) {
        const library = commit === undefined ? undefined : await buildCommit(resolveCommit(commit))
        const config: GetsConfig = { location: join(bench.folder, `gets-${contenders.length}`), keys: KEYS, library }
        const node = await Child.start<GetsMethods>('gets', config)
        contenders.push({ suffix: commit === undefined ? '' : ` at ${commit}`, node })
        await node.call('fill')
        if (process.platform === 'linux') pinToOneCpu(node.pid)
      }
      const rows: Row[] = []
      for (const load of loads) rows.push(...await alternate(bench, contenders, load))
      return rows
    } finally {
      await Promise.all(contenders.map(({ node }) => node.kill()))
    }
  }
}

/** On several CPUs, a read's cost depends on where the scheduler has put the threads, so equal builds differ by a fifth. */
function pinToOneCpu (pid: number): void {
  const [, cpu] = /^Cpus_allowed_list:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8'))!
  execFileSync('taskset', ['--all-tasks', '--pid', '--cpu-list', cpu!, String(pid)])
}

async function alternate ({ settings, note }: Bench, contenders: readonly Contender[], load: Load): Promise<Row[]> {
  const name = `${load[0]}, c=${load[1]}`
  note(name)
  const results = contenders.map(contender => ({ ...contender, times: [] as number[] }))
  for (let round = -WARM_UP_ROUNDS; round < settings.rounds; round++) {
    for (const { node, times } of round % 2 === 0 ? results : results.toReversed()) {
      const cpuUs = await node.call('cpuUs', ...load)
      if (round >= 0) times.push(cpuUs)
    }
  }
  return results.map(({ suffix, times }, i) => ({
    name: name + suffix,
    values: { cpuUs: median(times), ...i > 0 && { cpuRatio: medianRatio(results[0]!.times, times) } }
  }))
}
