/** Positions that the change feeds of a release handed out, on the databases that it left. */
import test from 'tape'
import type { FeedItem, FollowingFacts } from '../support/released-fixtures.ts'
import { readFeed, unpack } from '../support/released-fixtures.ts'
import { releases } from '../support/releases.ts'
import type { SceneNode } from '../support/scene.ts'

const timeout = 120_000

/** The fields that the release gave. New ones may come, and positions may be written differently. */
function content ({ number, line, time, changes, entries, ...others }: FeedItem): object {
  return { number, line, time, changes, entries, idempotencyKey: 'idempotencyKey' in others ? others.idempotencyKey : undefined }
}

for (const release of releases.filter(({ level }) => level >= 2)) {
  test(`feed positions of ${release.name}: each resumes exactly, on every node`, { timeout }, async (t) => {
    const { scene, facts } = unpack<FollowingFacts>(t, release, 'following')
    const [a] = await scene.startAll() as [SceneNode]
    await a.db.batch([{ type: 'put', key: 'k9', value: 'new' }, { type: 'put', sublevel: a.db.sublevel('texts'), key: 'k9', value: 'new' }])

    for (const { range, since, items } of facts.feeds) {
      const [added] = (await readFeed(a, range, items.at(-1)?.position)) as [FeedItem]
      t.deepEqual(added.changes?.at(-1), { type: 'put', key: range.sublevel === undefined && range.gte === undefined ? '!texts!k9' : 'k9', value: 'new' })
      const positions = [since, ...items.map(({ position }) => position)]
      const expected = positions.map((_, i) => [...items.slice(i), added].map(content))
      for (const [name, node] of scene.nodes) {
        const resumed = await Promise.all(positions.map(async (position) => (await readFeed(node, range, position)).map(content)))
        t.deepEqual(resumed, expected, `${name}: ${positions.length} positions of ${JSON.stringify(range)}`)
      }
    }

    for (const [name, node] of scene.nodes) {
      const rest = await readFeed(node, { sublevel: 'large' }, facts.piece.position)
      const keys = rest.flatMap(({ entries = [] }) => entries.map(([key]) => key))
      t.deepEqual([...facts.piece.keys, ...keys], await node.db.sublevel('large').keys().all(), `${name}: a snapshot goes on after its first piece`)
    }
  })
}
