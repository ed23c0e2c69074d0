/** Data that leave a node whose disk was damaged after its last check. */
import { readFileSync } from 'node:fs'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import type { DatabaseReplicator } from '../../../../index.ts'
import { intercept } from '../../../../lib/database/intercept.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import type { Exchange } from '../../../../lib/add-ons/exchange/index.ts'
import { DamageDetector } from '../../../../lib/store/leveldb/damage-detector.ts'
import { cluster, defer, errorCode, eventually, tempDirectory } from '../../../support/toolkit.ts'
import { DelayingGate } from '../../database/delaying-gate.ts'
import { filesIn, flipBit, flipInside, flush, TABLE, valueOf, WRITE_AHEAD_LOG } from './files.ts'

const timeout = 120_000
const ignore = (): void => {}

function putsOf (prefix: string, count: number): Array<{ type: 'put', key: string, value: string }> {
  return Array.from({ length: count }, (_, i) => `${prefix}${String(i).padStart(3, '0')}`)
    .map(key => ({ type: 'put', key, value: valueOf(key) }))
}

for (const name of ['a database', 'a sublevel']) {
  test(`a transfer from ${name} checks each table when it reaches it`, { timeout }, async t => {
    const root = new ClassicLevel(await tempDirectory(t), { compression: false })
    defer(t, () => root.close())
    const db = name === 'a sublevel' ? root.sublevel('part') : root
    for (const prefix of 'abcdefgh') {
      await (db as ClassicLevel).batch(putsOf(prefix, 50))
      await flush(root)
    }
    const gate = new DelayingGate()
    const { store, directory } = intercept(db, gate)
    gate.store = store
    const guard = new DamageDetector(directory as string, { crashedEarly: () => false, onError: ignore, onWarning: ignore })

    /** The first letter of the last key that was given out, and how the transfer ended. */
    async function transfer (bytes: number, onFirstChunk = ignore): Promise<[string, string]> {
      let last = ''
      const code = await errorCode(async () => {
        for (let after: Uint8Array | null = new Uint8Array(0); after !== null;) {
          const { entries, through } = await guard.readChunk(store, 'peer', after, bytes)
          if (last === '') onFirstChunk()
          last = Buffer.from(entries.at(-1)?.[0] ?? []).toString().slice(0, 1)
          after = through
        }
      })
      return [last, code]
    }
    const flip = (): void => { flipInside(root.location, TABLE, valueOf('g020')) }

    t.deepEqual(await transfer(2000), ['h', 'resolved'], 'intact tables are copied')
    t.deepEqual(await transfer(2000, flip), ['f', 'LEVEL_CORRUPTION'], 'the next transfer finds damage that came after it began')
    t.deepEqual(await transfer(1e6), ['', 'LEVEL_CORRUPTION'], 'also in a chunk that spans many tables')
  })
}

test("a copy survives damage to LevelDB's log", { timeout }, async t => {
  const nodes = await cluster(t, { store: 'disk', minConsensus: 1, logBytesMax: 64 * 1024 })
  const puts = putsOf('k', 999)
  for (let round = 0; round < 4; round++) {
    for (let i = 0; i < puts.length; i += 111) await nodes.a.db.batch(puts.slice(i, i + 111))
  }
  const joiner = nodes.start('d')
  const phases = new Set<string>()
  joiner.replicator.on('sync', ({ phase }) => { phases.add(phase) })
  await joiner.replicator.ready()
  await joiner.replicator.close()
  await joiner.db.close()
  t.ok(phases.has('copy'), 'it got a copy')

  const location = joiner.directory as string
  const [log = ''] = filesIn(location, WRITE_AHEAD_LOG)
  flipBit(log, readFileSync(log).length >>> 1)
  const plain = new ClassicLevel(location)
  defer(t, () => plain.close())
  t.deepEqual(await plain.getMany(puts.map(({ key }) => key)), puts.map(({ value }) => value))
})

interface Sites {
  readonly here: DatabaseReplicator<ClassicLevel>
  readonly there: MemoryLevel
  /** Starts an exchange on the site on disk. With `isConnected`, it dials the other. */
  start (isConnected: boolean): Exchange
}

/** A site on disk with 600 keys, and an empty one in memory. */
async function twoSites (t: Test): Promise<Sites> {
  const options = { name: 'all', secret: 'a secret of the test, long enough', onError: ignore }
  const here = Replicator(new ClassicLevel(await tempDirectory(t), { compression: false }), { logBytesMax: 64 * 1024 })
  const there = Replicator(new MemoryLevel())
  here.on('error', ignore)
  defer(t, () => Promise.all([here.db.close(), there.db.close()]))
  const listener = await exchange(there, { db: there.db, ...options, site: 'there' }).listen({ host: '127.0.0.1', port: 0 })
  await here.db.batch(putsOf('k', 600))
  const peers = [listener.address]
  return { here, there: there.db, start: isConnected => exchange(here, { db: here.db, ...options, site: 'here', ...isConnected && { peers } }) }
}

async function runOnce (sites: Sites, isConnected: boolean): Promise<void> {
  const sync = sites.start(isConnected)
  // Listing the conflicts gives the writes their versions, and needs no link.
  await (isConnected ? sync.flush() : Array.fromAsync(sync.conflicts()))
  await sync.close()
}

/** Flips a bit in each copy of a key's value: the program's, and the exchange's own. */
async function assertKeptHere (t: Test, sites: Sites, key: string): Promise<void> {
  const { here, there } = sites
  await here.digest()
  await here.db.compactRange('a', 'z')
  const before = await there.get(key)
  flipInside(here.db.location, TABLE, valueOf(key))
  sites.start(true)
  await eventually(async () => here.status === 'failed' || await there.get(key) !== before)
  t.equal(await there.get(key), before, 'the other site does not get it')
  t.equal(await errorCode(here.ready()), 'LEVEL_CORRUPTION')
}

test('a rescan does not take a flipped bit for a write', { timeout }, async t => {
  const sites = await twoSites(t)
  await runOnce(sites, true)
  t.equal(await sites.there.get('k007'), valueOf('k007'))
  // The log no longer reaches back to where the exchange stopped.
  for (let i = 0; i < 40; i++) await sites.here.db.put('filler', valueOf(`${i}`, 200_000))
  await sites.here.db.del('filler')
  await assertKeptHere(t, sites, 'k007')
})

test('the first delta for a site holds no damaged value', { timeout }, async t => {
  const sites = await twoSites(t)
  await runOnce(sites, false)
  await assertKeptHere(t, sites, 'k007')
})

test('a delta for a site that was away holds no damaged value', { timeout }, async t => {
  const sites = await twoSites(t)
  await runOnce(sites, true)
  await sites.here.db.batch(putsOf('later', 100))
  await runOnce(sites, false)
  await assertKeptHere(t, sites, 'later007')
})
