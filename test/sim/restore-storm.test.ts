/**
 * Every node restores at each of its starts, under freezes and kills. Writers on the nodes, an observer and a client
 * call before `ready()`, and write as soon as any call succeeds.
 */
import test from 'tape'
import { restoreIfEmpty } from '../../lib/add-ons/archive/index.ts'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { Random, SimCluster } from '../../lib/tools/sim/index.ts'
import type { SimProcess } from '../../lib/tools/sim/process.ts'
import { isWhole, searchSeeds } from '../support/tier.ts'
import { simulatedClients } from '../unit/add-ons/handle/support.ts'
import { backupOn, KEYS, makeBackup, OLD } from './harness/backup.ts'
import { ClientSockets } from './harness/client-sockets.ts'
import { seededStore } from './harness/seeded-store.ts'

const ignore = (): void => {}
const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }
const NAMES = ['a', 'b', 'c', 'observer']
const OWNERS = [...NAMES, 'client']

async function storm (seed: number, files: Map<string, Uint8Array>) {
  const random = new Random(seed ^ 0x5707)
  const cluster = new SimCluster({
    seed,
    names: NAMES,
    disk: seededStore(seed),
    replicator: { minConsensus: 1, logger },
    replicators: { observer: { role: 'observer', minConsensus: undefined } }
  })
  if (process.env['TRANSCRIPT'] !== undefined) cluster.world.onLine = line => { console.log(`# ${line}`) }
  const sockets = new ClientSockets(cluster)
  const problems: string[] = []
  const seen = { refusals: 0, lostLocks: 0, writes: 0, isRestored: false }
  /** The values that each key may have in the end: that of its last acknowledged write, and of later ones. */
  const allowed = new Map(KEYS.map(key => [key, new Set<string | undefined>([OLD, undefined])]))
  const sleep = (process: SimProcess, ms: number) => new Promise<void>(resolve => { process.setTimer(resolve, ms) })
  const readMs = random.pick([2, 30, 300])
  /** In some runs the writers race with the restore's first write, and may win. */
  const isRace = seed % 3 === 0
  const race = Promise.withResolvers<true>()
  let mayWrite = false
  let isOver = false
  /** The machine whose restore has made the latest progress. */
  let holder: string | undefined
  let count = 0

  function checkRead (name: string, values: unknown[]): void {
    if (values.includes(OLD) && values.includes(undefined)) problems.push(`${name} has read a part: ${values}`)
  }

  async function write (name: string, process: SimProcess, db: any, owner: any): Promise<void> {
    // Some keys have no writer, and so show whether the backup was restored.
    const own = KEYS.filter((_, i) => OWNERS[i % (OWNERS.length + 1)] === name)
    const put = async (send: (key: string, value: string) => Promise<unknown>): Promise<void> => {
      if (!mayWrite) return
      const [key, value] = [random.pick(own), `${name} ${++count}`]
      allowed.get(key)!.add(value)
      await send(key, value).then(() => {
        allowed.set(key, new Set([value]))
        // A later write would hide the loss of this one.
        if (own.length > 1) own.splice(own.indexOf(key), 1)
        seen.writes++
      }, error => {
        if (error.outcome === 'aborted') allowed.get(key)!.delete(value)
        // Such a write may still commit after the next one, so this key gets no more.
        else own.splice(own.indexOf(key), 1)
        throw error
      })
    }
    const plainPut = () => put((key, value) => db.put(key, value))
    const calls = [
      async () => { checkRead(name, await db.getMany(KEYS)) },
      async () => {
        const entries = new Map(await db.iterator().all())
        checkRead(name, KEYS.map(key => entries.get(key)))
      },
      async () => { checkRead(name, await owner.transaction((tx: any) => tx.getMany(KEYS))) },
      () => put((key, value) => owner.transaction((tx: any) => tx.put(key, value))),
      plainPut
    ]
    while (own.length > 0) {
      if (isOver) return
      await random.pick(calls)().then(plainPut).catch(({ code }) => { if (code === 'LEVEL_INCOMPLETE') seen.refusals++ })
      const pause = sleep(process, random.skewed(1, seen.writes > 10 ? 3000 : 10 * readMs))
      if (mayWrite) await pause
      else if (await Promise.race([pause, race.promise])) await sleep(process, 3 * random.next()).then(plainPut).catch(ignore)
    }
  }

  async function restoreOn (name: string, process: SimProcess, into: any): Promise<void> {
    const folder = backupOn(process, files, () => random.below(readMs))
    const onProgress = ({ files, of }: { files: number, of: number }): void => {
      if (name !== 'client') holder = name
      mayWrite ||= files >= of / 2 + (isRace ? -(seed % 2) : 1)
      if (mayWrite && isRace) race.resolve(true)
    }
    const onError = async (error: any): Promise<void> => {
      if (error.name === 'AbortError') seen.lostLocks++
      cluster.world.say(`the restore of ${name} has failed: ${error.message}`)
      await sleep(process, 100)
      await attempt()
    }
    const attempt = (): Promise<void> => restoreIfEmpty({ folder, into, onProgress }).then(ignore, onError)
    await attempt()
  }

  const done = new Set<string>()
  function start (machine: SimMachine): void {
    machine.start()
    const { name, process, db, replicator } = machine
    done.delete(name)
    void write(name, process, db, replicator)
    void restoreOn(name, process, replicator).then(() => { done.add(name) })
  }

  for (const machine of cluster.machines) start(machine)
  const client = sockets.connect('client', { peers: ['a:1', 'b:1', 'c:1'], logger, timeoutMs: 2000 })
  void write('client', client.process, client.db, client.db)
  void restoreOn('client', client.process, client.db).then(() => { done.add('client') })
  await cluster.run(() => mayWrite, random.chance(0.8) ? 60_000 : random.below(2000))
  for (let faults = 1 + random.below(4); faults > 0; faults--) {
    await cluster.run(() => false, random.below(3 * readMs + 30))
    const machine = holder !== undefined && random.chance(0.7) ? cluster.machine(holder) : random.pick(cluster.machines)
    const fault = random.pick(['pause', 'suspend', 'kill', 'cutPower'] as const)
    machine[fault]()
    await cluster.run(() => false, random.pick([20, 3000, 13_000, 20_000]) + random.below(5 * readMs))
    if (machine.up) machine.resume()
    else start(machine)
  }
  if (!await cluster.run(() => done.size === OWNERS.length, 120_000)) problems.push(`only ${[...done]} have finished`)
  await cluster.run(() => false, 2000)
  isOver = true
  await cluster.run(() => false, 12_000)

  const values = await cluster.until(cluster.machine('a').db.getMany(KEYS))
  seen.isRestored = !values.includes(undefined)
  checkRead('in the end, a', values)
  if (!isRace && !seen.isRestored) problems.push('nothing was restored')
  KEYS.forEach((key, i) => {
    if (!allowed.get(key)!.has(values[i])) problems.push(`${key} is ${values[i]}, not ${[...allowed.get(key)!]}`)
  })
  return { problems, ...seen }
}

