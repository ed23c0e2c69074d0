/** Pages and servers of 0.4.0, which know no mutations, beside those that do. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { MirrorOptions, Mutators } from '../../../lib/add-ons/live/client/index.ts'
import type { LiveStreams, StreamOptions } from '../../../lib/add-ons/live/index.ts'
import { currentPackage, releasedPackage } from '../../support/packages.ts'
import { defer, eventually } from '../../support/toolkit.ts'

const timeout = 120_000
const [url, user, secret] = ['http://127.0.0.1/live', 'ann', 'a secret for the tests']
const mutators: Mutators = { async append (tx, text) { tx.put('text', await tx.get('text') + text) } }

test('a mutation outlasts a server and a page of 0.4.0, and that page never shows it early', { timeout }, async (t) => {
  const [old, current] = [await releasedPackage('0.4.0'), currentPackage]
  const [oldDb, newDb, local] = [new MemoryLevel(), new MemoryLevel(), new MemoryLevel()]
  defer(t, async () => { await Promise.all([local, oldDb, newDb].map(db => db.close())) })
  const fetchOf = (streams: LiveStreams, options: StreamOptions): MirrorOptions['fetch'] =>
    (url, init) => streams.response(new Request(url, init), options)
  const toOld = fetchOf(old.live(old.Replicator(oldDb), { secret }), { user, db: oldDb })
  const notes = newDb.sublevel('notes')
  const toNew = fetchOf(current.live(current.Replicator(newDb), { secret, devices: newDb.sublevel('devices') }), { user, db: notes, mutators })
  await Promise.all([oldDb.put('text', 'a'), notes.put('text', 'a')])

  let copy = await current.mirror(local, url, { user, mutators, fetch: toOld })
  await copy.sync()
  await copy.mutate('append', 'b')
  t.match(await eventually(() => copy.error?.message), /405/)
  t.deepEqual([await copy.db.get('text'), (await copy.outbox()).pending.length], ['ab', 1], 'an old server leaves it pending')
  await copy.close()

  copy = await old.mirror(local, url, { user, fetch: toNew })
  await copy.sync()
  t.equal(await copy.db.get('text'), 'a', 'an old page follows a new server, and shows only its data')
  await copy.close()

  copy = await current.mirror(local, url, { user, mutators, fetch: toNew })
  await eventually(async () => (await copy.outbox()).pending.length === 0)
  t.deepEqual([await copy.db.get('text'), await notes.get('text')], ['ab', 'ab'])
})
