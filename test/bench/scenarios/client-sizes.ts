import type { Contender } from '../builds.ts'
import { withBuilds } from '../builds.ts'
import type { SizedCall } from '../processes/sized-calls.ts'
import { median, medianRatio, spreadOf } from '../report/statistics.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

/** Lone callers come after concurrent ones, when V8 has optimised most of their code. */
const loads: ReadonlyArray<readonly [call: SizedCall, callers: number]> = [
  ['get', 64], ['get', 1], ['put of 100 B', 64], ['put of 100 B', 1], ['put of 1 kB', 64],
  ['batch of 200 kB', 1], ['put of 1 MB', 1]
]
const warmUpRounds = 4

export const clientSizes: Scenario = {
  name: 'client-sizes',
  title: 'Small and large calls of a client',
  about: 'Three nodes, and one client of the coordinator. A client sends the calls of the last three rows in pieces. ' +
    'Rates are medians of alternating rounds, and ratios are medians of those of each round.',
  columns: [
    { key: 'perSecond', title: 'calls/s', digits: 0 },
    { key: 'spread', title: 'spread %', digits: 0 },
    { key: 'gain', title: 'tree / this', digits: 2, range: true }
  ],
  measure: bench => withBuilds(bench, async contenders => {
    const rows: Row[] = []
    for (const [call, callers] of loads) rows.push(...await alternate(bench, contenders, call, callers))
    return rows
  })
}

async function alternate (
  { settings, note }: Bench, contenders: readonly Contender[], call: SizedCall, callers: number
): Promise<Row[]> {
  const name = `${call}, c=${callers}`
  note(name)
  const results = contenders.map(contender => ({ contender, rates: [] as number[] }))
  for (let round = -warmUpRounds; round < settings.rounds; round++) {
    for (const { contender, rates } of round % 2 === 0 ? results : [...results].reverse()) {
      const { perSecond } = await contender.callers.client.call('sizedRate', call, callers, settings.roundMs)
      if (round >= 0) rates.push(perSecond)
    }
  }
  return results.map(({ contender, rates }, i) => ({
    name: name + contender.suffix,
    values: {
      perSecond: median(rates), spread: spreadOf(rates), ...i > 0 && { gain: medianRatio(results[0]!.rates, rates) }
    }
  }))
}
