import test from 'tape'
import type { Core } from '../../../lib/core/core.ts'
import type { Input } from '../../../lib/core/model/effects.ts'
import { realEnvironment } from '../../../lib/base/env.ts'
import type { EffectExecutor } from '../../../lib/node/effects.ts'
import type { Requests } from '../../../lib/node/requests.ts'
import type { NodeInfo } from '../../../lib/node/node-info.ts'
import { CoreLoop } from '../../../lib/node/core-loop.ts'
import { Tracer } from '../../../lib/node/tracer.ts'
import type { Links } from '../../../lib/net/links/links.ts'
import { Trace } from '../../../lib/node/trace.ts'
import { unexpected } from '../store/store-setup.ts'

test('as many inputs as can wait for a start are taken at once, in order', { timeout: 60_000 }, async (t) => {
  const taken: number[] = []
  const core = { step: (input: Input) => { taken.push((input as { number: number }).number); return [] } }
  const info = { core: null as Core | null }
  const host = { failure: null, requests: {} as Requests, fail: unexpected, stopped: true, refusal: null, observe: () => {} }
  const tracer = new Tracer(new Trace(realEnvironment, 0, () => {}))
  const links = { flush: () => {} } as unknown as Links
  const steps = new CoreLoop(host, info as NodeInfo, realEnvironment, {} as EffectExecutor, links, tracer)
  for (let number = 0; number < 100_000; number++) steps.input({ type: 'sync', number })
  info.core = core as unknown as Core
  const since = process.cpuUsage()
  steps.input({ type: 'sync', number: 100_000 })
  t.ok(process.cpuUsage(since).user < 2_000_000, 'in less than two seconds of CPU time')
  t.equal(taken.length, 100_001)
  t.ok(taken.every((number, i) => number === i))
})
