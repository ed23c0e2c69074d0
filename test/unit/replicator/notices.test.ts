import { once } from 'node:events'
import { connect } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../index.ts'
import { realEnvironment } from '../../../lib/base/env.ts'
import { ReplicatorError } from '../../../lib/base/errors.ts'
import { acceptError, dialError } from '../../../lib/base/failed-attempt.ts'
import { Notices } from '../../../lib/replicator/notices.ts'
import { queue } from '../../../lib/add-ons/queue/index.ts'
import { serve } from '../../../lib/add-ons/serve/index.ts'
import { Trace } from '../../../lib/node/trace.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { allReady, createMember, next, Switchboard } from './trio.ts'

const timeout = 30_000

/** What goes to the console until the test ends. */
function capture (t: Test): string[] {
  const lines: string[] = []
  const { warn, error } = console
  console.warn = console.error = (line: unknown) => { lines.push(String(line)) }
  t.teardown(() => { Object.assign(console, { warn, error }) })
  return lines
}

test('warns of a name that a member does not take any more', { timeout }, async (t) => {
  const lines = capture(t)
  const db = new MemoryLevel()
  for (const name of ['a', 'b', undefined]) {
    const replicator = Replicator(db, { name })
    await replicator.ready()
    await replicator.release()
  }
  t.deepEqual(lines, [
    "quorum-level (b): The option 'name' has no effect: this node joined as 'a', and keeps that until it leaves"
  ])
  await db.close()
})

test('does not warn of options that a batch gives to its operations', { timeout }, async (t) => {
  const lines = capture(t)
  const db = new MemoryLevel<string, string>()
  const replicator = Replicator(db)
  const sublevel = db.sublevel('s')
  const lasting: object = { ttlMs: 60_000, sublevel }
  await db.batch([{ type: 'put', key: 'a', value: '1' }], lasting)
  db.hooks.prewrite.add(() => {})
  await db.put('b', '1', { ttlMs: 60_000 })
  t.ok(await replicator.timeLeft('a', { db: sublevel }))
  t.ok(await replicator.timeLeft('b'))
  t.deepEqual(lines, [])
  await db.close()
})

test('tells at once, and once, what is wrong; of what may be over soon only that it lasts', { timeout }, async (t) => {
  const lines = capture(t)
  let now = 0
  const notices = new Notices('', null, { ...realEnvironment, now: () => now })
  const away = dialError('LEVEL_CONNECTION_LOST', 'b:1', 'refused', undefined)
  const told = (errors: readonly Error[]): string[] => {
    lines.length = 0
    for (const error of errors) notices.error(error)
    return lines.map(line => line.replace(/\. Logged once.*/, ''))
  }
  const mismatch = new ReplicatorError('LEVEL_CLUSTER_MISMATCH', 'another cluster')
  t.deepEqual(told([away, mismatch, away, mismatch, new Error('odd')]), ['quorum-level: another cluster (LEVEL_CLUSTER_MISMATCH)', 'quorum-level: odd'])
  now = 4999
  t.deepEqual(told([away]), [], 'it may be starting')
  now = 5000
  notices.onConnected('b:10')
  t.deepEqual(told([away, away, mismatch]), ['quorum-level: Cannot connect to b:1: refused (LEVEL_CONNECTION_LOST)'])
  notices.resetErrors()
  t.deepEqual(told([away, mismatch]), ['quorum-level: another cluster (LEVEL_CLUSTER_MISMATCH)'], 'all was well')
  now += 5000
  notices.onConnected('b:1')
  t.deepEqual(told([away]), [], 'it was back meanwhile')
  now += 40_000
  t.deepEqual(told([away]), [], 'that was long ago')
  now += 20_000
  t.deepEqual(told([away]), ['quorum-level: Cannot connect to b:1: refused (LEVEL_CONNECTION_LOST)'])
})

