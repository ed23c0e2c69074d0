import { randomBytes } from 'node:crypto'
import fs from 'node:fs/promises'
import { mock } from 'node:test'
import test from 'tape'
import { cluster, defer, eventually } from '../../support/toolkit.ts'

test('after an image, its source can truncate its log again', { timeout: 120_000 }, async t => {
  const { a, nodes, start } = await cluster(t, { store: 'disk', minConsensus: 1, logBytesMax: 256 * 1024 })
  for (let i = 0; i < 16; i++) await a.db.put(`key ${i}`, randomBytes(375_000).toString('base64'))
  await eventually(() => nodes.every(({ replicator }) => replicator.stats().logBytes < 4_000_000))
  const link = mock.method(fs, 'link')
  defer(t, () => { mock.restoreAll() })
  await start('d', { role: 'observer', minConsensus: undefined }).replicator.ready()
  t.ok(link.mock.callCount() > 0, 'an image was taken')

  const { committed } = a.replicator.stats()
  const holders = () => nodes.filter(({ replicator }) => replicator.stats().logStart <= committed + 1).map(({ name }) => name)
  for (let i = 0; i < 200 && holders().length > 0; i++) await a.db.put('busy', 'v'.repeat(250_000))
  t.deepEqual(holders(), [])
})
