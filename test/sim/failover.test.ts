import tape from 'tape'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { seedsOr } from '../support/seeds.ts'
import { scaled } from '../support/tier.ts'
import { pauseAfter, readyCluster, underFailingMinority, victimFirst } from './harness/failover.ts'
import { keepWriting } from './checkers/pauses.ts'

// How long writes pause, in virtual time.

const timeout = 3_600_000

const kill = (machine: SimMachine): void => { machine.kill() }
const toLevel = (level: 1 | 2) => (machine: SimMachine): void => { machine.options = { ...machine.options, level } }

tape('a killed process pauses writes for at most 0.8 s', { timeout }, async (t) => {
  for (const nodes of [3, 5]) {
    for (const leads of [true, false]) {
      for (const seed of seedsOr(1, scaled(2))) {
        const ms = await pauseAfter({ seed, nodes, downgrade: seed % 2 === 0 ? toLevel(1) : undefined }, leads, kill)
        t.ok(ms <= 800, `${leads ? 'the coordinator' : 'a participant'} of ${nodes}: ${Math.round(ms)} ms`)
        // Its last heartbeat is at most 150 ms old.
        t.ok(ms >= 450, 'but not for less than its lease lasts')
      }
    }
  }
})

tape('a silent machine costs its lease, or without demotion the failure time-out, and a graceful shutdown no wait at all', { timeout }, async (t) => {
  for (const leads of [true, false]) {
    const setup = { seed: 1, nodes: 3, failureTimeoutMs: 2000 }
    const demoted = await pauseAfter(setup, leads, machine => { machine.cutPower() })
    t.ok(demoted > 450 && demoted <= 800, `${Math.round(demoted)} ms`)
    const silent = await pauseAfter({ ...setup, demotion: 'off' }, leads, machine => { machine.cutPower() })
    t.ok(silent > 1800 && silent < 2500, `${Math.round(silent)} ms`)
    const graceful = await pauseAfter(setup, leads, machine => { machine.db.close().catch(t.error) })
    t.ok(graceful < 300, `${Math.round(graceful)} ms`)
  }
})

tape('connections that are reset and redialled at once exclude no one', { timeout }, async (t) => {
  for (const delayMs of [1, 150]) {
    for (const leads of [true, false]) {
      const cluster = await readyCluster({ seed: 1, nodes: 3, delayMs })
      const [victim, ...others] = victimFirst(cluster, leads, new Random(1)) as [SimMachine, ...SimMachine[]]
      const { epoch } = victim.replicator.stats()
      const stop = keepWriting(cluster, others, 200)
      for (let i = 0; i < 4; i++) {
        for (const other of others) cluster.reset(victim, other)
        await cluster.run(() => false, 400 + 15 * delayMs)
      }
      stop()
      t.same(cluster.machines.map(({ replicator }) => replicator.stats().epoch), [epoch, epoch, epoch], `${delayMs} ms one way`)
    }
  }
})

tape('under a minority that flaps, stutters or crashes again and again, write pauses are bounded', { timeout }, async (t) => {
  for (const seed of seedsOr(1, scaled(4))) {
    const downgrade = [undefined, toLevel(1), toLevel(2)][seed % 3]
    const setup = { seed, nodes: seed % 2 === 0 ? 5 : 3, failureTimeoutMs: seed % 16 > 13 ? 5000 : 1000, downgrade }
    t.equal(await underFailingMinority(setup), null, `seed ${seed}`)
  }
})
