import tape from 'tape'
import type { BootstrapStatus } from '../../lib/core/views/founders.ts'
import { Founders } from '../../lib/core/views/founders.ts'
import type { FoundingRun } from '../support/founding-chaos.ts'
import { foundingChaos, splitFounding } from '../support/founding-chaos.ts'
import { chosenSeeds, hasDefaultSeeds } from '../support/seeds.ts'
import { isQuick, scaled } from '../support/tier.ts'

const timeout = 120_000
const fixed = Array.from({ length: scaled(100) }, (_, i) => i)

function attempt (run: typeof foundingChaos, seed: number, old = false): Pick<FoundingRun, 'problems' | 'isPartial'> {
  try {
    return run(seed, old)
  } catch (error) {
    return { problems: [error instanceof Error ? error.stack ?? error.message : String(error)], isPartial: false }
  }
}

for (const [what, run] of [['that crash and lose one another', foundingChaos], ['of which some may begin without the others', splitFounding]] as const) {
  tape(`founders ${what} found one cluster`, { timeout }, async (t) => {
    const seeds = chosenSeeds ?? [...fixed, ...Array.from({ length: scaled(20) }, () => Math.floor(Math.random() * 2 ** 32))]
    let partial = 0
    for (const old of [false, true]) {
      for (const seed of seeds) {
        const { problems, isPartial } = attempt(run, seed, old)
        if (problems.length > 0) return t.fail(`seed ${seed}${old ? ', with old nodes' : ''}: ${problems.join('; ')}`)
        if (isPartial) partial++
      }
      t.pass(`${seeds.length} foundings${old ? ', with nodes of the first release' : ''}`)
    }
    if (hasDefaultSeeds && run === splitFounding) t.ok(partial > scaled(10), `${partial} without some`)
  })
}

if (!isQuick) {
  tape('planted bugs are caught', { timeout }, async (t) => {
    const real = Object.getOwnPropertyDescriptors(Founders.prototype)
    const { onStatus } = Founders.prototype
    const bugs: Array<[what: string, run: typeof foundingChaos, plant: () => void]> = [
      ['a vow to a proposer that is bound elsewhere never ends', foundingChaos, () => { Founders.prototype.onStatus = () => {} }],
      ['a proposer that gives up frees nobody', foundingChaos, () => { Founders.prototype.giveUp = () => {} }],
      ['a vow ends before the proposer has promised as much', foundingChaos, () => {
        Founders.prototype.onStatus = function (from, status) { onStatus.call(this, from, { ...status, promised: 1000 }) }
      }],
      ['half of those that are listed begin', splitFounding, () => {
        Object.defineProperty(Founders.prototype, 'beginning', {
          configurable: true,
          get () {
            const beginning = real.beginning.get?.call(this) as BootstrapStatus | null
            return beginning === null ? null : { ...beginning, needed: Math.ceil(beginning.listed / 2) }
          }
        })
      }]
    ]
    for (const [what, run, plant] of bugs) {
      plant()
      const seed = fixed.find(seed => attempt(run, seed).problems.length > 0)
      Object.defineProperties(Founders.prototype, real)
      t.ok(seed !== undefined, `${what}: seed ${seed}`)
    }
  })
}
