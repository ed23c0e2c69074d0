/** One node of a cluster: what an application would do, and the load that it would have. */
import { setTimeout as delay } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import type * as Library from '../../../index.ts'
import type { ReplicaDigest, ReplicatorOptions, ReplicatorStats, SyncProgress } from '../../../index.ts'
import { freshKey, numberedKey, valueOf } from './entries.ts'
import { activeMethods } from './active.ts'
import type { ActiveMethods } from './active.ts'
import { archiveMethods } from './archives.ts'
import type { ArchiveMethods } from './archives.ts'
import { adapterMethods } from './adapters.ts'
import type { AdapterMethods } from './adapters.ts'
import { costMethods } from './costs.ts'
import type { CostMethods } from './costs.ts'
import { feedMethods } from './feeds.ts'
import type { FeedMethods } from './feeds.ts'
import { footprintMethods } from './footprint.ts'
import type { FootprintMethods } from './footprint.ts'
import { GroupCommit } from './group-commit.ts'
import { levelWriter, openLevel, openRocksLevel, putOf } from './level.ts'
import type { Level } from './level.ts'
import { levelTickets } from './level-tickets.ts'
import { fill, Load } from './load.ts'
import type { Fill, LoadMethods, LoadSpec } from './load.ts'
import { readerMethods } from './readers.ts'
import type { ReaderMethods } from './readers.ts'
import { timeReads } from './reads.ts'
import type { ReadSpec } from './reads.ts'
import { servingMethods } from './remote.ts'
import type { ServingMethods } from './remote.ts'
import { scalingMethods } from './scaling.ts'
import type { ScalingMethods } from './scaling.ts'
import { exportMethods } from './exports.ts'
import type { ExportMethods } from './exports.ts'
import { Scans } from './scans.ts'
import { scrubMethods } from './scrubs.ts'
import type { ScrubMethods } from './scrubs.ts'
import { slowdownMethods } from './slowdowns.ts'
import type { SlowdownMethods } from './slowdowns.ts'
import { ticketMethods } from './tickets.ts'
import type { TicketMethods } from './tickets.ts'
import { troubleMethods } from './troubles.ts'
import type { TroubleMethods } from './troubles.ts'
import { serve } from './serve.ts'
import { counterKey, transactionWriters } from './transactions.ts'

export interface NodeConfig {
  location: string
  host: string
  port: number
  replicator: ReplicatorOptions
  /** Memory is watched from the start. */
  watchMemory?: boolean
  /** The URL of another build's index.js. Default: this tree. */
  library?: string | undefined
  /** The folder in which RocksDB is installed, which is then the store. Default: classic-level. */
  rocksdb?: string | undefined
  /** Whether `compatLevel()` gets the option `location`. */
  hasLocation?: boolean | undefined
}

export interface CatchUp {
  /** In the order in which they came. */
  phases: Array<SyncProgress['phase']>
  /** From the start of the replicator until each of them began. */
  phaseMs: Record<string, number>
  /** From the start of the replicator until it was ready. */
  totalMs: number
  /** Of that, from the first thing that it got from another. */
  syncMs: number
}

export interface NodeMethods extends LoadMethods, FootprintMethods, FeedMethods, ReaderMethods, ActiveMethods, AdapterMethods, ArchiveMethods, CostMethods, ExportMethods, ScalingMethods, ScrubMethods, ServingMethods, SlowdownMethods, TicketMethods, TroubleMethods {
  ready (): Promise<void>
  stats (): Pick<ReplicatorStats, 'isCoordinator' | 'epoch' | 'live' | 'slowMembers' | 'end' | 'committed' | 'pendingWrites'>
  digest (): Promise<ReplicaDigest>
  /** Counts up the counter, which then is there. */
  countOnce (): Promise<void>
  /** They expire one after the other, in a second so many. Resolves when the first is due. */
  putSessions (count: number, perSecond: number): Promise<void>
  /** Resolves when all are gone, with how late the latest was, in milliseconds. */
  expired (): Promise<number>
  /** From 64 writers. */
  putExpiring (count: number, ttlMs: number): Promise<void>
  /** One put after the other. */
  put (count: number, valueBytes: number): Promise<void>
  /** Calls so many puts at once, and does not wait. */
  begin (count: number, valueBytes: number): void
  /** Resolves when all of these are acknowledged. */
  settle (): Promise<void>
  /** Resolves when the node is ready: how it got there. */
  caughtUp (): Promise<CatchUp>
  startScans (): void
  stopScans (): Promise<void>
  /** Fills an unwrapped store in this process, beside the wrapped one, with the same. */
  openBare (location: string, spec: Fill): Promise<void>
  /** Both stores get tables that depend on nothing but what is in them. */
  compact (): Promise<void>
  timeReads (which: 'bare' | 'wrapped', spec: ReadSpec): Promise<number>
  startBareLoad (spec: LoadSpec): void
  stopBareLoad (): Promise<number>
}

