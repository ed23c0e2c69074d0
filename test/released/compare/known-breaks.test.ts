/** The comparison can fail: with the seeds of CI, it finds the programs of 0.6.0 that 0.7.0 has broken. */
import test from 'tape'
import type { Comparison, Difference } from './compare.ts'
import { compare, describe } from './compare.ts'
import { generate } from './programs.ts'
import { defaultSeeds } from './seeds.ts'
import { loadVersion } from './versions.ts'

const timeout = 600_000

/** To save time, only the programs whose text matches `needs` are run. */
const breaks: Array<{ name: string, needs: RegExp, is: (difference: Difference) => boolean }> = [
  {
    name: 'a clean-up of old dead jobs deletes a new death',
    needs: /diedAt.*deleteDead/,
    is: ({ code, part, older, newer }) => /diedAt.*deleteDead/.test(code) && part === 'result' &&
      older.some((kept: any) => !newer.some(({ id }: any) => id === kept.id))
  },
  {
    name: 'a loop that revives all dead jobs ends on an old payload',
    needs: /untilEmpty.*revive/,
    is: ({ code, part, older, newer }) => /untilEmpty.*revive/.test(code) && part === 'result.sent' &&
      Object.keys(older).some(id => newer[id]?.at(-1) < older[id].at(-1))
  },
  {
    name: 'after going back, an old payload is revived',
    needs: /deploy\(older\)[^]*revive/,
    is: ({ hasGoneBack, part, older, newer }) => hasGoneBack && part === 'ran' &&
      Object.keys(older ?? {}).some(id => newer?.[id]?.[0].payload < older[id][0].payload)
  },
  {
    name: 'after two kills of a worker, its jobs run one at a time',
    needs: /kills: 2/,
    is: ({ part, older, newer }) => part === 'result.mostAtOnce' && older > 1 && newer === 1
  },
  {
    name: 'a transaction that has lost to other writes has LEVEL_TIMEOUT',
    needs: /overload/,
    is: ({ part, older, newer }) => part === 'result.usualCode' && older === 'LEVEL_CONFLICT' && newer === 'LEVEL_TIMEOUT'
  },
  {
    name: 'a slow function under contention runs more than twice',
    needs: /usually/,
    is: ({ part, older }) => part === 'result.usuallyRunsTwiceAtMost' && older === true
  }
]

const comparisons = new Map<number, Comparison>()

for (const { name, needs, is } of breaks) {
  test(`0.7.0 beside 0.6.0: ${name}`, { timeout }, async (t) => {
    const pair = { older: await loadVersion('0.6.0'), newer: await loadVersion('0.7.0') }
    for (const seed of defaultSeeds) {
      if (!needs.test(generate(seed, '0.6.0').steps.map(({ code }) => code).join('\n'))) continue
      const comparison = comparisons.get(seed) ?? await compare(pair, seed)
      comparisons.set(seed, comparison)
      const found = comparison.differences.find(is)
      if (found !== undefined) return t.pass(describe(pair, found))
    }
    t.fail('No program finds it.')
  })
}
