/** When the role of `runActive()` moves, and when it must not. All times are virtual. */
import test from 'tape'
import { acquire } from '../../lib/add-ons/lock/index.ts'
import type { SimCluster, SimMachine } from '../../lib/tools/sim/index.ts'
import { searchSeeds } from '../support/tier.ts'
import { errorCode } from '../support/toolkit.ts'
import { activeScene, emptyScene, flap, isolate } from './harness/active-scene.ts'

const timeout = 3_600_000
const seeds = searchSeeds(2, 2)

const faults: Record<string, (cluster: SimCluster, machine: SimMachine) => void> = {
  killed: (_, machine) => { machine.kill() },
  frozen: (_, machine) => { machine.pause() },
  'cut off': isolate,
  'without power': (_, machine) => { machine.cutPower() },
  'hung on its disk': (_, machine) => { machine.behaviour.hangs = true }
}

for (const [fault, strike] of Object.entries(faults)) {
  test(`an active member that is ${fault} is replaced in time, and cannot write afterwards`, { timeout }, async (t) => {
    for (const seed of seeds) {
      for (const leads of [false, true]) {
        // A disk that is not used does not hang.
        for (const load of ['the library writes', 'a standby writes', fault.includes('disk') ? 'the library reads' : 'idle']) {
          const failureTimeoutMs = seed % 2 === 0 ? 2000 : 5000
          const scene = await activeScene({ seed, leads, replicator: { failureTimeoutMs } })
          const { cluster, holder, others, db, signal, terms, until } = scene
          if (load === 'the library writes') scene.keepWriting(holder, db)
          if (load === 'a standby writes') scene.keepWriting(others[1])
          await scene.pass(300)
          strike(cluster, holder)
          if (load === 'the library reads') void errorCode(db.get('k'))
          const ms = await scene.takeoverMs()
          const name = `seed ${seed}, ${leads ? 'coordinator' : 'participant'}, ${load}`
          t.ok(ms <= (fault === 'killed' ? 1500 : failureTimeoutMs + 2000), `${name}: ${ms} ms`)
          if (!holder.up) continue
          const late = errorCode(db.put('taken', 'back'))
          if (fault === 'frozen') holder.resume()
          cluster.heal()
          holder.behaviour.hangs = false
          await scene.pass(2500)
          const seen = [await until(late) !== 'resolved', signal.aborted, await until(others[0].db.get('taken')), terms.length]
          t.deepEqual(seen, [true, true, 'over', 2], 'the old term is over, and the role does not move back')
        }
      }
    }
  })
}

test('an active member whose link flaps is replaced in time', { timeout }, async (t) => {
  for (const seed of seeds) {
    // With a period of whole heartbeats, the node can miss every chance to renew its lease.
    const periodMs = [3100, 3000, 1800, 4050][seed % 4]!
    for (const leads of [false, true]) {
      for (const writes of [false, true]) {
        const scene = await activeScene({ seed, leads })
        if (writes) scene.keepWriting(scene.holder, scene.db)
        flap(scene.cluster, scene.holder, 100, periodMs)
        const ms = await scene.takeoverMs()
        const name = `seed ${seed}, coordinator: ${leads}, writes: ${writes}`
        t.ok(ms <= 25_000, `${name}: ${ms} ms`)
        await scene.pass(20_000)
        t.deepEqual(scene.terms.map(({ signal }) => signal.aborted), [true, false], 'the next term lasts')
      }
    }
  }
})

test('an active member that ends its term while its link flaps is replaced in time', { timeout }, async (t) => {
  for (const seed of seeds) {
    for (const leads of [false, true]) {
      const { cluster, holder, others, call, queue, pass, takeoverMs } = await emptyScene({ seed, leads })
      const controller = new AbortController()
      void errorCode(call(holder.name, holder.replicator, { signal: controller.signal }))
      await pass(200)
      await queue(...others)
      flap(cluster, holder, 20, 3000)
      // Without a read lease, the node submits no write, not even the deletion of its ticket.
      await pass(2500)
      controller.abort()
      const ms = await takeoverMs()
      t.ok(ms <= 10_000, `the next one takes over: seed ${seed}, coordinator: ${leads}: ${ms} ms`)
    }
  }
})

