import type { ErrorCode, ReplicatorError } from '../base/errors.ts'
import type { AutopilotAction, SyncProgress } from './events.ts'
import type { Address, SecretUse } from '../net/network.ts'
import { bestOf } from '../net/peer-address.ts'
import type { ExchangeStats } from './exchange-stats.ts'
import { failureToleranceOf } from '../node/failure-tolerance.ts'
import type { Node } from '../node/node.ts'
import type { WritePause } from '../node/readiness.ts'
import type { SlowMember } from '../node/slow-members.ts'
import { slowMembersOf } from '../node/slow-members.ts'
import type { Settings } from '../config/options.ts'
import type { TlsStats } from '../config/tls-options.ts'
import type { ScrubStats } from '../node/scrub/report.ts'
import type { DiskPace } from '../node/tracer.ts'
import type { Latency } from '../base/latency.ts'
import { nameOf as memberName } from '../core/model/view.ts'
import { version } from '../base/version.ts'
import { ownVersions } from '../wire/handshake.ts'

export type ReplicatorStatus = 'opening' | 'notready' | 'ready' | 'failed' | 'closed'

export interface PeerStats {
  /** The peer's id, as 32 hex digits. */
  id: string
  /** A member keeps the name with which it joined. */
  name: string
  address: Address | null
  connected: boolean
  /** Whether the peer follows the log without being a member. */
  observer: boolean
  /** Whether the peer is a live member in the newest view known here. */
  live: boolean
  /** Why the member is not live, as text; empty for live members and non-members. */
  why: string
  /**
   * The peer holds everything up to this position of the log, as far as this node knows. The coordinator knows the
   * most. An observer reports its position twice a second.
   */
  applied: number
  /** Whether this node dialled the peer. */
  outbound: boolean
  /** The index of this node's secret that authenticates the connection; null without a connection or a secret. */
  secret: number | null
  /** When the peer connected, in milliseconds since 1970; null if disconnected. */
  since: number | null
  /** How long the peer has been silent, in milliseconds; null if it is not connected. */
  heardMs: number | null
  /** The bytes received and sent over this connection. */
  bytesIn: number
  bytesOut: number
}

export interface AutopilotStats {
  /** `members` and `deadAfterMs` are this node's `autopilot` options. */
  members: number
  deadAfterMs: number
  /** How many `autopilot` events of each kind this replicator has emitted. */
  actions: Record<AutopilotAction, number>
}

export interface CacheStats {
  /** The estimated heap that this database's cached values and ranges take. */
  bytes: number
  /** The limit of `bytes`; 0 while the store is closed. Without `cacheBytes`, all caches of a thread share it. */
  bytesMax: number
  /** The keys and ranges that were found in the cache, since the replicator was created. */
  hits: number
  /** The keys and ranges that were looked up in the cache, and then read from the store. */
  misses: number
}

