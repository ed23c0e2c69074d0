import test from 'tape'
import { realEnvironment } from '../../../lib/base/env.ts'
import { Requests } from '../../../lib/node/requests.ts'
import { readOptions } from '../../../lib/replicator/read-options.ts'

test('many questions that cannot be answered yet do not keep a node busy', { timeout: 10_000 }, async (t) => {
  let looks = 0
  let fate = 'pending'
  const table = { fate: () => { looks++; return fate }, get: () => ({ node: 'b', start: 1 }) }
  const core: any = { applied: 1, synced: 0, self: 'a', start: 1, isUp: () => false, table }
  // As a node does after each input.
  const host: any = { core, info: {}, input: () => { requests.onChange(core) } }
  const env = { ...realEnvironment, setTimer: () => ({ cancel () {} }) }
  const requests: Requests = Object.assign(new Requests(host, env, readOptions({}), () => {}), { waitForAll: () => null })
  const answers = Array.from({ length: 1000 }, (_, i) => requests.outcome(1, i))
  await new Promise(setImmediate)
  for (let i = 0; i < 5; i++) requests.onChange(core)
  await new Promise(setImmediate)
  t.equal(looks, 1000)

  fate = 'committed'
  core.applied++
  requests.onChange(core)
  t.deepEqual([new Set(await Promise.all(answers)), requests.size], [new Set(['committed']), 0], 'at once when something is applied')
})
