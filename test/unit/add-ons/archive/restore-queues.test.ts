import { join } from 'node:path'
import type { Test } from 'tape'
import test from 'tape'
import { archive, restoreRange } from '../../../../lib/add-ons/archive/index.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { Queue } from '../../../../lib/add-ons/queue/queue.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { deskOf, startNode, valuesOf } from '../../../support/admin.ts'
import { seedsOr } from '../../../support/seeds.ts'
import { scaled } from '../../../support/tier.ts'
import { eventually, manual } from '../../../support/toolkit.ts'

const timeout = 120_000

async function start (t: Test, options = {}) {
  const [started, desk] = await Promise.all([startNode(t, options), deskOf(t)])
  const folder = join(desk.folder, 'backup')
  const backup = archive(started.replicator, folder)
  await backup.flush()
  const save = async () => {
    await backup.flush()
    await backup.close()
  }
  return { ...started, ...desk, folder, save, line: `restore-range ${folder} ${started.node} --yes` }
}

/** Runs all jobs. It ends only if none is stuck. */
async function drain (jobs: Queue<number>): Promise<number[]> {
  const ran: number[] = []
  const worker = jobs.work(({ payload }) => { ran.push(payload) }, { concurrency: 8 })
  try {
    await eventually(async () => {
      const { waiting, running } = await jobs.counts()
      return waiting + running === 0
    })
  } finally {
    await worker.close()
  }
  return ran.sort((a, b) => a - b)
}

test('no acknowledged job is lost to a restore of any range', { timeout }, async (t) => {
  for (const seed of seedsOr(1, scaled(24))) {
    const random = new Random(seed)
    const way = ['command', 'node', 'client'][seed % 3]
    const served = way === 'client' && { secret: 'made-up-for-the-nodes-of-this-test' }
    const { db, replicator, folder, save, run, line } = await start(t, { writeBytesMax: random.pick([1500, 1e6]), ...served })
    const name = random.pick(['jobs', 'tasks'])
    const jobs = queue<number>(replicator, name)
    /** The ids of the waiting jobs, by their payloads. */
    const waiting = new Map<number, string>()
    let count = 0
    const add = async () => {
      const [n, id] = [count++, random.pick([undefined, `é${random.below(12)}`])]
      const added = await jobs.add(n, { id, group: random.pick([undefined, 'a', 'a', 'ü']), priority: random.pick([0, 0, 1]) })
      if (added.added) waiting.set(n, added.id)
    }
    const play = async (steps: number) => {
      for (let i = 0; i < steps; i++) {
        if (waiting.size === 0 || random.chance(0.75)) await add()
        else {
          const [n, id] = random.pick([...waiting])
          if (await jobs.cancel(id)) waiting.delete(n)
        }
      }
    }
    await play(10 + random.below(20))
    await db.put('price', 'old')
    await save()
    const old = [...waiting.keys()]
    const isDeleted = random.chance(0.5)
    await play(1 + random.below(20))
    if (isDeleted) {
      await db.clear()
      waiting.clear()
    }

    const cuts = [`!${name}!!due!`, `!${name}!!index!tail/`, `!${name}!!waiting!/group/`]
    const [gte, lt] = [random.pick(['!', '!', `!${name}!`, `!${name}!`, `!${name}!`, random.pick(cuts)]), random.pick(['~', '~', '~', '~', `!${name}"`, `!${name}!!waiting!/l`])]
    const isWhole = !cuts.includes(gte) && !lt.includes('waiting')
    const overwrite = random.chance(0.6)
    // A producer adds a job before some of the restore's transactions.
    const racesAt = way !== 'command' && random.chance(0.6) ? [1 + random.below(3), 2 + random.below(6)] : []
    let calls = 0
    let result
    if (way === 'command') {
      const ended = await run(`${line} --json --gte ${gte} --lt ${lt}${overwrite ? ' --overwrite' : ''}`)
      result = valuesOf(ended)[0]
    } else {
      const secret = 'made-up-for-the-clients-of-this-test'
      let owner: any = replicator
      if (served) {
        serve(replicator, { clients: [{ secret }] })
        const { port } = (await replicator.listen({ host: '127.0.0.1', port: 0 })).address as { port: number }
        owner = connect({ peers: [{ host: '127.0.0.1', port }], secret })
      }
      const transaction = async (fn: any) => {
        if (racesAt.includes(++calls)) await play(3)
        return await owner.transaction(fn)
      }
      const into = racesAt.length === 0 ? owner : { db: owner.db ?? owner, sync: () => owner.sync(), transaction }
      result = await restoreRange({ folder, into, gte, lt, overwrite, memoryBytes: random.pick([2000, 1e9]) })
      if (served) await owner.close()
    }
    await play(6)

    const ran = await drain(jobs)
    const cause = result.skippedQueues?.[0].cause
    const back = ran.filter(n => !waiting.has(n))
    const label = `seed ${seed}, ${way}, ${cause}`
    t.deepEqual(ran.filter(n => waiting.has(n)), [...waiting.keys()], `${label}: each acknowledged job runs once`)
    if (!isDeleted || !isWhole) t.deepEqual(back, [], 'no old job comes back')
    else if (cause === undefined) t.deepEqual(back, old, 'all old jobs come back')
    else t.ok(racesAt.length > 0 && back.every((n, i) => old.includes(n) && n !== back[i - 1]), 'only a race leaves jobs out')
    t.deepEqual(await db.keys({ gte: `!${name}!!index!id/`, lt: `!${name}!!index!u` }).all(), [], 'no id, tail or marker is left')
    await replicator.close()
  }
})

