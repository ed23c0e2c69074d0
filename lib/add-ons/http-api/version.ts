/** Versions are content hashes of rows and jobs, for optimistic concurrency control. */
import { hash } from 'node:crypto'
import { stringifyDeep } from '../../base/deep-json.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { FoundJob } from '../queue/types.ts'

export function versionOf (json: string): string {
  return hash('sha256', json).slice(0, 32)
}

/** Ignores the fields derived from the job's key. */
export function versionOfJob ({ state, cursor, dueAt, ...job }: Partial<FoundJob>): string {
  return versionOf(stringifyDeep(job))
}

export function conditionFailed (why: string): ReplicatorError {
  return new ReplicatorError(codes.condition, why, { outcome: 'aborted' })
}
