import test from 'tape'
import type { Core } from '../../../lib/core/core.ts'
import { realEnvironment } from '../../../lib/base/env.ts'
import { Outcomes } from '../../../lib/node/outcomes.ts'

test('many questions that cannot be answered yet do not keep a node busy', { timeout: 10_000 }, async (t) => {
  let looks = 0
  let fate = 'pending'
  const table = { fate: () => { looks++; return fate }, get: () => ({ node: 'b', start: 1 }) }
  const core = { applied: 1, self: 'a', start: 1, isUp: () => false, table }
  // As a node does after each input.
  const outcomes: Outcomes = new Outcomes(realEnvironment, 1000, () => core as unknown as Core, () => { outcomes.onChange() })
  const answers = Array.from({ length: 1000 }, (_, i) => outcomes.ask(1, i))
  for (let i = 0; i < 5; i++) outcomes.onTick(realEnvironment.now())
  t.ok(looks < 10_000, `${looks} looks`)

  fate = 'committed'
  core.applied++
  outcomes.onChange()
  t.deepEqual([new Set(await Promise.all(answers)), outcomes.size], [new Set(['committed']), 0], 'at once when something is applied')
})
