/**
 * The protocol of the admin routes. A request is `POST admin/ROUTE` with a JSON object. The reply has one JSON object
 * per line, and is truncated unless it ends with `{ end }` or `{ error }`. See `spec/admin.md`.
 */
import type { ScrubReport } from '../../node/scrub/report.ts'
import type { EraseReport } from '../../replicator/erasure/report.ts'
import type { DeadJob, FoundJob, Schedule } from '../queue/types.ts'
import type { Description } from '../table/schema/description.ts'
import type { CheckReport, IndexStatus, Issue } from '../table/types.ts'
import type { QueueReport } from '../monitor/queues.ts'

/** Not `Authorization`: a proxy in front of the monitor may want that for its own login. */
export const TOKEN_HEADER = 'quorum-level-token'
/** The content type of requests and replies. Frameworks' JSON parsers leave such a body alone. */
export const CONTENT_TYPE = 'application/x-ndjson'

export const adminLimits = {
  /** The maximum size of a request body. It fits a node's largest write, in base64. */
  requestBytes: 36 * 2 ** 20,
  /** The total bytes that a request's sublevel prefix may add, counted once for each key and bound. */
  prefixBytes: 36 * 2 ** 20,
  /** The maximum number of keys or entries in one request. */
  items: 10_000,
  /** The maximum number of operations in one `write`. */
  operations: 1000,
  /** The default page size. */
  pageItems: 100,
  /** The most rows, and characters, that one search request examines. */
  searchRows: 10_000,
  searchLength: 16 * 2 ** 20,
  /** How many index entries are checked on each side of a time bound, hand-typed or plain. */
  typedTimeEntries: 10_000,
  plainTimeEntries: 100,
  /** One request's validation budget. A step is roughly the check of one value. */
  checkSteps: 1_000_000,
  /** Concurrent requests for the admin token, and for each data token. */
  requests: 64,
  dataRequests: 256,
  /** Concurrent store reads per data token. */
  dataTokenReads: 2,
  /** Iterators that stay open between two reads, for all tokens together. */
  idleIterators: 4,
  /**
   * Once a data token's bodies and unread replies exceed this, only requests up to `smallRequestBytes` are accepted.
   */
  dataTokenBytes: 64 * 2 ** 20,
  smallRequestBytes: 128 * 2 ** 10,
  /** When data tokens together exceed this, those above an equal share wait. */
  allTokensBytes: 256 * 2 ** 20,
  /** The maximum length of a `?reply=json` reply, which is buffered in memory. */
  wholeReplyLength: 36 * 2 ** 20,
  /** The timeout for receiving a request, and for an unread reply, which pins a snapshot. */
  stallMs: 600_000,
  /** How long the sender of a refused request may be silent before its connection is closed. */
  lingerMs: 5000,
  /** The interval of empty keep-alive lines in a reply. */
  heartbeatMs: 5000,
  /** How long a command waits for a node that sends nothing at all. */
  silenceMs: 30_000
} as const

/** Bytes in JSON: a string if they are valid UTF-8, and otherwise base64. */
export type Bytes = string | { readonly base64: string }

export interface Entry {
  readonly key: Bytes
  readonly value: Bytes
}

export interface Put extends Entry {
  readonly ttlMs?: number | undefined
}

/** One write, in the range that is watched. */
export interface Written {
  readonly position: string
  readonly time: number
  readonly changes: ReadonlyArray<{ type: 'put' | 'del', key: Bytes, value?: Bytes, ttlMs?: number, ephemeral?: true }>
}

export interface Member {
  readonly id: string
  readonly name: string
  readonly role: 'member' | 'witness' | 'observer'
  /** Null for the node that is asked, and for one that is not connected to it. */
  readonly address: string | null
  readonly connected: boolean
  readonly live: boolean
  readonly coordinator: boolean
  readonly applied: number
  /** The index of the answering node's secret that this connection uses. */
  readonly secret: number | null
  /** Why the member is not live. */
  readonly why: string
}

