import { setTimeout as delay } from 'node:timers/promises'
import type { Contender as Build, Place } from '../builds.ts'
import { withBuilds } from '../builds.ts'
import { cpuMs, hasCpuTimes } from '../compare/cpu.ts'
import { sum } from '../measure-load.ts'
import type { CostedCall } from '../processes/costs.ts'
import { median, medianRatio } from '../report/statistics.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

type Side = readonly [place: Place, call: CostedCall]

/** The figure of the row is that of `over`, divided by that of `under`. */
interface Comparison {
  name: string
  callers: number
  over: Side
  under: Side
  figure: 'cpuUs' | 'perSecond'
}

interface Contender extends Build {
  counts: number
}

const inBothPlaces = (name: string, callers: number, over: CostedCall, under: CostedCall): Comparison[] =>
  (['node', 'client'] as const).map(place =>
    ({ name: `${name}, ${place}`, callers, over: [place, over], under: [place, under], figure: 'cpuUs' }))

/** Lone callers come last: by then V8 has optimised what they run. */
const costComparisons: readonly Comparison[] = [
  ...inBothPlaces('iterator of 20, in a transaction / outside', 64, 'iterator in a transaction', 'iterator'),
  { name: 'iterator of 20, client / node', callers: 64, over: ['client', 'iterator'], under: ['node', 'iterator'], figure: 'cpuUs' },
  ...inBothPlaces('getMany of 20, in a transaction / outside', 64, 'getMany in a transaction', 'getMany'),
  ...inBothPlaces('3 gets and 3 puts / batch of 3, c=64', 64, 'gets and puts', 'batch'),
  { name: 'rate on one key, client / node', callers: 64, over: ['client', 'count'], under: ['node', 'count'], figure: 'perSecond' },
  ...inBothPlaces('3 gets and 3 puts / batch of 3, c=1', 1, 'gets and puts', 'batch')
]

/** For the other members to apply what was acknowledged, which belongs to the cost. */
const settleMs = 20
const warmUpRounds = 3

export const costs: Scenario = {
  name: 'costs',
  title: 'What transactions cost',
  about: 'Three nodes, and one client of the coordinator; 64 callers unless c=1; JSON rows of 200 bytes in sublevels. ' +
    'Each row divides one figure by another: the CPU time of all four processes for one call, in µs, or calls a second where it says "rate". ' +
    'Figures are medians of alternating rounds, and ratios are medians of those of each round.',
  columns: [
    { key: 'over', title: 'first', digits: 0 },
    { key: 'under', title: 'second', digits: 0 },
    { key: 'ratio', title: 'ratio', digits: 2, range: true },
    { key: 'overGain', title: 'first: tree / this', digits: 2, range: true },
    { key: 'underGain', title: 'second: tree / this', digits: 2, range: true }
  ],
  async measure (bench) {
    if (!hasCpuTimes) {
      bench.note('left out: the CPU times of processes need Linux')
      return []
    }
    return await withBuilds(bench, builds => measureAll(bench, builds.map(build => ({ ...build, counts: 0 }))))
  }
}

async function measureAll (bench: Bench, contenders: readonly Contender[]): Promise<Row[]> {
  for (const { cluster } of contenders) await cluster.coordinator.call('fillRows')
  const rows: Row[] = []
  for (const comparison of costComparisons) rows.push(...await alternate(bench, comparison, contenders))
  for (const { cluster, counts } of contenders) {
    const counted = await cluster.participant.call('transactionCount')
    if (counted !== counts) throw new Error(`${counts} transactions have counted, and the count is ${counted}`)
  }
  return rows
}

async function alternate ({ settings, note }: Bench, comparison: Comparison, contenders: readonly Contender[]): Promise<Row[]> {
  note(comparison.name)
  const results = contenders.map(contender => ({ contender, over: [] as number[], under: [] as number[] }))
  const turns = results.flatMap(result => (['over', 'under'] as const).map(side => ({ result, side })))
  for (let round = -warmUpRounds; round < settings.rounds; round++) {
    for (const { result, side } of round % 2 === 0 ? turns : [...turns].reverse()) {
      const figures = await measureRound(result.contender, comparison[side], comparison.callers, settings.costMs)
      if (round >= 0) result[side].push(figures[comparison.figure])
    }
  }
  const tree = results[0]!
  return results.map(({ contender, over, under }, i) => ({
    name: comparison.name + contender.suffix,
    values: {
      over: median(over),
      under: median(under),
      ratio: medianRatio(over, under),
      ...i > 0 && { overGain: medianRatio(tree.over, over), underGain: medianRatio(tree.under, under) }
    }
  }))
}

async function measureRound (contender: Contender, [place, call]: Side, count: number, ms: number): Promise<Record<Comparison['figure'], number>> {
  const { cluster, callers } = contender
  const usedMs = (): number => sum([...cluster.nodes.map(({ child }) => child.pid), callers.client.pid].map(cpuMs))
  const before = usedMs()
  const { calls, perSecond } = await callers[place].call('callRate', call, count, ms)
  await delay(settleMs)
  if (call === 'count') contender.counts += calls
  return { perSecond, cpuUs: (usedMs() - before) * 1000 / calls }
}
