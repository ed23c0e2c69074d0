import type { TraceEvent } from '../../node/trace.ts'
import type { PeerStats, ReplicatorStats } from '../../replicator/stats.ts'
import type { ReplicaDigest } from '../../store/survey.ts'
import { clientStatsOf } from '../serve/stats.ts'
import type { OwnTls } from './certificates.ts'
import { describeTls } from './certificates.ts'
import { diskOf } from './disk.ts'
import type { OwnExchange } from './exchanges.ts'
import { describeExchange, readExchanges } from './exchanges.ts'
import type { History } from './history.ts'
import { conformTo } from './conform.ts'
import { ownPrograms } from './own-program.ts'
import type { OwnScrub } from './scrub.ts'
import { COMPARING_LEVEL, describeScrub, noScrub } from './scrub.ts'

/** The part of a replicator that a monitor uses: all of it is public. */
export interface Watched {
  readonly db: object
  stats (): Lacking<Omit<ReplicatorStats, 'peers' | 'latency' | 'exchanges' | 'scrub'>, Newer> & {
    peers: Array<Lacking<PeerStats, 'secret'>>
    latency: Lacking<ReplicatorStats['latency'], 'observerWrite'>
    exchanges?: Array<Lacking<ReplicatorStats['exchanges'][number], 'sites'>>
    scrub?: Lacking<ReplicatorStats['scrub'], 'checkedAt' | 'repairs' | 'damage'>
  }
  trace (): TraceEvent[]
  digest (): Promise<ReplicaDigest>
  on (event: 'ready' | 'closed', listener: () => void): unknown
}

/** Fields that a program's own wrapper of a replicator may lack. */
type Newer =
  'consistency' | 'pause' | 'secrets' | 'hasMinConsensus' | 'failureTolerance' | 'autopilot' | 'slowMembers' |
  'transactions' | 'transactionRetries'
type Lacking<T, K extends keyof T> = Omit<T, K> & Partial<Pick<T, K>>

export function statsOf (replicator: Watched): ReplicatorStats {
  // `describeExchange()` has a default for `sites`.
  const stats = replicator.stats() as ReturnType<Watched['stats']> & Partial<Pick<ReplicatorStats, 'exchanges'>>
  const peers = stats.peers.map(peer => ({ secret: null, ...peer }))
  const counts = { transactions: 0, transactionRetries: 0 }
  const newer = { hasMinConsensus: false, failureTolerance: null, autopilot: null, slowMembers: [], ...counts }
  const scrub = { ...noScrub, ...stats.scrub } as ReplicatorStats['scrub']
  const latency = { observerWrite: { count: 0, sumMs: 0, atMost: [] }, ...stats.latency }
  return { consistency: 'strong', pause: null, exchanges: [], secrets: [], ...newer, ...stats, peers, scrub, latency }
}

/** An archive's progress, from `stats()` of `quorum-level/archive`. */
export interface ArchiveStats {
  folder: string
  /** The log position up to which the archive is complete. */
  position: number
  behindMs: number
  behindEntries: number
  /** Whether this node writes the archive. */
  running: boolean
  error: string | null
  /** A message, if another cluster writes to the same folder. */
  conflict?: string | null
}

export interface Archive {
  stats: () => ArchiveStats
}

/** The report of a node on itself. Monitors of all versions exchange it, so newer fields may be missing. */
export interface Self {
  id: string
  /** The cluster id; empty if the node has none, or does not report it. */
  cluster?: string
  /** Empty if not reported. */
  role?: string
  status: string
  /** Why the node is not ready, or has stopped; empty if it is ready. */
  why: string
  /** Why writes pause although the node is ready; otherwise empty. */
  pause: string
  version: string
  /** The last applied log position. */
  applied: number
  /** The catch-up phase: `'log'`, `'copy'` or `'verify'`; empty if not catching up. */
  sync: string
  /** The catch-up phase's progress, from 0 to 1. */
  syncDone: number
  /** The size of the incoming snapshot transfer; 0 if none, or unknown. */
  syncBytes?: number
  waitingWrites: number
  waitingBytes: number
  logBytes: number
  /** How long the oldest pending disk write has taken so far. */
  diskBusyMs: number
  /** The free bytes on the database's file system; 0 if unknown. */
  diskFree: number
  diskSize: number
  /** The write latency over the last minute; 0 without writes. */
  medianMs: number
  p99Ms: number
  /** The counters of `stats()`; 0 if not reported. */
  transactions?: number
  transactionRetries?: number
  /** `folder` is empty if the node has no archive. */
  archive: {
    folder: string, behindMs: number, behindEntries: number, running: boolean, error: string, conflict?: string
  }
  exchanges: OwnExchange[]
  scrub?: OwnScrub
  /** How many clients are connected. Missing unless the node serves clients. */
  clients?: number
  /** Missing without the option `tls`. */
  tls?: OwnTls
  /** Whether the program runs on this machine. Missing unless the node is one of `quorum-level run`. */
  isProgramRunning?: boolean
  /** Present if the latest callers of this machine's `--forward` could not connect to the running program. */
  isProgramUnreachable?: true
}

