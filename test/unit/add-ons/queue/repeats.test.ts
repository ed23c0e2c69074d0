/** Ids that die again and again, and workers that crash again and again. `SEEDS=1-200` runs other seeds. */
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import { PermanentError, queue } from '../../../../lib/add-ons/queue/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { simulatedClients } from '../handle/support.ts'
import { never, quiet, simulatedQueue } from './support.ts'
import { seedsOr } from '../../../support/seeds.ts'

const timeout = 600_000
const SEPARATOR = '\0death\0'
/** In the order of their bytes, which is not that of JavaScript's strings. */
const IDS = ['x', 'xy', '\uffee', '\u{1f600}']
const refuse = () => { throw new PermanentError('no') }

/** Reads all pages. */
async function paged<Item> (read: (last: Item | undefined) => Promise<Item[]>): Promise<Item[]> {
  const all: Item[] = []
  for (let page = await read(undefined); page.length > 0 && all.length < 1000; page = await read(page.at(-1))) all.push(...page)
  return all
}

test('each call agrees with a model of the deaths of ids, also of those that 0.7.0 has stored', { timeout }, async (t) => {
  const { cluster, db, sleep, until } = await simulatedQueue()
  for (const seed of seedsOr(1, 4)) {
    const random = new Random(seed)
    const name = `jobs${seed}`
    const jobs = queue<number>(seed % 2 === 0 ? db : cluster.machine('a').replicator, name)
    /** The payloads of each id, oldest first. */
    const deaths = new Map(IDS.map(id => [id, [] as number[]]))
    /** The ids that `dead()` must list. */
    const listed = new Set<string>()
    /** The ids that it must not list, because a call by id has followed their last death. */
    const revived = new Set<string>()
    /** The ids that were ever revived. When a cursor deletes their latest death, either is right. */
    const hasRevival = new Set<string>()
    const cursors = new Map<number, string>()
    const steps: string[] = []
    const same = (actual: unknown, wanted: unknown, what: string) => {
      if (!isDeepStrictEqual(actual, wanted)) throw new Error(`Seed ${seed}, ${what}: ${JSON.stringify([actual, wanted, steps])}`)
    }

    async function die (id: string, payload: number, isOld: boolean): Promise<void> {
      const key = `!${name}!!dead!${id}`
      if (isOld) {
        const diedAt = Math.floor(cluster.machine('a').process.wall())
        const further = `${id}${SEPARATOR}${String(diedAt).padStart(16, '0')}-${'0'.repeat(26)}`
        if (!await db.has(key)) await db.put(key, JSON.stringify({ id, payload, attempts: 1, diedAt }))
        else await db.put(`!${name}!!dead!${further}`, JSON.stringify({ id: further, payload, attempts: 1, diedAt, ownId: id }))
      } else {
        await jobs.add(payload, { id })
        const worker = jobs.work(refuse, { ...quiet, ...random.chance(0.3) && { onDead () {} } })
        while ((await jobs.get(id))?.state !== 'dead') await sleep(20)
        await worker.close()
      }
      await sleep(5)
      deaths.get(id)!.push(payload)
      listed.add(id)
      revived.delete(id)
    }

    async function change (id: string, method: 'revive' | 'deleteDead', chosen: number | undefined): Promise<void> {
      const kept = deaths.get(id)!
      const payload = chosen ?? (method === 'deleteDead' || listed.has(id) ? kept.at(-1) : undefined)
      const subject = chosen === undefined ? id : cursors.get(chosen)!
      const answers = random.chance(0.5)
        ? [await jobs[method](subject), false]
        : await db.transaction(tx => Promise.all([0, 1].map(() => queue(db, name)[method](subject, { tx }))))
      same(answers, [payload !== undefined, false], 'the answer')
      if (payload === undefined) return
      deaths.set(id, method === 'deleteDead' && chosen === undefined ? [] : kept.filter(each => each !== payload))
      if (method === 'revive') same([(await jobs.get(id))?.payload, await jobs.cancel(id)], [payload, true], 'the revived job')
      if (chosen === undefined) revived.add(id)
      if (chosen === undefined || payload === kept.at(-1)) listed.delete(id)
      // The death before a deleted one becomes the latest, unless a revival lies between the two.
      if (chosen !== undefined && !hasRevival.has(id) && kept.length > 1) listed.add(id)
      if (method === 'revive' && chosen === undefined) hasRevival.add(id)
    }

    async function check (): Promise<void> {
      const limit = 1 + random.below(4)
      const all = await paged<any>(last => jobs.list('dead', { after: last?.cursor, limit }))
      same(all.map(({ id, payload }) => [id, payload]), IDS.flatMap(id => deaths.get(id)!.map(payload => [id, payload])), 'list()')
      for (const { payload, cursor } of all) same(cursors.get(payload) ?? cursors.set(payload, cursor).get(payload), cursor, 'a cursor')
      const dead = await paged<any>(last => jobs.dead({ after: last?.id, limit }))
      for (const { id } of dead) if (hasRevival.has(id) && !revived.has(id)) listed.add(id)
      const ids = IDS.filter(id => listed.has(id))
      same(dead.map(({ id, payload }) => [id, payload]), ids.map(id => [id, deaths.get(id)!.at(-1)]), 'dead()')
      same((await jobs.counts({ exact: random.chance(0.5) })).dead, ids.flatMap(id => deaths.get(id)!).length, 'the count')
      const id = random.pick(IDS)
      same((await jobs.get(id))?.payload, listed.has(id) ? deaths.get(id)!.at(-1) : undefined, 'get()')
      if (all.length > 0) same(await jobs.remove(), false, 'remove()')
    }

    await until((async () => {
      const oldShare = [0, 0.3, 0.6, 1][seed % 4]!
      for (let step = 0; step < 30; step++) {
        const id = random.pick([IDS[seed % 3]!, IDS[seed % 3]!, ...IDS])
        const call = random.pick(['die', 'die', 'die', 'die', 'die', 'revive', 'revive', 'deleteDead'] as const)
        const chosen = random.chance(call === 'revive' ? 0.3 : 0.7) ? deaths.get(id)!.at(-1 - random.below(2)) : undefined
        const isOld = random.chance(oldShare)
        steps.push(`${step} ${call} ${id} ${call === 'die' ? isOld : chosen}`)
        await (call === 'die' ? die(id, step, isOld) : change(id, call, chosen))
        await check()
      }
      for (const id of IDS) await jobs.deleteDead(id)
      same([await jobs.remove(), await db.keys({ gt: `!${name}!`, lt: `!${name}"` }).all()], [true, []], 'what is left')
    })(), 600_000)
    t.pass(`seed ${seed}`)
  }
})

