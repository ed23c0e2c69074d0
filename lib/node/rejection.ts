import type { Rejection, Settlement } from '../core/model/effects.ts'
import type { CloseReason, ErrorCode } from '../base/errors.ts'
import { codes, ReplicatorError } from '../base/errors.ts'

const codeOf = {
  timeout: codes.timeout,
  withdrawn: codes.withdrawn,
  seeded: codes.withdrawn,
  differs: codes.keyReused,
  conflict: codes.conflict,
  crowded: codes.queueFull,
  ended: codes.withdrawn,
  unreachable: codes.unreachable,
  copied: codes.timeout,
  restoring: codes.incomplete,
  closed: codes.closed,
  failed: codes.storeFailed
} as const satisfies Record<Rejection, ErrorCode>

const reasonOf = {
  timeout: 'it timed out',
  withdrawn: 'it was withdrawn',
  seeded: 'the data of the founders are in the log already',
  differs: 'its idempotencyKey was used for another write. Use a new key',
  conflict: 'a key that it read has changed since',
  crowded: 'too many nodes have ephemeral keys: see docs/reference/limits.md',
  ended: 'the ephemeral keys of this node expired while it was cut off. Put them again',
  copied: 'this node was catching up by a snapshot, and missed the result',
  restoring: 'this database has only a part of what was being restored. Wait for that restore, or repeat it',
  unreachable: 'too few peers can be reached',
  closed: 'the replicator is closed',
  failed: 'this node has stopped'
} as const satisfies Record<Rejection, string>

export interface StopState {
  readonly failure: ReplicatorError | null
  readonly refusal: CloseReason | null
}

/** Builds the error of a rejected write. `waitingFor` describes the cause of a timeout. */
export function rejectionError (
  settlement: Settlement & { outcome: 'aborted' | 'unknown' },
  { failure, refusal }: StopState,
  waitingFor: string
): ReplicatorError {
  const { outcome, why, transaction } = settlement
  const verdict = outcome === 'aborted' ? 'The write was not applied' : 'The outcome of the write is unknown'
  const advice = outcome === 'unknown' ? '. It may still take effect: see docs/guarantees.md#outcomes' : ''
  const hint = (waitingFor !== '' ? ` (${waitingFor})` : '') + advice
  const cause = why === 'failed' ? failure : null
  return new ReplicatorError(cause?.code ?? codeOf[why], `${verdict}: ${cause?.message ?? reasonOf[why]}${hint}`, {
    outcome,
    ...refusal === null ? {} : { reason: refusal },
    ...cause === null ? {} : { cause },
    ...transaction === null ? {} : { transaction }
  })
}
