import { statfs } from 'node:fs/promises'
import type { ReplicaDigest, ReplicatorStats, TraceEvent } from '../../index.ts'
import type { OwnExchange } from './exchanges.ts'
import { describeExchange, readExchanges } from './exchanges.ts'
import type { History } from './history.ts'
import { like } from './like.ts'

/** How long a disk may take to tell its size: less than other monitors wait for an answer. */
const DISK_MS = 500

/** The part of a replicator that a monitor uses: all of it is public. */
export interface Watched {
  readonly db: object
  stats (): Omit<ReplicatorStats, Newer> & Partial<Pick<ReplicatorStats, Newer>>
  trace (): TraceEvent[]
  digest (): Promise<ReplicaDigest>
  on (event: 'ready' | 'closed', listener: () => void): unknown
}

/** Fields that a program's own wrapper of a replicator may lack. */
type Newer = 'consistency' | 'pause' | 'exchanges' | 'secrets'

export function statsOf (replicator: Watched): ReplicatorStats {
  return { consistency: 'strong', pause: null, exchanges: [], secrets: [], ...replicator.stats() }
}

/** How far an archive is, as `stats()` of `quorum-level/archive` tells it. */
export interface ArchiveStats {
  folder: string
  /** Of the log: everything up to there is in the archive. */
  position: number
  behindMs: number
  behindEntries: number
  /** It is written from this node. */
  running: boolean
  error: string | null
}

export interface Archive {
  stats: () => ArchiveStats
}

/** The report of a node on itself. Monitors of all versions exchange it, so newer fields may be missing. */
export interface Self {
  id: string
  status: string
  /** Why it is not ready, or has stopped; empty if it is ready. */
  why: string
  /** Why writes pause although it is ready; empty if they do not. */
  pause: string
  version: string
  /** Of the log. */
  applied: number
  /** What it is getting: `'log'`, `'copy'`, `'verify'`; empty if nothing. */
  sync: string
  /** How much of that it has, from 0 to 1. */
  syncDone: number
  waitingWrites: number
  waitingBytes: number
  logBytes: number
  /** How long the oldest step that is being stored has taken so far. */
  diskBusyMs: number
  /** Bytes, where its database is. 0 if that is not known. */
  diskFree: number
  diskSize: number
  /** Of the last minute; 0 if nothing was written. */
  medianMs: number
  p99Ms: number
  /** Without a folder: there is none. */
  archive: { folder: string, behindMs: number, behindEntries: number, running: boolean, error: string }
  exchanges: OwnExchange[]
}

const nobody: Self = {
  id: '',
  status: '',
  why: '',
  pause: '',
  version: '',
  applied: 0,
  sync: '',
  syncDone: 0,
  waitingWrites: 0,
  waitingBytes: 0,
  logBytes: 0,
  diskBusyMs: 0,
  diskFree: 0,
  diskSize: 0,
  medianMs: 0,
  p99Ms: 0,
  archive: { folder: '', behindMs: 0, behindEntries: 0, running: false, error: '' },
  exchanges: []
}

export async function describeSelf (replicator: Watched, history: History, archive: Archive | null): Promise<Self> {
  const disk = await diskOf(replicator.db)
  const stats = statsOf(replicator)
  const { lastMinute } = history
  const { sync, failure } = stats
  const archived = archive?.stats()
  return {
    id: stats.id,
    status: stats.status,
    why: failure === null ? stats.waitingFor : `${failure.message} (${failure.code})`,
    pause: stats.pause?.waitingFor ?? '',
    version: stats.version,
    applied: stats.applied,
    sync: sync?.phase ?? '',
    syncDone: sync === null || sync.total === 0 ? 0 : sync.done / sync.total,
    waitingWrites: stats.pendingWrites + stats.queuedWrites,
    waitingBytes: stats.waitingBytes,
    logBytes: stats.logBytes,
    diskBusyMs: stats.disk.busyMs,
    ...disk,
    medianMs: lastMinute?.medianMs ?? 0,
    p99Ms: lastMinute?.p99Ms ?? 0,
    archive:
      archived === undefined ? nobody.archive : like(nobody.archive, { ...archived, error: archived.error ?? '' }),
    exchanges: stats.exchanges.map(exchange => describeExchange(exchange, Date.now()))
  }
}

/** Reads the answer of another monitor. Null if it is none. */
export function readSelf (json: unknown): Self | null {
  const self = like(nobody, json)
  // One that could not open its database has no id.
  return self.status === '' ? null : { ...self, exchanges: readExchanges((json as Partial<Self>).exchanges) }
}

type Disk = Pick<Self, 'diskFree' | 'diskSize'>

const unknownDisk: Disk = { diskFree: 0, diskSize: 0 }
/** Of each database whose disk is being asked. */
const asked = new WeakMap<object, Promise<Disk>>()

/** A disk that stalls does not tell its size, and just then people want to see the rest. */
async function diskOf (db: object): Promise<Disk> {
  // Each question may keep a thread that the database needs: one at a time is enough.
  const answer = asked.get(db) ?? askDisk(db).finally(() => { asked.delete(db) })
  asked.set(db, answer)
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<Disk>(resolve => { timer = setTimeout(resolve, DISK_MS, unknownDisk) })
  return await Promise.race([answer, late]).finally(() => { clearTimeout(timer) })
}

/** A store without a directory has none that could be full. */
async function askDisk (db: { location?: unknown, db?: { location?: unknown } }): Promise<Disk> {
  const path = db.location ?? db.db?.location
  const disk = typeof path === 'string' ? await statfs(path).catch(() => null) : null
  return disk === null
    ? unknownDisk
    : { diskFree: disk.bavail * disk.bsize, diskSize: disk.blocks * disk.bsize }
}
