import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import type { cuts, Link } from '../../support/link-sets.ts'
import { keepWriting } from '../checkers/pauses.ts'
import { readyCluster } from './client-sockets.ts'

export interface Breakage {
  readonly seed: number
  readonly nodes: number
  readonly minConsensus: number
  readonly links: readonly Link[]
  readonly cut: typeof cuts[number]
  /** Each writer is a client, which knows all members and begins with its own. Default: the members write. */
  readonly hasClients?: boolean
}

export interface Outcome {
  /** The longest wait of each writer. */
  readonly pauses: number[]
  /** The views that were made later than `SETTLED_MS` after the cut. */
  readonly lateViews: number
  readonly isHealed: boolean
}

const SETTLED_MS = 3000
/** Long enough for silent sessions to time out, and for a demoted member's hold to end. */
const BROKEN_MS = 7500

/** Breaks the links while all members write, with the default timeouts, and mends them in the end. */
export async function breakLinks ({ seed, nodes, minConsensus, links, cut, hasClients }: Breakage): Promise<Outcome> {
  const { cluster, sockets } = await readyCluster({ seed, names: [...'abcde'].slice(0, nodes), replicator: { minConsensus, failAfter: Infinity } })
  const random = new Random(seed ^ 0x11c)
  await cluster.run(() => false, 700)
  const ranked = cluster.machines.map(machine => ({ machine, rank: machine.replicator.stats().isCoordinator ? -1 : random.next() }))
  const machines = ranked.sort((a, b) => a.rank - b.rank).map(({ machine }) => machine)
  const at = (member: number): SimMachine => machines[member] as SimMachine
  const epoch = (): number => Math.max(...machines.map(({ replicator }) => replicator.stats().epoch))

  const callers = []
  for (const { name, db } of machines) {
    const peers = [name, ...cluster.names.filter(other => other !== name)].map(host => `${host}:1`)
    const caller = { name, db: hasClients === true ? sockets.connect(`client of ${name}`, { peers }).db : db }
    await cluster.until(caller.db.put(name, ''))
    callers.push(caller)
  }
  const stops = callers.map(caller => keepWriting(cluster, [caller], 200))
  await cluster.run(() => false, 150 + 150 * random.next())
  for (const [a, b] of links) {
    if (cut !== 'in') cluster.cut(at(a), at(b))
    if (cut !== 'out') cluster.cut(at(b), at(a))
    if (cut === 'reset') cluster.reset(at(a), at(b))
  }
  await cluster.run(() => false, SETTLED_MS)
  const settled = epoch()
  await cluster.run(() => false, BROKEN_MS - SETTLED_MS)
  const [pauses, lateViews] = [stops.map(stop => Math.round(stop())), epoch() - settled]
  cluster.heal()
  return { pauses, lateViews, isHealed: await cluster.run(() => cluster.ready) }
}
