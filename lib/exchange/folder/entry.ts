/** What a node knows of the files of one delta. */
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { Header } from '../model/delta.ts'
import type { Part } from './files.ts'
import { WrongKeyError } from './files.ts'
import type { Delta } from './plan.ts'

export interface Fault {
  /**
   * `'damaged'`: it must be sent again. `'refused'`: it is whole, but not for this site as it is configured.
   * `'unreadable'`: the folder lists it, but does not give it.
   */
  readonly kind: 'damaged' | 'refused' | 'unreadable'
  /** Names the file. */
  readonly error: Error
  /** Equal for faults that the program is told of only once. */
  readonly topic: string
}

/** A delta whose header has been read. */
export interface Stored extends Delta {
  readonly entry: Entry
  readonly header: Header
  /** How many piece files it has; 0 if its only piece is in the head file. */
  readonly pieces: number
}

export class Entry {
  readonly id: string
  /** The files that are listed. */
  readonly parts = new Set<Part>()
  /** When the last of them appeared or went. */
  changedAt = 0
  delta: Stored | null = null
  /** Why reading or importing it has failed, how often in a row, and when to try again. */
  fault: Fault | null = null
  failures = 0
  retryAt = 0
  /** What the replica has against its header at present. */
  objection: Fault | null = null
  /** This node is deleting it. */
  isDoomed = false

  constructor (id: string) {
    this.id = id
  }

  get isRefused (): boolean { return this.objection !== null || this.fault?.kind === 'refused' }

  /** Here, or at another site. */
  get isDamaged (): boolean { return this.parts.has('damaged') || this.fault?.kind === 'damaged' }

  get isComplete (): boolean {
    if (this.delta === null) return false
    for (let number = 0; number < this.delta.pieces; number++) if (!this.parts.has(number)) return false
    return true
  }
}

const REFUSALS: readonly unknown[] = [codes.exchangeMismatch, codes.upgrade, codes.tooLarge]

/** Whether an error of the replica is about the delta that it was given, rather than about the site. */
export function blamesDelta (error: unknown): boolean {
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
  // EIO is a bad sector.
  if (cause.code === codes.exchangeDamaged || cause.code === 'EIO') return { kind: 'damaged', error, topic: name }
  return { kind: 'unreadable', error, topic: topicOf(cause) }
}

/** Messages of the system name files, which differ with each attempt. */
export function topicOf (error: Error & { code?: unknown }): string {
  return typeof error.code === 'string' ? error.code : error.message
}