/** The cluster, as the node `id` knows it. */
export interface Members {
  readonly id: string
  readonly name: string
  readonly status: string
  readonly waitingFor: string
  readonly cluster: string
  readonly nodes: readonly Member[]
  /** The usage of each of this node's secrets. */
  readonly secrets: ReadonlyArray<{ readonly connections: number, readonly lastUsed: number | null }>
}

export interface HeldLock {
  readonly name: string
  /** Null if the lock was just released. For a client, `id` identifies its lock ticket. */
  readonly holder: { readonly id: string, readonly name: string, readonly client?: true } | null
  readonly waiting: number
}

export interface IndexReport extends IndexStatus {
  /** When its build last advanced or began to fail, in milliseconds since 1970 by the builder's clock. */
  readonly lastStepAt?: number | undefined
  /** Why its build has stopped. It stays until a later `ready()` gets past these rows. */
  readonly failure?: {
    readonly cause: 'duplicates' | 'size' | 'default'
    readonly keys: ReadonlyArray<FoundRow['key']>
    /** Human-readable, such as `the rows 200 and 250 have duplicate values`. */
    readonly message: string
  }
}

export interface TableReport {
  readonly name: string
  readonly sublevel?: readonly string[]
  /** The key fields; null if callers supply the keys. */
  readonly key?: readonly string[] | null
  readonly indexes?: readonly IndexReport[]
  /** The JSON Schema of its rows, if the table has stored one. */
  readonly description?: Description
  /** The top-level fields of `description`, in its order. */
  readonly fields?: readonly DescribedField[]
  /** Why the definitions are unreadable. `key` and `indexes` are then absent. */
  readonly unreadable?: string
}

export interface DescribedField {
  readonly name: string
  /** The types of JSON Schema that it allows, such as `integer` and `null`. Absent if it allows any. */
  readonly types?: readonly string[] | undefined
  readonly format?: string | undefined
  /** Present if it allows only these values. */
  readonly choices?: ReadonlyArray<string | number | boolean | null> | undefined
  readonly required: boolean
  readonly readOnly: boolean
}

/** Why an answer may be wrong, or a change may be unwanted. */
export interface Warning {
  /** Whole sentences, which name the row, if any. */
  readonly message: string
  /** The row that caused the warning. */
  readonly key?: FoundRow['key']
}

export interface FoundRow {
  /** Null for a malformed key, from a write that bypassed the table. */
  readonly key: ReadonlyArray<string | number> | null
  readonly row: Record<string, unknown>
  readonly version: string
  /** The stored JSON, if it has a number whose digits `JSON.parse()` changes. */
  readonly exactJson?: string
}

/** The text that a person has typed for a field. The node gives it the field's type. */
export interface TypedField {
  readonly path: readonly string[]
  readonly text: string
}

/** The result of an operation of `write` on a row. */
export interface RowResult {
  readonly key?: FoundRow['key']
  readonly version?: string
  /** Only in a dry run. */
  readonly changes?: FieldChange[]
  /** Present if the table's description has checked the row. */
  readonly checked?: 'description'
  readonly warnings?: Warning[]
}

/** A row that the route `restore` has left out. */
export interface RefusedRow {
  /** The key as given in the request. */
  readonly storedKey: Bytes
  readonly key: FoundRow['key']
  readonly cause: 'duplicate' | 'size' | 'invalid'
  readonly index?: string | undefined
  /** For a duplicate: the row that has the value. */
  readonly other?: FoundRow['key'] | undefined
  readonly message: string
}

export interface FieldChange {
  readonly path: string
  readonly before?: unknown
  readonly after?: unknown
  /** The old and the new type, if they differ. */
  readonly types?: readonly string[]
}

