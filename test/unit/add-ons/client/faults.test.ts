import test from 'tape'
import type { Client } from '../../../../lib/add-ons/client/index.ts'
import type { Environment } from '../../../../lib/base/env.ts'
import { realEnvironment } from '../../../../lib/base/env.ts'
import { nodeOf } from '../../../support/hidden.ts'
import type { Wire } from '../../../support/served.ts'
import { servedCluster } from '../../../support/served.ts'
import type { TestNode } from '../../../support/toolkit.ts'
import { errorCode, eventually } from '../../../support/toolkit.ts'

const timeout = 120_000

/** Each kind of write sets the key `n` from 0 to 1. `before` is called just before the write itself is sent. */
const writes: Record<string, (db: Client, before: () => void) => Promise<unknown>> = {
  put: async (db, before) => { before(); await db.put('n', '1'); return 1 },
  keyed: async (db, before) => { before(); await db.put('n', '1', { idempotencyKey: String(Math.random()) }); return 1 },
  increment: (db, before) => { before(); return db.increment('n') },
  transaction: (db, before) => db.transaction(async tx => {
    const sum = Number(await tx.get('n')) + 1
    void tx.put('n', String(sum))
    if (tx.attempt === 1) before()
    return sum
  })
}

test('a write whose answer is lost is not made again', { timeout }, async (t) => {
  const { a, client, wires } = await servedCluster(t)
  const db = client()
  for (const [name, write] of Object.entries(writes)) {
    await db.put('n', '0')
    const wire = wires.at(-1) as Wire
    const written = write(db, () => { wire.hold('answers') })
    await eventually(async () => await a.db.get('n') === '1')
    await a.db.put('n', '50')
    wire.dropClient()
    t.deepEqual([await written, await db.get('n')], [1, '50'], name)
  }
})

test('a write that a frozen node reads much later has no effect', { timeout }, async (t) => {
  const { client, wires, servers } = await servedCluster(t)
  const db = client()
  for (const [name, write] of Object.entries(writes)) {
    await db.put('n', '0')
    const wire = wires.at(-1) as Wire
    const written = write(db, () => { wire.hold('calls') })
    await eventually(() => wire.held('calls') > 0)
    const late = wire.held('calls')
    wire.hold('answers')
    wire.dropClient()
    t.deepEqual([await written, await db.get('n')], [1, '1'], `${name} is made on another node`)
    await db.put('n', '50')
    wire.release('calls', late)
    await eventually(() => wire.held('answers') > 0 && servers[wire.port - 1]?.stats().pending === 0)
    t.equal(await db.get('n'), '50', `${name} does not come back`)
    wire.dropNode()
  }
})

test('an attempt that was settled as void cannot commit before the next one', { timeout }, async (t) => {
  const { client, wires } = await servedCluster(t)
  const db = client()
  await db.put('n', '0')
  const wire = wires.at(-1) as Wire
  let late = 0
  const written = db.transaction(async tx => {
    if (tx.attempt === 2) {
      wire.release('calls', late)
      await eventually(() => wire.held('answers') > 0)
    }
    void tx.put('n', String(Number(await tx.get('n')) + 1))
    if (tx.attempt === 1) wire.hold('calls')
  })
  late = await eventually(() => wire.held('calls'))
  wire.hold('answers')
  wire.dropClient()
  await written
  t.equal(await db.get('n'), '1')
})

/** Each write that these nodes submit from now on waits for `before`. */
function onSubmit (nodes: readonly TestNode[], before: (idempotencyKey: string) => unknown): void {
  for (const { requests } of nodes.map(({ replicator }) => nodeOf(replicator))) {
    const submit = requests.submit.bind(requests)
    requests.submit = async (write, ...others) => {
      await before(write.key ?? '')
      return await submit(write, ...others)
    }
  }
}

test('a keyed write whose node freezes as it submits cannot commit after it was settled', { timeout }, async (t) => {
  const { a, nodes, client, wires, servers } = await servedCluster(t)
  const db = client()
  await db.put('n', '0')
  const wire = wires.at(-1) as Wire
  const frozen: Array<() => void> = []
  onSubmit(nodes, key => key !== '' && frozen.length < 2 && new Promise<void>(resolve => { frozen.push(resolve) }))
  const written = db.put('n', '1', { idempotencyKey: 'k' })
  await eventually(() => frozen.length === 1)
  wire.hold('calls')
  wire.dropClient()
  await eventually(() => frozen.length === 2)
  // The cluster does not know the key yet, just as if it had forgotten it.
  wire.hold('answers')
  frozen[0]?.()
  await eventually(() => servers[wire.port - 1]?.stats().pending === 0)
  t.equal(await a.db.get('n'), '0')
  frozen[1]?.()
  await written
  t.equal(await a.db.get('n'), '1')
})

