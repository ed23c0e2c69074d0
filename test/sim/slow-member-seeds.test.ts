import tape from 'tape'
import { searchSeeds } from '../support/tier.ts'
import type { SlowMemberPlan } from './harness/slow-member-plan.ts'
import { drawPlan } from './harness/slow-member-plan.ts'
import { SlowMemberRun } from './harness/slow-member-run.ts'

// Progress beside one slow member: see "Separate scenarios" in spec/simulator.md.

const timeout = 3_600_000

const plain = { seed: 1, nodes: 3, hasAutopilot: false, roundTripMs: 2, slowMs: 15_000, flapMs: 0, smallEveryMs: 300, ownBytes: 0, hasOwners: true }
const thinLink = { of: 'link', mbit: 1, extraMs: 0, way: 'both', isShared: false } as const
const slowDisk = { of: 'disk', megabytesPerSecond: 500, fsyncMs: 1500, isUneven: false } as const
const values = (bytes: number, everyMs: number) => ({ bytes, everyMs, count: 1, isAtOnce: false })

/** Each needs one rule of the failure detector, and few seeds draw it. */
const rarePlans: Record<string, SlowMemberPlan> = {
  'a learner is promoted far behind': { ...plain, who: 'follower', trouble: thinLink, burst: values(1e5, 200) },
  'a slow member sends large values': { ...plain, who: 'follower', trouble: thinLink, burst: values(100, 500), ownBytes: 1e6 },
  'a node joins with a slow disk': { ...plain, who: 'joiner', trouble: slowDisk, burst: values(100, 500) },
  'a node joins on a busy link': { ...plain, who: 'joiner', trouble: thinLink, burst: values(1e4, 90) },
  'a node joins from too far away for a lease': { ...plain, who: 'joiner', trouble: { ...thinLink, extraMs: 900 }, burst: values(100, 500) },
  'the process of a distant coordinator is starved': {
    ...plain, roundTripMs: 150, who: 'coordinator', trouble: { of: 'process', pauseMs: 700, runMs: 30 }, burst: values(1e5, 500)
  }
}

for (const [name, plan] of Object.entries(rarePlans)) {
  tape(`writes go on when ${name}`, { timeout }, async (t) => {
    t.same((await new SlowMemberRun(plan).play()).slice(0, 3), [])
  })
}

tape('one slow member fails no write on the others, and is live again when it has healed', { timeout }, async (t) => {
  for (const seed of searchSeeds(90, 4)) {
    const plan = drawPlan(seed)
    const run = new SlowMemberRun(plan)
    if (process.env.TRANSCRIPT !== undefined) run.cluster.world.onLine = console.log
    t.same((await run.play()).slice(0, 3), [], JSON.stringify(plan))
  }
})
