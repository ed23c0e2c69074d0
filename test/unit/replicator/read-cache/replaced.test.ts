/** Whatever replaces a node's data, its warm read cache returns no old value afterwards. */
import { randomBytes } from 'node:crypto'
import fs from 'node:fs/promises'
import { mock } from 'node:test'
import test from 'tape'
import type { Test } from 'tape'
import type { Replicator } from '../../../../index.ts'
import { archive, restore, restoreRange } from '../../../../lib/add-ons/archive/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { writeStateOf } from '../../../../lib/database/batches.ts'
import { plant } from '../../../support/hidden.ts'
import { cluster, defer, eventually } from '../../../support/toolkit.ts'
import { MemoryFolder } from '../../add-ons/archive/memory-folder.ts'
import { hitsOf, oneNode } from './support.ts'

const timeout = 120_000
const logger = { debug () {}, info () {}, warn () {}, error () {} }

const notesOf = (replicator: Replicator<any>) => table(replicator, 'notes', { key: ['id'], indexes: { byText: ['text'] } })

/** The text of the one note, by each kind of read that the cache serves. */
async function textsOn (replicator: Replicator<any>): Promise<unknown[]> {
  const notes = notesOf(replicator)
  return [
    await notes.get('n'),
    await replicator.transaction(tx => notes.get('n', { tx })),
    (await notes.find('primary', { limit: 5 })).rows[0],
    (await notes.find('byText', { limit: 5 })).rows[0]
  ].map(row => row?.text)
}

const all = (text: string | undefined) => Array(4).fill(text)

async function warm (t: Test, replicator: Replicator<any>, text: string): Promise<void> {
  await eventually(async () => await hitsOf(replicator, () => textsOn(replicator)) >= 6)
  t.deepEqual(await textsOn(replicator), all(text), 'the old value is cached')
}

async function write (replicator: Replicator<any>, text: string, options = {}): Promise<void> {
  const notes = notesOf(replicator)
  await notes.ready()
  await notes.put({ id: 'n', text }, options)
}

test('read cache: after an erasure', { timeout }, async t => {
  const { a, nodes } = await cluster(t, { store: 'disk', logger })
  await write(a.replicator, 'old')
  for (const { replicator } of nodes) await warm(t, replicator, 'old')
  await notesOf(a.replicator).del('n')
  t.ok((await a.replicator.erase({ sublevel: notesOf(a.replicator).rows })).complete)
  for (const { replicator } of nodes) t.deepEqual(await textsOn(replicator), all(undefined))
})

test('read cache: after a restore of a range, and of a whole node', { timeout }, async t => {
  const { replicator } = await oneNode(t, { logger })
  const folder = new MemoryFolder()
  await write(replicator, 'archived')
  const backup = archive(replicator, folder)
  await backup.flush()
  await backup.close()
  await write(replicator, 'old')
  await warm(t, replicator, 'old')
  await restoreRange({ folder, into: replicator, db: notesOf(replicator).rows, overwrite: true })
  t.deepEqual(await textsOn(replicator), all('archived'))

  const { replicator: empty } = await oneNode(t, { logger })
  const notes = notesOf(empty)
  for (let i = 0; i < 2; i++) t.deepEqual([await notes.get('n'), (await notes.find('primary', { limit: 5 })).rows], [undefined, []])
  await restore({ folder, into: empty })
  t.deepEqual(await textsOn(empty), all('archived'))
})

test('read cache: after a repair', { timeout }, async t => {
  const { a, c, nodes } = await cluster(t, { store: 'disk', logger, scrubIntervalMs: Infinity })
  await write(a.replicator, 'right')
  // A scrub skips a key whose write only some members have applied.
  for (const { replicator } of nodes) await replicator.sync()
  await plant(c.replicator, '!notes!' + notesOf(a.replicator).keyOf('n'), JSON.stringify({ id: 'n', text: 'right', isDamaged: true }))
  await warm(t, c.replicator, 'right')
  const notes = notesOf(c.replicator)
  const rows = async () => [await notes.get('n'), ...(await notes.find('primary', { limit: 5 })).rows]
  t.ok((await rows()).every(row => row?.isDamaged))
  const { repairedKeys, why } = await a.replicator.scrub()
  t.deepEqual([repairedKeys, why], [1, ''])
  t.deepEqual(await rows(), Array(2).fill({ id: 'n', text: 'right' }))
})

test('read cache: after the rewrite of a misread key', { timeout }, async t => {
  const { db } = await oneNode(t, { logger })
  await db.put('key', 'right')
  // LevelDB's `get()` returns an old version of a split key, while its iterators are right.
  const misread = mock.method(Object.getPrototypeOf(db), '_get', async () => 'old')
  const value = await db.get('key').finally(() => { misread.mock.restore() })
  t.deepEqual([value, await db.get('key')], ['old', 'old'])
  await writeStateOf(db as never).guard!.rewrite([Buffer.from('key')])
  t.equal(await db.get('key'), 'right', 'the rewrite reaches the cache')
})

for (const snapshotTransfer of ['entries', 'auto'] as const) {
  test(`read cache: after a snapshot transfer, ${snapshotTransfer}`, { timeout }, async t => {
    const { a, nodes, board, start } = await cluster(t, { store: 'disk', logBytesMax: 2 ** 18, snapshotTransfer, logger })
    await write(a.replicator, 'old')
    const d = start('d', { role: 'observer' })
    await d.replicator.ready()
    await d.replicator.sync()
    await warm(t, d.replicator, 'old')
    board.unplug(d.port)
    await write(a.replicator, 'new')
    const { applied } = a.replicator.stats()
    for (let i = 0; i < 16 || nodes.some(({ replicator }) => replicator.stats().logStart <= applied); i++) {
      await a.db.put(`filler ${i}`, randomBytes(375_000).toString('base64'))
    }
    const link = mock.method(fs, 'link')
    defer(t, () => { link.mock.restore() })
    board.plug(d.port)
    await eventually(() => d.replicator.sync().then(() => d.replicator.status === 'ready', () => false))
    t.equal(link.mock.callCount() > 0, snapshotTransfer === 'auto', 'an image is sent unless the option forbids it')
    t.deepEqual(await textsOn(d.replicator), all('new'))
    await warm(t, d.replicator, 'new')
  })
}

test('read cache: after an expiry, even if its deletion cannot commit', { timeout }, async t => {
  const { a, b, c, board } = await cluster(t, { store: 'disk', logger })
  await write(a.replicator, 'old')
  await warm(t, a.replicator, 'old')
  await write(a.replicator, 'old', { ttlMs: 50 })
  await eventually(async () => !await notesOf(a.replicator).rows.has(notesOf(a.replicator).keyOf('n')))
  t.deepEqual(await textsOn(a.replicator), all(undefined))

  const notes = notesOf(b.replicator)
  const rows = async () => [await notes.get('n'), (await notes.find('primary', { limit: 5 })).rows[0]]
  await write(a.replicator, 'old', { ttlMs: 1000 })
  await rows()
  board.unplug([a, c].find(({ replicator }) => !replicator.stats().isCoordinator)!.port)
  // `has()` is never cached.
  await eventually(async () => !await notes.rows.has(notes.keyOf('n')))
  t.deepEqual(await rows(), [undefined, undefined])
})
