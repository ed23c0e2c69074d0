import { codes, ReplicatorError } from '../base/errors.ts'
import { witnessError } from './changes.ts'
import { REPAIRING } from './describe.ts'
import type { Node } from './node.ts'

/** Why the data in this node's store are no state of the database; null if they are one. */
export function whyNoState (
  { standing, failure, isRestarting }: Pick<Node, 'standing' | 'failure' | 'isRestarting'>
): ReplicatorError | null {
  if (standing.isWitness) return witnessError()
  if (failure?.code === codes.corruption) return failure
  if (isRestarting || standing.lacksCopy) {
    return new ReplicatorError(codes.incomplete, 'This node has to get a new copy of the data: wait for ready()')
  }
  // It could not start: what a power cut has taken was not applied again.
  if (standing.core === null) return failure
  if (standing.core.isDamaged) return new ReplicatorError(codes.incomplete, `This node cannot be read: ${REPAIRING}`)
  return standing.complete
    ? null
    : new ReplicatorError(
      codes.incomplete,
      'This node is getting a copy of the data, and cannot be read yet: wait until stats().sync is null, ' +
          'or read on another node'
    )
}