const config = JSON.parse(process.argv[2] as string) as NodeConfig
const { Replicator } = config.library === undefined ? await import('../../../index.ts') : await import(config.library) as typeof Library
const footprint = footprintMethods()
// A database that is open before it is wrapped has no read cache, and takes no image.
const db: Level = config.rocksdb !== undefined
  ? await openRocksLevel(config.location, config.rocksdb, config.hasLocation)
  : new ClassicLevel(config.location)
if (config.watchMemory === true) footprint.watchMemory()

const begun = performance.now()
const replicator = Replicator(db, config.replicator)
const load = new Load(levelWriter(db), transactionWriters(replicator))
const scans = new Scans(db)
const phases: CatchUp['phases'] = []
const phaseMs: CatchUp['phaseMs'] = {}
let syncBegun = Infinity
replicator.on('sync', ({ phase }) => {
  syncBegun = Math.min(syncBegun, performance.now())
  if (!phases.includes(phase)) phases.push(phase)
  phaseMs[phase] ??= performance.now() - begun
})

let pending: Array<Promise<void>> = []
/** When a session expires, by its number. */
let dueOf = (_number: number): number => 0
const sessionKey = (number: number): string => `session${String(number).padStart(8, '0')}`
let bare: { db: Level, load: Load } | null = null

function bareStore (): { db: Level, load: Load } {
  if (bare === null) throw new Error('there is no bare store')
  return bare
}

const methods: NodeMethods = {
  ...load.methods,
  ...footprint,
  ...slowdownMethods,
  ...feedMethods(db, replicator),
  ...readerMethods(db),
  ...activeMethods(replicator),
  ...archiveMethods(replicator),
  ...scalingMethods(db, replicator),
  ...scrubMethods(replicator),
  ...exportMethods(replicator),
  ...servingMethods(replicator, config.library),
  ...adapterMethods(replicator, config.library),
  ...costMethods(db, replicator),
  ...ticketMethods(levelTickets(replicator, config.library)),
  ...troubleMethods(replicator),
  ready: () => replicator.ready(),
  stats () {
    const { isCoordinator, epoch, live, slowMembers, end, committed, pendingWrites } = replicator.stats()
    return { isCoordinator, epoch, live, slowMembers, end, committed, pendingWrites }
  },
  digest: () => replicator.digest(),
  countOnce: async () => { await db.put(counterKey, '1') },
  async putSessions (count, perSecond) {
    const perWrite = 1000
    // Time enough to write them all before.
    const first = performance.now() + count / 20
    dueOf = i => first + i * 1000 / perSecond
    for (let i = 0; i < count; i += perWrite) {
      const now = performance.now()
      await db.batch(Array.from({ length: Math.min(perWrite, count - i) }, (_, j) => (
        { type: 'put', key: sessionKey(i + j), value: 'somebody', ttlMs: Math.max(1, Math.round(dueOf(i + j) - now)) }
      )))
    }
    await delay(Math.max(0, first - performance.now()))
  },
  async expired () {
    let lateMs = 0
    // From there on: LevelDB takes long to go through many that are deleted.
    for (let key: string | undefined = sessionKey(0); ;) {
      const now = performance.now();
      [key] = await db.keys({ gte: key, lte: sessionKey(1e8 - 1), limit: 1 }).all()
      if (key === undefined) return lateMs
      lateMs = Math.max(lateMs, now - dueOf(Number(key.slice(-8))))
      await delay(20)
    }
  },
  async putExpiring (count, ttlMs) {
    await Promise.all(Array.from({ length: 64 }, async () => {
      while (count-- > 0) await replicator.db.put(freshKey(), valueOf(100), { ttlMs })
    }))
  },
  async put (count, valueBytes) {
    for (let i = 0; i < count; i++) await db.put(freshKey(), valueOf(valueBytes))
  },
  begin (count, valueBytes) {
    pending = Array.from({ length: count }, () => db.put(freshKey(), valueOf(valueBytes)))
  },
  async settle () {
    await Promise.all(pending)
    pending = []
  },
  async caughtUp () {
    await replicator.ready()
    const now = performance.now()
    return { phases, phaseMs, totalMs: now - begun, syncMs: now - syncBegun }
  },
  startScans () { scans.start() },
  stopScans: () => scans.stop(),
  async openBare (location, spec) {
    const store = await openLevel(location)
    await fill(levelWriter(store), spec)
    const commits = new GroupCommit((group) => store.batch(group.map(putOf), { sync: true }))
    bare = { db: store, load: new Load(commits) }
  },
  async compact () {
    await Promise.all([db, bareStore().db].map((store) => store.compactRange(numberedKey(0), numberedKey(1e12))))
  },
  timeReads: (which, spec) => timeReads(which === 'bare' ? bareStore().db : db, spec),
  startBareLoad (spec) { bareStore().load.start(spec) },
  stopBareLoad: () => bareStore().load.stop()
}

await replicator.listen({ host: config.host, port: config.port })
serve({ ...methods })
