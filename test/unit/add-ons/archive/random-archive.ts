/** Archives that the real writer has made in a simulated cluster, with a record of what the database had. */
import { Archive } from '../../../../lib/add-ons/archive/archive.ts'
import { prune, restore } from '../../../../lib/add-ons/archive/index.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import type { SimMachine } from '../../../../lib/tools/sim/index.ts'
import type { Random } from '../../../../lib/tools/sim/random.ts'
import { MemoryFolder } from './memory-folder.ts'

export const HOUR = 3_600_000
export const DAY = 24 * HOUR

/** The data after a write. `id` rises with each write, in whichever history. */
export interface Recorded { id: number, position: number, time: number, text: string, checkpoint?: string }

export interface RandomArchive {
  folder: MemoryFolder
  /** For each line of a log, the records of the history in which it was last the newest. */
  paths: Map<string, Recorded[]>
  /** Those of the history that was written last. */
  present: Recorded[]
  steps: string[]
}

export function textOf (entries: Array<[string, string]>): string {
  return entries.filter(([key]) => !key.startsWith('!')).map(entry => entry.join('=')).join(' ')
}

const kinds = ['write', 'write', 'write', 'hours', 'hours', 'restart', 'restart', 'view', 'checkpoint', 'clock', 'fork', 'container', 'prune'] as const

export type Step = typeof kinds[number]

/** `certain`: a step that it has for sure. */
export async function randomArchive (random: Random, length: number, certain: Step): Promise<RandomArchive> {
  const made: RandomArchive = { folder: new MemoryFolder(), paths: new Map(), present: [], steps: [] }
  const { folder, paths, steps } = made
  let cluster!: SimCluster
  let node!: SimMachine
  let backup!: Archive
  let id = 0
  let aheadMs = 0
  let isForked = false
  /** Of a feed, at the last record. */
  let since: string | undefined
  const certainAt = random.below(length - 2)

  const jump = (ms: number): void => {
    aheadMs += ms
    for (const machine of cluster.machines) machine.jumpClock(ms)
  }
  const record = async (checkpoint?: string, position = node.replicator.stats().applied): Promise<void> => {
    const time = await cluster.until((async () => {
      let time = 0
      for await (const item of node.replicator.changes({ live: false })) ({ time, position: since } = item)
      return time
    })())
    const text = textOf(await cluster.until(node.db.iterator().all()))
    made.present.push({ id, position, time, text, ...checkpoint === undefined ? {} : { checkpoint } })
    await cluster.until(backup.flush())
    // A snapshot may be under way.
    await cluster.run(() => false, 300)
    for (const { line } of node.replicator.lineage()) if (!paths.has(line)) paths.set(line, made.present)
  }
  const write = async (): Promise<void> => {
    id++
    await cluster.until(node.db.batch([
      { type: 'put', key: `k${id}`, value: 'v' },
      { type: 'del', key: `k${id - 1 - random.below(6)}` },
      { type: 'put', key: 'id', value: `${id}` }
    ]))
    // The entries of a new view may be applied together with it.
    const position = await cluster.until((async () => {
      for await (const { number, changes } of node.replicator.changes({ since, live: false })) if (changes?.length) return number
      throw new Error('The feed lacks the write')
    })())
    await record(undefined, position)
  }
  const begin = async (): Promise<void> => {
    const { replicator } = node
    backup = new Archive(replicator, folder, { delayMs: 100, stateEveryMs: 20 * HOUR })
    await cluster.until(backup.flush(), 120_000)
    await record()
  }
  const found = async (): Promise<void> => {
    cluster = new SimCluster({ seed: random.below(2 ** 30), names: certain === 'clock' ? ['a'] : ['a', 'b', 'c'], replicator: { minConsensus: 0, consistency: 'strong' } })
    for (const machine of cluster.machines) machine.jumpClock(aheadMs)
    await cluster.start().run(() => cluster.ready)
    node = cluster.machine('a')
    made.present = []
  }

  await found()
  await begin()
  for (let i = 0; i < length; i++) {
    const kind = i === certainAt ? certain : random.pick(kinds)
    const others = cluster.machines.filter(machine => machine.up && machine !== node)
    if (kind === 'hours') jump(random.below(40) * HOUR)
    else if (kind === 'clock') jump(random.pick([-400, -2, 3, 40_000]) * DAY)
    else if (kind === 'prune') await prune(folder, { keepMs: DAY })
    else if (kind === 'checkpoint') {
      await cluster.until(backup.checkpoint(`checkpoint ${i}`))
      await record(`checkpoint ${i}`)
    } else if (kind === 'restart') {
      // Twice leaves a line without writes.
      for (let times = 1 + random.below(2); times > 0; times--) {
        node.kill()
        node.start()
        await cluster.run(() => node.replicator.status === 'ready')
      }
      await begin()
    } else if (kind === 'view' && others.length > 0) {
      others[0]?.kill()
      await write()
      others[0]?.start()
      await cluster.run(() => cluster.ready)
    } else if (kind === 'fork' && others.length === 2) {
      const [survivor, third] = others as [SimMachine, SimMachine]
      const shared = [...made.present]
      survivor.kill()
      await write()
      if (random.chance(0.3)) jump(40_000 * DAY)
      await write()
      node.kill()
      third.kill()
      // Only the lost history had the fast clock.
      if (aheadMs > 20_000 * DAY) jump(-40_000 * DAY)
      node = survivor
      node.start()
      await cluster.run(() => node.replicator.stats().members.length > 0)
      await cluster.until(node.replicator.recover([node.name]), 120_000)
      made.present = shared
      isForked = true
      await begin()
    } else if (kind === 'container') {
      const branch = isForked ? node.replicator.lineage().at(-1)?.line : undefined
      for (const machine of cluster.machines) machine.kill()
      jump(random.below(30) * HOUR + 600_000)
      await found()
      await cluster.until(restore({ folder, into: node.replicator, branch }))
      await begin()
    } else if (kind !== 'write') continue
    steps.push(kind)
    await write()
  }
  for (const machine of cluster.machines) machine.kill()
  return made
}
