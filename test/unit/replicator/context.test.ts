import { AsyncLocalStorage, createHook } from 'node:async_hooks'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { once } from 'node:events'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import type { ReplicatorOptions } from '../../../index.ts'
import { archive } from '../../../lib/add-ons/archive/index.ts'
import { acquire, runOnOne } from '../../../lib/add-ons/lock/index.ts'
import type { Database, MemoryReplicator } from './trio.ts'
import { next } from './trio.ts'

const timeout = 60_000
const storage = new AsyncLocalStorage<string>()
const as = <Result>(name: string, fn: () => Result): Result => storage.run(name, fn)

interface Scene {
  t: Test
  db: Database
  replicator: MemoryReplicator
  /** Notes the context in which it is called. */
  see: () => void
}

interface Case {
  name: string
  /** The contexts that `see` is to be called in, in the order of their first calls. */
  expected: string[]
  options?: (see: () => void) => ReplicatorOptions
  /** Runs in the context 'other'; the replicator was made in 'creator'. */
  run: (scene: Scene) => Promise<unknown>
}

const writers = ['first', 'second', 'third']
const writeAll = (db: Database): Promise<unknown> => Promise.all(writers.map(name => as(name, () => db.put(name, ''))))
const lockAll = ({ replicator }: Scene, held = (): void => {}): Promise<unknown> => Promise.all(writers.map(name => as(name, async () => {
  const lock = await acquire(replicator, 'lock', { queue: true })
  held()
  await lock.release()
})))

const cases: Case[] = [
  { name: 'a prewrite hook', expected: writers, run: ({ db, see }) => { db.hooks.prewrite.add(see); return writeAll(db) } },
  { name: "the event 'write'", expected: writers, run: ({ db, see }) => writeAll(db.on('write', see)) },
  {
    name: 'a prewrite hook, for locks that enter their line together',
    expected: writers,
    // From level 3 on, their places are hidden from hooks.
    options: () => ({ level: 2 }),
    run: (scene) => {
      scene.db.hooks.prewrite.add(({ type }) => { if (type === 'put') scene.see() })
      return lockAll(scene)
    }
  },
  { name: 'the holders of a lock', expected: writers, run: scene => lockAll(scene, scene.see) },
  {
    name: "the event 'change', of writes and of expiry",
    expected: ['creator'],
    run: async ({ db, replicator, see }) => {
      replicator.on('change', see)
      await db.put('brief', '', { ttlMs: 1 })
      while (await db.has('brief')) await next(replicator, 'change')
    }
  },
  {
    name: 'the events of closing and reopening',
    expected: ['creator'],
    run: async ({ db, replicator, see }) => {
      for (const event of ['ready', 'notready', 'closed', 'view'] as const) replicator.on(event, see)
      await db.close()
      await db.open()
      await replicator.ready()
    }
  },
  {
    name: 'the logger',
    expected: ['creator'],
    options: see => ({ logger: { debug: see, info: see, warn: see, error: see } }),
    run: async ({ db, replicator }) => {
      await (await replicator.listen({ host: '127.0.0.1', port: 0 })).close()
      await writeAll(db)
      await db.close()
    }
  },
  {
    name: 'the transport of an added peer, and the event of its error',
    expected: ['creator'],
    options: see => ({ consistency: 'strong', transport: () => { see(); throw new Error('There is nobody') } }),
    run: async ({ replicator, see }) => {
      const failed = next(replicator.on('error', see), 'error')
      replicator.addPeer({ host: '127.0.0.1', port: 1 })
      await failed
    }
  },
  {
    name: 'the timers and turns that writes set going',
    expected: ['creator'],
    run: async ({ db, see }) => {
      const hook = createHook({ init: (_id, type) => { if (type === 'Timeout' || type === 'Immediate') see() } }).enable()
      await writeAll(db).finally(() => hook.disable())
    }
  },
  {
    name: 'the server of listen()',
    expected: ['creator'],
    run: async ({ replicator, see }) => {
      const hook = createHook({ init: (_id, type) => { if (type === 'TCPSERVERWRAP') see() } }).enable()
      const listener = await replicator.listen({ host: '127.0.0.1', port: 0 }).finally(() => hook.disable())
      await listener.close()
    }
  },
  {
    name: 'a hook of beforeClose()',
    expected: ['owner'],
    run: ({ db, replicator, see }) => {
      as('owner', () => replicator.beforeClose(see))
      return db.close()
    }
  },
  {
    name: 'a task, and the listeners of its signal',
    expected: ['owner'],
    run: ({ replicator, see }) => Promise.all([
      as('owner', () => replicator.task(signal => {
        see()
        signal.addEventListener('abort', see)
        return once(signal, 'abort')
      })),
      replicator.close()
    ])
  },
  {
    name: 'runOnOne() after another holder, and the listeners of its signals',
    expected: ['owner'],
    run: async ({ replicator, see }) => {
      const lock = await acquire(replicator, 'job')
      const stop = new AbortController()
      const running = as('owner', () => runOnOne(replicator, 'job', async (signal, lock) => {
        see()
        for (const each of [signal, lock.signal]) each.addEventListener('abort', see)
        as('other', () => { stop.abort() })
      }, { queue: true, signal: stop.signal }))
      await Promise.allSettled([lock.release(), running])
    }
  },
  {
    name: 'feeds, and their encodings',
    expected: writers,
    run: async ({ db, replicator, see }) => {
      const valueEncoding = { name: 'seeing', format: 'utf8', encode: String, decode: see }
      const feeds = writers.map(name => as(name, () => replicator.changes({ valueEncoding })))
      await Promise.all(feeds.map(feed => feed.next()))
      const reading = writers.map((name, i) => as(name, () => feeds[i]!.next().then(see).then(() => feeds[i]!.return!())))
      await Promise.all([db.put('key', ''), ...reading])
    }
  },
  {
    name: 'onError of an archive',
    expected: ['owner'],
    run: async ({ t, db, replicator, see }) => {
      const folder = await mkdtemp(join(tmpdir(), 'quorum-level-'))
      t.teardown(() => rm(folder, { recursive: true }))
      await writeFile(join(folder, 'file'), '')
      await new Promise<void>((resolve) => {
        const onError = (): void => { see(); resolve() }
        const kept = as('owner', () => archive(replicator, join(folder, 'file', 'archive'), { onError }))
        t.teardown(() => kept.close().catch(() => {}))
        void writeAll(db)
      })
    }
  }
]

for (const { name, expected, options, run } of cases) {
  test(`async context: ${name}`, { timeout }, async (t) => {
    const seen = new Set<string | undefined>()
    const see = (): void => { seen.add(storage.getStore()) }
    const db: Database = new MemoryLevel()
    const replicator = as('creator', () => Replicator(db, { ...options?.(see) }))
    await replicator.ready()
    await as('other', () => run({ t, db, replicator, see }))
    t.deepEqual([...seen], expected)
    t.teardown(() => db.close())
  })
}