test('tells of a peer that stays away, again after all was well; not of one that starts or ends', { timeout: 2 * timeout }, async (t) => {
  const lines = capture(t)
  const board = new Switchboard()
  const silent = createMember(t, board, 1, [2], { name: 'a' })
  for (let attempts = 0; attempts < 3; attempts++) await next(silent.replicator, 'reconnect')
  const listener = createMember(t, board, 2, [1])
  const errors: Error[] = []
  listener.replicator.on('error', error => { errors.push(error) })
  const members = [silent, listener]
  await allReady(members)
  for (const round of [1, 2]) {
    const failed = Promise.all(members.map(({ replicator }) => next(replicator, 'notready')))
    board.unplug(2)
    await failed
    await next(silent.replicator, 'reconnect')
    t.deepEqual(lines, [], `outage ${round} may be over soon`)
    while (lines.length === 0) await next(silent.replicator, 'reconnect')
    t.match(lines.splice(0).join('; '), /^quorum-level \(a\): [^;]*127\.0\.0\.1:2[^;]*LEVEL_CONNECTION_LOST[^;]*$/)
    const ready = Promise.all(members.map(({ replicator }) => next(replicator, 'ready')))
    board.plug(2)
    await ready
  }
  t.ok(errors.length > 0, 'the other one has a listener, and is not told of on the console')
  await listener.replicator.close()
  await next(silent.replicator, 'reconnect')
  t.deepEqual(lines, [], 'one that closes')
})

test('tells why a node has failed that nobody listens to', { timeout }, async (t) => {
  const lines = capture(t)
  const { db, disk, replicator } = createMember(t, new Switchboard(), 1, [])
  await replicator.ready()
  disk.fail(new Error('disk full'))
  await db.put('a', '1').catch(() => {})
  t.equal(replicator.status, 'failed')
  t.equal(lines.length, 1)
  t.match(lines[0] ?? '', /disk full.*LEVEL_STORE_FAILED/)
})

test('junk connections neither silence a fatal error nor flush the trace', { timeout }, async (t) => {
  const lines = capture(t)
  const db = new MemoryLevel()
  let isBroken = false
  const batch = Reflect.get(db, '_batch')
  Reflect.set(db, '_batch', (...args: unknown[]) => isBroken ? Promise.reject(new Error('the disk has failed')) : batch.apply(db, args))
  const replicator = Replicator(db, { secret: 'the secret of the members', traceMax: 32 })
  t.teardown(() => db.close())
  const { address: { port } } = await replicator.listen({ host: '127.0.0.1', port: 0 })
  await replicator.ready()
  const before = replicator.trace()
  const random = new Random(1)
  for (let i = 0; i < 200; i++) {
    // Every other junk has a valid length, so that its content is read.
    const junk = Buffer.from(Array.from({ length: 40 }, () => random.below(256)))
    if (i % 2 === 0) junk.writeUInt32BE(36)
    await once(connect(port, '127.0.0.1').end(junk).resume(), 'close')
  }
  const after = replicator.trace()
  t.ok(after.some(({ event }) => event === 'error') && lines.length > 0, 'the junk is reported')
  t.deepEqual(after.slice(0, before.length), before)
  isBroken = true
  await Promise.allSettled([db.put('key', 'value')])
  while (replicator.status !== 'failed') await setImmediate()
  t.match(lines.at(-1) ?? '', /the disk has failed/)
})

test('distinct errors of one kind leave room for the others, in the log and in the trace', { timeout }, async (t) => {
  const lines = capture(t)
  const notices = new Notices('', null, realEnvironment)
  let now = 0
  const trace = new Trace({ wall: () => now }, 16)
  trace.record('copied', {})
  for (let i = 0; i < 1000; i++, now += 100_000) {
    const error = acceptError('LEVEL_TLS', ` from 10.0.0.${i % 100}`, 'no certificate')
    notices.error(error)
    trace.error(error)
  }
  t.deepEqual(trace.list().map(({ event, at }) => [event, at]), [['copied', 0], ['error', 99_800_000], ['error', 99_900_000]])
  t.equal(lines.splice(0).length, 50)
  for (let i = 0; i < 100; i++) notices.error(dialError('LEVEL_TLS', `10.0.0.${i}:1`, 'expired', undefined))
  t.equal(lines.splice(0).length, 50, 'outbound connections have their own limit')
  notices.error(new ReplicatorError('LEVEL_STORE_FAILED', 'the disk has failed'))
  t.equal(lines.length, 1)
})

test('a node with clients or a worker logs nothing if it is closed while it opens', { timeout }, async (t) => {
  const lines = capture(t)
  for (const order of [['db'], ['db', 'replicator'], ['replicator', 'db']] as const) {
    for (let microtasks = 0; microtasks < 6; microtasks++) {
      const db = new MemoryLevel()
      const replicator = Replicator(db, { secret: 'the secret of the members' })
      serve(replicator, { clients: [{ secret: 'the secret of the clients' }] })
      queue(replicator, 'jobs').work(() => {})
      for (let i = 0; i < microtasks; i++) await Promise.resolve()
      await Promise.all(order.map(name => ({ db, replicator })[name].close()))
      await setImmediate()
      await replicator.close()
    }
  }
  t.deepEqual(lines, [])
})
