/** What a node knows of the files of one delta. */
import { codes, ReplicatorError } from '../../../base/errors.ts'
import type { Header } from '../model/delta.ts'
import type { FilePart } from './files.ts'
import { TornFileError, WrongKeyError } from './files.ts'
import type { Delta } from './plan.ts'
import { dotCount, replaces } from './plan.ts'

export interface Fault {
  /**
   * `'torn'`: its bytes are wrong. `'unreadable'`: the folder lists it, but does not give it. `'invalid'`: it has the
   * bytes that were written, and they make no sense. `'refused'`: it is not for this site as that is configured.
   */
  readonly kind: 'torn' | 'unreadable' | 'invalid' | 'refused'
  /** Names the file. */
  readonly error: Error
  /** Equal for faults that the program is told of only once. */
  readonly topic: string
}

/** A fault of one file, and its history. */
export interface Failure extends Fault {
  readonly part: FilePart
  /** When the file first failed, and when it last failed in a new way, for example with more bytes. */
  readonly since: number
  readonly changedAt: number
  readonly fingerprint: string
  /** How often it has failed in a row. */
  readonly count: number
  readonly failedAt: number
  /** The failure is taken to be permanent, so the data must be written again. */
  isDamage: boolean
}

export class CatalogEntry {
  readonly id: string
  /** The files that are listed. */
  readonly parts = new Set<FilePart>()
  /** The files that this node has written or read whole, since it last saw a marker appear. */
  readonly verified = new Set<FilePart>()
  /** Whether a node of this site has written it. */
  isOwn: boolean
  /** When the last of its files appeared or went. */
  changedAt = 0
  /** Since when its head file has been listed without the delta being of use to an empty site; null if it is. */
  blockedSince: number | null = null
  delta: StoredDelta | null = null
  failure: Failure | null = null
  /** What the replica has against its header at present. */
  headerFault: Fault | null = null

  constructor (id: string, isOwn: boolean) {
    this.id = id
    this.isOwn = isOwn
  }

  get isRefused (): boolean { return this.headerFault !== null || this.failure?.kind === 'refused' }

  /** Whether some site has asked for its data to be written again. */
  get isMarked (): boolean { return this.parts.has('damaged') }

  get hasTornHead (): boolean {
    return this.delta === null && this.failure?.part === 'head' && this.failure.kind === 'torn'
  }

  /** Whether it has a head file whose header is not known, so that it may hold anything. */
  get isUnread (): boolean { return this.delta === null && this.parts.has('head') && !this.isRefused }
}

/** A delta whose header has been read. */
export class StoredDelta implements Delta {
  readonly entry: CatalogEntry
  readonly header: Header
  readonly since: Header['since']
  readonly vector: Header['vector']
  /** How many piece files it has; 0 if its only piece is in the head file. */
  readonly pieces: number
  readonly bytes: number
  /** The number of the listing after which its header was read, and the time. */
  readonly listing: number
  readonly seenAt: number
  /** The deltas for which this one may be deleted. */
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

  /** Its files, the head file last. */
  get parts (): FilePart[] { return [...Array.from({ length: this.pieces }, (_, number) => number), 'head'] }

  /** Whether all its files are listed. */
  get isComplete (): boolean {
    if (this.entry.delta !== this) return false
    for (let number = 0; number < this.pieces; number++) if (!this.entry.parts.has(number)) return false
    return true
  }

  get isVerified (): boolean { return this.entry.verified.size > this.pieces && this.entry.failure === null }

  /** Whether it counts for the folder's vector. A read that fails says nothing about the file, at first. */
  get isUsable (): boolean {
    const { failure, isRefused, isMarked } = this.entry
    if (!this.isComplete || isRefused || (isMarked && !this.isVerified)) return false
    return failure === null || (failure.kind === 'unreadable' && !failure.isDamage)
  }

  /** Whether it is usable here, and no site has said otherwise. */
  get isSound (): boolean { return this.isUsable && !this.entry.isMarked }

  get isReplaced (): boolean {
    for (const replacement of this.replacements) if (replacement.isSound) return true
    return false
  }

  /**
   * Of two deltas with the same span, only the one that was written after the other was listed replaces it. So no two
   * sites ever delete each one for the other.
   */
  replaces (old: StoredDelta, isLater: boolean): boolean {
    const [since, vector] = [old.#dots.since - this.#dots.since, this.#dots.vector - old.#dots.vector]
    return since >= 0 && vector >= 0 && (isLater || since + vector > 0) && replaces(this, old)
  }
}

const REFUSALS: readonly unknown[] = [codes.exchangeMismatch, codes.upgrade, codes.tooLarge]

/** Whether an error of the replica is about the delta that it was given, rather than about the site. */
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

/** Messages of the system name files, which differ with each attempt. */
export function topicOf (error: Error & { code?: unknown }): string {
  return typeof error.code === 'string' ? error.code : error.message
}
