/** The catalog's record of one delta's files. */
import { codes, ReplicatorError } from '../../../base/errors.ts'
import type { Header } from '../model/delta.ts'
import type { FilePart } from './files.ts'
import { TornFileError, WrongKeyError } from './files.ts'
import type { Delta } from './plan.ts'
import { dotCount, replaces } from './plan.ts'

export interface Fault {
  /**
   * - `'torn'`: the file is truncated or corrupt.
   * - `'unreadable'`: it is listed, but reading fails.
   * - `'invalid'`: its checksum is right, but its content is malformed.
   * - `'refused'`: it does not match this site's configuration.
   */
  readonly kind: 'torn' | 'unreadable' | 'invalid' | 'refused'
  readonly error: Error
  /** Faults with the same topic are reported only once. */
  readonly topic: string
}

/** A fault of one file, and its history. */
export interface Failure extends Fault {
  readonly part: FilePart
  /** When this kind of failure began. `changedAt` is when `fingerprint` last changed. */
  readonly since: number
  readonly changedAt: number
  readonly fingerprint: string
  /** The number of consecutive identical failures. */
  readonly count: number
  readonly failedAt: number
  /** Whether the failure is considered permanent, so the data must be rewritten. */
  isDamage: boolean
}

export class CatalogEntry {
  readonly id: string
  readonly parts = new Set<FilePart>()
  /** The files known to be intact. Cleared when a damage marker appears. */
  readonly verified = new Set<FilePart>()
  /** Whether this site wrote the delta. */
  isOwn: boolean
  /** When a file of this delta last appeared or disappeared. */
  changedAt = 0
  /** Since when the delta has lacked pieces, or deltas that it depends on; otherwise null. */
  blockedSince: number | null = null
  delta: StoredDelta | null = null
  failure: Failure | null = null
  /** Why the replica currently refuses the header. */
  headerFault: Fault | null = null

  constructor (id: string, isOwn: boolean) {
    this.id = id
    this.isOwn = isOwn
  }

  get isRefused (): boolean { return this.headerFault !== null || this.failure?.kind === 'refused' }

  /** Whether some site has marked the delta as damaged. */
  get isMarked (): boolean { return this.parts.has('damaged') }

  get hasTornHead (): boolean {
    return this.delta === null && this.failure?.part === 'head' && this.failure.kind === 'torn'
  }

  /** Whether the head file is listed, but its header is still unknown. */
  get isUnread (): boolean { return this.delta === null && this.parts.has('head') && !this.isRefused }
}

/** A delta whose header has been read. */
export class StoredDelta implements Delta {
  readonly entry: CatalogEntry
  readonly header: Header
  readonly since: Header['since']
  readonly vector: Header['vector']
  /** The number of piece files; 0 if the only piece is in the head file. */
  readonly pieces: number
  readonly bytes: number
  /** The catalog's `listings` count when the header was read. */
  readonly listing: number
  readonly seenAt: number
  /** The deltas that supersede this one. */
  readonly replacements = new Set<StoredDelta>()
  readonly #dots: { readonly since: number, readonly vector: number }

  constructor (entry: CatalogEntry, facts: Pick<StoredDelta, 'header' | 'pieces' | 'bytes' | 'listing' | 'seenAt'>) {
    this.entry = entry
    this.header = facts.header
    this.since = facts.header.since
    this.vector = facts.header.vector
    this.pieces = facts.pieces
    this.bytes = facts.bytes
    this.listing = facts.listing
    this.seenAt = facts.seenAt
    this.#dots = { since: dotCount(this.since), vector: dotCount(this.vector) }
  }

  /** The delta's files, with the head file last. */
  get parts (): FilePart[] { return [...Array.from({ length: this.pieces }, (_, number) => number), 'head'] }

  /** Whether all the delta's files are listed. */
  get isComplete (): boolean {
    if (this.entry.delta !== this) return false
    for (let number = 0; number < this.pieces; number++) if (!this.entry.parts.has(number)) return false
    return true
  }

  get isVerified (): boolean { return this.entry.verified.size > this.pieces && this.entry.failure === null }

  /** Whether the delta counts towards the folder's vector. Read errors are presumed transient at first. */
  get isUsable (): boolean {
    const { failure, isRefused, isMarked } = this.entry
    if (!this.isComplete || isRefused || (isMarked && !this.isVerified)) return false
    return failure === null || (failure.kind === 'unreadable' && !failure.isDamage)
  }

  /** Whether the delta is usable, and has no damage marker. */
  get isSound (): boolean { return this.isUsable && !this.entry.isMarked }

  get isReplaced (): boolean {
    for (const replacement of this.replacements) if (replacement.isSound) return true
    return false
  }

  /**
   * Whether this delta supersedes `old`. With equal spans, it must have been written after `old` was listed
   * (`isLater`). Otherwise two sites could each delete one delta in favour of the other, and lose both.
   */
  replaces (old: StoredDelta, isLater: boolean): boolean {
    const [since, vector] = [old.#dots.since - this.#dots.since, this.#dots.vector - old.#dots.vector]
    return since >= 0 && vector >= 0 && (isLater || since + vector > 0) && replaces(this, old)
  }
}

const REFUSALS: readonly unknown[] = [codes.exchangeMismatch, codes.upgrade, codes.tooLarge]

/** Whether the error is caused by the delta, rather than by this site. */
export function isDeltaError (error: unknown): boolean {
  const { code } = error as { code?: unknown }
  return code === codes.exchangeDamaged || REFUSALS.includes(code)
}

export function faultOf (folder: string, name: string, cause: Error & { code?: unknown }): Fault {
  const message = `The file ${name} in ${folder} cannot be used: ${cause.message}`
  const error = cause instanceof ReplicatorError
    ? new ReplicatorError(cause.code, message, { cause })
    : Object.assign(new Error(message, { cause }), { code: cause.code })
  if (cause instanceof WrongKeyError || REFUSALS.includes(cause.code)) {
    return { kind: 'refused', error, topic: cause.message }
  }
  if (cause.code !== codes.exchangeDamaged) return { kind: 'unreadable', error, topic: topicOf(cause) }
  return { kind: cause instanceof TornFileError ? 'torn' : 'invalid', error, topic: name }
}

/** Returns a key for deduplicating errors. Prefers the code, because system messages contain varying file names. */
export function topicOf (error: Error & { code?: unknown }): string {
  return typeof error.code === 'string' ? error.code : error.message
}
