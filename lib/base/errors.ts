/**
 * The stable codes of `ReplicatorError`. Each is a heading in docs/reference/errors.md, with its cause and what to do
 * about it.
 */
export const codes = {
  /** The replicator (or its database) was closed. */
  closed: 'LEVEL_REPLICATOR_CLOSED',
  /** The write, read or wait took longer than its time-out. */
  timeout: 'LEVEL_TIMEOUT',
  /** Peers without which no write can commit have failed for good (`failAfter`). */
  unreachable: 'LEVEL_CONSENSUS_UNREACHABLE',
  /** Too many writes, reads, calls or connections are pending. */
  queueFull: 'LEVEL_QUEUE_FULL',
  /** A key, value or batch is larger than the limits. */
  tooLarge: 'LEVEL_TOO_LARGE',
  /** The key lies in the key space that is reserved for the replicator. */
  reservedKey: 'LEVEL_RESERVED_KEY',
  /** A read waited for an undecided write on its key, and the write stayed undecided. */
  inDoubt: 'LEVEL_IN_DOUBT',
  /** The write was withdrawn before it got a position in the log. */
  withdrawn: 'LEVEL_WITHDRAWN',
  /** Another write has used the same idempotencyKey. */
  keyReused: 'LEVEL_KEY_REUSED',
  /** Other writes kept changing what a transaction had read. */
  conflict: 'LEVEL_CONFLICT',
  /** A condition of a write does not hold: the key exists, or has another value. */
  condition: 'LEVEL_CONDITION_FAILED',
  /** `increment()` found a value that is not a number, or the sum would not be exact. */
  notANumber: 'LEVEL_NOT_A_NUMBER',
  /** A row does not fit the schema, the key or an index of its table. */
  invalidRow: 'LEVEL_INVALID_ROW',
  /** The cursor of a query is damaged, or belongs to another query. */
  invalidCursor: 'LEVEL_INVALID_CURSOR',
  /** An index of a table is not built yet, or was dropped. */
  indexNotReady: 'LEVEL_INDEX_NOT_READY',
  /** A table's declared key or index differs from the stored definition. */
  tableMismatch: 'LEVEL_TABLE_MISMATCH',
  /** The payload of a job does not fit the schema of its queue, or is not JSON. */
  invalidJob: 'LEVEL_INVALID_JOB',
  /** A transaction was used after its function had returned. */
  transactionEnded: 'LEVEL_TRANSACTION_ENDED',
  /** This node holds the lock already, or waits for it. */
  lockHeld: 'LEVEL_LOCK_HELD',
  /** The last record of the log is incomplete. */
  logTorn: 'LEVEL_LOG_TORN',
  /** A record of the log or of the replicator's own state fails its checksum or is missing. */
  logCorrupt: 'LEVEL_LOG_CORRUPT',
  /** The log or other stored state was written by a newer version of this package. */
  logFormat: 'LEVEL_LOG_FORMAT',
  /**
   * The database could not be opened, or the store or the file system refused a write or a read. The node usually
   * stops.
   */
  storeFailed: 'LEVEL_STORE_FAILED',
  /** The store's own files are damaged. */
  corruption: 'LEVEL_CORRUPTION',
  /** A bug in this package, such as a broken invariant. The node usually stops. */
  internal: 'LEVEL_INTERNAL',
  /** This version does not support what was asked for, or the database cannot do it. */
  notSupported: 'LEVEL_NOT_SUPPORTED',
  /** The database is already wrapped by a replicator. */
  alreadyWrapped: 'LEVEL_ALREADY_WRAPPED',
  /** The peer belongs to another cluster. */
  clusterMismatch: 'LEVEL_CLUSTER_MISMATCH',
  /** A node that is not a member (yet) was asked to change the members. */
  notMember: 'LEVEL_NOT_MEMBER',
  /** This node and the peer share no version of the protocol. */
  version: 'LEVEL_PROTOCOL_VERSION',
  /** A node is too old for the request, or this node for the cluster or its data: the message says which. */
  upgrade: 'LEVEL_UPGRADE_NEEDED',
  /** The peer did not prove that it has the secret of this node, or only one of the two has a secret. */
  unauthorized: 'LEVEL_UNAUTHORIZED',
  /** One side refuses the other's TLS certificate, or only one side uses TLS. */
  tls: 'LEVEL_TLS',
  /** The peer broke the protocol. */
  protocol: 'LEVEL_PROTOCOL_ERROR',
  /** The connection to a peer was lost. */
  connectionLost: 'LEVEL_CONNECTION_LOST',
  /** This node has dialled itself. */
  self: 'LEVEL_SELF_CONNECT',
  /** A second connection to a peer that is connected already. */
  duplicate: 'LEVEL_DUPLICATE_CONNECTION',
  /** Two founding nodes hold different data. */
  dataConflict: 'LEVEL_DATA_CONFLICT',
  /** The data of this node differ from those of another member at the same position: it has stopped taking part. */
  diverged: 'LEVEL_DIVERGED',
  /** Entries of this node differed from those of a majority of the members, and are repaired from them. */
  damaged: 'LEVEL_DAMAGED',
  /** The members hold different data, and no majority of them agrees. */
  noMajority: 'LEVEL_NO_MAJORITY',
  /** This node's data cannot be read until a snapshot transfer or a repair has finished. */
  incomplete: 'LEVEL_INCOMPLETE',
  /** The node's disk was cloned or restored: a newer or concurrent incarnation of its id was seen. */
  staleIdentity: 'LEVEL_STALE_IDENTITY',
  /** A joining node, a witness or the target of a restore already holds data. */
  hasData: 'LEVEL_HAS_DATA',
  /** Another member has the name of the node that would join. */
  nameTaken: 'LEVEL_NAME_TAKEN',
  /** This node was removed from its cluster. */
  removed: 'LEVEL_REMOVED',
  /** A change of the members was refused: it would leave a cluster that cannot work, or contradicts what is known. */
  changeRefused: 'LEVEL_CHANGE_REFUSED',
  /** A file of an archive is damaged, or is encrypted with another key. */
  archiveDamaged: 'LEVEL_ARCHIVE_DAMAGED',
  /** The archive does not have the requested moment. */
  archiveGap: 'LEVEL_ARCHIVE_GAP',
  /** The archive has several histories, and the caller must choose one. */
  archiveForked: 'LEVEL_ARCHIVE_FORKED',
  /** A time is ambiguous, incomplete or impossible. */
  invalidTime: 'LEVEL_INVALID_TIME',
  /** An archive has ended, and may lack the last writes. */
  archiveBehind: 'LEVEL_ARCHIVE_BEHIND',
  /** A delta or a file of an exchange is damaged, or is encrypted with another key. */
  exchangeDamaged: 'LEVEL_EXCHANGE_DAMAGED',
  /** Two sites, or two exchanges of one database, disagree on a name or a range. */
  exchangeMismatch: 'LEVEL_EXCHANGE_MISMATCH',
  /** An exchange has found most of its keys deleted, and waits for `accept()` or `reset()`. */
  exchangeHeld: 'LEVEL_EXCHANGE_HELD',
  /** Another site has writes under this node's writer id that this node does not know. */
  exchangeRolledBack: 'LEVEL_EXCHANGE_ROLLED_BACK',
  /** The `merge` function of an exchange has thrown, or its result cannot be stored. */
  mergeFailed: 'LEVEL_MERGE_FAILED',
  /** A client's iterator or snapshot has lost the node that held its state. */
  snapshotLost: 'LEVEL_SNAPSHOT_LOST',
  /** The declarations of `quorum-level run`, its machine's disk and the cluster disagree. */
  setup: 'LEVEL_PROGRAM_SETUP',
  /** A witness holds no data: it can be neither read nor written. */
  witness: 'LEVEL_WITNESS'
} as const

