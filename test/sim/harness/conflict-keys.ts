/**
 * A seeded scene in which transactions give up over conflicts. The oracle is the scene's own record of the keys that
 * each call reads, and of those that others write.
 */
import type { ReplicatorError, Transaction } from '../../../index.ts'
import { connect } from '../../../lib/add-ons/client/index.ts'
import { table } from '../../../lib/add-ons/table/index.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { ClientSockets, tenants } from './client-sockets.ts'
import type { Versions } from './contention.ts'
import type { Transacting } from './distant-client.ts'
import { times } from './distant-client.ts'

export const places = ['node', 'observer', 'client', 'tenant'] as const
export type Place = typeof places[number]

const TIMEOUT_MS = 300
const WRITE_EVERY_MS = 10
const WORK_MS = 15
/** These have the same 32-bit FNV-1a hash, so a write of one refuses a transaction that has read the other. */
export const [READ_TWIN, WRITTEN_TWIN] = ['costarring', 'liquid']

type Named = Pick<ReplicatorError, 'key' | 'table' | 'rowKey' | 'index'>

interface Plan {
  readonly kind: string
  /** Reads the hot data of this plan, if any. */
  readonly read: (tx: Transaction) => Promise<unknown>
  /** How an error must name those data. Without this, no write changes them. */
  readonly named?: Named
}

const rowsOn = (owner: Transacting) => table(owner, 'issues', { key: ['project', 'number'], indexes: { byState: ['state'] } })

function plansOf (rows: ReturnType<typeof rowsOn>): Plan[] {
  const point = (key: string): Plan => ({ kind: 'key', read: tx => tx.get(key), named: { key } })
  const bytes = Uint8Array.of(0xc3, 0x28)
  return [
    point('hot/1'),
    point('hot/ü'),
    { kind: 'cold', read: tx => tx.get('hot/none') },
    { kind: 'twin', read: tx => tx.get(READ_TWIN) },
    { kind: 'bytes', read: tx => tx.get(bytes, { keyEncoding: 'view' }), named: { key: bytes } },
    { kind: 'range', read: tx => tx.keys({ gte: 'range/', lt: 'range0' }).all(), named: { key: 'range/5' } },
    {
      kind: 'row',
      read: tx => rows.get(['web', 7], { tx }),
      named: { key: '!issues!web/#a7', table: 'issues', rowKey: ['web', 7] }
    },
    {
      kind: 'index',
      read: tx => rows.count('byState', { eq: ['open'], tx }),
      named: { key: '!issues.table!1/sopen\0web/#a7', table: 'issues', index: 'byState' }
    }
  ]
}

async function start (seed: number, place: Place, versions: Versions) {
  const names = place === 'observer' ? ['a', 'b', 'c', 'o'] : ['a', 'b', 'c']
  const cluster = new SimCluster({
    seed,
    names,
    network: { delayMinMs: 0.1, delayMaxMs: 0.5 },
    replicator: { minConsensus: 1 },
    replicators: place === 'observer' ? { o: { role: 'observer' } } : {}
  })
  const sockets = new ClientSockets(cluster, versions.nodes)
  for (const machine of cluster.machines) machine.program = versions.nodes?.DatabaseReplicator ?? null
  await cluster.start().run(() => cluster.ready)
  const access = place === 'tenant' ? { secret: tenants[0]!.secret } : {}
  const clientOf = (name: string, host: string, connectWith = connect) =>
    sockets.connect(name, { peers: [`${host}:1`], ...access }, connectWith).db
  const host = place === 'observer' ? 'o' : names[seed % 3] as string
  const isClient = place === 'client' || place === 'tenant'
  const caller: Transacting = isClient ? clientOf('caller', host, versions.connect) : cluster.machine(host).replicator
  return { cluster, caller, writer: clientOf('writer', 'b') }
}

export interface Findings {
  readonly problems: string[]
  /** The number of conflicts by the kind of their plan, and whether they name a key. */
  readonly counts: Record<string, number>
}

/** `namesKeys`: whether these versions can know the keys. */
export async function conflictKeys (seed: number, place: Place, versions: Versions = {}, namesKeys = true): Promise<Findings> {
  const random = new Random(seed)
  const { cluster, caller, writer } = await start(seed, place, versions)
  const sleep = (ms: number) => new Promise<void>(resolve => { cluster.world.schedule(ms, 'wakes', resolve) })
  const rows = rowsOn(caller)
  await cluster.until(rows.ready())

  const scene = { isOver: false }
  // These are plain writes, even for the table, because no reservation of a transaction holds them back.
  const hot = [...plansOf(rows).flatMap(({ named }) => named === undefined ? [] : [named.key]), WRITTEN_TWIN]
  const batch = hot.map(key => ({ type: 'put' as const, key: Buffer.from(key as string), value: '{}' }))
  const writing = (async () => {
    while (!scene.isOver) await Promise.all([writer.batch(batch, { keyEncoding: 'buffer' }), sleep(WRITE_EVERY_MS)])
  })()

  const findings: Findings = { problems: [], counts: {} }
  // Calls that all write one key queue behind each other, and so commit in groups or chains.
  const sharesKey = seed % 2 === 1
  await cluster.until(Promise.all(times(random.pick([3, 8, 16]), async i => {
    const plan = random.pick(plansOf(rows))
    await sleep(10 + random.below(30))
    const error = await caller.transaction(async tx => {
      await Promise.all([plan.read(tx), tx.get(`own/${i}`), sharesKey && tx.get('shared')])
      await sleep(WORK_MS)
      void tx.put(sharesKey ? 'shared' : `own/${i}`, '')
    }, { timeoutMs: TIMEOUT_MS }).then(() => null, (error: ReplicatorError) => error)
    if (error?.code !== 'LEVEL_CONFLICT') return
    const { key, table, rowKey, index } = error
    const actual = JSON.stringify({ key, table, rowKey, index })
    const allowed = namesKeys ? [plan.named, sharesKey && { key: 'shared' }].filter(Boolean) : []
    // A call may only have waited for others, unless its own reads keep changing.
    if (!namesKeys || plan.named === undefined || sharesKey) allowed.push({} as Named)
    const name = `${plan.kind} ${key === undefined ? 'without' : 'with'} key`
    findings.counts[name] = (findings.counts[name] ?? 0) + 1
    if (!allowed.some(named => JSON.stringify(named) === actual)) findings.problems.push(`seed ${seed}: ${plan.kind} gives ${actual}`)
    if (/hot\/|range\/|shared|issues/.test(error.message)) findings.problems.push(`seed ${seed}: ${error.message}`)
  })))
  scene.isOver = true
  await cluster.until(writing)
  return findings
}
