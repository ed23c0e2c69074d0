/** Turns the events of one request into updates of the store. These functions are pure. */
import type { Answer, Change, LiveEvent } from '../format.ts'
import type { Update } from './outbox.ts'
import type { State } from './store.ts'

/** The part of a stream that is not stored yet. */
export interface Received {
  /** The state of the copy once this is stored. */
  readonly state: State
  /** One list for each event, so that no event copies the changes before it. */
  readonly changes: readonly Change[][]
  /** Whether the changes replace a complete copy. */
  readonly isReplacement?: boolean
  /** The stream's report on mutations. It is kept until `ready`, since only then do the data match it. */
  readonly answer: Answer | undefined
  readonly isReady?: boolean
}

export function nothingAfter (stored: State, answer: Answer | undefined): Received {
  return { state: stored, changes: [], answer }
}

/** Whether the whole range comes again after this event. */
export function isRestart (event: LiveEvent): boolean {
  return event.type === 'reset' || (event.type === 'open' && !event.resumed)
}

/** Adds one event. For a restart, `stored` is the emptied copy, or a complete one that stays until it is replaced. */
export function receive (received: Received, event: LiveEvent, stored: State): Received {
  const { state, changes } = received
  if (event.type === 'open') {
    const answer = { ...received.answer, ...event }
    received = { ...received, answer: answer.receipt || answer.progress ? answer : undefined }
  }
  if (isRestart(event)) return { ...nothingAfter(stored, received.answer), isReplacement: stored.complete }
  if (event.type === 'changes') {
    return { ...received, state: { ...state, position: event.position }, changes: [...changes, event.changes] }
  }
  return event.type === 'ready' ? { ...received, state: { ...state, complete: true }, isReady: true } : received
}

/** The update to store now; undefined if it has to wait for more events. */
export function updateOf (
  { changes, isReplacement = false, answer, isReady }: Received, stored: State
): Update | undefined {
  // Before `ready`, nobody knows which mutations of the answer the data include. So a complete copy waits for it.
  if (!isReady && stored.complete && (isReplacement || answer)) return undefined
  return { changes: changes.flat(), isReplacement, answer: isReady ? answer : undefined }
}