test('a storm of restores loses no acknowledged write, and shows no part', { timeout: 3_600_000 }, async t => {
  const files = await makeBackup(2)
  const all = []
  for (const seed of searchSeeds(60, 15)) {
    const result = await storm(seed, files)
    t.deepEqual(result.problems, [], `seed ${seed}: ${result.refusals} refusals, ${result.writes} writes`)
    all.push(result)
  }
  if (!isWhole) return
  t.ok(all.some(({ lostLocks }) => lostLocks > 0), 'a restore has lost its lock')
  t.ok(all.some(({ isRestored }) => !isRestored), 'a writer has come first')
  t.ok(all.some(({ refusals, writes }) => refusals > 0 && writes > 0), 'writers have waited')
})

test('a write that races with the start of a restore is kept, or not acknowledged', { timeout: 300_000 }, async t => {
  const [files, key] = [await makeBackup(6), KEYS[11]!]
  for (const name of ['b', 'client']) {
    const outcomes = new Set<string>()
    for (let step = 0; step < 12; step++) {
      const { cluster, a, b, connect, until } = await simulatedClients({ seed: step + 1 })
      const { db, process } = name === 'b' ? b : connect(name, { peers: ['b:1'], logger })
      await until(db.put(key, '').then(() => db.del(key)))
      const written = Promise.withResolvers<string>()
      const write = (): void => {
        db.put(key, 'new').then(() => 'acknowledged', ({ outcome }) => outcome).then(written.resolve)
      }
      const onProgress = ({ files, of }: { files: number, of: number }): void => {
        if (files !== of / 2) return
        // The write is on its way for longer and longer.
        for (const other of ['a', 'c']) cluster.slow('b', other, 1 + 3 * step)
        process.setTimer(write, step % 3)
      }
      await until(restoreIfEmpty({ folder: backupOn(a.process, files, () => 100), into: a.replicator, onProgress }))
      const outcome = await until(written.promise)
      outcomes.add(outcome)
      const value = await until(a.db.get(key))
      if (outcome !== 'unknown') t.equal(value, outcome === 'aborted' ? OLD : 'new', `${name}, step ${step}: ${outcome}`)
    }
    t.ok(outcomes.has('unknown'), `${name} has met the start: ${[...outcomes]}`)
  }
})
