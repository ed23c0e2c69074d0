import { chooseEntrants, withAll } from '../compare/contenders.ts'
import type { Contender } from '../compare/contenders.ts'
import { hasCpuTimes, untilQuiet, watchCpu } from '../compare/cpu.ts'
import { orderOf, summarizeRounds } from '../compare/rounds.ts'
import type { Figures } from '../compare/rounds.ts'
import { chooseWorkloads, warmUp } from '../compare/workloads.ts'
import type { Workload } from '../compare/workloads.ts'
import { sum } from '../measure-load.ts'
import { rowName } from '../report/comparison.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

const pidsOf = (contenders: readonly Contender[]): number[] => contenders.flatMap(({ pids }) => pids)

/** The others keep running, since they would take a freeze for a failure. What they use meanwhile is recorded. */
async function roundAlone (bench: Bench, workload: Workload, contender: Contender, running: readonly Contender[]): Promise<Figures> {
  if (!await untilQuiet(pidsOf(running))) bench.note(`${workload.name}, ${contender.name}: a process is still busy as the round begins`)
  const { cluster } = contender
  await cluster?.untilAllLive()
  const epoch = (await cluster?.coordinator.call('stats'))?.epoch
  const used = watchCpu(pidsOf(running.filter((other) => other !== contender)))
  const figures = await workload.round(contender, bench)
  const waitingPercent = 100 * sum([...used().values()])
  const after = await cluster?.coordinator.call('stats')
  if (after !== undefined && (after.epoch !== epoch || !after.isCoordinator)) {
    bench.note(`${workload.name}, ${contender.name}: the view has changed: ${JSON.stringify(after)}`)
  }
  return hasCpuTimes ? { ...figures, waitingPercent } : figures
}

async function measureRow (bench: Bench, workload: Workload, running: readonly Contender[]): Promise<Row[]> {
  const series: Array<{ contender: Contender, rounds: Figures[] }> = []
  for (const contender of running.filter(({ system }) => workload.systems.includes(system))) {
    if (await workload.suits?.(contender) ?? true) series.push({ contender, rounds: [] })
    else bench.note(`${workload.name}: ${contender.name} is LEFT OUT: it lacks the feature`)
  }
  for (const { contender } of series) await contender.cluster?.findCoordinator()
  await Promise.all(series.map(({ contender }) => workload.prepare?.(contender, bench.settings)))
  for (let round = 0; round < Math.min(bench.settings.rounds, workload.roundsMax ?? Infinity); round++) {
    if (workload.isSimultaneous === true) {
      await Promise.all(series.map(async ({ contender, rounds }) => rounds.push(await workload.round(contender, bench))))
    } else {
      for (const { contender, rounds } of orderOf(series, round)) rounds.push(await roundAlone(bench, workload, contender, running))
    }
  }
  await Promise.all(series.map(({ contender }) => workload.finish?.(contender)))
  return series.map(({ contender, rounds }) => ({ name: rowName(workload.name, contender.name), values: summarizeRounds(rounds, workload.main) }))
}

export const compare: Scenario = {
  name: 'compare',
  title: 'Comparison',
  about: 'Medians of alternating rounds. Spread: the interquartile range of the rounds, in the row\'s first figure. ' +
    'CPU: of all nodes and clients, per operation. Waiting: what the other contenders used meanwhile, of one core. Idle: of one core, per node.',
  columns: [
    { key: 'perSecond', title: 'ops/s', digits: 0, range: true },
    { key: 'p50Ms', title: 'p50 ms', digits: 2 },
    { key: 'p99Ms', title: 'p99 ms', digits: 2 },
    { key: 'readP99Ms', title: 'read p99', digits: 2 },
    { key: 'cpuMicros', title: 'CPU µs', digits: 0 },
    { key: 'systemCalls', title: 'syscalls', digits: 1 },
    { key: 'idlePercent', title: 'idle %', digits: 2 },
    { key: 'spreadPercent', title: 'spread %', digits: 0 },
    { key: 'waitingPercent', title: 'waiting %', digits: 0 }
  ],
  async measure (bench) {
    const chosen = await chooseWorkloads(bench)
    const entrants = (await chooseEntrants(bench)).filter(({ system }) => chosen.some(({ systems }) => systems.includes(system)))
    const begun = performance.now()
    const note = (text: string): void => { bench.note(`${Math.round((performance.now() - begun) / 1000)} s: ${text}`) }
    return await withAll(bench, entrants, async (running) => {
      note(`warming up ${running.map(({ name }) => name).join(', ')}`)
      await Promise.all(running.map((contender) => warmUp(contender, bench.settings)))
      const rows: Row[] = []
      for (const workload of chosen) {
        note(workload.name)
        rows.push(...await measureRow(bench, workload, running))
      }
      note('verifying')
      await Promise.all(running.map((contender) => contender.verify()))
      return rows
    })
  }
}
