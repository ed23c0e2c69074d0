/**
 * Each store beside its counterpart on one connection to a real Redis: the same awaited and unawaited calls must give
 * the same answers. It installs packages at its first run. These are the differences, and how the test bridges them:
 *
 * 1. Our logout is final, so that a request in flight cannot undo it. Redis gets no save of a destroyed id.
 * 2. Our counts never go below 0, as in express-rate-limit's own store. Only hits are refunded.
 * 3. Our reads of a cache, and of all sessions, hold up no later write, so that writes to a key that is much read need
 *    no round trip each. Unless it is awaited, such a read may give for a key what Redis gives after a later call.
 * 4. `deleteMany()` tells whether all keys were there, as Keyv's own store does, and with Redis whether any was.
 * 5. With Redis, a call on all keys is several commands, which later calls overtake. There it is always awaited.
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { inspect, isDeepStrictEqual } from 'node:util'
import test from 'tape'
import { KeyvStore } from '../../../../lib/add-ons/adapters/keyv.ts'
import { RateLimitStore } from '../../../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../../../lib/add-ons/adapters/session.ts'
import type { Backend } from '../../../../lib/add-ons/adapters/storage.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { startRedis } from '../../../bench/redis-cluster.ts'
import { importFromNpm } from '../../../support/from-npm.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'
import { simulatedBackends } from './support.ts'

const HOUR = 3_600_000
const PACKAGES = ['redis@5.12.5', 'connect-redis@9.0.0', 'rate-limit-redis@6.0.1', '@keyv/redis@5.1.6']
const EXPORTS = `
  export { createClient } from 'redis'
  export { RedisStore as Sessions } from 'connect-redis'
  export { RedisStore as Limits } from 'rate-limit-redis'
  export { default as Cache } from '@keyv/redis'`

interface Call {
  title: string
  run (store: any): Promise<any>
  isOnAllKeys?: boolean
  /** See difference 3. Its answer is an object or an array, by key. */
  maySeeLater?: boolean
  /** What the program does before its next call: await this one, or let so many milliseconds pass. */
  pause?: 'await' | number
}

interface Library {
  theirs (peers: any, client: any): Promise<unknown>
  ours (backend: Backend, name: string): unknown
  calls (random: Random): () => Call
}

const method = (name: string, args: unknown[], answerOf = (result: any): unknown => result): Call =>
  ({ title: `${name} ${JSON.stringify(args)}`, run: store => store[name](...args).then(answerOf) })
const write = (name: string, ...args: unknown[]): Call => method(name, args, () => 'done')

const sessions: Library = {
  async theirs ({ Sessions }, client) {
    const store = new Sessions({ client })
    const destroyed = new Set()
    return Object.assign(Object.create(store), {
      set: async (id: string, session: object) => destroyed.has(id) || store.set(id, session),
      destroy: (id: string) => destroyed.add(id) && store.destroy(id),
      all: async () => Object.fromEntries((await store.all()).map(({ id, ...session }: any) => [id, session])),
      async clear () {
        for (const id of await store.ids()) destroyed.add(id)
        await store.clear()
      }
    })
  },
  ours: (backend, name) => new SessionStore(backend, { name }),
  calls (random) {
    let count = 0
    return () => {
      // The ids in use move on, because destroyed ones stay empty.
      const id = `s${(count++ >> 4) + random.below(2)}`
      const session = { cookie: {}, step: random.below(3) }
      if (random.chance(0.06)) return random.chance(0.3) ? { ...write('clear'), isOnAllKeys: true } : write('destroy', id)
      return random.pick<Call>([
        ...Array(4).fill(write('set', id, session)),
        ...Array(3).fill(method('get', [id])),
        write('touch', id, session),
        { ...method('all', []), isOnAllKeys: true, maySeeLater: true },
        { ...method('length', []), isOnAllKeys: true, pause: 'await' }
      ])
    }
  }
}

const limits: Library = {
  async theirs ({ Limits }, client) {
    const store = new Limits({ sendCommand: (...command: string[]) => client.sendCommand(command) })
    await store.init({ windowMs: HOUR })
    return Object.assign(store, { resetAll: () => client.flushDb() })
  },
  ours (backend, name) {
    const store = new RateLimitStore(backend, { name })
    store.init({ windowMs: HOUR })
    return store
  },
  calls (random) {
    const refundable = new Set<string>()
    return () => {
      const key = random.pick(['ann', 'bob'])
      const name = random.pick(['increment', 'increment', 'increment', 'get', 'get', 'decrement', 'decrement', 'reset'])
      if (name === 'decrement' && refundable.delete(key)) return write(name, key)
      if (name === 'reset') {
        refundable.clear()
        return random.chance(0.3) ? write('resetAll') : write('resetKey', key)
      }
      if (name !== 'get') refundable.add(key)
      // For an absent key, rate-limit-redis gives NaN hits.
      return method(name === 'get' ? name : 'increment', [key], hits => hits?.totalHits ?? NaN)
    }
  }
}

