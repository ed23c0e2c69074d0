/** What the server and the client agree on. See `spec/live.md`. */

export const FORMAT = 1

/** UTF-8 text as it is, and any other bytes in base64. */
export type Bytes = string | [base64: string]

/** A put, or without a value, a del. */
export type Change = [key: Bytes, value?: Bytes]

export type LiveEvent =
  /** The first event. `resumed`: the position is of this user and range. */
  | { type: 'open', format: number, user: string, resumed: boolean, heartbeatMs: number }
  /** Empty the copy: the whole range comes again. */
  | { type: 'reset' }
  /** Apply these and store the position, atomically. With the position '', the stream cannot be resumed here. */
  | { type: 'changes', position: string, changes: Change[] }
  /** The copy is complete, and has every write that was acknowledged before the request. */
  | { type: 'ready' }