/** What a node knows of itself and its cluster. */
export interface ReplicatorStats {
  /** This node's id, as 32 hex digits; empty until the store has been read. */
  id: string
  /** The name with which a member joined; for other nodes, the option `name`. */
  name: string
  role: 'member' | 'witness' | 'observer'
  /** With `'eventual'`, this node commits without its peers, and its connections are listed in `exchanges`. */
  consistency: 'strong' | 'eventual'
  /** The version of this package. */
  version: string
  /** The newest protocol version that this node speaks. */
  protocol: number
  status: ReplicatorStatus
  /** When `status` last changed, in milliseconds since 1970. */
  statusSince: number
  /** Describes the current pause of writes on a `'ready'` node, as during a failover; else null. */
  pause: WritePause | null
  /**
   * The number of this node's starts, including this one; 0 until the store has been read. Each start resets the node's
   * counters, but not autopilot's.
   */
  start: number
  /** The cluster's id, as 32 hex digits; empty until a cluster has formed. */
  cluster: string
  /** The level of the protocol at which the cluster works; 0 if there is none. */
  level: number
  /**
   * The members that keep `level` from rising, because they have a lower option `level`, run an older release or are
   * away. Each is given by its name, or else its id.
   */
  heldBackBy: string[]
  /** The version of the application's data that all members read; 0 if there is no cluster. */
  schema: number
  /** How far the log's timestamps are ahead of the live members' clocks, in milliseconds. */
  timeAheadMs: number
  /** The epoch of the view that is installed here; 0 if none. */
  epoch: number
  /** The coordinator of the installed view; null if none. */
  coordinator: { id: string, name: string } | null
  isCoordinator: boolean
  /** The ids of all members; empty until a cluster has formed. */
  members: string[]
  /** The ids of the members that only vote. */
  witnesses: string[]
  /** The ids of the members that hold every write, by the newest view known here, which need not be installed. */
  live: string[]
  /** The members that are slow now, or were demoted since this node started; also this node itself. */
  slowMembers: SlowMember[]
  /** How many live peers must hold each write made on this node. */
  minConsensus: number
  /** False if `minConsensus` has its default: all other members with data. */
  hasMinConsensus: boolean
  /**
   * How many more members may fail, whichever they are, before writes on this node stop: the rest must be a majority,
   * and enough for `minConsensus`. 0 while the node is not ready. Null unless it is a member with data.
   */
  failureTolerance: number | null
  /** Whether this node answers consistent reads. */
  readable: boolean
  /**
   * The lease for answering consistent reads locally: `'valid'` or `'expired'`; `'free'` if none is needed, since no
   * member is ever excluded; `'none'` outside a view.
   */
  lease: 'free' | 'valid' | 'expired' | 'none'
  /** The progress of catching up; null if none is under way. */
  sync: SyncProgress | null
  /** The first position that is still in the log. */
  logStart: number
  /**
   * `end` is the last log position appended here, `durable` the last on this node's disk, `committed` the last known to
   * be committed, and `applied` the last visible to local reads.
   */
  end: number
  durable: number
  committed: number
  applied: number
  /** About how many bytes the log takes. */
  logBytes: number
  /** Whether the log is in files or in the database; null until known. */
  logPlace: 'files' | 'store' | null
  /**
   * The age of the oldest store operation in flight (0 if none), and the duration of the slowest since the start, in
   * milliseconds.
   */
  disk: DiskPace
  /**
   * The latencies of this node's committed writes, durable log appends, and applies. `observerWrite` covers the
   * observers' writes that this node has coordinated, from arrival to commit.
   */
  latency: { write: Latency, append: Latency, apply: Latency, observerWrite: Latency }
  /** The read cache; null if there is none. */
  cache: CacheStats | null
  /** The number of this node's writes that are submitted, and have no outcome yet. */
  pendingWrites: number
  /** The number of this node's writes that are not submitted yet. */
  queuedWrites: number
  /** The bytes of pending and queued writes. */
  waitingBytes: number
  /** The number of reads that are waiting on this node. */
  waitingReads: number
  /** The number of this node's writes that have committed. */
  committedWrites: number
  /** The rejected writes, by error code. */
  rejectedWrites: Partial<Record<ErrorCode, number>>
  /** The rejected writes with the outcome `'unknown'`. */
  unknownWrites: number
  /** The transactions that have run on this node, including its clients'. Calls that share one count once. */
  transactions: number
  /** The attempts of those transactions after the first. */
  transactionRetries: number
  peers: PeerStats[]
  /** The usage of each entry of the option `secret`, in order. */
  secrets: SecretUse[]
  /** Absent without the option `tls`. */
  tls?: TlsStats
  /** The exchanges of `quorum-level/exchange` that run on this node. */
  exchanges: ExchangeStats[]
  /** Null without the option `autopilot`. */
  autopilot: AutopilotStats | null
  scrub: ScrubStats
  /** What this node waits for before it can be ready; empty if nothing. */
  waitingFor: string
  /** Why this node has stopped taking part; null if it has not. */
  failure: ReplicatorError | null
  lastError: Error | null
}

/** The stats of a disconnected member. */
const absent = {
  address: null,
  connected: false,
  observer: false,
  outbound: false,
  secret: null,
  since: null,
  heardMs: null,
  bytesIn: 0,
  bytesOut: 0
}

/** The fields that the replicator supplies, rather than the node. */
type Given = 'status' | 'statusSince' | 'lastError' | 'exchanges' | 'secrets' | 'autopilot' | 'waitingFor' | 'cache'