const cache: Library = {
  theirs: async ({ Cache }, client) => new Cache(client, { namespace: 'prices', throwOnErrors: true }),
  ours: (backend, name) => Object.assign(new KeyvStore(backend, { name }), { namespace: 'prices' }),
  calls: random => () => {
    const [key, other] = [0, 1].map(() => random.pick(['a', 'b', 'c']))
    const entry = { value: JSON.stringify({ value: random.below(1000) }), ttl: random.pick([undefined, HOUR]) }
    const read = (name: string, arg: unknown): Call => ({ ...method(name, [arg], found => [found].flat()), maySeeLater: true })
    const iterate = async (store: any): Promise<object> => {
      const entries = []
      for await (const entry of store.iterator('prices')) entries.push(entry)
      return Object.fromEntries(entries)
    }
    return random.pick<Call>([
      ...Array(3).fill(write('set', key, entry.value, entry.ttl)),
      ...Array(2).fill(method('delete', [key])),
      write('setMany', [{ key, ...entry }, { key: other, ...entry }]),
      write('deleteMany', [key, other]),
      read('get', key), read('has', key), read('getMany', [key, other]), read('hasMany', [key, other]),
      { title: 'iterator', run: iterate, isOnAllKeys: true, maySeeLater: true },
      { ...write('clear'), isOnAllKeys: true }
    ])
  }
}

/** For each call of a burst, the answer of Redis, followed by the later ones that difference 3 allows. */
async function answersOfRedis (store: unknown, burst: readonly Call[]): Promise<any[][]> {
  const answers = burst.map((): Array<Promise<unknown>> => [])
  for (const last of burst.keys()) {
    for (let i = last; i >= 0; i--) {
      const { run, pause, isOnAllKeys, maySeeLater } = burst[i]!
      if (i < last && (maySeeLater !== true || pause === 'await')) continue
      const answer = run(store)
      answers[i]!.push(answer)
      // These stores take some microtasks to send a command, and not the same number for each.
      await (pause === 'await' || isOnAllKeys === true ? answer : nextTurn())
    }
  }
  return await Promise.all(answers.map(each => Promise.all(each)))
}

function agrees (ours: any, theirs: any[]): boolean {
  if (theirs.length === 1 || ours instanceof Error) return isDeepStrictEqual(ours, theirs[0])
  return Object.keys({ ...ours, ...theirs[0] }).every(key => theirs.some(one => isDeepStrictEqual(ours[key], one[key])))
}

test('awaited and unawaited calls get the answers of the stores for Redis', { timeout: 600_000 }, async (t) => {
  execFileSync(process.execPath, ['scripts/programs/install-redis.js'])
  const peers = await importFromNpm<any>(PACKAGES.join('-'), PACKAGES, EXPORTS)
  const { port, server } = await startRedis(join(await tempDirectory(t), 'redis'))
  defer(t, () => server.kill())
  await server.logged(/Ready to accept connections/)
  const client = await peers.createClient({ socket: { host: '127.0.0.1', port } }).setMaxListeners(0).connect()
  defer(t, () => client.close())
  await client.configSet('appendfsync', 'no')

  for (const seed of searchSeeds(3, 3)) {
    const { backends, until, pass } = await simulatedBackends({ seed })
    const random = new Random(seed)
    for (const [place, backend] of Object.entries(backends)) {
      for (const [name, library] of Object.entries({ sessions, limits, cache })) {
        await client.flushDb()
        const theirs = await library.theirs(peers, client)
        // Stores with one name share their order.
        const ours = [0, 1].map(() => library.ours(backend, `${place}-${name}`))
        const next = library.calls(random)
        let difference = ''
        for (let round = 0; round < 15 && difference === ''; round++) {
          const burst = Array.from({ length: 2 + random.below(10) }, (): Call =>
            ({ pause: random.pick<'await' | number>([0, 0, 0, 0.5, 3, 'await']), ...next() }))
          const answers = []
          for (const { run, pause = 0 } of burst) {
            answers.push(run(random.pick(ours)).catch(error => error))
            if (pause === 'await') await until(answers.at(-1)!)
            else if (pause > 0) await pass(pause)
          }
          const [got, wanted] = [await until(Promise.all(answers)), await answersOfRedis(theirs, burst)]
          const at = got.findIndex((answer, i) => !agrees(answer, wanted[i]!))
          const calls = burst.map(({ title, pause }) => `${title}, then ${pause}`)
          if (at !== -1) difference = inspect({ calls, at, got: got[at], wanted: wanted[at] }, { depth: 5 })
        }
        t.equal(difference, '', `seed ${seed}: ${name} on the ${place}`)
      }
    }
  }
})
