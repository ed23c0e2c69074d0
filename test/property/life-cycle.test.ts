/**
 * Random sequences of open, failed open, hooks, close, refused close, leave() and release(), with every public call in
 * flight, and with add-ons on top.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'tape'
import { onAbort, retry } from '../../lib/base/wait.ts'
import { acquire, runOnOne } from '../../lib/add-ons/lock/index.ts'
import { Random } from '../support/check/random.ts'
import type { AddOn } from '../support/life-add-ons.ts'
import { addOns } from '../support/life-add-ons.ts'
import { injected, LifeScene } from '../support/life-scene.ts'
import { seedsOr } from '../support/seeds.ts'
import { scaled } from '../support/tier.ts'

const patienceMs = 20_000

const calls: Record<string, (db: any, r: any, key: string) => unknown> = {
  put: (db, _r, key) => db.put(key, '1'),
  ttl: (db, _r, key) => db.put(key, '1', { ttlMs: 60_000 }),
  ephemeral: (db, _r, key) => db.put(`e${key}`, '1', { ephemeral: true }),
  chained: (db, _r, key) => db.batch().put(key, '1').write(),
  sublevel: async (db, _r, key) => {
    const sublevel = db.sublevel('s')
    await sublevel.open()
    await sublevel.batch().put(key, '1').write()
  },
  clear: db => db.clear({ gt: 'x' }),
  get: db => db.get('a'),
  getMany: db => db.getMany(['a', 'b']),
  iterator: db => db.iterator().all(),
  ready: (_db, r) => r.ready(),
  sync: (_db, r) => r.sync(),
  digest: (_db, r) => r.digest(),
  snapshot: async (_db, r) => (await r.consistentSnapshot()).close(),
  timeLeft: (_db, r) => r.timeLeft('a'),
  outcome: (_db, r) => r.outcome('1:1'),
  owning: (_db, r) => r.owning(),
  transaction: (_db, r, key) => r.transaction(async (tx: any) => { tx.put(key, await tx.get(key) ?? '1') }),
  removePeer: (_db, r) => r.removePeer('nobody'),
  recover: (_db, r) => r.recover(['nobody']),
  changes: async (_db, r) => { for await (const item of r.changes()) if (item.number < 0) break },
  lock: async (_db, r) => (await acquire(r, 'lock', { queue: true })).release()
}

/** Resolves with what went wrong. */
async function play (seed: number): Promise<string[]> {
  const random = new Random(seed)
  const scene = new LifeScene({
    store: random.pick(['memory', 'memory', 'classic']),
    wraps: random.pick(['root', 'root', 'sublevel']),
    when: random.pick(['new', 'new', 'opening', 'open', 'closed']),
    peers: random.pick(['none', 'up', 'down'])
  })
  const { root, db, violations, setting } = scene
  // Not both: where a hook throws and the database then cannot close, abstract-level locks it for good.
  const hooksThrow = random.next() < 0.3
  const story = [JSON.stringify(setting)]
  const pending = new Map<Promise<unknown>, string>()
  const acknowledged: string[] = []
  const started = new Map<string, AddOn>()
  const state = { hasFaults: false, isClosed: false, isReleased: false, mayLeave: false, listens: false, tasks: 0, keys: 0 }

  const track = (name: string, call: () => unknown): Promise<unknown> => {
    const done = (async () => await call())().catch((error: any) => {
      if (!/^LEVEL_/.test(error?.code)) violations.push(`${name}: ${error?.stack}`)
      if (error?.code === 'LEVEL_INTERNAL' || error?.code === 'LEVEL_ALREADY_WRAPPED') violations.push(`${name}: ${error.stack}`)
    }).finally(() => pending.delete(done))
    pending.set(done, name)
    return done
  }
  const within = async (what: () => string, promise: Promise<unknown>): Promise<void> => {
    const late = new AbortController()
    const timeout = sleep(patienceMs, null, late).then(() => { throw new Error(`never settles: ${what()}`) })
    await Promise.race([promise, timeout]).finally(() => { late.abort() })
  }
  const fault = (what: 'open' | 'close' | 'resource' | 'batch'): void => {
    state.hasFaults = true
    scene.faults.add(what)
  }
  /** Work that outlasts its signal for a moment, and may itself shut the node down. */
  const work = async (signal: AbortSignal | null, shutdown: (() => unknown) | null): Promise<unknown> => {
    if (shutdown !== null) return await shutdown()
    state.tasks++
    if (signal !== null) await new Promise<void>(resolve => onAbort(signal, resolve))
    await sleep(2)
    state.tasks--
  }
  const shutdowns = {
    close: () => { state.isClosed = true; return r.close() },
    release: () => { state.isClosed = state.isReleased = true; return r.release() },
    purge: () => { state.isClosed = state.isReleased = true; return r.release({ purge: true, force: true }) },
    closeRoot: () => root.close(),
    closeDb: () => db.close()
  }
  const maybeShutdown = () => random.pick([null, null, null, shutdowns.closeRoot, shutdowns.close])
  const open = async (): Promise<void> => { await Promise.all([root.open(), db.open()]) }
  const steps: Record<string, () => unknown> = {
    ...shutdowns,
    open,
    closeAndOpen: () => Promise.all([root.close(), root.open().then(() => db.open())]),
    twoPurges: () => Promise.all([track('purge', shutdowns.purge), shutdowns.purge()]),
    leave: () => { state.mayLeave = true; return r.leave() },
    failOpen: () => { fault('open'); return steps['closeAndOpen']?.() },
    refuseClose: () => {
      if (!hooksThrow) fault(random.pick(['close', 'resource']))
      return root.close()
    },
    failWrite: () => { fault('batch'); void track('put', () => db.put('a', '1')) },
    listen: async () => {
      if (state.listens) return
      state.listens = true
      await r.listen({ path: scene.socket }).catch((error: unknown) => { state.listens = false; throw error })
    },
    postopen: () => {
      const name = random.pick(setting.peers === 'none' ? ['put', 'get', 'ready', 'transaction', 'throw'] : ['throw'])
      const hook = async (): Promise<void> => {
        db.hooks.postopen.delete(hook)
        if (name === 'throw' && hooksThrow) throw injected
        const used = async () => await calls[name]?.(db, r, 'a')
        await (hooksThrow ? used() : track('hook', used))
      }
      db.hooks.postopen.add(hook)
    },
    beforeClose: () => { const shutdown = maybeShutdown(); const off = r.beforeClose(() => { off(); return work(null, shutdown) }) },
    task: () => {
      const shutdown = maybeShutdown()
      void track('task', () => r.task(signal => work(signal, shutdown), { readOnly: random.next() < 0.3 }))
    },
    job: () => {
      const shutdown = maybeShutdown()
      void track('job', () => runOnOne(r, 'job', signal => work(signal, shutdown), { queue: true }))
    },
    addOns: () => {
      for (const [name, start] of Object.entries(addOns)) {
        if (random.next() < 0.6 && !started.has(name) && !state.isClosed) started.set(name, start(r))
      }
    },
    calls: () => {
      for (const name of random.sample(Object.keys(calls), random.integer(1, 21))) {
        const key = `k${state.keys++}`
        void track(name, async () => {
          await calls[name]?.(db, r, key)
          if (['put', 'ttl', 'chained', 'transaction'].includes(name)) acknowledged.push(key)
        })
      }
    }
  }
  // Final steps are rare, so that most sequences go on.
  const common = ['open', 'closeRoot', 'closeAndOpen', 'refuseClose', 'calls', 'calls', 'calls', 'listen', 'task', 'job', 'addOns']
  const names = [...Object.keys(steps), ...common, ...common]

  if (random.next() < 0.2) fault('open')
  const wrapping = scene.wrap()
  if (wrapping !== null) await wrapping
  const r = scene.replicator
  r.on('error', (error: any) => {
    // A sublevel cannot open in a database that is closed.
    const isDue = state.hasFaults || error.code === 'LEVEL_REMOVED' || (db !== root && /could not be opened/.test(error.message))
    if (r.status === 'failed' && !isDue) violations.push(`failed: ${error.stack}`)
  })
  r.on('closed', () => { if (state.tasks > 0) violations.push('closed under a task') })

  try {
    for (let count = random.integer(3, 12); count > 0; count--) {
      const name = random.pick(names)
      // abstract-level itself deadlocks if a root closes while an open() of its sublevel waits behind a close().
      const gap = name === 'closeDb' && db !== root ? 'await' : random.pick(['none', 'microtasks', 'turn', 'moment', 'await', 'ready'])
      story.push(`${name}, ${gap}`)
      const done = track(name, steps[name] as () => unknown)
      if (gap === 'microtasks') for (let i = random.integer(1, 12); i > 0; i--) await null
      else if (gap === 'turn') await new Promise(setImmediate)
      else if (gap === 'moment') await sleep(random.integer(1, 5))
      // A member may have to wait for others to leave.
      else if (gap === 'await' && name !== 'leave') await within(() => name, done)
      else if (gap === 'ready' && setting.peers !== 'down') await Promise.race([track('ready', () => r.ready()), sleep(300)])
    }
    const lifeSteps = (): Array<Promise<unknown>> => [...pending].filter(([, name]) => name in steps && !['leave', 'task', 'job'].includes(name)).map(([done]) => done)
    await within(() => [...pending.values()].join(), Promise.all(lifeSteps()))
    scene.faults.clear()
    if (db.status === 'closed' && await scene.isListening() && db.status === 'closed' && r.status === 'failed') {
      violations.push('a database that could not be opened keeps its port')
    }

    // Unless it was closed for good, it works again once its database is open.
    for (let tries = 0; !state.isClosed && !state.mayLeave; tries++) {
      story.push('recover')
      const works = async (): Promise<void> => {
        if (r.status === 'failed' || (tries > 0 && state.hasFaults && setting.wraps === 'sublevel')) await root.close()
        await open()
        while (r.status === 'opening') await sleep(1)
        if (setting.peers !== 'down') await db.put('last', '1')
        else if (r.status !== 'notready') throw new Error(`it is ${r.status}`)
        if (state.listens && !await scene.isListening()) throw new Error('it does not listen again')
        if (setting.peers !== 'down' && (await db.getMany([...acknowledged])).includes(undefined)) violations.push('a write is lost')
        if (setting.peers !== 'down') for (const addOn of started.values()) await addOn.works?.()
        // Only the shutdown can bring this one into an archive.
        if (setting.peers !== 'down') await db.put('after the flush', '1').then(() => acknowledged.push('after the flush'))
      }
      // A hook or a task from before may still close it, a few times.
      const [ended] = await Promise.allSettled([within(() => 'recover', works())])
      if (ended.status === 'fulfilled') break
      if (tries === 12 || /never settles/.test(ended.reason.message)) throw ended.reason
      await sleep(10)
    }

    story.push('end')
    await within(() => 'the last close()', r.close())
    // It refuses while a hook of its opening runs.
    const closeRoot = () => retry(() => root.close(), { when: ({ code }) => code === 'LEVEL_STATUS_LOCKED', pause: () => sleep(1) })
    await within(() => 'the last db.close()', closeRoot())
    // A released sublevel that opens while its root closes is abstract-level's: it may drop deferred calls.
    if (db.status !== 'closed' && state.isReleased) pending.clear()
    await within(() => [...pending.values()].join(), (async () => { while (pending.size > 0) await Promise.all(pending.keys()) })())
    await closeRoot()
    for (const [name, { ended }] of started) {
      await within(() => name, ended(acknowledged).then(problem => problem !== null && violations.push(problem)))
    }
    if (r.status !== 'closed') violations.push(`it is ${r.status}`)
    if (await scene.isListening()) violations.push('its port is open')
    if (scene.locks.length > 0) violations.push('it holds its directory')
    // The last pause of a retry runs out.
    for (let ms = 0; scene.timers.size > 0 && ms < 1500; ms += 10) await sleep(10)
    if (scene.timers.size > 0) violations.push(`${scene.timers.size} timers are left`)
  } catch (error) {
    violations.push(`${(error as Error).message} (root ${root.status}, database ${db.status}, replicator ${r.status})`)
  }
  if (violations.length > 0) void track('clean up', () => Promise.all([r.close(), root.close()]))
  await scene.dispose()
  return violations.length === 0 ? [] : [`seed ${seed}: ${story.join('; ')}`, ...new Set(violations)]
}

test('through any life cycle, every call settles and no handle stays open', { timeout: 900_000 }, async (t) => {
  const seeds = [...seedsOr(1, scaled(400))]
  // Several at a time: most of each is waiting.
  await Promise.all(Array.from({ length: 6 }, async () => {
    for (let seed = seeds.shift(); seed !== undefined; seed = seeds.shift()) {
      const problems = await play(seed)
      t.equal(problems.length, 0, problems.length === 0 ? `seed ${seed}` : problems.join('\n'))
    }
  }))
})