export function statsOf (
  node: Node,
  { status, statusSince, lastError, exchanges, secrets, autopilot, waitingFor, cache }: Pick<ReplicatorStats, Given>,
  settings: Settings
): ReplicatorStats {
  const { core, info } = node
  const view = core?.installedView ?? null
  const knownView = core?.knownView ?? view
  const live = knownView === null ? [] : knownView.live.map(({ id }) => id)
  const { committed, unknown, rejected } = node.requests.callers.settled
  const standingOf = (id: string): Pick<PeerStats, 'live' | 'why' | 'applied'> => {
    const isLive = live.includes(id)
    return {
      live: isLive,
      why: core === null || isLive || knownView?.members.includes(id) !== true ? '' : core.agreement.whyNotLive(id),
      applied: core?.heldBy(id) ?? 0
    }
  }
  // A member's name in the view overrides the one in its handshake.
  const nameOf = (id: string, said = ''): string => {
    const where = [knownView, view].find(view => view?.members.includes(id) === true) ?? null
    return where === null ? said : memberName(where, id)
  }
  const connected = node.traffic.map(({ session, since, heardMs, bytesIn, bytesOut }): PeerStats => ({
    id: session.peer.id,
    name: nameOf(session.peer.id, session.peer.name),
    address: bestOf([session.peer.address, session.address]),
    connected: true,
    observer: session.peer.observer,
    outbound: session.outbound,
    secret: session.secret ?? null,
    since,
    heardMs,
    bytesIn,
    bytesOut,
    ...standingOf(session.peer.id)
  }))
  const missing = (knownView?.members ?? [])
    .filter(id => id !== info.id && !connected.some(peer => peer.id === id))
    .map((id): PeerStats => ({
      ...absent,
      id,
      name: nameOf(id),
      ...standingOf(id)
    }))

  return {
    id: info.id,
    name: info.name,
    role: settings.role,
    consistency: settings.consistency ?? 'strong',
    version,
    protocol: ownVersions.max,
    status,
    statusSince,
    pause: status === 'ready' ? node.pause : null,
    start: info.start,
    cluster: knownView?.cluster ?? '',
    level: knownView?.level ?? 0,
    heldBackBy: core?.agreement.holdingBack.map(id => nameOf(id) || id) ?? [],
    schema: knownView?.schema ?? 0,
    timeAheadMs: core?.clock.aheadMs ?? 0,
    epoch: view?.epoch ?? 0,
    coordinator: view === null ? null : { id: view.coordinator, name: nameOf(view.coordinator) },
    isCoordinator: core?.leads ?? false,
    members: [...(knownView?.members ?? [])],
    witnesses: [...(knownView?.witnesses ?? [])],
    live,
    slowMembers: core === null ? [] : slowMembersOf(core),
    minConsensus: core?.minConsensus ?? settings.minConsensus ?? settings.peers.length,
    hasMinConsensus: settings.minConsensus !== null,
    failureTolerance: failureToleranceOf(core, status === 'ready'),
    readable: info.answersReads,
    lease: info.lease,
    sync: core?.progress == null ? null : { ...core.progress },
    logStart: core === null ? 0 : core.base.position + 1,
    end: core?.end ?? 0,
    durable: core?.promiseFields.end.position ?? 0,
    committed: core?.committed ?? 0,
    applied: core?.visible ?? 0,
    logBytes: core?.logBytes ?? 0,
    logPlace: info.logLocation,
    disk: node.disk,
    latency: { write: committed, ...node.latency },
    cache,
    pendingWrites: core?.submissions.undecided ?? 0,
    queuedWrites: core === null ? node.requests.callers.size : core.submissions.queued + node.queuedWrites,
    waitingBytes: node.requests.callers.bytes,
    waitingReads: node.requests.reads.queue.size,
    committedWrites: committed.count,
    rejectedWrites: rejected,
    unknownWrites: unknown,
    transactions: node.transactions.count,
    transactionRetries: node.transactions.retries,
    peers: [...connected, ...missing],
    secrets,
    ...settings.tls && { tls: settings.tls.stats },
    exchanges,
    autopilot,
    scrub: node.scrubber.stats,
    waitingFor:
      status === 'ready' || status === 'closed'
        ? ''
        : status === 'failed'
          ? (lastError?.message ?? '')
          : waitingFor,
    // If the database cannot be opened, there is no node that could fail, or only the previous one.
    failure: status === 'failed' ? (lastError as ReplicatorError) : node.isRestarting ? null : node.failure,
    lastError
  }
}