const emptyReport: Self = {
  id: '',
  cluster: '',
  role: '',
  status: '',
  why: '',
  pause: '',
  version: '',
  applied: 0,
  sync: '',
  syncDone: 0,
  syncBytes: 0,
  waitingWrites: 0,
  waitingBytes: 0,
  logBytes: 0,
  diskBusyMs: 0,
  diskFree: 0,
  diskSize: 0,
  medianMs: 0,
  p99Ms: 0,
  transactions: 0,
  transactionRetries: 0,
  archive: { folder: '', behindMs: 0, behindEntries: 0, running: false, error: '', conflict: '' },
  exchanges: [],
  scrub: describeScrub(noScrub)
}

export async function describeSelf (replicator: Watched, history: History, archive: Archive | null): Promise<Self> {
  const disk = await diskOf(replicator.db)
  const stats = statsOf(replicator)
  const { lastMinute } = history
  const { sync, failure } = stats
  const archived = archive?.stats()
  const clients = clientStatsOf(replicator)?.clients
  const program = ownPrograms.get(replicator.db)
  return {
    id: stats.id,
    cluster: stats.cluster,
    role: stats.role,
    status: stats.status,
    why: failure === null ? stats.waitingFor : `${failure.message} (${failure.code})`,
    pause: stats.pause?.waitingFor ?? '',
    version: stats.version,
    applied: stats.applied,
    sync: sync?.phase ?? '',
    syncDone: sync === null || sync.total === 0 ? 0 : sync.done / sync.total,
    syncBytes: sync?.phase === 'copy' ? sync.total : 0,
    waitingWrites: stats.pendingWrites + stats.queuedWrites,
    waitingBytes: stats.waitingBytes,
    logBytes: stats.logBytes,
    diskBusyMs: stats.disk.busyMs,
    ...disk,
    medianMs: lastMinute?.medianMs ?? 0,
    p99Ms: lastMinute?.p99Ms ?? 0,
    transactions: stats.transactions,
    transactionRetries: stats.transactionRetries,
    archive: archived === undefined
      ? emptyReport.archive
      : conformTo(emptyReport.archive, { ...archived, error: archived.error ?? '', conflict: archived.conflict ?? '' }),
    exchanges: stats.exchanges.map(exchange => describeExchange(exchange, Date.now())),
    scrub: describeScrub(stats.scrub, stats.level < COMPARING_LEVEL && stats.members.length > 1),
    ...clients === undefined ? {} : { clients },
    ...describeTls(stats.tls),
    ...program && { isProgramRunning: program.isRunning },
    ...program?.forwarding?.isUnreachable === true && { isProgramUnreachable: true }
  }
}

/** Parses another monitor's answer. Null if it is not a node report. */
export function readSelf (json: unknown): Self | null {
  const self = conformTo(emptyReport, json)
  // Check `status`, because a node that could not open its database has no id.
  if (self.status === '') return null
  const { exchanges, clients, tls, isProgramRunning, isProgramUnreachable } = json as Partial<Self>
  const optional = {
    ...typeof clients === 'number' ? { clients } : {},
    ...describeTls(tls),
    ...typeof isProgramRunning === 'boolean' && { isProgramRunning },
    ...isProgramUnreachable === true && { isProgramUnreachable }
  }
  return { ...self, exchanges: readExchanges(exchanges), ...optional }
}