test('a restore of a large queue goes on after an interruption at any write', { timeout }, async (t) => {
  const { db, replicator, folder, save } = await start(t, { writeBytesMax: 1500 })
  const jobs = queue<number>(replicator, 'tasks')
  for (let n = 0; n < 16; n++) await jobs.add(n, { group: `g${n % 2}` })
  await save()
  const old = await db.iterator().all()
  for (let at = 1, isInterrupted = true; isInterrupted; at++) {
    await db.clear()
    let calls = 0
    const transaction: any = (fn: any) => ++calls === at ? Promise.reject(new Error('cut')) : replicator.transaction(fn)
    await restoreRange({ folder, into: { db, sync: () => replicator.sync(), transaction } }).catch((error: Error) => { t.equal(error.message, 'cut') })
    isInterrupted = calls >= at
    t.equal((await restoreRange({ folder, into: replicator })).skippedQueues, undefined)
    t.deepEqual(await db.iterator().all(), old, `write ${at}`)
  }
})

test('jobs that are added before any write of a restore stay, and a collision is named', { timeout }, async (t) => {
  const { db, replicator, folder, save } = await start(t, { writeBytesMax: 1500 })
  const jobs = queue<number>(replicator, 'jobs')
  for (let n = 0; n < 10; n++) await jobs.add(n, { id: `id${n}`, group: `g${n % 2}` })
  await save()
  const causes = new Set()
  for (let at = 1, calls = 1; calls >= at - 1; at++) {
    await db.clear()
    calls = 0
    const added: number[] = []
    const transaction: any = async (fn: any) => {
      if (++calls === at) {
        for (const n of [100, 101, 102]) if ((await jobs.add(n, { id: n === 102 ? 'id4' : undefined, group: 'g1' })).added) added.push(n)
      }
      return await replicator.transaction(fn)
    }
    const { skippedQueues } = await restoreRange({ folder, into: { db, sync: () => replicator.sync(), transaction }, overwrite: true })
    const ran = await drain(jobs)
    causes.add(skippedQueues?.[0]?.cause)
    t.deepEqual([ran.filter(n => n >= 100), ran.length - added.length < 10], [added, skippedQueues !== undefined], `write ${at}`)
  }
  t.deepEqual(causes, new Set(['collision', undefined]))
})

test("the command restores a tenant's keys, and names its queue and the keys in use", { timeout }, async (t) => {
  const { db, replicator, run, line, save } = await start(t)
  const invoices = new Queue(replicator, 'invoices', {}, '!south!')
  const lookalike = db.sublevel(['south', 'bills', 'due'])
  const patients = table(replicator, 'patients', { key: ['clinic', 'id'] })
  await patients.put({ clinic: 'south', id: 1, name: 'Ann' })
  await lookalike.put('lamp', 'old')
  const { id } = await invoices.add(1)
  await save()
  await patients.put({ clinic: 'south', id: 1, name: 'Bob' })
  await lookalike.put('lamp', 'new')
  await invoices.cancel(id)

  t.match((await run(`${line} --table patients`)).stderr, /their keys are in use.*--overwrite:\n {2}\["south", ?1\]/)
  t.match((await run(`${line} --sublevel south`)).stderr, /they are in use.*\n {2}.*lamp/)
  const ended = await run(`${line} --sublevel south --overwrite --json`)
  t.deepEqual([ended.code, valuesOf(ended)[0].skippedQueues], [0, [{ name: 'invoices', sublevel: ['south'], cause: 'in-use' }]])
  t.match(ended.stderr, /The queue .south > invoices. is left out, because it has keys now/)
  t.deepEqual([await lookalike.get('lamp'), (await invoices.counts()).waiting], ['old', 0], 'a job that has ended stays away')
  await run(`${line} --sublevel south --sublevel invoices`)
  t.equal((await invoices.counts()).waiting, 1, 'unless its queue is asked for')
})

test('del names a queue, put and load refuse it, and the recipe keeps its schedules', { timeout }, async (t) => {
  const { db, replicator, node, run, pipe, save } = await start(t)
  await save()
  const mails = queue(replicator, 'mails')
  await mails.schedule('nightly', '0 3 * * *', 'summary')
  for (let n = 0; n < 130; n++) await mails.add(n, { group: n % 10 === 0 ? 'g' : undefined })
  await manual('docs/queues.md').run('empty', { mails })
  t.deepEqual([(await mails.counts()).waiting, (await mails.schedules()).length], [0, 1])

  const written = /would write over the queue .mails.*LEVEL_HAS_DATA/
  t.match((await run(`put ${node} !mails!!due!x y`)).stderr, written)
  t.match((await pipe('{"key":"!due!z","value":"y"}\n', `load ${node} - --sublevel mails --yes`)).stderr, written)
  await db.put('!mails!!due!x', 'y')
  t.match((await run(`del ${node} !mails!!due!x --yes`)).stderr, /This deletes keys of the queue .mails.\n/)
  await db.put('!bills!!due!x', 'y')
  t.doesNotMatch((await run(`del ${node} --sublevel bills --all --yes`)).stderr, /queue/)
  t.match((await run(`del ${node} --all --yes`)).stderr, /This deletes keys of the queue .mails., with 1 schedule\n/)
})