export interface FailureDetails {
  /** The position of the operation of a `write` that has failed. */
  readonly operation?: number
  readonly index?: string | undefined
  /** An ambiguous hand-typed value. `choices` lists its unambiguous spellings. */
  readonly typed?: string
  readonly choices?: readonly string[]
  /** With `LEVEL_INVALID_ROW`: the first faults. */
  readonly issues?: readonly Issue[] | undefined
}

export interface Failure extends FailureDetails {
  readonly message: string
  readonly code?: string | undefined
  /** Present only for mutating requests. */
  readonly outcome?: 'aborted' | 'unknown' | undefined
  /** The key whose condition did not hold, or that of a conflict. */
  readonly key?: Bytes | undefined
}

/** The types of each route's reply lines and final `end`. */
export interface Replies {
  get: [line: { value: Bytes | null }, end: { ttlMs?: number, warning?: string }]
  scan: [line: Put, end: { warning?: string }]
  snapshot: [line: Entry & { at: number }, end: object]
  watch: [line: Written, end: never]
  put: [line: never, end: { written: number, warning?: string }]
  del: [line: never, end: { warning?: string }]
  clear: [line: { deleted: number }, end: { deleted: number, warning?: string }]
  erase: [line: never, end: EraseReport]
  members: [line: never, end: Members]
  remove: [line: never, end: object]
  recover: [line: never, end: { cluster: string, epoch: number, minConsensus: number }]
  locks: [line: HeldLock, end: object]
  queues: [line: QueueReport, end: object]
  counts: [line: QueueReport, end: { isPartial?: true }]
  /** Each job is wrapped in `{ job }`, because a line with the field `error` would end the reply. */
  dead: [line: { readonly job: DeadJob }, end: object]
  revive: [line: { skipped: string }, end: { changed: number }]
  discard: [line: { skipped: string }, end: { changed: number }]
  job: [line: never, end: { job: FoundJob | null, version: string | null }]
  jobs: [line: { job: FoundJob, version: string }, end: { cursor: string | null }]
  schedules: [line: { schedule: Schedule }, end: { cursor: string | null }]
  token: [line: never, end: { rights: 'admin' | 'write' | 'read', isIndexedTable?: true }]
  tables: [line: TableReport, end: object]
  row: [line: never, end: { [Field in keyof FoundRow]: FoundRow[Field] | null } & { readAs?: string }]
  find: [line: FoundRow, end: { cursor: string | null, examined?: number, readAs?: string, warnings?: Warning[] }]
  restore: [line: { written: number, refused: RefusedRow[] }, end: object]
  check: [line: { rows: number, entries: number }, end: CheckReport]
  write: [line: never, end: { results?: Array<RowResult & { found?: boolean }>, repeated?: true }]
  scrub: [line: never, end: Omit<ScrubReport, 'differingKeys'> & { differingKeys: Bytes[] }]
  acknowledge: [line: never, end: { acknowledged: number }]
  overwritten: [
    line: { at: number, kind: 'value' | 'expiry' | 'hidden', key: Bytes, value: Bytes },
    end: { dropped: number, unreadable: number }
  ]
}

export type RouteName = keyof Replies

export const changingRoutes: ReadonlySet<RouteName> = new Set([
  'put', 'del', 'clear', 'erase', 'remove', 'recover', 'acknowledge', 'revive', 'discard', 'write', 'check', 'restore'
])

export function isChange (route: RouteName, { dryRun, repair }: { dryRun?: boolean, repair?: boolean }): boolean {
  return route === 'check' ? repair === true : changingRoutes.has(route) && dryRun !== true
}

export function bytesOf (json: Bytes): Buffer {
  return typeof json === 'string' ? Buffer.from(json) : Buffer.from(json.base64, 'base64')
}

/** The first key after all that begin with `prefix`. */
export function endOf (prefix: Buffer): Buffer | undefined {
  let length = prefix.length
  while (prefix[length - 1] === 0xff) length--
  if (length === 0) return undefined
  return Buffer.concat([prefix.subarray(0, length - 1), Buffer.of(prefix.readUint8(length - 1) + 1)])
}