test('an earlier death keeps its deadline, and a worker whose clock is behind still stores the latest', { timeout }, async (t) => {
  const { jobs, open, until, pass } = await simulatedQueue({ keepDeadMs: 1500 })
  const payloads = async () => (await until(jobs.list('dead'))).map(({ payload }) => payload)
  for (const skewMs of [0, -30_000]) {
    const worker = open(skewMs).jobs.work(refuse, quiet)
    await until(jobs.add(skewMs, { id: 'x' }))
    await pass(600)
    await until(worker.close())
  }
  t.deepEqual(await payloads(), [0, -30_000])
  await pass(600)
  t.deepEqual(await payloads(), [-30_000])
})

test('two deaths of an id that do not fit into one transaction are both kept', { timeout }, async (t) => {
  const { a, until, pass } = await simulatedClients({ replicator: { minConsensus: 1, writeBytesMax: 65_536 } })
  const jobs = queue<string>(a.replicator, 'jobs')
  const errors = new Set<string>()
  for (const [letter, more] of [['a', {}], ['b', {}], ['c', { onDead () {} }]] as const) {
    const worker = jobs.work(refuse, { ...more, onError: error => errors.add(error.message) })
    await until(jobs.add(letter.repeat(50_000), { id: 'x' }))
    await pass(200)
    await until(worker.close())
  }
  t.deepEqual([(await until(jobs.list('dead'))).map(({ payload }) => payload[0]), [...errors]], [['a', 'b', 'c'], ['no']])
})

test('dead() passes an id that has many deaths, and finds the ids whose keys lie among them', { timeout }, async (t) => {
  const { db, jobs, until } = await simulatedQueue()
  const further = Array.from({ length: 300 }, (_, i) => `x${SEPARATOR}${String(1 + i).padStart(16, '0')}-0`)
  const ids = ['x', 'x\0a', 'x\0z', 'y']
  const stored = [...ids.map(id => ({ id })), ...further.map((id, payload) => ({ id, payload, ownId: 'x' }))]
  await until(db.batch(stored.map(job => ({ type: 'put', key: `!jobs!!dead!${job.id}`, value: JSON.stringify({ ...job, attempts: 1 }) }))))
  const dead = await until(paged<any>(last => jobs.dead({ after: last?.id, limit: 1 })))
  t.deepEqual([dead.map(({ id }) => id), dead[0].payload], [ids, 299])
  t.ok(await until(jobs.deleteDead(`y${SEPARATOR}`)), 'a cursor of 0.7.0')
})

