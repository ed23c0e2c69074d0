/** Queues that a release has stored, killed while a job was running. */
import test from 'tape'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { unpack } from '../support/released-fixtures.ts'
import { assertLanesGoOn, lanesOf } from '../support/released-queues.ts'
import { releasesSince } from '../support/releases.ts'
import type { SceneNode } from '../support/scene.ts'
import { eventually } from '../support/toolkit.ts'

for (const release of releasesSince('0.6.0')) {
  test(`queues of ${release.name}: jobs in each state, and schedules, go on`, { timeout: 120_000 }, async (t) => {
    const { scene, facts } = unpack<{ schedules: object[], dead: object[] }>(t, release, 'queues')
    const [, b] = await scene.startAll() as [SceneNode, SceneNode]
    const jobs = queue<{ text: string }>(b, 'jobs', { backoffMs: 1, leaseMs: 1000 })
    for (const [listed, [stored]] of [[await jobs.dead(), facts.dead], [await queue(b, 'reports').schedules(), facts.schedules]] as const) {
      const items = JSON.parse(JSON.stringify(listed))
      t.deepEqual(items, [{ ...items[0], ...stored }], `listed with ${Object.keys(stored!).join(', ')}`)
    }
    const { waiting, running, dead } = await jobs.counts()
    t.deepEqual({ waiting, running, dead }, { waiting: 2, running: 1, dead: 1 })
    t.equal((await jobs.add({ text: 'again' }, { id: 'waiting' })).added, false, 'an id is taken')
    t.ok(await jobs.revive('dead'))

    const worker = jobs.work(({ id, payload }) => tx => { tx.put(`done/${id}`, payload.text) })
    const results = () => b.db.values({ gt: 'done/', lt: 'done0' }).all()
    await eventually(async () => (await results()).length >= 3)
    await worker.close()
    t.deepEqual(await results(), ['größer dead', 'größer running', 'größer waiting'])
    t.ok(await jobs.cancel('delayed'), 'the delayed job still waits')
  })
}

for (const release of releasesSince('0.7.0')) {
  test(`queues of ${release.name}: groups, priorities, successors and crashed jobs go on`, { timeout: 120_000 }, async (t) => {
    const [, b] = await unpack(t, release, 'lanes').scene.startAll() as [SceneNode, SceneNode]
    const { waiting, running } = await lanesOf({ queue }, b).counts()
    t.deepEqual({ waiting, running }, { waiting: 6, running: 2 })
    await assertLanesGoOn(t, { queue }, b)

    const crashed = queue(b, 'crashes', { attempts: 10 })
    const attemptsOf: Record<string, number> = {}
    await crashed.resume()
    const worker = crashed.work(({ id, attempts }) => { attemptsOf[id] = attempts })
    await eventually(() => Object.keys(attemptsOf).length === 2)
    await worker.close()
    t.deepEqual(attemptsOf, { twice: 3, thrice: 4 }, 'jobs run again after several crashes')
  })
}
