/** Large deltas that a release had sent or received in part when it was killed. */
import { mock } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../index.ts'
import { exchange } from '../../lib/add-ons/exchange/index.ts'
import { unpack } from '../support/released-fixtures.ts'
import type { DownloadingFacts, UploadingFacts } from '../support/released-transfers.ts'
import { countRecords, largeEntries, limitedFolder, LimitedLink, PIECES, startSite } from '../support/released-transfers.ts'
import { releases } from '../support/releases.ts'
import type { Database, SceneNode } from '../support/scene.ts'

const timeout = 120_000

for (const release of releases.filter(({ level }) => level >= 4)) {
  test(`the spool of ${release.name}: the upload continues with its next piece`, { timeout }, async (t) => {
    const { scene, facts } = unpack<UploadingFacts>(t, release, 'uploading')
    const [x] = await scene.startAll() as [SceneNode]
    const { folder, created } = limitedFolder(scene)
    const site = startSite({ exchange }, x, { folder, intervalMs: 100, onError: t.error })
    await site.flush()
    const [id] = facts.pieces[0]?.split('-') ?? []
    const all = [...Array.from({ length: PIECES }, (_, i) => `${id}-${i}.qlx`), `${id}.qlx`]
    t.deepEqual([...facts.pieces, ...created].sort(), all, 'each file of the delta is written once')
    t.equal(await countRecords(x, 'u'), 0, 'the spool is empty')
    await site.close()

    const reader = Replicator(new MemoryLevel() as unknown as Database)
    t.teardown(() => reader.close())
    const other = startSite({ exchange }, reader, { site: 'reader', folder, intervalMs: 100, onError: t.error })
    await other.flush()
    await other.close()
    t.ok(isDeepStrictEqual(await reader.db.iterator().all(), largeEntries('x')), 'a new site reads all of it')
  })

  test(`segments of ${release.name}: the delta in the inbox and a parked one continue`, { timeout }, async (t) => {
    const { scene, facts } = unpack<DownloadingFacts>(t, release, 'downloading')
    // However old the fixture is, it is a minute later.
    const { now } = Date
    const offset = facts.time + 60_000 - now()
    const clock = mock.method(Date, 'now', () => now() + offset)
    t.teardown(() => { clock.mock.restore() })

    const [x, y, z] = await scene.startAll() as [SceneNode, SceneNode, SceneNode]
    for (const [node, stored] of [[z, 4], [y, 2]] as const) {
      // The sender loses its link in the end.
      const sender = startSite({ exchange }, node, { onError: () => {} })
      const link = new LimitedLink(sender)
      const receiver = startSite({ exchange }, x, { ...link.options, direction: 'pull', onError: t.error })
      await receiver.flush()
      t.equal(link.pieces, PIECES - stored, `${node.stats().name} sends only the missing pieces`)
      await receiver.close()
      await sender.close()
    }
    const expected = [...largeEntries('y'), ['y-note', '0'], ...largeEntries('z'), ['z-note', '2']]
    t.ok(isDeepStrictEqual(await x.db.iterator().all(), expected), 'all has arrived')
    t.deepEqual([await countRecords(x, 'p'), await countRecords(x, 'g')], [0, 0], 'no piece or segment is left')
  })
}
