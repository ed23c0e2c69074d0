import type { SubmittedWrite } from '../core/model/messages.ts'
import { touches } from '../core/model/operations.ts'
import type { ReplicatedPrefix } from '../core/model/replicated-prefix.ts'
import { isInPrefix } from '../core/model/replicated-prefix.ts'
import type { Environment } from '../base/env.ts'
import type { CloseReason, ErrorCode } from '../base/errors.ts'
import { closedError, codes, ReplicatorError } from '../base/errors.ts'
import { nextTurnOf } from '../base/wait.ts'
import type { Settings } from '../config/options.ts'
import { witnessError } from './member-changes.ts'
import type { NodeInfo } from './node-info.ts'

export interface AdmissionState {
  readonly failure: ReplicatorError | null
  readonly stopping: boolean
  /** Why the node refuses writes; null if it accepts them. */
  readonly refusal: CloseReason | null
  readonly info: Pick<NodeInfo, 'isWitness'>
}

/** Returns an error if the node's state or role rules out this write, otherwise null. */
export function refusalOf (
  { failure, stopping, refusal: reason, info }: AdmissionState,
  { body, kind }: SubmittedWrite,
  { part }: { readonly part: ReplicatedPrefix | null }
): ReplicatorError | null {
  if (failure !== null) return refusal(failure.code, failure.message)
  // Seed writes continue until the node stops: a founder's data count only once all are in the log.
  if (reason !== null && (stopping || kind === 'write')) return closedError(reason, 'aborted')
  if (info.isWitness) return witnessError('aborted')
  if (part === null || !touches(body, key => !isInPrefix(part, key))) return null
  return refusal(
    codes.notSupported,
    'This observer holds a part of the data, and takes writes of that part only: write the others on another node'
  )
}

/** Returns an error if a write of `more` bytes would exceed the queue's limits, otherwise null. */
export function queueFullError (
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

/** Rejects in the next turn, so that a tight retry loop cannot keep the node from closing or connecting. */
export async function refuse (env: Environment, error: Error): Promise<never> {
  await nextTurnOf(env)
  throw error
}

function refusal (code: ErrorCode, message: string): ReplicatorError {
  return new ReplicatorError(code, message, { outcome: 'aborted' })
}
