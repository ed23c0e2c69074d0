/** Names the states of a stored copy, so that a reader can tell whether it has missed a batch. See `spec/live.md`. */
import type { Change } from '../format.ts'

/** One committed batch, with the revisions before and after it. */
export interface Delta {
  readonly from: string
  readonly to: string
  readonly changes: readonly Change[]
}

/** The state as it is stored, and the head of the outbox, at one moment. */
export type Records = [state: string | undefined, head: { readonly done: number, readonly last: number } | undefined]

/**
 * Marks a stored state as having a fresh nonce. A tab of 0.9.0 or earlier keeps the old nonce when it rewrites the
 * state, but drops this trailing white space.
 */
const SEAL = '\n'

/** Serialises a state with a new nonce. Avoids `crypto`, which a read-only copy must not require. */
export function seal (state: object): string {
  return JSON.stringify({ ...state, nonce: String(Math.random()) }) + SEAL
}

export function isSealed ([state]: Records): boolean { return state?.endsWith(SEAL) === true }

/** Tabs compare revisions, so all releases that share a copy must build them alike. */
export function revisionOf ([state, head]: Records): string { return [state, head?.done, head?.last].join() }
