/** The stores for Keyv, sessions and rate limits. */
import assert from 'node:assert/strict'
import { Keyv } from 'keyv'
import { KeyvStore } from 'quorum-level/keyv'
import { RateLimitStore } from 'quorum-level/rate-limit'
import { SessionStore } from 'quorum-level/session'
import type { Model } from '../model.ts'
import { all, keyOf, none, sizeOf, Tally, valueOf } from '../model.ts'
import type { Feature, Scene } from '../part.ts'
import { inGroups } from '../tools.ts'

const DAY_MS = 86_400_000

const cacheOf = ({ owner }: Scene): Keyv => new Keyv(new KeyvStore(owner), { namespace: 'cache' })

function limitsOf ({ owner }: Scene): RateLimitStore {
  const limits = new RateLimitStore(owner)
  limits.init({ windowMs: DAY_MS })
  return limits
}

async function compareCache (scene: Scene, model: Model): Promise<void> {
  const tally = new Tally(scene.shape, model)
  for await (const [key, value] of cacheOf(scene).iterator()) tally.add(key, value)
  tally.end()
}

export const adapters: Feature = {
  steps (shape) {
    // Each of these takes a call of its own.
    const users: Model = i => i % (shape.name === 'tiny' ? 40 : 3) === 0 ? 1 : null
    return [{
      name: 'a cache',
      async run (scene) {
        const cache = cacheOf(scene)
        await inGroups(shape, all, group => cache.setMany(group.map(i => ({ key: keyOf(i), value: valueOf(shape, i, 1) }))))
      },
      compare: scene => compareCache(scene, all)
    }, {
      name: 'sessions and rate limits',
      async run (scene) {
        const [sessions, limits] = [new SessionStore(scene.owner), limitsOf(scene)]
        await inGroups(shape, users, group => Promise.all(group.flatMap(i =>
          [sessions.set(keyOf(i), { cookie: {}, text: valueOf(shape, i, 1) }), limits.increment(keyOf(i))])))
      },
      async compare (scene) {
        const [sessions, limits, tally] = [new SessionStore(scene.owner), limitsOf(scene), new Tally(shape, users)]
        await inGroups(shape, users, group => Promise.all(group.map(keyOf).map(async key => {
          tally.add(key, (await sessions.get(key)).text)
          assert.equal((await limits.get(key))?.totalHits, 1)
        })))
        tally.end()
        assert.equal(await sessions.length(), sizeOf(shape, users))
      }
    }, {
      name: 'clear',
      run: scene => Promise.all([cacheOf(scene).clear(), new SessionStore(scene.owner).clear(), limitsOf(scene).resetAll()]),
      async compare (scene) {
        await compareCache(scene, none)
        assert.equal(await new SessionStore(scene.owner).length(), 0)
        assert.equal(await limitsOf(scene).get(keyOf(0)), undefined)
      }
    }]
  }
}
