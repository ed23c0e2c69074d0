import type { SubmittedWrite } from '../core/model/messages.ts'
import { touches } from '../core/model/operations.ts'
import type { Part } from '../core/model/part.ts'
import { isInPart } from '../core/model/part.ts'
import type { Environment } from '../base/env.ts'
import type { ErrorCode } from '../base/errors.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import type { Settings } from '../options/options.ts'
import { witnessError } from './changes.ts'
import type { Standing } from './standing.ts'

export interface Refusing {
  readonly failure: ReplicatorError | null
  readonly stopping: boolean
  readonly changes: { readonly leaving: boolean }
  readonly standing: Pick<Standing, 'isWitness'>
}

/** Why this node takes no such write at all; null if it does. */
export function refusalOf (
  { failure, stopping, changes, standing }: Refusing,
  { body, kind }: SubmittedWrite,
  { part }: { readonly part: Part | null }
): ReplicatorError | null {
  if (failure !== null) return refusal(failure.code, failure.message)
  // The data that this founder has brought along are not the cluster's before all of them are written.
  if (stopping || (changes.leaving && kind === 'write')) {
    return refusal(
      codes.closed,
      stopping ? 'The replicator is closed' : 'This node is leaving its cluster, and takes no writes'
    )
  }
  if (standing.isWitness) return witnessError('aborted')
  if (part === null || !touches(body, key => !isInPart(part, key))) return null
  return refusal(
    codes.notSupported,
    'This observer holds a part of the data, and takes writes of that part only: write the others on another node'
  )
}

/** What a write of `more` bytes gets while these wait; null if there is room for it. */
export function fullError (
  { size, bytes }: { readonly size: number, readonly bytes: number },
  more: number,
  { queueMax, queueBytesMax }: Settings
): ReplicatorError | null {
  if (size < queueMax && (size === 0 || bytes + more <= queueBytesMax)) return null
  return refusal(
    codes.queueFull,
    `${size} writes (${bytes} bytes) wait on this node: wait for some of them first, ` +
      'or raise queueMax or queueBytesMax'
  )
}

export function unreachableError (missing: readonly string[]): ReplicatorError {
  return refusal(codes.unreachable, `Too few peers can be reached for a write: ${missing.join(', ')}`)
}

/** `outcome`: for writes. */
export function closedError (outcome?: 'aborted'): ReplicatorError {
  return new ReplicatorError(codes.closed, 'The replicator is closed', outcome === undefined ? {} : { outcome })
}

const nextTurns = new WeakMap<Environment, Promise<void>>()

/**
 * For what is refused in the next turn: a program that tries again at once, in a loop, must not keep the node from
 * closing, or from reaching others. Calls of one turn reject in one turn, so that it may wait for one after the other.
 */
export async function nextTurnOf (env: Environment): Promise<void> {
  let nextTurn = nextTurns.get(env)
  if (nextTurn === undefined) {
    nextTurn = new Promise(resolve => { env.nextTurn(resolve) })
    nextTurns.set(env, nextTurn)
    void nextTurn.then(() => nextTurns.delete(env))
  }
  await nextTurn
}

export async function refuseClosed (env: Environment, outcome?: 'aborted'): Promise<never> {
  await nextTurnOf(env)
  throw closedError(outcome)
}

function refusal (code: ErrorCode, message: string): ReplicatorError {
  return new ReplicatorError(code, message, { outcome: 'aborted' })
}
