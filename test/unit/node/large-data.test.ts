/** The first start on existing data, and the progress that is shown while a node reads all of them. */
import { randomBytes } from 'node:crypto'
import { mock } from 'node:test'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { Test } from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { Replicator } from '../../../index.ts'
import type { ReplicatorOptions } from '../../../index.ts'
import { realEnvironment } from '../../../lib/base/env.ts'
import { Digest } from '../../../lib/store/digest.ts'
import { defer, eventually, tempDirectory } from '../../support/toolkit.ts'

const timeout = 90_000
const host = '127.0.0.1'
const ENTRIES = 200
const value = randomBytes(75_000).toString('base64')

/** A closed plain database, by default of 20 MB. */
async function existing (t: Test, entries = ENTRIES): Promise<string> {
  const db = new ClassicLevel(await tempDirectory(t))
  await db.batch(Array.from({ length: entries }, (_, i) => ({ type: 'put', key: String(1000 + i), value })))
  await db.close()
  return db.location
}

function start (t: Test, location: string, options: ReplicatorOptions) {
  const db = new ClassicLevel(location)
  defer(t, () => db.close())
  const progress: string[] = []
  const info = (text: string): void => { if (text.includes('Not ready yet')) progress.push(text) }
  const logger = { debug () {}, info, warn () {}, error () {} }
  return { db, progress, replicator: Replicator(db, { logger, scrubIntervalMs: Infinity, ...options }) }
}

/** Counts the entries that are digested. Each of them takes `ms` on the nodes' clock. */
function watchDigests (t: Test, ms = 0, onEntry = (_count: number): void => {}): { count: number } {
  const digested = { count: 0 }
  const { add } = Digest.prototype
  defer(t, () => { mock.restoreAll() })
  mock.method(realEnvironment, 'now', () => performance.now() + ms * digested.count)
  mock.method(Digest.prototype, 'add', function (this: Digest, key: Uint8Array, bytes: Uint8Array) {
    if (bytes.length === value.length) onEntry(++digested.count)
    add.call(this, key, bytes)
  })
  return digested
}

test('a lone node serves its data without reading them first', { timeout }, async t => {
  const digested = watchDigests(t)
  for (const options of [{}, { minConsensus: 0, consistency: 'strong' }] as const) {
    const { db } = start(t, await existing(t, 3), options)
    await db.put('new', 'value')
    t.ok(await db.get('1002') === value)
  }
  t.equal(digested.count, 0)
})

for (const [entries, outcome] of [[3, 'found a cluster'], [4, 'conflict']] as const) {
  test(`founders that get their peers from addPeer() compare their data, and ${outcome}`, { timeout }, async t => {
    const [ports, locations] = [await freePorts(2), [await existing(t, 3), await existing(t, entries)]]
    const nodes = await Promise.all(locations.map(async (location, i) => {
      const { replicator } = start(t, location, { host, port: ports[i] })
      replicator.addPeer({ host, port: ports[1 - i]! })
      await replicator.listen({ host, port: ports[i]! })
      return replicator
    }))
    if (outcome === 'conflict') {
      await eventually(() => nodes.some(node => node.stats().waitingFor.includes('hold different data')))
      return t.deepEqual(nodes.map(node => node.stats().members), [[], []])
    }
    await Promise.all(nodes.map(node => node.ready()))
    t.deepEqual(nodes.map(node => node.stats().members.length), [2, 2])
  })
}

test('a founder shows and logs how much of its data it has read', { timeout }, async t => {
  const location = await existing(t)
  let waitingFor = ''
  watchDigests(t, 150, count => { if (count === 100) waitingFor = replicator.stats().waitingFor })
  const { db, replicator, progress } = start(t, location, { minConsensus: 1 })
  await db.open()
  t.match(waitingFor, /comparing its data with the other founders: 8 MB read/)
  t.ok(progress.length > 0 && progress.every(line => /\d+ MB read$/.test(line)), progress.join())
  t.doesNotMatch(replicator.stats().waitingFor, /comparing/)
})

for (const [closed, at] of [['db', 0], ['db', 50], ['replicator', 50]] as const) {
  test(`${closed}.close() after ${at} entries stops a founder's reading`, { timeout }, async t => {
    const location = await existing(t)
    let close = (): void => {}
    const closing = new Promise<void>(resolve => { close = () => { resolve(node[closed].close()) } })
    const digested = watchDigests(t, 0, count => { if (count === at) close() })
    const node = start(t, location, { minConsensus: 1 })
    const waiting = [node.db.open(), node.db.get('1000'), node.db.put('new', 'value'), node.replicator.ready()]
    const settled = Promise.allSettled(waiting)
    if (at === 0) close()
    await closing
    t.ok(digested.count < ENTRIES / 2, `${digested.count} entries were read`)
    t.deepEqual((await settled).slice(2).map(({ status }) => status), ['rejected', 'rejected'], 'no call hangs')
    t.equal(node.replicator.status, 'closed')
    if (closed === 'db') {
      await node.db.open()
      t.match(node.replicator.stats().waitingFor, /waiting for 1 other/, 'it can be opened again')
    }
    await node.db.close()
    t.equal((await start(t, location, {}).db.keys().all()).length, ENTRIES)
  })
}

test('a node that joins logs its progress while it is verified', { timeout }, async t => {
  const options = { failureTimeoutMs: 3_600_000, minConsensus: 0, consistency: 'strong' } as const
  const first = start(t, await existing(t), { ...options, name: 'first' })
  const { address } = await first.replicator.listen({ host, port: 0 })
  await first.replicator.ready()
  // Progress is logged at ticks, so the digests must also last for a few of those.
  watchDigests(t, 500, () => { Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2) })
  const { replicator, progress } = start(t, await tempDirectory(t), { ...options, peers: [address] })
  await replicator.ready()
  t.match(progress.join('\n'), /comparing its data with first.*: \d+ MB read, about \d+%/)
})
