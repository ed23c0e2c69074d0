/** Sessions, rate limits and cached values that the adapters of a release have stored. */
import test from 'tape'
import { KeyvStore } from '../../lib/add-ons/adapters/keyv.ts'
import { RateLimitStore } from '../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../lib/add-ons/adapters/session.ts'
import { adapterKeys, createAdapters } from '../support/released-add-ons.ts'
import { LONG_TTL_MS, unpack } from '../support/released-fixtures.ts'
import { releases } from '../support/releases.ts'
import type { SceneNode } from '../support/scene.ts'

const timeout = 120_000

for (const release of releases.filter(({ level }) => level >= 3)) {
  test(`adapters of ${release.name}: sessions, counts and cached values go on`, { timeout }, async (t) => {
    const { scene } = unpack(t, release, 'adapters')
    const [, b] = await scene.startAll() as [SceneNode, SceneNode]
    const { sessions, hits, cache } = createAdapters({ SessionStore, RateLimitStore, KeyvStore }, b)
    for (const [i, key] of adapterKeys.entries()) {
      t.deepEqual(await sessions.get(key), { cookie: { path: '/' }, user: i }, `the session ${key.slice(0, 20)}`)
      const { totalHits, resetTime } = await hits.increment(key)
      t.equal(totalHits, i + 2, 'the count goes on')
      t.ok(resetTime.getTime() > Date.now() + LONG_TTL_MS / 2, 'in its window')
      t.deepEqual(await cache.get(key), { cents: i, bytes: Buffer.from([0xff, i]) }, 'the cached value')
    }
    t.deepEqual(Object.keys(await sessions.all()).sort(), [...adapterKeys].sort(), 'the destroyed session is gone')
  })
}