test('after two kills, jobs with an attempt to spare run together, and no job dies of a crashing one', { timeout }, async (t) => {
  const { db, open, until, pass } = await simulatedQueue()
  for (const seed of seedsOr(1, 8)) {
    const random = new Random(seed)
    const [hasPoison, isPlain] = [seed % 2 === 0, seed % 8 < 5]
    const attempts = [5, 4, 3][seed % 3]!
    const options = { attempts, leaseMs: 400, retrySharedCrashes: !isPlain && random.chance(0.5) }
    const names = [`first${seed}`, `second${seed}`]
    const ids = Array.from({ length: hasPoison || attempts === 3 ? 3 : 36 }, (_, i) => String(i))
    await until(db.transaction(tx => Promise.all(names.flatMap(name => ids.map(id =>
      queue(db, name).add(0, { tx, id, ...!isPlain && random.pick([{}, { priority: 1 }, { group: id }]) }))))))
    const ended: string[] = []
    let [kills, most] = [0, 0]
    let stop = () => {}
    function spawn (): void {
      const { db, process } = open()
      let running = 0
      const kill = () => {
        process.kill()
        kills++
        spawn()
      }
      stop = () => { process.kill() }
      for (const name of names) {
        queue(db, name, options).work(async ({ id }) => {
          // The first two workers are killed when they run all jobs.
          if (++running === 2 * ids.length && kills < 2) process.setTimer(kill, 0)
          if (kills < 2) return await never
          most = Math.max(most, running)
          const isPoison = hasPoison && id === '1' && name === names[0]
          await new Promise<void>(resolve => { process.setTimer(resolve, isPoison ? 100 : 300) })
          running--
          if (isPoison) return await Promise.resolve(kill()).then(() => never)
          return tx => tx.put(`ended${seed}/${name}/${id}`, 'done')
        }, { concurrency: 40, ...quiet, onDead: ({ id }, tx) => tx.put(`ended${seed}/${name}/${id}`, `dead ${id}`) })
      }
    }
    const hidden = new Set<string>()
    const watching = new AbortController()
    const watched = (async () => {
      for await (const { changes = [] } of db.changes({ gte: '!first', lt: '!t', signal: watching.signal })) {
        for (const { key } of changes) if (/!!(waiting!|running!\w+\+)/.test(key)) hidden.add(key)
      }
    })().catch(error => { if (!watching.signal.aborted) throw error })
    spawn()
    for (let i = 0; i < 60 && ended.length < 2 * ids.length; i++) {
      await pass(200)
      ended.splice(0, Infinity, ...await until(db.values({ gt: `ended${seed}/`, lt: `ended${seed}0` }).all()))
    }
    stop()
    watching.abort()
    await until(watched)
    const what = `seed ${seed}, ${JSON.stringify(options)}`
    t.deepEqual([ended.length, ended.filter(end => end !== 'done')], [2 * ids.length, hasPoison ? ['dead 1'] : []], what)
    if (!hasPoison && !options.retrySharedCrashes) t.equal(most, attempts === 3 ? 1 : 2 * ids.length, 'jobs at a time')
    if (isPlain) t.deepEqual([...hidden], [], 'keys that 0.6.0 does not read')
  }
})

test('suspects that have to wait hold up no backlog, and those that 0.7.0 has stored run together', { timeout }, async (t) => {
  const { db, jobs, open, until, pass } = await simulatedQueue()
  const dueKey = (i: number) => `${'0'.repeat(15)}1-${String(i).padStart(25, '0')}1`
  const suspect = (key: string, id: string, attempts: number) => [
    { type: 'put' as const, key: `!jobs!!${key.startsWith('/') ? 'waiting' : 'due'}!${key}`, value: JSON.stringify({ id, attempts, crashes: 2 }) },
    { type: 'put' as const, key: `!jobs!!index!id/${id}`, value: key }
  ]
  await until(db.batch([0, 1, 2].flatMap(i => suspect(`/lane/apart/${dueKey(i)}`, `old ${i}`, 2))))
  await until(db.put('!jobs!!control!lane/apart', ''))
  const started: string[] = []
  const work = () => open().jobs.work(({ id, payload }) => started.push(id) && payload === undefined && never, { concurrency: 16 })
  await until(db.batch([3, 4].flatMap(i => suspect(`${dueKey(i)}~apart`, `last ${i}`, 4))))
  await until(db.transaction(tx => Promise.all(Array.from({ length: 400 }, () => jobs.add(0, { tx })))))
  work()
  await pass(1500)
  const { waiting, running } = await until(jobs.counts())
  const suspects = started.filter(id => /^(old|last)/.test(id))
  t.equal(started.length - suspects.length, 400)
  t.ok(isDeepStrictEqual(suspects, ['old 0', 'old 1', 'old 2']) || isDeepStrictEqual(suspects, ['last 3']), suspects.join())
  t.deepEqual([running, waiting], [suspects.length, 5 - suspects.length])
})
