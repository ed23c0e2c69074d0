import type { Replicated as Lockable } from '../lock/index.ts'
import type { Operation } from '../../wire/operations.ts'

type Bytes = Uint8Array

/** The lifetime of an expiring or ephemeral key. */
interface Lasts {
  readonly ttlMs?: number
  readonly ephemeral?: true
}

/** A feed item's place in the log: the token for resuming (`position`), the log position and the history id. */
interface Placed {
  readonly position: string
  readonly time: number
  readonly number: number
  readonly line: string
}

interface Put extends Lasts {
  readonly type: 'put'
  readonly key: Bytes
  readonly value: Bytes
}

interface Deletion {
  readonly type: 'del'
  readonly key: Bytes
}

interface Piece extends Placed {
  readonly range: { readonly gte?: Bytes, readonly lt?: Bytes }
  readonly entries: ReadonlyArray<readonly [key: Bytes, value: Bytes, lasts?: Lasts]>
}

/** A feed item: a piece of the snapshot, or changes made since. */
export type Item = Piece | Placed & { readonly changes: ReadonlyArray<Put | Deletion> }

/** Writes of one group of the log. */
export interface Logged {
  readonly line: string
  readonly number: number
  readonly time: number
  readonly writes: ReadonlyArray<{ readonly number: number, readonly key: string, readonly body: Bytes }>
  position (): string
}

/** Marks the current end of the log. `late` resolves when truncation is about to overtake the reader. */
export interface Rest {
  readonly late: Promise<void>
}

interface FeedOptions {
  readonly keyEncoding: 'view'
  readonly valueEncoding: 'view'
  readonly signal?: AbortSignal
}

interface Fed {
  changes (options: FeedOptions): AsyncIterable<Item>
  /** Reads the log. `local` avoids depending on other nodes, which may be shutting down. */
  log (since: string, options: { local: true }): AsyncIterable<Logged | Rest>
  lineage (): Array<{ readonly line: string, readonly from: number }>
  stats (): ReturnType<Lockable['stats']> &
    { readonly logStart: number, readonly logBytes: number, readonly status?: string, readonly epoch?: number }
  ready (): Promise<void>
  sync (): Promise<void>
}

/** The part of a replicator that an archive uses. */
export type Replicated = Omit<Lockable, 'stats'> & Fed

/** The argument of `archive()`. A user's wrapper of a replicator may lack `logBytes`, which disables backfills. */
export type Archivable = Omit<Replicated, 'stats'> & {
  stats (): Omit<ReturnType<Fed['stats']>, 'logBytes'> & { readonly logBytes?: number }
}

/** Converts a feed item to the operations stored in an archive file. */
export function operationsIn (item: Item): Operation[] {
  if ('entries' in item) return item.entries.map(([key, value, lasts]) => toPut(key, value, lasts))
  return item.changes.map(change =>
    change.type === 'put' ? toPut(change.key, change.value, change) : { type: 'del', key: change.key }
  )
}

function toPut (key: Bytes, value: Bytes, { ttlMs, ephemeral }: Lasts = {}): Operation {
  return {
    type: 'put',
    key,
    value,
    ...ephemeral === true ? { lasts: 'owned' } : ttlMs === undefined ? {} : { lasts: ttlMs }
  }
}
