/** Waiting jobs, schedules and dead jobs, with their counts and metrics. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { PermanentError, queue } from 'quorum-level/queue'
import type { Model } from '../model.ts'
import { all, keyOf, numberOf, partOf, sizeOf, Tally, valueOf, without } from '../model.ts'
import type { Feature, Scene, Step } from '../part.ts'
import { PATIENCE_MS } from '../part.ts'
import { command, dataOf, hasKeys, inGroups, linesOf, scrape, until } from '../tools.ts'

const inTime = { timeoutMs: PATIENCE_MS }

const open = ({ owner }: Scene) => queue<string>(owner, 'jobs', { leaseMs: PATIENCE_MS })

async function addJobs (scene: Scene, model: Model, delayMsOf = (_i: number): number => 0): Promise<void> {
  const jobs = open(scene)
  await inGroups(scene.shape, model, group => scene.owner.transaction(async tx => {
    await Promise.all(group.map(i => jobs.add(valueOf(scene.shape, i, 1), { tx, id: keyOf(i), delayMs: delayMsOf(i) })))
  }, inTime))
}

/** Runs a worker until it has been given `count` jobs, and has committed their ends. */
async function work (scene: Scene, count: number, handler: (id: string, payload: string) => unknown): Promise<void> {
  const ids = new Set<string>()
  const worker = open(scene).work(async ({ id, payload }) => {
    ids.add(id)
    return handler(id, payload) as undefined
  }, {
    concurrency: scene.shape.name === 'tiny' ? 1000 : 16,
    closeTimeoutMs: PATIENCE_MS,
    onError: error => { if (!(error instanceof PermanentError)) console.error(error) }
  })
  await until(() => ids.size === count)
  await worker.close()
}

function hasJobs (state: 'waiting' | 'dead', model: Model): Step['compare'] {
  return async scene => {
    const [jobs, tally] = [open(scene), new Tally(scene.shape, model)]
    for (let page, after; (page = await jobs.list(state, { after, limit: scene.shape.perCall })).length > 0; after = page.at(-1)!.cursor) {
      for (const { id, payload } of page) tally.add(id, payload)
    }
    tally.end()
    const { waiting, running, dead } = await jobs.counts({ exact: true })
    assert.deepEqual({ waiting, running, dead }, { waiting: 0, running: 0, dead: 0, [state]: sizeOf(scene.shape, model) })
    await scrape(scene, 'queue="jobs"')
  }
}

export const queues: Feature = {
  steps (shape) {
    const due: Model = i => i % (shape.name === 'tiny' ? 50 : 5) === 0 ? 1 : null
    return [{
      name: 'add',
      run: scene => addJobs(scene, all, i => due(i) === null ? 86_400_000 : 0),
      compare: hasJobs('waiting', all)
    }, {
      name: 'work',
      async run (scene) {
        const inData = { db: dataOf(scene) }
        await work(scene, sizeOf(shape, due), (id, payload) => (tx: any) => tx.put(id, payload, inData))
      },
      async compare (scene) {
        await hasKeys(due)(scene)
        await hasJobs('waiting', without(due))(scene)
      }
    }]
  }
}

export const schedules: Feature = {
  steps (shape) {
    const model: Model = i => i % (shape.name === 'tiny' ? 100 : 3) === 0 ? 1 : null
    return [{
      name: 'schedule',
      async run (scene) {
        const jobs = open(scene)
        const scheduleAll = (cron: string, payloadOf: (i: number) => string) => inGroups(shape, model, group => scene.owner.transaction(async tx => {
          await Promise.all(group.map(i => jobs.schedule(keyOf(i), cron, payloadOf(i), { tx, coalesce: true })))
        }, inTime))
        // A replaced schedule keeps its missed tick. So all are due at once, and the work does not grow on a slow machine.
        await scheduleAll('* * * * * *', () => '')
        await sleep(2000)
        await scheduleAll('0 0 1 1 *', i => valueOf(shape, i, 1))
      },
      async compare (scene) {
        await scrape(scene, 'queue="jobs"')
        assert.equal((await open(scene).counts()).waiting, 0)
      }
    }, {
      name: 'ticks',
      async run (scene) {
        const [jobs, data] = [open(scene), dataOf(scene)]
        const names = new Set<string>()
        const worker = jobs.work(async ({ schedule, payload }) => async tx => {
          await tx.put(schedule!, payload, { db: data })
          await jobs.unschedule(schedule!, { tx })
          names.add(schedule!)
        }, { concurrency: shape.name === 'tiny' ? 1000 : 16, closeTimeoutMs: PATIENCE_MS })
        await until(() => names.size === sizeOf(shape, model))
        await worker.close()
      },
      async compare (scene) {
        await hasKeys(model)(scene)
        assert.deepEqual(await open(scene).schedules(), [])
      }
    }]
  }
}

export const deadJobs: Feature = {
  steps (shape) {
    const model = partOf(shape)
    return [{
      name: 'die',
      async run (scene) {
        await addJobs(scene, model)
        await work(scene, sizeOf(shape, model), id => { throw new PermanentError(`${numberOf(id)} has failed`) })
      },
      compare: hasJobs('dead', model)
    }, {
      name: 'list and revive',
      async run ({ monitor }) {
        const tally = new Tally(shape, model)
        for await (const line of linesOf('queues', monitor, 'jobs', '--json')) {
          const { id, payload } = JSON.parse(line) as { id: string, payload: string }
          tally.add(id, payload)
        }
        tally.end()
        await command('queues', monitor, 'jobs', '--revive', '--all', '--yes')
      },
      compare: hasJobs('waiting', model)
    }]
  }
}
