/** Slow and paused callers, and clients behind a load balancer. */
import { Duplex } from 'node:stream'
import test from 'tape'
import type { Client } from '../../../../lib/add-ons/client/index.ts'
import { Handles } from '../../../../lib/add-ons/serve/handles.ts'
import type { Environment } from '../../../../lib/base/env.ts'
import { realEnvironment } from '../../../../lib/base/env.ts'
import { codes, ReplicatorError } from '../../../../lib/base/errors.ts'
import { fixedLimits } from '../../../../lib/config/limits.ts'
import type { Wire } from '../../../support/served.ts'
import { servedCluster } from '../../../support/served.ts'
import { defer, errorCode, eventually } from '../../../support/toolkit.ts'

const timeout = 120_000

/** Time passes only in `pause()`, which then runs the due timers before any I/O, as a process does that wakes. */
function pausableEnvironment (): Environment & { pause (ms: number): void } {
  const timers = new Set<{ at: number, fn: () => void }>()
  let now = 0
  return {
    ...realEnvironment,
    now: () => now,
    setTimer (fn, delayMs) {
      const timer = { at: now + delayMs, fn }
      timers.add(timer)
      return { cancel () { timers.delete(timer) } }
    },
    pause (ms) {
      now += ms
      for (const timer of [...timers]) if (timer.at <= now && timers.delete(timer)) timer.fn()
    }
  }
}

const turns = async (count: number): Promise<void> => { while (count-- > 0) await new Promise(resolve => setImmediate(resolve)) }
const silent = (): Duplex => new Duplex({ read () {}, write () {} })

test('an iterator that is read slowly keeps its handle and its snapshot, and an unread one does not', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  await a.db.batch(Array.from({ length: 150 }, (_, i) => ({ type: 'put' as const, key: `k${100 + i}`, value: 'v' })))
  // The nodes' handles and the client share a clock that the test advances.
  const { add } = Handles.prototype
  const all = new Set<Handles>()
  Handles.prototype.add = function (this: Handles, ...args: unknown[]) { all.add(this); return Reflect.apply(add, this, args) }
  defer(t, () => { Handles.prototype.add = add })
  let skippedMs = 0
  const db = client({}, { env: { ...realEnvironment, now: () => realEnvironment.now() + skippedMs } })
  await db.ready()
  const snapshot = db.snapshot()
  const [plain, ofSnapshot, unread] = [db.keys(), db.keys({ snapshot }), db.keys()]
  await Promise.all([plain.next(), ofSnapshot.next(), unread.next()])
  for (let i = 1; i < 150; i++) {
    const before = realEnvironment.now()
    skippedMs += 60_000
    await Promise.all([plain.next(), ofSnapshot.next()])
    for (const handles of all) handles.closeUnusedSince(before)
  }
  plain.seek('k101')
  t.deepEqual([await plain.next(), await ofSnapshot.next(), await db.get('k100', { snapshot })], ['k101', undefined, 'v'])
  t.equal((await unread.nextv(100)).length, 100, 'entries that were fetched stay readable')
  t.equal(await errorCode(unread.all()), 'LEVEL_SNAPSHOT_LOST')
})

test('a process that wakes after a deadline reads the answers that have arrived', { timeout }, async (t) => {
  const { client, wires } = await servedCluster(t)
  const env = pausableEnvironment()
  const db = client({}, { env })
  const calls: Record<string, (db: Client) => Promise<unknown>> = {
    put: db => db.put('n', '1'), increment: db => db.increment('n'), get: db => db.get('n'), keys: db => db.keys().all()
  }
  await db.ready()
  const wire = wires.at(-1) as Wire
  for (const [name, call] of Object.entries(calls)) {
    // After the last pause, the first write would ask for the log's age, and the held answer would be that one.
    await db.put('recent', 'write')
    wire.hold('answers')
    const result = call(db).then(() => 'ok', ({ code }) => code)
    await eventually(() => wire.held('answers') > 0)
    env.pause(3_600_000)
    // A large answer takes several turns to read.
    await turns(3)
    wire.release('answers')
    t.equal(await result, 'ok', name)
  }

  wire.hold('answers')
  const unanswered = errorCode(db.get('n'))
  await eventually(() => wire.held('answers') > 0)
  for (const ms of [3_600_000, 7500]) {
    env.pause(ms)
    await turns(3)
  }
  t.equal(await unanswered, 'LEVEL_TIMEOUT', 'a call without an answer ends one turn later')
})

test('behind a load balancer, silent members do not delay the next dial of the balancer', { timeout }, async (t) => {
  const { a, client, transport, wires } = await servedCluster(t)
  const dialled: string[] = []
  const strays: Duplex[] = []
  let misses = 0
  const db = client({
    peers: ['balancer:1'],
    transport (_port, host) {
      dialled.push(host)
      if (host !== 'balancer') return strays[strays.push(silent()) - 1] as Duplex
      if (misses-- > 0) throw new Error('Connection refused')
      return transport(a.port, '127.0.0.1')
    }
  })
  await db.put('key', 'value')
  misses = 3
  dialled.length = 0
  wires.at(-1)?.dropClient()
  t.equal(await db.get('key'), 'value')
  t.deepEqual(dialled, ['balancer', '127.0.0.1', 'balancer', 'balancer', 'balancer'])
  t.ok(await eventually(() => strays.every(({ destroyed }) => destroyed)), 'the other dial is cancelled')
})

test('a client leaves its only peer for another member if the peer is silent, or fails calls', { timeout }, async (t) => {
  const { a, client, transport, wires } = await servedCluster(t)
  const peers = [`127.0.0.1:${a.port}`]
  const env = pausableEnvironment()
  let silentDials: number | null = null
  const db = client({
    peers, transport: (port, host) => port === a.port && silentDials !== null && ++silentDials > 0 ? silent() : transport(port, host)
  }, { env })
  await db.put('key', 'value')
  silentDials = 0
  wires.at(-1)?.dropClient()
  const read = db.get('key')
  await eventually(() => silentDials === 1)
  env.pause(7500)
  t.equal(await read, 'value', 'long before that dial times out')

  const other = client({ peers })
  await other.ready()
  a.replicator.timeLeft = () => Promise.reject(new ReplicatorError(codes.damaged, 'Damaged by a test'))
  t.equal(await other.timeLeft('key'), null)
  t.notEqual(wires.at(-1)?.port, a.port)
})

test('a node that drops a stalled handshake is not taken for an old one', { timeout }, async (t) => {
  const { client, transport } = await servedCluster(t)
  let [skippedMs, dials] = [0, 0]
  const db = client({
    peers: ['127.0.0.1:1'],
    transport (port, host) {
      const stream = transport(port, host) as Duplex
      if (++dials > 3) return stream
      // After the challenge, and before the answer to `open`.
      return stream.once('data', () => {
        skippedMs += fixedLimits.handshakeMs.value
        stream.destroy()
      })
    }
  }, { env: { ...realEnvironment, now: () => realEnvironment.now() + skippedMs } })
  const errors: unknown[] = []
  db.on('connectionError', ({ code }) => errors.push(code))
  await db.put('key', 'value')
  t.deepEqual(errors, Array(3).fill('LEVEL_CONNECTION_LOST'))
})
