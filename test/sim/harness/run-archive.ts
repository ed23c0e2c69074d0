import { MemoryLevel } from 'memory-level'
import { Archive } from '../../../lib/add-ons/archive/archive.ts'
import { branches, restore, verify } from '../../../lib/add-ons/archive/index.ts'
import { toText } from '../../../lib/tools/sim/disk.ts'
import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { appliedKey, decodeApplied } from '../../../lib/store/layout.ts'
import { Claims } from '../checkers/archive-claims.ts'
import { Nemesis } from './nemesis.ts'
import { NodeErrors } from '../checkers/node-errors.ts'
import type { SimResult } from './result.ts'
import { resultOf } from './result.ts'
import type { SimSettings } from './settings.ts'
import { folderOf, SharedFolder } from './share.ts'

const SAFETY_MS = 180_000
const SAFETY_EVENTS = 12_000
const LOOK_MS = 100
const LIMIT_MS = 600_000
const MOMENTS = 10
const LINES_MAX = 250
const reserved = '\xff'.repeat(8)
const applied = toText(appliedKey)

/**
 * A run of its own for archives: each process has one, into a folder that all share, under all faults. When all is well,
 * the folder has everything, and what is restored from it, to any moment, is what the disks had then. Whenever an
 * archive has said that writes are safe, they could be restored.
 */
export async function runArchive (cluster: SimCluster, settings: SimSettings): Promise<SimResult> {
  const { world, machines } = cluster
  const random = new Random(settings.seed ^ 0xf01de5)
  const folder = new SharedFolder(world, random)
  if (machines.length > 1 && random.chance(0.3)) folder.refused = random.pick([...machines]).name
  const claims = new Claims(folder)
  const errors = new NodeErrors()
  const problems: string[] = []
  const moments = new Moments(problems)
  const nemesis = new Nemesis(cluster, settings, { onDown: () => {}, onResume: () => {} }, {
    targets: machines,
    mayRun: () => true,
    isBeyondRepair: () => false
  })
  for (const machine of machines) {
    moments.watch(machine)
    errors.watch(machine, false)
  }

  cluster.start()
  nemesis.start()
  const archives = new Map<SimMachine['process'], Archive>()
  let isActive = true
  /** A program that waits for its archive, and now and then closes it and begins another. */
  const ask = async (machine: SimMachine): Promise<void> => {
    const { process, replicator, name } = machine
    for (;;) {
      await new Promise<void>(resolve => { process.setTimer(resolve, random.below(30_000)) })
      if (!isActive) return
      const [archive, method] = [archives.get(process) as Archive, random.chance(0.25) ? 'close' : 'flush'] as const
      const [{ applied, status }, lost] = [replicator.stats(), folder.lost.length]
      const isSafe = await archive[method]().then(() => true, () => false)
      if (isSafe && status === 'ready') claims.add(`${method}()`, name, applied, lost)
      if (method === 'close' && machine.up && machine.process === process) archives.set(process, archiveOn(machine, folder))
    }
  }
  const look = (): void => {
    for (const machine of machines) {
      if (!machine.up) continue
      const archive = archives.get(machine.process)
      // It tells what its last check has found, whatever has vanished since.
      if (archive?.stats().behindMs === 0 && random.chance(0.1)) {
        claims.add('stats()', machine.name, machine.replicator.stats().applied, 0)
      }
      if (archive !== undefined) continue
      archives.set(machine.process, archiveOn(machine, folder))
      void write(machine, settings, random, () => isActive)
      void ask(machine)
    }
    world.schedule(LOOK_MS, 'looks at the archives', look)
  }
  look()
  await cluster.run(() => world.events > SAFETY_EVENTS, SAFETY_MS)

  world.say('the safety phase is over')
  nemesis.stop()
  isActive = false
  folder.isBad = false
  const problem = await finish(cluster, folder, archives, moments) ?? await shutDown(cluster, folder, archives, claims)
  problems.push(...await claims.judge(random, position => moments.at(position), textOf))
  if (problem === null) await moments.judge(folder, random, machines)
  else problems.push(problem)
  return {
    ...resultOf(settings, [...problems, ...errors.problems, ...nemesis.problems]),
    restored: moments.restored,
    events: world.events,
    virtualMs: Math.round(world.now),
    faults: nemesis.injected,
    traceHash: world.traceHash
  }
}

function archiveOn (machine: SimMachine, folder: SharedFolder): Archive {
  const { replicator } = machine
  const options = { delayMs: 2000, stateEveryMs: 60_000, onError: () => {} }
  return new Archive(replicator, folder.on(machine), options)
}

/** A client that writes for as long as its process lives. */
async function write ({ db, process }: SimMachine, settings: SimSettings, random: Random, goesOn: () => boolean): Promise<void> {
  const { keys, valueBytesMax, thinkMs } = settings
  while (goesOn()) {
    await new Promise<void>(resolve => { process.setTimer(resolve, random.skewed(1, 20 * thinkMs)) })
    const key = `k${random.below(keys)}`
    const value = `${random.below(1e6)}${'.'.repeat(random.below(valueBytesMax))}`
    try {
      if (random.chance(0.2)) await db.batch([{ type: 'del', key }, { type: 'put', key: 'last', value }])
      else await db.put(key, value, random.chance(0.2) ? { ttlMs: 5000 } : {})
    } catch {
      // Whether it was made is for the log to say.
    }
  }
}

