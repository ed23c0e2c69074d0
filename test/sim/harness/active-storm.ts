/**
 * Runs a careless library under `runActive()`, through random faults. It reads its last number, counts in memory,
 * takes a failed read for "not found", has several writes in flight, and ignores its signal for a while.
 */
import type { Lockable } from '../../../lib/add-ons/lock/index.ts'
import { runActive } from '../../../lib/add-ons/lock/index.ts'
import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { flap, isolate } from './active-scene.ts'
import { ClientSockets } from './client-sockets.ts'
import { restarting } from './restarting.ts'

const ROUNDS = 8

/** The code of a release. One without `runActive()` runs no library. */
export interface Released {
  readonly DatabaseReplicator: NonNullable<SimMachine['program']>
  readonly runActive?: typeof runActive
}

/** With `released`, the first member runs that code. */
export async function activeStorm (seed: number, released?: Released) {
  const names = seed % 4 === 0 ? ['a', 'b', 'c', 'd', 'e'] : ['a', 'b', 'c']
  const cluster = new SimCluster({
    seed,
    names,
    driftMax: 0.01,
    disk: { snapshots: seed % 7 !== 0, reorders: seed % 2 === 0 },
    replicator: {
      minConsensus: (names.length - 1) / 2,
      failureTimeoutMs: seed % 3 === 0 ? 5000 : 1000,
      ...seed % 2 === 1 && { readTimeoutMs: 500 },
      ...seed % 3 === 1 && { writeTimeoutMs: 2000 },
      ...seed % 5 === 0 && { reads: 'local' },
      logger: { debug () {}, info () {}, warn () {}, error () {} }
    }
  })
  const { world } = cluster
  const random = (below: number): number => Math.floor(world.random.next() * below)
  const pick = <T>(items: readonly T[]): T => items[random(items.length)]!
  const pass = (ms: number): Promise<boolean> => cluster.run(() => false, ms)
  const [acknowledged, refused, problems] = [new Map<string, string>(), new Map<string, string>(), [] as string[]]
  let [terms, calls, active, acknowledgedAt] = [0, 0, 'a', 0]

  function runLibrary (name: string, host: Lockable, process: NonNullable<SimMachine['process']>, run = runActive): void {
    run(host, 'counter', async (signal, term) => {
      terms++
      const db = term.open()
      const readLast = async (): Promise<number> => Number((await db.keys({ reverse: true, limit: 1 }).all().catch(() => []))[0] ?? 0)
      let last = await readLast()
      const append = (): Promise<void> => {
        const key = String(++last).padStart(8, '0')
        const value = `${term.token} ${name} ${++calls}`
        return db.put(key, value).then(() => {
          if (acknowledged.has(key)) problems.push(`${key} was acknowledged twice`)
          acknowledged.set(key, value)
          ;[active, acknowledgedAt] = [name, world.now]
        }, ({ outcome }) => { if (outcome === 'aborted') refused.set(value, key) })
      }
      for (let late = 0; late < 5; late += Number(signal.aborted)) {
        const writes = Promise.all(Array.from({ length: 1 + random(3) }, append))
        await new Promise<void>(resolve => { process.schedule(pick([1, random(300)]), 'library', resolve) })
        if (random(3) === 0) continue
        await writes
        // As if it had evicted the number from a cache.
        if (random(2) === 0 && !signal.aborted) last = await readLast()
      }
    }, { onClose: 'resolve' }).catch((error: Error) => { problems.push(`the call on ${name} rejects: ${error.message}`) })
  }

  const isOld = ({ name }: SimMachine): boolean => released !== undefined && name === 'a'

  function boot (machine: SimMachine): void {
    const code = isOld(machine) ? released! : { DatabaseReplicator: restarting, runActive }
    machine.program = code.DatabaseReplicator
    machine.start()
    if (code.runActive !== undefined) runLibrary(machine.name, machine.replicator, machine.process!, code.runActive)
  }

  /** Starts a fault, and returns its repair. */
  function strike (machine: SimMachine): () => void {
    const peers = names.filter(name => name !== machine.name)
    const [restart, resume, heal] = [() => { boot(machine) }, () => { machine.resume() }, () => { cluster.heal() }]
    let endFlapping = (): void => {}
    const [fault, repair] = pick<[() => void, () => void]>([
      [() => { machine.kill() }, restart],
      [() => { machine.cutPower() }, restart],
      [() => { machine.pause() }, resume],
      [() => { machine.suspend() }, resume],
      [() => { isolate(cluster, machine) }, heal],
      [() => { for (const name of peers) cluster.cut(name, machine.name) }, heal],
      [() => { for (const name of peers) cluster.cut(machine.name, name) }, heal],
      [() => { for (const name of peers) cluster.reset(name, machine.name) }, heal],
      [() => { machine.behaviour.hangs = true }, () => { machine.behaviour.hangs = false }],
      [() => { machine.jumpClock(pick([-3_600_000, -3000, 12_500, 20_000])) }, () => {}],
      [() => { endFlapping = flap(cluster, machine, pick([20, 100, 400]), pick([900, 1300, 3000])) }, () => { endFlapping() }],
      // In a release, runActive() rejects on a full disk.
      [() => { machine.behaviour.full = !isOld(machine) }, () => { machine.behaviour.full = false }]
    ])
    fault()
    return repair
  }

  if (seed % 6 === 2 && released === undefined) {
    const { db, process } = new ClientSockets(cluster).connect('client')
    runLibrary('client', db, process)
  }
  if (seed % 6 === 5) cluster.addMachine('o', names, { role: 'observer', minConsensus: undefined })
  cluster.machines.forEach(boot)
  await pass(1000)
  for (let round = 0; round < ROUNDS; round++) {
    const holder = cluster.machines.find(({ name }) => name === active) ?? pick(cluster.machines)
    const victims = new Set(pick([[holder], [holder], [pick(cluster.machines)], [holder, pick(cluster.machines)]]))
    const repairs = [...victims].map(strike)
    await pass(pick([300, 1500, 2500, 7000, ...round === 0 ? [17_000] : []]))
    for (const repair of repairs) repair()
    await pass(random(2500))
  }

  const calmAt = world.now
  if (!await cluster.run(() => cluster.ready && acknowledgedAt > calmAt + 2000, 30_000)) problems.push('no process is active after the storm')
  const [known, reader] = [[...acknowledged], cluster.machine('a')]
  await cluster.until(reader.replicator.sync())
  const entries = await cluster.until(reader.db.iterator().all())
  const stored = new Map(entries)
  for (const [key, value] of known) if (stored.get(key) !== value) problems.push(`"${value}" was acknowledged, and is now "${stored.get(key)}"`)
  for (const [value, key] of refused) if (stored.get(key) === value) problems.push(`"${value}" was refused, and is stored`)
  entries.forEach(([key, value], i) => {
    const [keyBefore, valueBefore] = entries[i - 1] ?? ['0', '0']
    if (Number(key) !== Number(keyBefore) + 1) problems.push(`there is a gap before ${key}`)
    if (parseInt(value) < parseInt(valueBefore)) problems.push(`${key} is of an earlier term than the record before it`)
  })
  return { problems: problems.slice(0, 3), terms, acknowledged: known.length }
}