test('a keyed write that has committed is not reported as aborted when its time runs out', { timeout }, async (t) => {
  const { a, nodes, client, wires } = await servedCluster(t)
  let skippedMs = 0
  const db = client({}, { env: { ...realEnvironment, now: () => realEnvironment.now() + skippedMs } })
  await db.put('n', '0')
  const wire = wires.at(-1) as Wire
  wire.hold('answers')
  const written = db.put('n', '1', { idempotencyKey: 'k' }).catch(error => error)
  await eventually(async () => await a.db.get('n') === '1')
  onSubmit(nodes, () => { skippedMs = 60_000 })
  wire.dropClient()
  const { code, outcome } = await written
  t.deepEqual([code, outcome], ['LEVEL_TIMEOUT', 'unknown'])
})

test('a client leaves a node that is silent, and keeps the order of its writes', { timeout }, async (t) => {
  const { client, wires } = await servedCluster(t)
  const db = client({ failureTimeoutMs: 400 })
  await db.ready()
  const wire = wires.at(-1) as Wire
  wire.hold('answers')
  await Promise.all(Array.from({ length: 2500 }, (_, i) => db.put('n', String(i))))
  t.deepEqual([await db.get('n'), wire.client.destroyed], ['2499', true])
})

test('when its node closes, a feed resumes, and an iterator and a snapshot say that they are lost', { timeout }, async (t) => {
  const { nodes, client, wires } = await servedCluster(t)
  const db = client()
  await db.batch(Array.from({ length: 300 }, (_, i) => ({ type: 'put' as const, key: `k${i}`, value: 'v' })))
  const [iterator, snapshot, feed] = [db.iterator(), db.snapshot(), db.changes({ gte: 'x' })]
  await Promise.all([iterator.next(), feed.next(), db.get('k1', { snapshot })])
  await db.put('x', '1')
  await nodes[(wires.at(-1) as Wire).port - 1]?.replicator.close()
  await db.put('x', '2')
  t.equal(await errorCode(iterator.all()), 'LEVEL_SNAPSHOT_LOST')
  t.equal(await errorCode(db.get('k1', { snapshot })), 'LEVEL_SNAPSHOT_LOST')
  const values: unknown[] = []
  for await (const { changes = [] } of feed) if (values.push(...changes.map(({ value }) => value)) >= 2) break
  t.deepEqual(values, ['1', '2'])
})

test('a client finds the members by DNS, and by what its last node has told it', { timeout }, async (t) => {
  const { a, client, wires } = await servedCluster(t)
  const resolver = { addresses: async () => [], services: async () => [{ name: '127.0.0.1', port: a.port }] }
  const db = client({ peers: [{ srv: 'db.test' }] }, { resolver })
  await db.put('key', 'value')
  await a.replicator.close()
  t.equal(await db.get('key'), 'value')
  t.notEqual(wires.at(-1)?.port, a.port)
})

/** The timers of renewals and leases fire only when the test lets time pass. */
function steppedEnvironment (): Environment & { pass (ms: number): void } {
  const timers = new Set<{ at: number, fn: () => void }>()
  let now = 0
  return {
    ...realEnvironment,
    now: () => now,
    wall: () => now,
    setTimer (fn, delayMs, keepsAlive) {
      if (keepsAlive !== false) return realEnvironment.setTimer(fn, delayMs, keepsAlive)
      const timer = { at: now + delayMs, fn }
      timers.add(timer)
      return { cancel () { timers.delete(timer) } }
    },
    pass (ms) {
      now += ms
      for (const timer of [...timers]) if (timer.at <= now && timers.delete(timer)) timer.fn()
    }
  }
}

test('ephemeral keys are renewed on any node while they are the client\'s own, and go when it closes', { timeout }, async (t) => {
  const { a, client, wires } = await servedCluster(t)
  const env = steppedEnvironment()
  const db = client({}, { env })
  await Promise.all(['mine', 'taken'].map(key => db.put(key, 'v', { ephemeral: true })))
  const signal = await db.owning()
  t.equal(db.ownedMs, 13_500)
  t.ok(await a.replicator.timeLeft('mine'), 'the key has a TTL, so it goes with a dead client')
  await a.db.put('taken', 'v')

  wires.at(-1)?.dropNode()
  env.pass(5000)
  await eventually(() => db.ownedMs === 13_500)
  t.deepEqual([signal.aborted, await a.replicator.timeLeft('taken')], [false, null])

  const wire = wires.at(-1) as Wire
  wire.hold('answers')
  env.pass(13_500)
  t.deepEqual([signal.aborted, db.ownedMs], [true, 0], 'without a renewal, the lease ends first')
  wire.release('answers')
  t.notOk((await db.owning()).aborted)
  await db.close()
  t.deepEqual(await a.db.keys().all(), ['taken'])
})