async function finish (
  cluster: SimCluster,
  folder: SharedFolder,
  archives: ReadonlyMap<SimMachine['process'], Archive>,
  moments: Moments
): Promise<string | null> {
  const { machines } = cluster
  const isReady = (): boolean => machines.every(machine => machine.up && machine.replicator.status === 'ready')
  // Whoever starts when all files can be seen closes the gaps that others have left, since they could not see them.
  if (!await cluster.run(() => isReady() && folder.late.size === 0, LIMIT_MS)) return 'archive: the nodes do not get ready'
  for (const machine of machines) {
    machine.kill()
    machine.start()
  }
  if (!await cluster.run(isReady, LIMIT_MS)) return 'archive: the nodes do not get ready again'
  await cluster.until((machines[0] as SimMachine).db.put('end', 'end'), LIMIT_MS)
  const isThere = (): boolean => machines.every(({ process }) => {
    const { position = 0, behindMs = 1 } = archives.get(process)?.stats() ?? {}
    // A folder that has lost its state gets another one.
    return position >= moments.end && behindMs === 0
  })
  if (await cluster.run(isThere, LIMIT_MS)) return null
  return `archive: the folder does not get all: ${JSON.stringify(machines.map(({ process }) => archives.get(process)?.stats()))}`
}

/** Each node writes and flushes, also one that the folder refuses. Then each writes again, and all shut down at once. */
async function shutDown (
  cluster: SimCluster,
  folder: SharedFolder,
  archives: ReadonlyMap<SimMachine['process'], Archive>,
  claims: Claims
): Promise<string | null> {
  for (const isLast of [false, true]) {
    const positions = new Map<SimMachine, number>()
    await cluster.until(Promise.all(cluster.machines.map(async machine => {
      await machine.db.put(`last of ${machine.name}`, String(isLast))
      positions.set(machine, machine.replicator.stats().applied)
    })), LIMIT_MS)
    if (isLast) folder.refused = null
    const problem = await cluster.until(Promise.all([...positions].map(async ([machine, position]) => {
      const archive = archives.get(machine.process) as Archive
      await (isLast ? machine.db.close().then(() => archive.close()) : archive.flush())
      claims.add(isLast ? 'db.close()' : 'the last flush()', machine.name, position, folder.lost.length)
    })), LIMIT_MS).then(() => null, (error: Error) => `archive: ${isLast ? 'db.close()' : 'flush()'}: ${error.message}`)
    if (problem !== null) return problem
  }
  return null
}

/** What each position of the log made of the data, as the disks say. */
class Moments {
  readonly #problems: string[]
  readonly #states = new Map<number, string>()
  restored = 0

  constructor (problems: string[]) {
    this.#problems = problems
  }

  watch (machine: SimMachine): void {
    machine.disk.onBatch = changes => {
      const value = changes.filter(({ key }) => key === applied).pop()?.value
      if (value == null || machine.replicator.stats().sync !== null) return
      const entries = machine.disk.range(null, reserved)
      const text = textOf(entries.map(([key, value]) => [Buffer.from(key, 'latin1').toString(), Buffer.from(value).toString()]))
      const { position } = decodeApplied(value)
      const known = this.#states.get(position)
      if (known !== undefined && known !== text) this.#fail(`position ${position} is ${text} on ${machine.name}, and was ${known}`)
      this.#states.set(position, text)
    }
  }

  at (position: number): string | undefined {
    return this.#states.get(position)
  }

  /** Where the last write of all stands. */
  get end (): number {
    return Math.min(...[...this.#states].filter(([, text]) => text.startsWith('end=')).map(([position]) => position))
  }

  async judge (share: SharedFolder, random: Random, machines: readonly SimMachine[]): Promise<void> {
    const folder = folderOf(share.files)
    const found = await branches(folder)
    const lines = new Set(machines.flatMap(({ replicator }) => replicator.lineage().map(({ line }) => line)))
    // A log remembers some of its names. What has an older one is a history of its own.
    if (lines.size > LINES_MAX) return
    if (found.length !== 1) return this.#fail(`it has ${found.length} histories`)
    // A state that was made last may be ahead of the log.
    const moments = (found[0]?.moments ?? []).filter(({ fromPosition }) => fromPosition <= this.end)
    // Whoever wrote these has died.
    const { damaged } = await verify(folder)
    const hasLog = machines.some(({ replicator }) => replicator.stats().logStart <= 1)
    const isWhole = hasLog && damaged.every(({ file }) => !file.includes('.state.'))
    if (isWhole && moments.length > 1) this.#fail(`it has gaps, and the log none: ${JSON.stringify(moments)}`)
    const sound = new Map([...share.files].filter(([name]) => damaged.every(({ file }) => file !== name)))
    const stretches = (await branches(folderOf(sound))).flatMap(({ moments }) => moments)
    const isThere = (position: number): boolean =>
      stretches.some(({ fromPosition, toPosition }) => fromPosition <= position && position <= toPosition)
    const positions = [...this.#states.keys()].filter(isThere)
    for (let i = 0; i < MOMENTS; i++) {
      const into = new MemoryLevel<string, string>()
      const to = i === 0 || positions.length === 0 ? undefined : random.pick(positions)
      await restore({ folder, into, to, ttl: false })
      const text = textOf(await into.iterator().all())
      this.restored++
      const isRight = to === undefined ? text.startsWith('end=end') : text === this.#states.get(to)
      if (!isRight) return this.#fail(`position ${to ?? 'last'} is restored as ${text}, and was ${this.#states.get(to ?? this.end)}`)
    }
  }

  #fail (what: string): void {
    this.#problems.push(`archive: ${what}`)
  }
}

/** Without locks: they belong to nodes, which are gone after a restore. */
function textOf (entries: Array<[string, string]>): string {
  return entries.filter(([key]) => !key.startsWith('!locks!')).map(entry => entry.join('=')).join(' ')
}
