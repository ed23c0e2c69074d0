/**
 * The types of what a replicator returns. Each entry point that makes a replicator exports them, because a program's
 * declarations can name only exported types.
 */
export type { AnyLevel } from '../base/any-level.ts'
export type { CloseReason, ErrorCode, Outcome } from '../base/errors.ts'
export type { Latency } from '../base/latency.ts'
export type { TlsMode, TlsStats } from '../config/tls-options.ts'
export type { SlowCause } from '../core/members/slowness.ts'
export type { Address, SecretUse } from '../net/network.ts'
export type { Listener } from '../net/stream-network.ts'
export type { WriteOutcome } from '../node/outcomes.ts'
export type { WritePause } from '../node/readiness.ts'
export type { DamageReport, ScrubbedMember, ScrubReport, ScrubStats, ScrubSummary } from '../node/scrub/report.ts'
export type { SlowMember } from '../node/slow-members.ts'
export type { TraceEvent } from '../node/trace.ts'
export type { DiskPace } from '../node/tracer.ts'
export type { ReplicaDigest } from '../store/survey.ts'
export type { ErasedNode, EraseReport, RemainingCopy } from './erasure/report.ts'
export type { AutopilotAction, SyncProgress } from './events.ts'
export type { ExchangeStats, LinkStats, SiteStats } from './exchange-stats.ts'
export type { Change, Changed, Lasts, LogNews, Piece } from './feeds/changes.ts'
export type { AutopilotStats, CacheStats, PeerStats, ReplicatorStats, ReplicatorStatus } from './stats.ts'
