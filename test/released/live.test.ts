/** A live copy that the client of a release has stored, with a position from the server of that release. */
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { mirror } from '../../lib/add-ons/live/client/index.ts'
import { live } from '../../lib/add-ons/live/index.ts'
import type { MirroringFacts } from '../support/released-add-ons.ts'
import { startMirror } from '../support/released-add-ons.ts'
import { unpack } from '../support/released-fixtures.ts'
import { releases } from '../support/releases.ts'
import type { SceneNode } from '../support/scene.ts'

const timeout = 120_000

for (const release of releases.filter(({ level }) => level >= 3)) {
  for (const name of ['a', 'b']) {
    test(`a live copy of ${release.name}: it opens offline, and resumes on ${name}`, { timeout }, async (t) => {
      const { scene, facts } = unpack<MirroringFacts>(t, release, 'mirroring')
      const local = new ClassicLevel(join(scene.directory, 'copy'))
      const offline = await mirror(local, 'http://127.0.0.1/live', {
        user: 'ann', fetch: () => Promise.reject(new Error('Offline'))
      })
      t.deepEqual([offline.complete, await offline.db.iterator().all()], [true, facts.entries], 'it is complete')
      await offline.close()

      await scene.startAll()
      const node = scene.nodes.get(name) as SceneNode
      const { copy, received, close } = await startMirror({ live }, node, { mirror }, local)
      await copy.sync()
      t.deepEqual(await copy.db.keys().all(), ['bread', 'größer', 'tea'], 'it gets what it has missed')
      t.doesNotMatch(received(), /"reset"|"resumed":false|bread|größer/, 'and nothing else')
      t.match(received(), /"tea"/)
      await close()
      await local.close()
    })
  }
}