export type ErrorCode = typeof codes[keyof typeof codes]

/**
 * What is known about a write that rejected: `'aborted'` means that it is not applied and never
 * will be, on any node; `'unknown'` means that it may or may not be.
 */
export type Outcome = 'aborted' | 'unknown'

/** What has closed: the database, which may open again; the replicator, for good; or the node leaves its cluster. */
export type CloseReason = 'database' | 'replicator' | 'leaving'

export interface ReplicatorErrorOptions {
  cause?: unknown
  reason?: CloseReason
  outcome?: Outcome
  /**
   * Identifies the write in the cluster: `<origin id>:<number>`. Default where the outcome is `aborted`: `0:0`, a write
   * that was never submitted.
   */
  transaction?: string
}

/** Marks the refusal of a row that is not the caller's fault: the row is stored so, or a hook has changed it. */
export const OWN_FAULT: unique symbol = Symbol('ownFault')

/** The `transaction` of every write that was rejected before submission. */
export const NEVER_SUBMITTED = '0:0'

export class ReplicatorError extends Error {
  readonly code: ErrorCode
  /** Set on errors of writes. */
  declare readonly outcome?: Outcome
  /**
   * Only on the error with which a node stops: what `trace()` gave then. Not enumerable, so that it is not printed by
   * accident.
   */
  declare readonly trace?: ReadonlyArray<{ readonly at: number, readonly event: string }>
  /** On errors of writes: the id to pass to `outcome()`. */
  declare readonly transaction?: string
  /**
   * With LEVEL_CONDITION_FAILED: the key whose condition did not hold. With LEVEL_CONFLICT, if it is known: a key that
   * the transaction read and another write changed, with the prefix of its sublevel; a string if it is UTF-8.
   */
  declare readonly key?: unknown
  /** With LEVEL_CONFLICT: the name of the table that `key` belongs to. */
  declare readonly table?: string
  /** With LEVEL_CONFLICT, if `key` is a row of `table`: the row's key, as `get()` takes it. */
  declare readonly rowKey?: string | number | Array<string | number>
  /** With LEVEL_CONFLICT, if `key` is an entry of an index of `table`: the name of that index. */
  declare readonly index?: string
  /** Only with LEVEL_REPLICATOR_CLOSED. */
  declare readonly reason?: CloseReason