test('the role stays through the flapping link of an idle coordinator that does not wait for it', { timeout }, async (t) => {
  for (const seed of seeds) {
    const { cluster, holder, others, terms, queue, pass } = await emptyScene({ seed })
    await queue(holder)
    flap(cluster, others.find(({ replicator }) => replicator.stats().isCoordinator)!, 20, 3000)
    await pass(40_000)
    t.deepEqual(terms.map(({ signal }) => signal.reason?.message), [undefined], `seed ${seed}: the term lasts`)
  }
})

test('the role stays while the only other member keeps blocking', { timeout }, async (t) => {
  for (const seed of seeds) {
    for (const leads of [false, true]) {
      const { holder, others: [standby], db, signal, keepWriting, pass } = await activeScene({ seed, leads, names: ['a', 'b'] })
      keepWriting(holder, db)
      for (let i = 0; i < 40; i++) {
        standby.pause()
        await pass(1000)
        standby.resume()
        await pass(100)
      }
      t.equal(signal.reason?.message, undefined, `seed ${seed}, coordinator: ${leads}`)
    }
  }
})

type Scene = Awaited<ReturnType<typeof activeScene>>

const harmless: Record<string, (scene: Scene, hasOtherWriter: boolean) => Promise<void>> = {
  async 'a pause of 4 s, and then many short ones' ({ holder, pass }) {
    for (const ms of [4000, 1000, 1000, 1000, 1000]) {
      holder.pause()
      await pass(ms)
      holder.resume()
      await pass(1000)
    }
  },
  async 'a slow disk, even with reset connections' ({ cluster, holder, others, pass }, hasOtherWriter) {
    holder.behaviour.syncMs = 300
    const { id, isCoordinator } = holder.replicator.stats()
    const isDemoted = (): boolean => !others[0].replicator.stats().live.includes(id)
    // A slow member is demoted only if it delays the writes of another.
    for (let seconds = 0; !await cluster.run(isDemoted, 1000) && seconds < 9; seconds++) {
      if (!hasOtherWriter && !isCoordinator) void errorCode(others[1].db.put('other', ''))
    }
    if (!isDemoted() && !isCoordinator) throw new Error('The slow participant is not demoted')
    for (const { name } of [...others, ...others]) {
      await pass(3000)
      cluster.reset(holder.name, name)
    }
  },
  async 'steps of its wall clock' ({ holder, pass }) {
    for (const ms of [-3000, 20_000, -3_600_000, 12_500, 86_400_000]) {
      holder.jumpClock(ms)
      await pass(2300)
    }
  },
  async 'a reset of all connections' ({ cluster, holder, others, pass }) {
    for (let i = 0; i < 3; i++) {
      for (const { name } of others) cluster.reset(holder.name, name)
      await pass(2000)
    }
  },
  ...Object.fromEntries(Object.entries(faults).map(([fault, strike]) => [`a standby that is ${fault}`, async (scene: Scene) => {
    const { cluster, others, pass } = scene
    const standby = others.find(({ replicator }) => replicator.stats().isCoordinator) ?? others[0]
    strike(cluster, standby)
    await pass(8000)
    if (fault === 'frozen') standby.resume()
    standby.behaviour.hangs = false
    cluster.heal()
  }]))
}

for (const [name, disturb] of Object.entries(harmless)) {
  test(`the role stays through ${name}`, { timeout }, async (t) => {
    for (const seed of seeds) {
      for (const leads of [false, true]) {
        const scene = await activeScene({ seed, leads })
        scene.keepWriting(scene.holder, scene.db)
        if (seed % 2 === 0) scene.keepWriting(scene.others[1])
        await disturb(scene, seed % 2 === 0)
        await scene.pass(6000)
        t.deepEqual([scene.terms.length, scene.signal.reason?.message], [1, undefined], `seed ${seed}, coordinator: ${leads}`)
      }
    }
  })
}

test('a long pause ends a term only with timeouts that have caused a warning', { timeout }, async (t) => {
  for (const [timeouts, short] of [
    [{}, ['writeTimeoutMs', 'readTimeoutMs']],
    [{ writeTimeoutMs: 30_000 }, ['readTimeoutMs']],
    [{ writeTimeoutMs: 30_000, readTimeoutMs: 30_000 }, []]
  ] as const) {
    const { holder, db, signal, warnings, pass } = await activeScene({ replicator: { failureTimeoutMs: 30_000, ...timeouts } })
    const advice = warnings.filter(line => line.includes('a call that times out')).map(line => line.match(/(write|read)TimeoutMs/g))
    t.deepEqual(advice, short.length === 0 ? [] : [short, short, short], 'each member names the options to raise')
    // The write has begun, but is not submitted yet.
    void errorCode(db.put('k', 'v'))
    await Promise.resolve()
    holder.pause()
    await pass(25_000)
    holder.resume()
    await pass(6000)
    if (short.length === 0) t.notOk(signal.aborted, 'the advice keeps the term')
    if (short.length === 2) t.ok(signal.aborted, 'the default timeouts end it')
  }
})

