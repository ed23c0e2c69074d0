import type { ReplicatorError } from '../../base/errors.ts'

/** The key of a `LEVEL_CONFLICT`, relative to the prefix `root` of a token's sublevel; undefined if it is outside. */
export function conflictKeyOf ({ key }: ReplicatorError, root: string): Uint8Array | undefined {
  if (key === undefined) return undefined
  const stored = Buffer.from(key as string | Uint8Array)
  return stored.toString('latin1', 0, root.length) === root ? stored.subarray(root.length) : undefined
}
