import tape from 'tape'
import { SlowLinkRun } from './harness/slow-link-run.ts'
import { seedsOr } from '../support/seeds.ts'

// Whatever came before, a member is a learner while its link is slower than it has been, and live otherwise.

tape('a member stays demoted while its link is slow, and a distant one stays live', { timeout: 600_000 }, async (t) => {
  for (const seed of seedsOr(1, 12)) {
    const run = new SlowLinkRun(seed)
    const failure = await run.play().then(() => null, (error: Error) => error.message)
    t.equal(failure, null, `seed ${seed}: ${run.steps.join(', ')}`)
  }
})
