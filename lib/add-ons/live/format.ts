/** The protocol between server and page. See `spec/live.md`. */

import type { MutatorTransaction } from './transaction.ts'

export const FORMAT = 1

/** UTF-8 text without control characters, or else the bytes in base64. */
export type Bytes = string | [base64: string]

/** A put, or without a value, a del. */
export type Change = [key: Bytes, value?: Bytes]

export type LiveEvent =
  /** The first event. `resumed` means that the request's position is valid for this user and range. */
  | { type: 'open', format: number, user: string, resumed: boolean, heartbeatMs: number } & Answer
  /** Empty the copy: the whole range comes again. */
  | { type: 'reset' }
  /** Apply these and store the position, atomically. With the position '', the stream cannot be resumed here. */
  | { type: 'changes', position: string, changes: Change[] }
  /** The copy is complete, and has every write that was acknowledged before the request. */
  | { type: 'ready' }
  /** The stream ends as planned. The page stays live, and sends its next request immediately. */
  | { type: 'reconnect' }

export const PUSH_BYTES_MAX = 64 * 1024
export const PUSH_MUTATIONS_MAX = 100
/**
 * The mutator name that a page sends in place of a cancelled or abandoned mutation. The server records that number as
 * rejected, unless it has already decided the original mutation.
 */
export const SKIP = '(skip)'

/** One call of a mutator. */
export interface Call {
  /** The sequence number within the device. */
  n: number
  /** Random. It exposes a number that a restored browser profile has used twice. */
  id: string
  name: string
  /** JSON text, so that no body parser or middleware can refuse or change the arguments. */
  args?: string | undefined
}

/** The body of a POST. Without a device it has no mutations, and asks for a device id. */
export interface Push { user: string, device: string | null, mutations: Call[], claim?: Claim }

/** The device id that a page asks for. Every copy of its browser profile asks for the same. */
export interface Claim {
  device: string
  /** The mutations up to this number must never run. */
  done: number
  /** The age of the oldest pending mutation. */
  ageMs: number
}

/**
 * An object: all mutations of the push are decided, and the next `ready` has their effects. 'forgotten': the server has
 * no record of the device, and this request ran nothing. 'unknown': the record does not match the push.
 */
export type Receipt = { device: string, rejected: Array<[n: number, reason: string]> } | 'forgotten' | 'unknown'

/** How far the mutations of a device are decided. */
export interface Progress {
  /** The number of the last decided mutation. */
  n: number
  id: string
  /** The outcomes of lower numbers are no longer stored. */
  from?: number | undefined
  rejected: Array<[n: number, reason: string]>
}

/** What a stream says about mutations. */
export interface Answer {
  /** Only after a push. */
  receipt?: Receipt | undefined
  /** The next `ready` has the effects of these mutations. Servers of 0.5.0 do not send it. */
  progress?: Progress | undefined
  /** Set for a 'forgotten' claim: mutations older than this may have run under a dropped record. */
  remembersMs?: number | undefined
}

/** Functions by name. `server` is undefined in the page. */
export type Mutators<Server = any> = Record<string, (tx: MutatorTransaction, args: any, server?: Server) => unknown>

export function argsOf ({ args }: Call): unknown {
  return args === undefined ? undefined : JSON.parse(args)
}

export function isMutators (value: unknown): boolean {
  return typeof value === 'object' && value !== null && Object.values(value).every(each => typeof each === 'function')
}
