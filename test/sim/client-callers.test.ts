/** Clients behind slow links, and callers that are idle, slow, paused or greedy. */
import tape from 'tape'
import { scaled } from '../support/tier.ts'
import { runCallers } from './harness/run-callers.ts'
import { runClients } from './harness/run-clients.ts'

const timeout = { timeout: 3_600_000 }
const seeds = (count: number): number[] => Array.from({ length: Math.max(1, scaled(count, 0.5)) }, (_, i) => i + 1)

tape('callers: a lock has one holder while followers are seconds behind', timeout, async (t) => {
  for (const seed of seeds(1)) {
    const { problems, held } = await runClients(seed, null, 'delays')
    t.deepEqual([problems.slice(0, 1), held > 2], [[], true], `seed ${seed}: ${held} locks`)
  }
})

for (const [caller, count] of [['paused', 2], ['greedy', 3], ['slow reader', 1], ['idle', 1]] as const) {
  tape(`callers: no call fails for a client that is ${caller === 'greedy' ? 'modest beside a greedy one' : caller}`, timeout, async (t) => {
    for (const seed of seeds(count)) t.deepEqual(await runCallers(seed, caller), [], `seed ${seed}`)
  })
}
