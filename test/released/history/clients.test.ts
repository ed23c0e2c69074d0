/** Clients of a release with nodes of this version, and the reverse. Needs the git history. */
import test from 'tape'
import type { Client } from '../../../lib/add-ons/client/index.ts'
import { versioned } from '../../../lib/add-ons/schema.ts'
import { names, startCluster } from '../../support/mixed-cluster.ts'
import type { Package } from '../../support/packages.ts'
import { versionPairs } from '../../support/packages.ts'
import { readFeed } from '../../support/released-fixtures.ts'
import { secrets } from '../../support/served.ts'
import { errorCode, eventually } from '../../support/toolkit.ts'

const timeout = 120_000

for (const [ofClient, ofNodes] of versionPairs()) {
  test(`a client of ${ofClient.name} uses nodes of ${ofNodes.name}`, { timeout }, async t => {
    const [lib, other] = [await ofClient.load(), await ofNodes.load()]
    const { a, client } = await startCluster(t, [other, other, other])
    const [db, rival] = [client(lib), client(other)]

    await db.batch(Array.from({ length: 3000 }, (_, i) => ({ type: 'put', key: `k${1000 + i}`, value: 'größer' })))
    if ('schema' in db) {
      const encoding = versioned(db, { 1: {}, 2: { up: Number, down: String } })
      await db.put('versioned', 7, { valueEncoding: encoding })
      t.equal(await a.db.get('versioned'), '"7"', 'nodes that tell no schema get version 1')
      await db.del('versioned')
    }
    await db.del('k1000')
    t.deepEqual([await db.getMany(['k1000', 'k1001']), await db.has('k1001')], [[undefined, 'größer'], true], 'reads and writes')
    const snapshot = db.snapshot()
    const before = await db.iterator({ snapshot }).all()
    t.ok(JSON.stringify(before) === JSON.stringify(await a.db.iterator().all()), `an iterator has ${before.length} entries`)
    await db.clear({ gte: 'k' })
    t.deepEqual([await db.keys().all(), await db.keys({ snapshot, reverse: true, limit: 1 }).all()], [[], ['k3999']], 'a snapshot')
    await snapshot.close()

    await db.put('ttl', 'value', { ttlMs: 3_600_000, idempotencyKey: 'once' })
    t.ok(Number(await db.timeLeft('ttl')) > 3_000_000, 'a TTL')
    await db.del('ttl')
    await db.put('ttl', 'value', { ttlMs: 3_600_000, idempotencyKey: 'once' })
    t.equal(await db.get('ttl'), undefined, 'an idempotency key')

    await Promise.all([db, rival].flatMap(one => Array.from({ length: 5 }, async () => {
      await one.increment('count')
      await one.transaction(async tx => { void tx.put('count', String(Number(await tx.get('count')) + 1)) })
    })))
    t.equal(await a.db.get('count'), '20', 'transactions and increments of both versions lose no update')
    t.equal(await errorCode(db.put('count', '0', { ifAbsent: true })), 'LEVEL_CONDITION_FAILED')

    const since = (await readFeed(a, {})).at(-1)?.position
    const feed = db.changes({ since })
    await a.db.put('followed', 'value')
    let position: string | undefined
    for await (const item of feed) {
      if (item.changes?.length === 0) continue
      t.deepEqual(item.changes, [{ type: 'put', key: 'followed', value: 'value' }], 'a feed begins at the position of a node')
      position = item.position
      break
    }
    await db.del('followed')
    t.deepEqual((await readFeed(a, {}, position)).map(({ changes }) => changes), [[{ type: 'del', key: 'followed' }]], 'and the reverse')

    const held = await lib.acquire(db, 'job')
    t.deepEqual([await other.tryAcquire(a, 'job'), await other.tryAcquire(rival, 'job')], [null, null], 'its lock excludes others')
    const waiting = other.acquire(rival, 'job')
    await held.release()
    const next = await waiting
    t.equal(await lib.tryAcquire(db, 'job'), null, 'and theirs excludes it')
    const run = lib.runOnOne(db, 'job', async (_, { token }) => token)
    await rival.close()
    t.ok(held.token < next.token && next.token < Number(await run), 'the lock passes on, with rising tokens')

    await client(lib, secrets.sublevel).put('key', 'confined')
    t.equal(await client(lib, secrets.reading).get('!app!key'), 'confined')
    const refusals = (version: Package): Promise<string[]> => Promise.all([secrets.reading, 'a secret that no node has'].map(secret => {
      return errorCode(client(version, secret).put('key', 'value'))
    }))
    t.deepEqual([await refusals(lib), await db.get('key')], [await refusals(other), undefined], 'refusals have the same codes')
  })

  test(`a client of ${ofClient.name} writes exactly once in a cluster with ${ofNodes.name}`, { timeout }, async t => {
    const [lib, other] = [await ofClient.load(), await ofNodes.load()]
    const { scene, a, start, network, client } = await startCluster(t, [lib, other, other])
    const writes: Record<string, (db: Client, before: () => void) => Promise<unknown>> = {
      put: async (db, before) => { before(); await db.put('n', '1'); return 1 },
      increment: (db, before) => { before(); return db.increment('n') },
      transaction: (db, before) => db.transaction(async tx => {
        const sum = Number(await tx.get('n')) + 1
        void tx.put('n', String(sum))
        before()
        return sum
      })
    }
    for (const [name, write] of Object.entries(writes)) {
      for (const [from, to] of ['ab', 'ba']) {
        network.reachable = [from!]
        const db = client(lib)
        await db.put('n', '0')
        const wire = network.wires.at(-1)!
        const written = write(db, () => { wire.hold('answers') })
        await eventually(async () => await a.db.get('n') === '1')
        await a.db.put('n', '50')
        network.reachable = [to!]
        wire.dropClient()
        t.deepEqual([await written, await db.get('n')], [1, '50'], `${name}: ${to} finds the receipt that ${from} has written`)
        await db.close()
      }
    }

    network.reachable = ['b']
    const db = client(lib)
    const held = await lib.acquire(db, 'job')
    network.reachable = names
    await scene.close('b')
    await start('b', lib)
    await db.put('after', 'the restart')
    t.deepEqual([held.signal.aborted, await lib.tryAcquire(a, 'job')], [false, null], 'a lock outlasts the change of version of its node')
    await held.release()
  })
}
