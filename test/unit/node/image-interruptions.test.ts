/** An image whose offer or installation is interrupted, while both nodes keep running. */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import fs from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { mock } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'tape'
import { cluster, defer, eventually } from '../../support/toolkit.ts'

test('an image outlasts a repeated request, and a shortage while the store is closed', { timeout: 180_000 }, async t => {
  const warnings: string[] = []
  const logger = { debug () {}, info () {}, warn (...args: unknown[]) { warnings.push(JSON.stringify(args)) }, error () {} }
  const { a, nodes, board, start } =
    await cluster(t, { store: 'disk', minConsensus: 1, logBytesMax: 256 * 1024, logger })
  for (let i = 0; i < 16; i++) {
    await a.db.batch(Array.from({ length: 50 }, () => (
      { type: 'put', key: randomBytes(8).toString('hex'), value: randomBytes(7500).toString('base64') }
    )))
  }
  await eventually(() => nodes.every(({ replicator }) => replicator.stats().logBytes < 4_000_000))
  const { link, rename } = fs
  defer(t, () => { mock.restoreAll() })

  const images = new Set<string>()
  mock.method(fs, 'link', async (from: string, to: string) => {
    const isFirst = images.size === 0
    images.add(dirname(to))
    if (isFirst) {
      board.unplug(d.port)
      board.plug(d.port)
      // Time for the receiver to repeat its request. If it takes longer, the result is the same.
      await sleep(1500)
    }
    await link(from, to)
  })
  const d = start('d', { role: 'observer', minConsensus: undefined })
  await d.replicator.ready()
  t.equal(images.size, 1, 'the request of the new session gets the same image')

  let isShort = true
  mock.method(fs, 'rename', async (from: string, to: string) => {
    if (!isShort || !from.endsWith('next-manifest')) return await rename(from, to)
    isShort = false
    throw Object.assign(new Error('too many open files'), { code: 'EMFILE' })
  })
  const e = start('e', { role: 'observer', minConsensus: undefined })
  await e.replicator.ready()
  t.ok(warnings.some(text => text.includes('restarts when a shortage')), 'the store opens only with spare descriptors')
  t.deepEqual(await e.db.keys().all(), await a.db.keys().all(), 'and the copy completes')
  await eventually(() => !existsSync(join(e.directory!, 'quorum-level-images')))
})
