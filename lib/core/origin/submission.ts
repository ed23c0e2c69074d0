import type { Rejection } from '../model/effects.ts'
import type { SkipReason } from '../model/entry.ts'
import type { SubmittedWrite } from '../model/messages.ts'
import { readBytes } from '../model/read-set.ts'

/** What nobody waits for, and is not to happen. */
export const gapFiller = {
  ticket: null,
  write: { body: new Uint8Array(), kind: 'write' },
  deadline: 0,
  withdrawAt: 0,
  afterRead: 0,
  withdrawn: true,
  seed: false,
  logged: false
} as const

/** A write called here. */
export interface Submission {
  /** Null once the caller has been told that the outcome is unknown. */
  ticket: number | null
  write: SubmittedWrite
  readonly deadline: number
  /** If it is not in the log by then, its caller shall know in time that it never will be. */
  readonly withdrawAt: number
  /** See `WriteCall`. */
  readonly afterRead: number
  /** By which id it was submitted, and under which number; 0 until then. */
  origin: number
  number: number
  withdrawn: boolean
  /** Of a founder's own data. */
  readonly seed: boolean
  /** It has an entry in this node's log. */
  logged: boolean
}

/** By which its outcome can be asked for: the id may have changed since. */
export function writeIdOf ({ origin, number }: Submission): string {
  return `${origin}:${number}`
}

export function sizeOf ({ write }: Submission): number {
  return write.body.length + readBytes(write.reads)
}

export function whySkipped ({ withdrawn }: Submission, reason: Exclude<SkipReason, 'repeated'>): Rejection {
  return withdrawn && reason === 'withdrawn' ? 'timeout' : reason
}
