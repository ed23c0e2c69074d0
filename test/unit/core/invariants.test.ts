import test from 'tape'
import { ApplyScheduler } from '../../../lib/core/log/apply-scheduler.ts'
import { Log } from '../../../lib/core/log/log.ts'
import { CoreCluster } from '../../support/core-cluster.ts'
import { cluster, errorCode, eventually } from '../../support/toolkit.ts'

const timeout = 60_000

/** Changes what a getter returns, as a bug would. Returns the function that undoes it. */
function plant (prototype: object, name: string, change: (value: number, owner: object) => number) {
  const original = Object.getOwnPropertyDescriptor(prototype, name)!
  Object.defineProperty(prototype, name, { ...original, get () { return change(original.get!.call(this), this) } })
  return () => { Object.defineProperty(prototype, name, original) }
}

const bugs = [
  [ApplyScheduler.prototype, 'visible', +1, /only committed entries are applied or visible/],
  [ApplyScheduler.prototype, 'at', +1, /only committed entries are applied or visible/],
  [Log.prototype, 'durableEnd', -1, /only durable entries are applied or visible/],
  [Log.prototype, 'end', -1, /committed and durable entries are in the log/]
] as const

for (const [prototype, name, offset, message] of bugs) {
  test(`a wrong position "${name}" fails the next step`, { timeout }, async (t) => {
    const cores = new CoreCluster('abc').startAll()
    cores.run()
    cores.write('a', 'key', 'value')
    cores.run()
    const step = () => cores.node('b').core!.step({ type: 'demand', through: Infinity }, cores.now, cores.now)
    t.doesNotThrow(step)
    t.teardown(plant(prototype, name, value => value + offset))
    t.throws(step, message)
  })
}

test('a violated invariant stops one node, and the others go on', { timeout }, async (t) => {
  const { nodes } = await cluster(t, { store: 'disk', minConsensus: 1 })
  const errors: Array<{ code?: string, message: string }> = []
  for (const { replicator } of nodes) replicator.on('error', error => { errors.push(error) })
  await nodes[0]!.db.put('before', '1')

  let broken: object | undefined
  t.teardown(plant(Log.prototype, 'durableEnd', (value, log) => (broken ??= log) === log ? value + 1e6 : value))
  const error = await eventually(() => errors.find(({ code }) => code === 'LEVEL_INTERNAL'))
  t.match(error.message, /committed and durable entries are in the log/)

  const codes = []
  for (const { db } of nodes) codes.push(await errorCode(db.put('after', '2')))
  t.same(codes.sort(), ['LEVEL_INTERNAL', 'resolved', 'resolved'])
})
