import { changingWith } from './focuses.ts'
import type { Mutant } from './index.ts'
import { plainObservers } from '../harness/settings.ts'

/** Founders that do not reach one another at first, and may begin without the others. */
const apart = changingWith({ minConsensus: 0, founders: 1, apartMs: 30_000 }, {}, { nodes: 4, operations: 100, thinkMs: 1000, faults: {} })

/** Bugs by which there are two clusters where there is to be one, or nodes that belong to none. */
export const foundingMutants: readonly Mutant[] = [
  {
    name: 'as many as were asked for begin without the others, also if these are as many',
    file: 'lib/core/views/founders.ts',
    find: 'Math.max(founding.founders, minConsensus + 1, Math.floor(listed / 2) + 1)',
    replace: 'founding.founders',
    focus: apart
  },
  {
    name: 'who is no member stays behind when the survivors go on',
    file: 'lib/core/members/view-state.ts',
    find: 'const isNext = this.#isOutsider &&',
    replace: 'const isNext = false &&',
    focus: changingWith({ recover: true }, {}, { operations: 50, faults: {}, observers: { count: 1, knows: 'all', own: false, ...plainObservers, wipes: 0 } })
  },
  {
    name: 'two bootstraps: a founder that forgets to whom it is bound',
    file: 'lib/core/members/view-state.ts',
    find: 'const vowed = this.vow.members',
    replace: 'const vowed: readonly string[] = []',
    focus: changingWith({ wrongPeers: 'two groups', minConsensus: 1 }, {}, { nodes: 5, operations: 10, thinkMs: 10, ambush: 1, faults: { split: 5 } }),
    from: 88
  }
]
