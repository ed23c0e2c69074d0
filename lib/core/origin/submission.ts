import type { Rejection, WriteCall } from '../model/effects.ts'
import type { SkipReason } from '../model/entry.ts'
import type { SubmittedWrite } from '../model/messages.ts'
import { readBytes } from '../model/read-set.ts'

/** An empty, withdrawn submission that only uses up a write number. */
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

/** A write of a local caller. */
export interface Submission {
  /** Identifies the waiting caller; null once it has been settled, even with an unknown outcome. */
  ticket: number | null
  write: SubmittedWrite
  readonly deadline: number
  /** When to withdraw the write if still unlogged, so that its caller gets a definite outcome before the deadline. */
  readonly withdrawAt: number
  /** See `WriteCall`. */
  readonly afterRead: number
  readonly isRefusedAt?: WriteCall['isRefusedAt']
  /** The origin id used for submitting; 0 until then, like `number`. */
  origin: number
  number: number
  withdrawn: boolean
  /** Whether the write carries a founder's initial data. */
  readonly seed: boolean
  /** Whether the write is in the local log. */
  logged: boolean
}

/** The id for querying a write's outcome, even after the origin id changes. */
export function writeIdOf ({ origin, number }: Submission): string {
  return `${origin}:${number}`
}

export function sizeOf ({ write }: Submission): number {
  return write.body.length + readBytes(write.reads)
}

export function whySkipped ({ withdrawn }: Submission, reason: Exclude<SkipReason, 'repeated'>): Rejection {
  return withdrawn && reason === 'withdrawn' ? 'timeout' : reason
}
