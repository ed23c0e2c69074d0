/** The dumps that releases have written. */
import { createReadStream } from 'node:fs'
import { join } from 'node:path'
import test from 'tape'
import { Replicator } from '../../index.ts'
import { load } from '../../lib/add-ons/archive/index.ts'
import { dumpedEntries, unpack } from '../support/released-fixtures.ts'
import { releasesSince } from '../support/releases.ts'
import { Scene } from '../support/scene.ts'

const timeout = 120_000
const bytes = { keyEncoding: 'buffer', valueEncoding: 'buffer' }

for (const release of releasesSince('2.0.0')) {
  test(`a dump of ${release.name} loads with its bytes and its TTLs`, { timeout }, async (t) => {
    const { directory } = unpack(t, release, 'dumping').scene
    const scene = new Scene(Replicator, { empty: {} }, directory)
    try {
      const node = scene.start('empty')
      await node.ready()
      await load(node.db, createReadStream(join(directory, 'dump.jsonl')))
      t.deepEqual(await node.db.iterator(bytes).all(), dumpedEntries.map(({ key, value }) => [key, value]))
      for (const { key, ttlMs } of dumpedEntries) {
        const left = await node.timeLeft(key, { keyEncoding: 'buffer' })
        const isRight = ttlMs === undefined ? left === null : left !== null && Math.abs(left - ttlMs) < 2 * timeout
        t.ok(isRight, `${key.toString('hex')} has ${left} ms left of ${ttlMs}`)
      }
    } finally {
      await scene.closeAll()
    }
  })
}
