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
  /** Why it takes no writes; null if it does. */
  readonly refusal: CloseReason | null
  readonly info: Pick<NodeInfo, 'isWitness'>
}

/** Why this node takes no such write at all; null if it does. */
export function refusalOf (
  { failure, stopping, refusal: reason, info }: AdmissionState,
  { body, kind }: SubmittedWrite,
  { part }: { readonly part: ReplicatedPrefix | null }
): ReplicatorError | null {
  if (failure !== null) return refusal(failure.code, failure.message)
  // The data that this founder has brought along are not the cluster's before all of them are written.
  if (reason !== null && (stopping || kind === 'write')) return closedError(reason, 'aborted')
  if (info.isWitness) return witnessError('aborted')
  if (part === null || !touches(body, key => !isInPrefix(part, key))) return null
  return refusal(
    codes.notSupported,
    'This observer holds a part of the data, and takes writes of that part only: write the others on another node'
  )
}

/** What a write of `more` bytes gets while these wait; null if there is room for it. */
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

/**
 * Rejects in the next turn: a program that retries at once, in a loop, must not keep the node from closing, or from
 * reaching others.
 */
export async function refuse (env: Environment, error: Error): Promise<never> {
  await nextTurnOf(env)
  throw error
}

function refusal (code: ErrorCode, message: string): ReplicatorError {
  return new ReplicatorError(code, message, { outcome: 'aborted' })
}
