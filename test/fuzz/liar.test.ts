import tape from 'tape'
import { LogTail } from '../../lib/core/log/log-tail.ts'
import { AssertionError } from '../../lib/base/errors.ts'
import { chosenSeeds, seedRange } from '../support/seeds.ts'
import { scaled } from '../support/tier.ts'
import { coreLiar } from './liar.ts'

const timeout = { timeout: 60_000 }
/** With this seed, a member tells the coordinator that it coordinates the same epoch. */
const CLAIMS_THE_EPOCH = 226322474

tape('liar: whatever a member says, the cores of the others do not fail', timeout, async (t) => {
  const seeds = chosenSeeds ?? [...seedRange(1, scaled(15)), CLAIMS_THE_EPOCH]
  for (const seed of seeds) {
    const finding = coreLiar(seed)
    if (finding !== null) t.fail(`${finding.how}: ${finding.problem}`)
  }
  t.pass(`${seeds.length} runs`)
})

tape('liar: a core that fails is found', timeout, async (t) => {
  const { append } = LogTail.prototype
  t.teardown(() => { LogTail.prototype.append = append })
  LogTail.prototype.append = function (group) {
    if (group.epoch > 3) throw new AssertionError('planted')
    append.call(this, group)
  }
  // Which seeds get that far changes with every new message.
  const seeds = Array.from({ length: 30 }, (_, i) => i + 1)
  t.ok(seeds.some(seed => coreLiar(seed)?.problem.includes('planted')))
})