  constructor (code: ErrorCode, message: string, options: ReplicatorErrorOptions = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.name = 'ReplicatorError'
    this.code = code
    if (options.outcome !== undefined) this.outcome = options.outcome
    if (code === codes.closed) this.reason = options.reason ?? reasonIn(options.cause)
    const transaction = options.transaction ?? (options.outcome === 'aborted' ? NEVER_SUBMITTED : undefined)
    if (transaction !== undefined) this.transaction = transaction
  }

  /** Without this, `JSON.stringify()` would leave out the message. */
  toJSON (): object {
    return { ...this, message: this.message }
  }
}

/** Inherits the cause's close reason, or defaults to 'database'. */
function reasonIn (cause: unknown): CloseReason {
  return (cause instanceof ReplicatorError ? cause.reason : undefined) ?? 'database'
}

export function closedError (reason: CloseReason, outcome?: 'aborted'): ReplicatorError {
  const message = reason === 'leaving' ? 'This node is leaving its cluster' : 'The replicator is closed'
  return new ReplicatorError(codes.closed, message, outcome === undefined ? { reason } : { reason, outcome })
}

/** Adds the outcome 'aborted' to an error that occurred before the write was submitted. */
export function notWritten (error: unknown): unknown {
  if (!(error instanceof ReplicatorError) || error.outcome !== undefined) return error
  return new ReplicatorError(error.code, error.message, { cause: error, outcome: 'aborted' })
}

/** Whether a read timed out, so that a retry may succeed. */
export function isReadTimeout (error: unknown): boolean {
  const { code } = error as { code?: unknown }
  return code === codes.timeout || code === codes.inDoubt
}

/** Formats milliseconds as rounded seconds. */
export function secondsOf (ms: number): string {
  return `${ms < 10_000 ? Number((ms / 1000).toPrecision(2)) : Math.round(ms / 1000)} s`
}

/** A broken invariant. It is a bug in this package, so the replicator stops rather than guess. */
export class AssertionError extends Error {
  override readonly name = 'AssertionError'
}

export function assert (condition: unknown, message: string): asserts condition {
  if (condition !== true && (condition === false || !condition)) throw new AssertionError(message)
}