test('the role stays while a single node grows to three', { timeout }, async (t) => {
  const scene = await activeScene({ names: ['a'], leads: true, replicator: { minConsensus: 0, consistency: 'strong' } })
  const { cluster, holder, db, signal, terms } = scene
  scene.keepWriting(holder, db)
  const joiners = ['b', 'c'].map(name => cluster.addMachine(name, ['a'], { minConsensus: 1 }))
  cluster.start()
  await scene.queue(...joiners)
  await scene.pass(8000)
  t.deepEqual([holder.replicator.stats().live.length, terms.length, signal.aborted], [3, 1, false])
  holder.kill()
  t.ok(await scene.takeoverMs() <= 1500)
})

test('a standby that queues during the failover takes over in time', { timeout }, async (t) => {
  // With these seeds, its first RENEW reaches a coordinator that has no lease yet.
  for (const seed of [2, 4, 8, 12]) {
    const { holder, others: [standby], call, pass, takeoverMs } = await emptyScene({ seed, leads: true })
    void call(holder.name, holder.replicator)
    await pass(1020)
    holder.kill()
    void call(standby.name, standby.replicator)
    const ms = await takeoverMs()
    t.ok(ms <= 1500, `seed ${seed}: ${ms} ms`)
  }
})

test('a standby whose ticket was deleted queues again', { timeout }, async (t) => {
  const { holder, others, terms, pass, until, takeoverMs } = await activeScene()
  others[0].pause()
  await pass(8000)
  others[0].resume()
  await pass(3000)
  for (const machine of [holder, others[1]]) {
    machine.kill()
    t.ok(await takeoverMs() <= 1500)
    machine.start()
    await until(machine.replicator.ready())
    await pass(3000)
  }
  t.deepEqual(terms.map(({ name }) => name), [holder.name, others[1].name, others[0].name])
})

test('the holder of an ordinary lock is not replaced early', { timeout }, async (t) => {
  const { cluster, holder, others, until, queue, takeoverMs } = await emptyScene()
  const lock = await until(acquire(holder.replicator, 'library'))
  await queue(...others)
  isolate(cluster, holder)
  const ms = await takeoverMs()
  t.ok(ms > 13_000 && ms < 25_000 && lock.signal.aborted, `${ms} ms`)
})

test('a member whose disk hangs loses an ordinary lock, with its signal first', { timeout }, async (t) => {
  for (const seed of seeds) {
    for (const [leads, isOwnWrite] of [[false, false], [false, true], [true, false], [true, true]] as const) {
      const { cluster, holder, others, until, pass, keepWriting } = await emptyScene({ seed, leads })
      const lock = await until(acquire(holder.replicator, 'x'))
      const next = acquire(others[0].replicator, 'x').then(next => ({ next, wasHeld: lock.held || !lock.signal.aborted }))
      await pass(200)
      const since = cluster.world.now
      holder.behaviour.hangs = true
      keepWriting(isOwnWrite ? holder : others[1])
      const taken = await until(next)
      const ms = Math.round(cluster.world.now - since)
      t.ok(!taken.wasHeld && ms < 25_000, `seed ${seed}, coordinator: ${leads}: ${ms} ms`)
      holder.behaviour.hangs = false
      await until(taken.next.release())
      t.ok((await until(acquire(holder.replicator, 'x'))).held, 'it can lock again when its disk is back')
    }
  }
})

test('an ordinary lock outlasts a hang of 12 s, and any hang of a node that is alone', { timeout }, async (t) => {
  for (const [ms, options] of [[12_000, {}], [40_000, { names: ['a'], leads: true, replicator: { minConsensus: 0 } }]] as const) {
    const { holder, until, pass, keepWriting } = await emptyScene(options)
    const lock = await until(acquire(holder.replicator, 'x'))
    keepWriting(holder)
    holder.behaviour.hangs = true
    await pass(ms)
    holder.behaviour.hangs = false
    await pass(15_000)
    t.ok(lock.held, `${ms} ms`)
  }
})
